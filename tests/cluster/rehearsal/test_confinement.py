"""An application reaches a server outside its cluster only with `--reach`."""

import contextlib
import json
import sys
from collections.abc import Iterator
from pathlib import Path

import helms
import pytest
from name_server import ANSWER, NAME, serving_names
from outside import Outside, serving
from rehearsing import rehearse
from verdicts import demand
from workload import HELLO, kubectl

from kubedrill.cluster.config import ipv6
from kubedrill.cluster.firewall import blocked, service
from kubedrill.cluster.firewall.rules import Firewall, Purpose
from kubedrill.cluster.kube.network import HOST_DNS_NAME
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.cluster.operate.cluster import Cluster, Platform, addresses, attach
from kubedrill.drill.results.run import Run
from kubedrill.system import shell
from kubedrill.system.wait import until

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
SPEC = {"controlPlanes": 1, "workers": 2, "ipFamily": "dual"}


@pytest.fixture
def server(lab: Cluster, place: Platform) -> Iterator[Outside]:
    with serving(addresses(place.provider, lab.spec.name).gateway) as outside:
        yield outside


@pytest.fixture
def server_v6(server: Outside) -> Iterator[Outside]:
    with serving(str(ipv6.subnet(server.address)[1])) as outside:
        yield outside


@pytest.fixture
def confined(lab: Cluster) -> Iterator[None]:
    confine(lab)
    yield
    invoke("up", f"--name={lab.spec.name}", "--reach=all")


def confine(lab: Cluster) -> None:
    invoke("up", f"--name={lab.spec.name}", "--reach=192.0.2.0/24")


@contextlib.contextmanager
def running_pod(lab: Cluster, name: str, *ports: dict[str, int], **settings: str) -> Iterator[None]:
    """Run a pod on the first worker."""
    container = {"name": name, "image": HELLO, "ports": ports}
    spec = {"nodeName": lab.node("worker-1").name, "containers": [container], **settings}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
    lab.node("control-plane-1").run(["kubectl", "apply", "--filename=-"], stdin=json.dumps(pod))
    try:
        kubectl(lab, "wait", "--for=condition=Ready", f"pod/{name}")
        yield
    finally:
        kubectl(lab, "delete", "pod", name, "--now")


def await_forwarding_to_loopback(lab: Cluster) -> None:
    """Wait until containerd on the first worker reaches kube-proxy's port on 127.0.0.1."""
    script = f"""
        pod=$(kubectl get pods --namespace=kube-system --selector=k8s-app=kube-proxy \\
            --output=name --field-selector=spec.nodeName={lab.node("worker-1").name})
        kubectl port-forward --namespace=kube-system $pod 20249:10249 &
        trap "kill $!" EXIT
        curl --noproxy '*' --fail --max-time 3 --retry 3 --retry-delay 1 --retry-connrefused \\
            http://127.0.0.1:20249/healthz"""
    until(
        lambda: lab.node("control-plane-1").run(["sh", "-c", script], check=False),
        lambda result: (result.status == 0, result.output),
        within=30,
        what="kubectl port-forward to a pod with hostNetwork",
    )


def pull_from(node: Node, server: Outside) -> None:
    hosts = f"/etc/containerd/certs.d/{server.target}/hosts.toml"
    node.write([File(hosts, f'server = "http://{server.target}"\n')])
    node.run(["crictl", "pull", f"{server.target}/empty:1"])


def job(name: str, command: str, *, host_network: bool = False) -> str:
    container = {"name": "job", "image": HELLO, "command": ["sh", "-c", command]}
    pod = {"restartPolicy": "Never", "hostNetwork": host_network, "containers": [container]}
    spec = {"backoffLimit": 0, "template": {"spec": pod}}
    return json.dumps(
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}
    )


def invoke(*words: str) -> None:
    shell.run([sys.executable, "-m", "kubedrill", *words], timeout=600)


def list_blocked(run: Run) -> set[str]:
    return {item.name for item in run.recorded.omissions if item.kind == "pod-traffic"}


def can_call(node: Node, server: Outside) -> bool:
    command = ["curl", "--noproxy", "*", "--max-time", "3", f"http://{server.target}/node"]
    return node.run(command, check=False).status == 0


def test_a_chart_in_a_named_cluster_needs_the_flag(
    lab: Cluster, server: Outside, server_v6: Outside, tmp_path: Path
) -> None:
    def call(target: str, path: str) -> str:
        return f"curl -m 5 http://{target}/{path} || true"

    by_name = f"{HOST_DNS_NAME}:{server.port}"
    chart = helms.write_chart(
        tmp_path / "shop",
        {
            "by-address": job("by-address", call(server.target, "address")),
            "by-name": job("by-name", call(by_name, "name")),
            "by-ipv6": job("by-ipv6", call(server_v6.target, "ipv6")),
            "as-node": job("as-node", call(server.target, "host-network"), host_network=True),
        },
    )
    flags = (f"--name={lab.spec.name}", f"--chart={chart}", "--event=rollout", "--within=all 9s")
    restarts = ("get", "pods", "--all-namespaces", "--output=jsonpath={..restartCount}")

    run = rehearse(tmp_path / "closed", *flags)
    demand(run, "passed")
    assert server.calls | server_v6.calls == set()
    assert list_blocked(run) == {by_name, server_v6.target}
    assert can_call(lab.node("worker-1"), server), "the firewall ends with the run"
    assert set(kubectl(lab, *restarts).stdout.split()) == {"0"}

    run = rehearse(tmp_path / "opened", *flags, f"--reach={HOST_DNS_NAME}")
    demand(run, "passed")
    assert server.calls | server_v6.calls >= {"/address", "/name", "/ipv6", "/host-network"}
    assert not list_blocked(run)


def test_a_job_that_fails_without_its_server_leaves_no_verdict(
    server: Outside, tmp_path: Path
) -> None:
    migration = job("migrate", f"curl -m 5 http://{server.target}/drop-column")
    chart = helms.write_chart(tmp_path / "shop", {"migrate": migration})
    run = rehearse(tmp_path / "out", f"--chart={chart}", "--event=rollout", "--workers=2")
    assert server.calls == set()
    assert run.verdict == "inconclusive"
    assert f"--reach {server.address}" in run.reason
    assert run.table.blocked


@pytest.mark.usefixtures("confined")
def test_a_host_port_leaves_containerd_its_loopback(lab: Cluster, server: Outside) -> None:
    """From the first hostPort on, portmap masquerades each packet whose mark has the bit 0x2000."""
    node = lab.node("worker-1")
    await_forwarding_to_loopback(lab)
    with running_pod(lab, "ingress", {"containerPort": 8080, "hostPort": 8088}):
        request = ["curl", "--noproxy", "*", "--retry", "5", "--retry-connrefused"]
        lab.node("worker-2").run([*request, f"http://{node.address}:8088/"])
        await_forwarding_to_loopback(lab)
        pull_from(node, server)
        assert not can_call(node, server)


@pytest.mark.usefixtures("confined")
def test_stored_rules_with_a_mark_still_let_images_in(lab: Cluster, server: Outside) -> None:
    """A rehearsal replaces the scripts that the cluster's own, older firewall has come with."""
    node = lab.node("worker-1")
    rules = service.locate_rules(Purpose.CLUSTER)
    make_old = f"""
        sed -i -e 's/meta priority [^ ]*/meta mark 0x3041/' -e '/include/d' {rules}
        nft -f {rules}
        iptables --table mangle --flush OUTPUT
        iptables --table mangle --append OUTPUT \\
            --match owner --gid-owner 64321 --suppl-groups --jump MARK --set-mark 0x3041"""
    node.run(["sh", "-ec", make_old])
    service.install(node, Firewall(Purpose.REHEARSAL, lab.spec, ()))
    try:
        assert "0x3041" not in node.run(["iptables-save"]).stdout
        pull_from(node, server)
    finally:
        node.run(["sh", "-c", service.build_removal_script(Purpose.REHEARSAL)])
    assert not can_call(node, server)


@pytest.mark.root
@pytest.mark.usefixtures("confined")
def test_tcp_carries_queries_to_the_nodes_own_name_server_alone(
    lab: Cluster, server: Outside
) -> None:
    node = lab.node("worker-1")

    def send(opcode: int) -> None:
        # Two bytes of length, the ID, and the rest of a header without any question.
        message = rf"\x00\x0c\x00\x01\x{opcode << 3:02x}" + r"\x00" * 9
        script = f"exec 3<>/dev/tcp/{server.address}/53; printf '{message}' >&3; head -c 1 <&3"
        node.run(["timeout", "3", "bash", "-c", script], check=False)

    with serving_names(server.address) as opcodes:
        send(opcode=0)
        assert opcodes == [], "it is not yet the node's name server"

        resolv_conf = "/etc/kubedrill/resolv.conf"
        original = node.run(["cat", resolv_conf]).stdout
        node.write([File(resolv_conf, f"nameserver {server.address}\n")])
        try:
            confine(lab)
            with running_pod(lab, "client", dnsPolicy="Default"):
                lookup = kubectl(lab, "exec", "client", "--", "dig", "+noedns", "+short", NAME)
            assert ANSWER in lookup.stdout
            until(
                lambda: blocked.read(node, Purpose.CLUSTER).names,
                lambda names: names.get(ANSWER) == NAME,
                within=10,
                what="the firewall to learn the name",
            )

            opcodes.clear()
            send(opcode=5)  # an update
            send(opcode=0)
            assert opcodes == [0]
            assert not can_call(node, server)
        finally:
            node.write([File(resolv_conf, original)])


def test_a_confined_cluster_pulls_images_and_outlasts_a_power_loss(
    lab: Cluster, place: Platform, server: Outside
) -> None:
    name = lab.spec.name
    node = lab.node("worker-1")
    registry = f"{HOST_DNS_NAME}:{server.port}"
    hosts = f"/etc/containerd/certs.d/{registry}/hosts.toml"
    node.write([File(hosts, f'server = "http://{registry}"\n')])
    confine(lab)
    try:
        assert not can_call(node, server)
        until(
            lambda: node.run(["cat", "/var/lib/kubedrill-firewall/cluster/blocked"]).stdout,
            lambda record: server.address in record,
            within=10,
            what="the saved record",
        )
        node.kill()
        invoke("start", f"--name={name}")
        targets = blocked.list_targets(lab.nodes, Purpose.CLUSTER, lambda: 0)
        assert list(map(str, targets)) == [registry]
        assert not can_call(node, server)
        node.run(["crictl", "pull", f"{registry}/empty:1"])

        invoke("add-node", f"--name={name}")
        assert not can_call(attach(place.provider, name).node("worker-3"), server)
    finally:
        invoke("up", f"--name={name}", "--reach=all")
    assert server.calls == set()
    assert can_call(node, server)

"""A hardened cluster from one file of kubeadm has its settings, and the main drills pass on it."""

import json
import sys
from pathlib import Path

import pytest
from drilling import passes

from kubedrill.cluster.kube import timers
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.loading import spec_loader
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.system import paths, shell
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

pytestmark = [pytest.mark.engine, pytest.mark.cluster, pytest.mark.slow]
FILE = paths.repository() / "tests" / "data" / "kubeadm" / "hardened.yaml"
SPEC = spec_loader.load(FILE, {"controlPlanes": 3}).as_settings()
# The file's servers are at this address, which never leaves the network namespace of a node.
PRODUCTION = "127.0.0.2"
CLUSTER = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"


@pytest.fixture
def plane(lab: Cluster) -> Node:
    """A control plane that has joined, and so got its files later than the first."""
    return lab.node("control-plane-3")


def run(node: Node, script: str) -> Result:
    return node.run(["sh", "-c", script], check=False)


def test_a_secret_is_unreadable_in_etcd_and_audited(plane: Node) -> None:
    server = f"--server https://{plane.address}:6443"
    assert (
        run(
            plane, f"kubectl {server} create secret generic word --from-literal=word=plain-as-day"
        ).status
        == 0
    )
    assert run(plane, "grep -rqa k8s:enc:secretbox:v1:test /var/lib/etcd").status == 0
    assert run(plane, "grep -rqa plain-as-day /var/lib/etcd").status == 1
    assert run(plane, 'grep -q \'"name":"word"\' /var/log/audit/api.log').status == 0


def test_anonymous_requests_may_read_health_alone(plane: Node) -> None:
    request = (
        "curl --silent --insecure --output /dev/null --write-out %{http_code} "
        "https://127.0.0.1:6443"
    )
    assert [run(plane, f"{request}/{path}").stdout for path in ("livez", "version")] == [
        "200",
        "401",
    ]


def test_the_other_settings_hold(lab: Cluster, plane: Node, api: Kube) -> None:
    assert (
        "violates PodSecurity"
        in run(plane, "kubectl run plain --image=none --dry-run=server").output
    )
    assert "team: shop" in run(plane, "cat /etc/kubernetes/manifests/kube-apiserver.yaml").stdout
    assert (
        "kubernetes shop.internal" in api.config_map("kube-system", "coredns")["data"]["Corefile"]
    )
    assert {node["status"]["capacity"]["pods"] for node in api.items("/api/v1/nodes")} == {"60"}
    assert timers.read(api, {}).scheduler == timers.Election(60, 5)
    for pod in api.pods("kube-system", "k8s-app=kube-proxy"):
        assert run(plane, f"kubectl --namespace kube-system logs {pod.name}").status == 0


def test_no_request_goes_to_a_server_of_the_file(plane: Node) -> None:
    """A rule of the node's firewall stands for those servers. OIDC would call every 10 s."""
    rule = f"OUTPUT --destination {PRODUCTION} --jump REJECT"

    def count_packets() -> int:
        return int(
            run(
                plane, f"iptables --list OUTPUT --verbose --numeric | grep {PRODUCTION}"
            ).stdout.split()[0]
        )

    run(plane, f"iptables --insert {rule}")
    try:
        run(
            plane,
            f"kubectl --server https://{plane.address}:6443 auth can-i get pods --as "
            "nobody; sleep 12",
        )
        assert count_packets() == 0
        run(plane, f"curl --max-time 1 https://{PRODUCTION}")
        assert count_packets() > 0
    finally:
        run(plane, f"iptables --delete {rule}")


@pytest.mark.parametrize("name", ["drain", "node-failure", "ha-failover", "selfhosting"])
def test_the_drill_passes(lab: Cluster, console: Console, name: str) -> None:
    result = passes(lab, console, name)
    assert "left out oidc-issuer-url" in result.facts["left out of your settings, or changed"]
    if name == "ha-failover":
        assert {step.expected for step in result.steps if "holds the lease" in step.text} == {65}


def run_kubedrill(*words: str) -> Result:
    return shell.run([sys.executable, "-m", "kubedrill", *words], check=False, timeout=1500)


@pytest.mark.usefixtures("user_config")
def test_a_misspelt_field_is_refused_with_its_line(tmp_path: Path) -> None:
    file = tmp_path / "kubeadm.yaml"
    file.write_text(
        f"{CLUSTER}---\napiVersion: kubelet.config.k8s.io/v1beta1\n"
        "kind: KubeletConfiguration\nmaxpods: 30"
    )
    result = run_kubedrill("up", "--name", "test-misspelt", "--workers", "0", "--config", str(file))
    run_kubedrill("down", "--name", "test-misspelt")
    assert result.status != 0
    assert "kubeadm.yaml, line 6" in result.output
    assert "has no field maxpods" in result.output


@pytest.mark.usefixtures("user_config")
def test_a_long_election_fails_and_is_named(tmp_path: Path) -> None:
    file = tmp_path / "kubeadm.yaml"
    flags = [{"name": "election-timeout", "value": "10000"}]
    file.write_text(f"{CLUSTER}etcd: {json.dumps({'local': {'extraArgs': flags}})}")
    result = run_kubedrill("scenario", "ha-failover", "--config", str(file))
    (verdict,) = [
        line
        for line in result.output.splitlines()
        if line.startswith(("PASSED", "FAILED", "INCON"))
    ]
    if verdict.startswith("INCONCLUSIVE") and "too busy" in verdict:
        pytest.skip(verdict)
    assert verdict.startswith("FAILED")
    causes = [line for line in result.output.splitlines() if line.startswith("cause:")]
    assert any("--election-timeout=10000" in line for line in causes), result.output[-3000:]

"""On an ordinary host, a cluster comes up, runs an application, and passes drills.

All checks share one cluster.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
from host import sysctls
from host.machine import Host
from host.using import kubectl, require_passed

from kubedrill.cluster.images.nodes.store import HELLO

pytestmark = pytest.mark.host
# What node-failure needs. The other drills run on any cluster with two workers.
CONFIG = {"workers": 2, "extraArgs": {"controllerManager": {"node-monitor-grace-period": "20s"}}}
DENY_ALL = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all}
spec: {podSelector: {}, policyTypes: [Ingress, Egress]}
"""
CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
"""
# curl's exit status if it cannot connect, and if it runs out of time.
REFUSED = ("7", "28")


@dataclass(frozen=True)
class Lab:
    """The cluster 'lab' on a host, and the host's sysctls from before it was created."""

    host: Host
    sysctls: dict[str, str]

    def run_pods(
        self, *names: str, script: str, namespace: str = "default", mount: str = "", **spec: object
    ) -> str:
        """Run a script in new pods until all have succeeded, and return their output.

        Args:
            mount: the PersistentVolumeClaim to mount at /data.
        """
        container: dict[str, object] = {
            "name": "script",
            "image": HELLO,
            "command": ["sh", "-ec", script],
        }
        if mount:
            container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
            spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": mount}}]
        spec |= {"restartPolicy": "Never", "containers": [container]}
        pods = [
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
            for name in names
        ]
        there, all_pods = f"--namespace={namespace}", [f"pod/{name}" for name in names]
        kubectl(self.host, there, "create", "-f", "-", stdin="\n".join(map(json.dumps, pods)))
        succeeded = ["wait", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=60s", *all_pods]
        if kubectl(self.host, there, *succeeded, check=False).status != 0:
            pytest.fail(kubectl(self.host, there, "describe", *all_pods).stdout, pytrace=False)
        logs = "".join(kubectl(self.host, there, "logs", pod).stdout for pod in all_pods)
        kubectl(self.host, there, "delete", *all_pods)
        return logs


def read_sysctls(host: Host) -> dict[str, str]:
    return sysctls.parse(host.run("sysctl --all", user="root").stdout)


@pytest.fixture(scope="module")
def lab(host: Host) -> Iterator[Lab]:
    before = read_sysctls(host)
    host.run("cat >lab.yaml", stdin=json.dumps(CONFIG))
    host.invoke("up", "--config", "../lab.yaml")
    yield Lab(host, before)
    host.invoke("down")
    assert host.run("docker ps --all --quiet").stdout == ""


@pytest.fixture
def server(lab: Lab) -> Iterator[str]:
    """Address of the pod 'server', which responds on port 8080."""
    kubectl(lab.host, "run", "server", f"--image={HELLO}")
    kubectl(lab.host, "wait", "--for=condition=Ready", "--timeout=60s", "pod/server")
    yield kubectl(lab.host, "get", "pod/server", "--output=jsonpath={.status.podIP}").stdout
    kubectl(lab.host, "delete", "pod,service", "--selector=run=server", "--now")


def test_the_host_is_ordinary(lab: Lab) -> None:
    """Otherwise these checks prove no more than those of tests/cluster."""
    host = lab.host
    assert host.run("id --user").stdout != "0\n"
    docker = json.loads(host.run("docker info --format json").stdout)
    assert (docker["CgroupVersion"], docker["CgroupDriver"]) == ("2", "systemd")
    assert "name=apparmor" in docker["SecurityOptions"]
    assert (
        host.run("docker inspect --format '{{.HostConfig.Privileged}}' lab-worker-1").stdout
        == "true\n"
    )


def test_sysctls_of_the_host_are_unchanged(lab: Lab) -> None:
    """Except for the inotify limits, which nodes raise, as docs/start/install.md says."""
    assert lab.sysctls["vm.overcommit_memory"] != "1", "a kubelet would have nothing to change"
    assert [
        one for one in sysctls.changed(lab.sysctls, read_sysctls(lab.host)) if "inotify" not in one
    ] == []


def test_hello(lab: Lab) -> None:
    require_passed(lab.host.invoke("scenario", "hello", "--name", "lab", check=False))


def test_a_pod_with_a_user_namespace_starts(lab: Lab) -> None:
    inside, outside, _ = lab.run_pods(
        "own-users", script="cat /proc/self/uid_map", hostUsers=False
    ).split()
    assert inside == "0"
    assert outside != "0"


def test_a_volume_outlives_its_pod(lab: Lab) -> None:
    kubectl(lab.host, "create", "-f", "-", stdin=CLAIM)
    lab.run_pods("writer", script="echo kept >/data/word", mount="data")
    assert lab.run_pods("reader", script="cat /data/word", mount="data") == "kept\n"
    kubectl(lab.host, "delete", "persistentvolumeclaim/data")


def test_the_first_request_of_a_new_pod_is_denied(lab: Lab, server: str) -> None:
    request = f"curl --silent --output /dev/null --max-time 2 {server}:8080 && echo 0 || echo $?"
    kubectl(lab.host, "create", "namespace", "closed")
    kubectl(
        lab.host,
        "--namespace=kube-system",
        "rollout",
        "status",
        "daemonset/network-policies",
        "--timeout=60s",
    )
    assert lab.run_pods("control", script=request, namespace="closed") == "0\n"
    kubectl(lab.host, "--namespace=closed", "create", "-f", "-", stdin=DENY_ALL)
    statuses = lab.run_pods("first", "second", "third", script=request, namespace="closed").split()
    kubectl(lab.host, "delete", "namespace/closed", "--wait=false")
    assert [status in REFUSED for status in statuses] == [True] * 3, statuses


@pytest.mark.parametrize("drill", ["network-policy", "cold-restart", "node-failure", "drain"])
def test_the_drill_passes(lab: Lab, drill: str) -> None:
    require_passed(lab.host.invoke("scenario", drill, "--name", "lab", check=False))


# Last, since MetalLB stays in the cluster and takes processor time.
def test_the_host_reaches_a_load_balancer(lab: Lab, server: str) -> None:
    lab.host.invoke("up", "--config", "../lab.yaml", "--load-balancer")
    kubectl(
        lab.host, "expose", "pod/server", "--type=LoadBalancer", "--port=80", "--target-port=8080"
    )
    path = "jsonpath={.status.loadBalancer.ingress[0].ip}"
    kubectl(lab.host, "wait", f"--for={path}", "--timeout=90s", "service/server")
    address = kubectl(lab.host, "get", "service/server", f"--output={path}").stdout
    patiently = "--max-time 2 --retry 30 --retry-delay 1 --retry-all-errors"
    assert (
        json.loads(lab.host.run(f"curl --silent --fail {patiently} {address}").stdout)["pod"]
        == "server"
    )

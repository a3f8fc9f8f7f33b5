"""A machine of fakes, and a cluster on it that grows and shrinks."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from fake_host import FakeBuilds, QuickClock, use_fake_host
from fake_kubernetes import OK, FakeApi, FakeKubernetes
from fake_node import Call, FakeNode
from fake_provider import FakeDocker, FakeProvider

from kubedrill.cluster.config.spec import load_mapping
from kubedrill.cluster.kube.components import loadbalancer
from kubedrill.cluster.kube.environment import Environment
from kubedrill.cluster.operate import up
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.cluster.operate.membership import scaling
from kubedrill.system.shell import Result
from kubedrill.system.terminal.console import Console

CHANGES = (("systemctl", "reload-or-restart"), ("systemctl", "restart"), ("kubectl", "drain"))
CONFIGURATION = """\
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
controlPlaneEndpoint: 172.28.0.11:6443
apiServer: {certSANs: [127.0.0.1, localhost, 172.28.0.11], extraArgs: [{name: v, value: "4"}]}
"""


class World:
    """A machine of fakes, and a cluster on it."""

    def __init__(self) -> None:
        self.kubernetes = FakeKubernetes(answers=self.answer)
        self.provider = FakeProvider(script=self.kubernetes.script)
        self.provider.static_pods = ("etcd",)  # no flags of controllers must change
        self.api = FakeApi(self.kubernetes, self.provider)
        self.builds = FakeBuilds()
        self.clock = QuickClock()
        environment = Environment(self.connect, self.clock)
        docker = FakeDocker(self.provider)
        self.place = Platform(docker, self.provider, frozenset(), environment, self.builds)
        self.fails = ""
        self.process, self.reloading = 54, 0
        self.majority = True

    def connect(self, text: str, timeout: float) -> Any:
        assert re.search(r"https://(127|172)\.", text)
        ports = {port for node in self.provider.nodes("lab") for port in node.spec.publish.values()}
        published = re.search(r"127.0.0.1:(\d+)", text)
        if published and int(published[1]) not in ports:
            return FakeApi(FakeKubernetes(), self.provider)  # nothing listens there
        return self.api

    def answer(self, node: FakeNode, call: Call) -> Result | None:
        """What the fake cluster does not know: kubectl and kubeadm of an entrance that moves."""
        if self.fails and self.fails in call.line:
            return Result(1, "", "it broke")
        if running := node.command_line(call):
            return running
        if call.argv[0] == "flock":
            self.majority |= "stop_etcd" in call.line
            return OK
        if not self.majority and ("etcdctl" in call.line or call.argv[0] == "kubectl"):
            self.clock.skip(30)
            return Result(1, "", "context deadline exceeded")
        if call.argv == ("kubectl", "get", "--raw", "/readyz"):
            return Result(0, "ok", "")
        if call.argv[:2] == ("systemctl", "reload-or-restart"):
            self.process += 1
        if "show info" in call.line:
            late = "health down" in call.line and self.reloading > 0
            self.reloading -= late
            return Result(0, f"Name: HAProxy\nPid: {self.process - late}\nUptime: 0d\n", "")
        if "jsonpath={.data.ClusterConfiguration}" in call.line:
            return Result(0, CONFIGURATION, "")
        if call.argv[:3] == ("kubectl", "get", "node"):
            return Result(
                0,
                f"node/{call.argv[3]}\n" if call.argv[3] in self.kubernetes.registered else "",
                "",
            )
        if call.argv[0] == "curl":
            return Result(0, "ok", "")
        if "endpointslice" in call.argv:
            return Result(0, "172.28.0.11", "")
        if call.argv[0] == "rm" or call.argv[:2] in CHANGES:
            return OK
        if call.argv[:3] == ("kubectl", "delete", "pods"):
            return OK
        if call.argv[:2] == ("kubectl", "--namespace") and call.argv[3] in ("rollout", "set"):
            return OK
        return None

    @property
    def there(self) -> Cluster:
        """The cluster as it is recorded."""
        return self.place.attach("lab")

    def up(self, **settings: Any) -> None:
        up.up(self.place, load_mapping(settings, source="a test"), Console())
        self.provider.events.clear()

    def add(self, *, control_plane: bool = False) -> Cluster:
        return scaling.add(self.place, self.there, Console(), control_plane=control_plane)

    def remove(self, name: str, unbalanced: Callable[[], None] = lambda: None) -> Cluster:
        return scaling.remove(self.provider, self.there, name, Console(), unbalanced=unbalanced)

    def metadata(self) -> dict[str, str]:
        """What is kept with the cluster."""
        found = self.provider.network("lab")
        assert found is not None
        return dict(found.metadata)

    def behind(self) -> list[str]:
        text = self.provider.node("lab-load-balancer").text(loadbalancer.CONFIG_PATH)
        text = text.partition("\nbackend last-resort")[0]
        return [
            line.split()[1]
            for line in text.splitlines()
            if line.strip().startswith("server lab") and " check " in line
        ]

    def order(self, *beginnings: str) -> list[str]:
        """Which of some commands and events happened, in order."""
        lines = [" ".join(event) for event in self.provider.events if event[0] != "ran"]
        return [begin for line in lines for begin in beginnings if begin in line]


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    """A machine on which everything is built already."""
    return fresh(tmp_path, monkeypatch)


def fresh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    """Another such machine, which takes the place of an earlier one."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    use_fake_host(monkeypatch)
    return World()

"""How a cluster is said to be: hollow nodes count, too."""

import json
from dataclasses import replace
from typing import Any

import pytest
from fake_kubernetes import ADMIN
from fake_node import Stored
from fake_provider import FakeDocker, FakeProvider

from kubedrill.cli.commands import status as status_command
from kubedrill.cluster.kube.client import ApiUnavailable, NodeSnapshot
from kubedrill.cluster.kube.environment import Environment
from kubedrill.cluster.kube.plugins import Plugin, PluginWorkload
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.nodes.base import NetworkSpec, NodeSpec
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.cluster.operate.health import status
from kubedrill.cluster.operate.health.status import without_address
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]


class World:
    """A cluster of one control plane and some hollow nodes, and its API."""

    def __init__(self, hollow: int, **settings: str) -> None:
        self.provider = FakeProvider()
        spec = load(None, {"workers": 0, "hollow": hollow, **settings})
        self.provider.create_network(
            "lab", NetworkSpec("172.28.0.0/24", {"spec": spec.to_json(), "api-port": "1"})
        )
        self.provider.create_node(
            "lab", NodeSpec("lab-control-plane-1", "control-plane", "172.28.0.11", "an image")
        )
        self.provider.node("lab-control-plane-1").disk["/etc/kubernetes/admin.conf"] = Stored(
            ADMIN.encode(), 0o600
        )
        self.ready = {f"hollow-{number}": True for number in range(1, hollow + 1)}
        self.platform = Platform(
            FakeDocker(self.provider), self.provider, frozenset(), Environment(self.api)
        )
        self.node = NodeSnapshot(
            "lab-control-plane-1", True, "", True, False, (), "172.28.0.11", "v1.37.2"
        )
        self.answers = True
        self.asked: list[str] = []
        self.services: list[Any] = []
        self.network_plugin: Plugin | None = None

    def api(self, _text: str, **_: float) -> Any:
        """A client of its API."""
        return self

    def nodes(self) -> tuple[NodeSnapshot, ...]:
        """Those that are machines."""
        self.asked.append("nodes")
        return (self.node,)

    def plugin(self) -> Plugin | None:
        """The user's network plugin."""
        return self.network_plugin

    def items(self, _path: str) -> list[Any]:
        """Its Services."""
        return self.services

    def has_namespace(self, _name: str) -> bool:
        """Whether MetalLB is there."""
        return False

    def hollow(self) -> dict[str, bool]:
        """Those that are none.

        Raises:
            ApiUnavailable: it does not answer.
        """
        self.asked.append("hollow")
        if not self.answers:
            raise ApiUnavailable("the API does not respond")
        return self.ready

    def status(self) -> status.ClusterStatus:
        """How it is said to be."""
        return status.cluster_status(self.platform.attach("lab"))


def world_of(monkeypatch: pytest.MonkeyPatch, hollow: int, **settings: str) -> World:
    made = World(hollow, **settings)
    monkeypatch.setattr(
        "kubedrill.cluster.operate.cluster.local_platform",
        lambda _: made.platform,
    )
    return made


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> World:
    return world_of(monkeypatch, 1000)


def test_all_are_ready(world: World) -> None:
    found = world.status()
    assert found.healthy
    assert (found.hollow_ready, found.hollow) == (1000, 1000)
    assert found.hollow_summary == "hollow nodes: 1000 of 1000 are Ready"
    assert world.asked == ["nodes", "hollow"], "one request for all of them"


@pytest.mark.parametrize("silent", [1, 1000])
def test_some_are_not_as_where_kwok_is_dead(world: World, silent: int) -> None:
    world.ready |= {f"hollow-{number}": False for number in range(1, silent + 1)}
    found = world.status()
    assert not found.healthy
    assert found.hollow_ready == 1000 - silent
    what = f"hollow nodes: {1000 - silent} of 1000 are Ready"
    assert found.problems == (status.StatusProblem(what, "repair the cluster: kubedrill up"),)


def test_one_that_is_gone_is_not_ready(world: World) -> None:
    del world.ready["hollow-7"]
    assert not world.status().healthy


def test_an_api_that_answers_no_more(world: World) -> None:
    world.answers = False
    found = world.status()
    assert (found.healthy, found.hollow_ready) == (False, 0)
    assert found.api.startswith("the API does not respond")


def test_a_cluster_without_them_is_not_asked() -> None:
    world = World(0)
    found = world.status()
    assert found.healthy
    assert found.summary == "responds"
    assert world.asked == ["nodes"]


def test_a_cordoned_node_is_named_with_the_way_back(
    monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    world = world_of(monkeypatch, 0)
    world.node = replace(world.node, unschedulable=True)
    assert status_command.status(Console(), "lab", as_json=False) == 0
    assert (
        "takes no new pods; to change that: kubectl uncordon lab-control-plane-1\n"
        in capsys.readouterr().out
    )


def test_a_node_that_is_gone_has_a_row_and_a_repair(
    monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    world = world_of(monkeypatch, 0, etcd="external")
    for number in (2, 3):
        node = NodeSpec(f"lab-etcd-{number}", "etcd", f"172.28.0.2{number}", "an image")
        world.provider.create_node("lab", node)
    assert status_command.status(Console(), "lab", as_json=False) == 1
    *table, problem, advice = capsys.readouterr().out.splitlines()
    assert table[-1].split()[:3] == ["lab-etcd-1", "etcd", "missing"]
    assert (problem, advice) == ("lab-etcd-1 is missing", "repair the cluster: kubedrill up")

    world.provider.create_node("lab", NodeSpec("lab-etcd-1", "etcd", "172.28.0.21", "an image"))
    world.provider.node("lab-etcd-1").stop()
    stopped = status.StatusProblem("lab-etcd-1 is stopped", "repair the cluster: kubedrill start")
    assert world.status().problems[0] == stopped


def test_a_node_object_of_another_machine_is_named() -> None:
    world = World(0)
    world.nodes = lambda: (world.node, replace(world.node, name="laptop"))
    (problem,) = world.status().problems
    assert problem.what == "kubedrill has not created the node laptop"


def test_printed(world: World, capsys: Capture) -> None:
    assert status_command.status(Console(), "lab", as_json=False) == 0
    assert "hollow nodes: 1000 of 1000 are Ready\n" in capsys.readouterr().out
    world.ready = dict.fromkeys(world.ready, False)
    assert status_command.status(Console(), "lab", as_json=True) == 1
    (reported,) = json.loads(capsys.readouterr().out)
    assert (reported["hollow_ready"], reported["hollow"], reported["healthy"]) == (0, 1000, False)


def test_hollow_nodes_that_nobody_was_asked_for_are_not_reported_as_away() -> None:
    """kwok need not be dead where the API is: what the API does says what to do."""
    stopped = status.ClusterStatus("lab", "v1.37.2", "https://x", "lab is stopped", (), (), 100)
    assert stopped.hollow_summary == "hollow nodes: 100, state unknown"


def test_a_cluster_whose_user_has_yet_to_install_a_network_plugin(
    monkeypatch: pytest.MonkeyPatch, capsys: Capture
) -> None:
    world, usual = world_of(monkeypatch, 0, network="none", podSubnet="10.9.0.0/16"), World(0)
    assert (world.status().healthy, world.status().waits) == (True, "")
    why = "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady"
    node = replace(world.node, ready=False, why=why)
    world.node = usual.node = node
    assert status_command.status(Console(), "lab", as_json=False) == 0
    assert (
        "until you install a network plugin; set its subnet for pods to 10.9.0.0/16\n"
        in capsys.readouterr().out
    )
    assert (usual.status().healthy, usual.status().waits) == (False, ""), "flannel should be there"
    world.node = replace(node, why="PLEG is not healthy")
    assert (world.status().healthy, world.status().waits) == (False, "")
    assert world.status().summary == f"{node.name} is NotReady"
    assert world.status().problems[0].advice.endswith("systemctl restart containerd kubelet")


def test_services_that_wait_for_an_address_are_named() -> None:
    world = World(0)
    addresses: dict[str, Any] = {
        "web": {},
        "api": {"loadBalancer": {"ingress": [{"ip": "172.28.0.200"}]}},
    }
    world.services = [
        {
            "metadata": {"namespace": "shop", "name": name},
            "spec": {"type": "LoadBalancer"},
            "status": found,
        }
        for name, found in addresses.items()
    ]
    assert without_address(world.platform.attach("lab")) == ["shop/web"]


def test_a_stopped_cluster_gets_one_advice(world: World, capsys: Capture) -> None:
    world.provider.node("lab-control-plane-1").stop()
    status_command.status(Console(), "lab", as_json=False)
    printed = capsys.readouterr().out
    assert "(run: kubedrill start)" in printed
    assert "repair" not in printed
    status_command.status(Console(), "lab", as_json=True)
    ((problem,),) = [cluster["problems"] for cluster in json.loads(capsys.readouterr().out)]
    assert problem == {"what": "stopped (run: kubedrill start)", "advice": ""}


def test_an_api_that_refuses_gets_advice(world: World, capsys: Capture) -> None:
    world.answers = False
    assert status_command.status(Console(), "lab", as_json=False) == 1
    assert "\nrepair the cluster: kubedrill up\n" in capsys.readouterr().out


def test_a_cluster_is_healthy_only_if_the_pods_of_its_plugin_are() -> None:
    world = World(0, network={"chart": "oci://charts.test/cilium"})
    assert (world.status().healthy, world.status().summary) == (
        False,
        "the network plugin is missing",
    )
    world.network_plugin = Plugin(
        "Cilium", "1.20.6", (PluginWorkload("n", "cilium", 1, 0, is_agent=True),)
    )
    assert (world.status().healthy, world.status().summary) == (False, "cilium: 0 of 1 pods ready")
    world.network_plugin = Plugin(
        "Cilium", "1.20.6", (PluginWorkload("n", "cilium", 1, 1, is_agent=True),)
    )
    assert (world.status().healthy, world.status().plugin) == (True, "Cilium 1.20.6")

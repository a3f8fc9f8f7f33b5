"""Nodes on which a learner runs kubeadm: `up --bare` creates them,
and no other task removes them.
"""

import threading

import cluster_world
import pytest
from cluster_world import World

from kubedrill.cli.commands import operations
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.nodes.base import NodeSpec
from kubedrill.cluster.operate import cluster
from kubedrill.cluster.operate.data.volatile import FIND_VOLATILE_SCRIPT
from kubedrill.cluster.operate.health import status
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

world = cluster_world.world  # a fixture
THREE = ClusterSpec(control_planes=3, workers=1)


def test_nodes_without_kubernetes(world: World) -> None:
    found = world.up(THREE, bare=True)
    assert len(found.nodes) == 5
    ran = {line.split()[0] for _, _, line in world.happened("run")}
    assert "kubeadm" not in ran
    assert world.contexts() == []
    assert found.unfinished == {"install": "by hand"}


@pytest.mark.parametrize("again", [{}, {"bare": True}])
def test_up_leaves_the_learners_work_alone(world: World, again: dict[str, bool]) -> None:
    world.up(THREE, bare=True)
    world.clear_failures()
    with pytest.raises(KubedrillError, match="unfinished installation by hand") as caught:
        world.up(THREE, **again)
    assert caught.value.todo == ("continue: kubedrill course --check",)
    assert world.provider.events == []


def test_a_cluster_that_exists_is_not_replaced(world: World) -> None:
    world.up()
    world.clear_failures()
    with pytest.raises(KubedrillError, match="already exists"):
        world.up(bare=True)
    assert world.provider.events == []


def test_a_failure_leaves_nothing(world: World) -> None:
    world.breaks("sh -c set -e")
    with pytest.raises(KubedrillError):
        world.up(bare=True)
    assert world.provider.clusters() == []


def test_status_says_what_it_is(world: World) -> None:
    there = world.up(bare=True)
    seen = status.cluster_status(there)
    assert not seen.healthy
    assert "unfinished installation by hand (continue: kubedrill course --check" in seen.kubernetes
    with pytest.raises(NotFound) as caught:
        there.admin_conf()
    assert caught.value.todo == ("run: kubedrill course --check",)


def test_nodes_stop_and_start(
    world: World, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(cluster, "local_platform", lambda _: world.lab)
    world.up(bare=True)
    nothing_in_memory = Result(0, "", "")
    world.kubernetes.answers = lambda _, call: (
        nothing_in_memory if FIND_VOLATILE_SCRIPT in call.argv else None
    )
    for off, on in ((operations.stop, operations.start), (operations.pause, operations.resume)):
        off(world.console, "lab")
        on(world.console, "lab")
        assert {node.state() for node in world.provider.nodes("lab")} == {"running"}
        assert "unfinished installation by hand" in capsys.readouterr().out.splitlines()[-1]


def test_a_failure_reaches_the_provider_while_other_nodes_wait(world: World) -> None:
    """That of pods ends their waits when `kept_open` ends."""
    is_waiting, has_given_up = threading.Event(), threading.Event()

    def create(spec: NodeSpec) -> None:
        if spec.role == "control-plane":
            assert is_waiting.wait(10)
            raise KubedrillError("no room")
        is_waiting.set()
        until(lambda: world.provider.keepers, lambda count: not count, within=10, what="the end")
        has_given_up.set()

    world.provider.before_create = create
    with pytest.raises(KubedrillError, match="no room"):
        world.up(bare=True)
    assert has_given_up.is_set()

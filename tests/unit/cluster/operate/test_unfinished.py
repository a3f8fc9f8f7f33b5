"""A cluster with an interrupted task: a command continues it, works all the same,
or names the one that continues.
"""

from collections.abc import Callable

import pytest
import scaling_world
import whole_world

from kubedrill.cli.commands import operations
from kubedrill.cluster.nodes import record
from kubedrill.cluster.nodes.base import File
from kubedrill.cluster.nodes.metadata import JOINED_MARKER_FILE, READY_MARKER_FILE
from kubedrill.cluster.operate import cluster, up
from kubedrill.cluster.operate.health import status
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console

world = whole_world.world  # fixtures
small = scaling_world.world

COMMANDS: dict[str, Callable[[], object]] = {
    "up": lambda: up.up(cluster.local_platform(Console()), whole_world.SPEC, Console()),
    "add-node": lambda: operations.add_node(Console(), "lab", control_plane=False),
    "remove-node": lambda: operations.remove_node(Console(), "worker-2", "lab"),
    "upgrade": lambda: operations.upgrade(Console(), "1.37", "lab"),
    "checkpoint": lambda: operations.checkpoint(Console(), "new", "lab", listing=False, remove=""),
}

# Each task with the key under which it is stored, and the command that continues it.
RESTORE = ("restoring", "clean", "kubedrill restore clean --name lab")
UPGRADING = ("upgrading", "1.37", "kubedrill upgrade --to 1.37")
REMOVING = ("removing", "control-plane-3", "kubedrill remove-node control-plane-3 --name lab")
ADDING = ("adding", "worker-2", "kubedrill add-node")


def begun(world: whole_world.World, task: tuple[str, str, str]) -> None:
    """Let a task be unfinished in a cluster whose nodes are all there."""
    for node in world.nodes:
        node.write([File(JOINED_MARKER_FILE, ""), File(READY_MARKER_FILE, "")])
    world.provider.change("lab", {**record.stored(world.provider, "lab"), task[0]: task[1]})
    world.provider.events.clear()


@pytest.mark.parametrize(
    ("command", "task"),
    [
        *((command, RESTORE) for command in COMMANDS),
        *((command, UPGRADING) for command in ("add-node", "remove-node", "checkpoint")),
        *((command, REMOVING) for command in COMMANDS),
        *((command, ADDING) for command in ("upgrade", "checkpoint")),
    ],
)
def test_refused_with_the_command_that_continues(
    world: whole_world.World, command: str, task: tuple[str, str, str]
) -> None:
    begun(world, task)
    before = record.stored(world.provider, "lab")
    with pytest.raises(KubedrillError, match="lab has an unfinished") as caught:
        COMMANDS[command]()
    assert caught.value.todo[0] == f"continue: {task[2]}"
    assert world.provider.events == [], "nothing was changed"
    assert record.stored(world.provider, "lab") == before


@pytest.mark.parametrize("task", [RESTORE, UPGRADING, REMOVING, ADDING])
def test_status_says_so(world: whole_world.World, task: tuple[str, str, str]) -> None:
    begun(world, task)
    seen = status.cluster_status(world.cluster)
    assert not seen.healthy
    assert f"(continue: {task[2]})" in f"{seen.kubernetes} {seen.api}"
    assert [problem.advice for problem in seen.problems] == [f"continue it: {task[2]}"]


@pytest.mark.parametrize("task", [UPGRADING, REMOVING, ADDING])
def test_a_stopped_cluster_is_saved_as_it_is(
    world: whole_world.World, task: tuple[str, str, str]
) -> None:
    begun(world, task)
    operations.stop(Console(), "lab")
    COMMANDS["checkpoint"]()
    assert [one.name for one in world.provider.saved("lab")] == ["new"]


@pytest.mark.parametrize("off", [operations.stop, operations.pause])
def test_start_and_resume_after_an_interrupted_removal(
    world: whole_world.World, off: Callable[[Console, str], None]
) -> None:
    begun(world, REMOVING)
    off(Console(), "lab")
    world.provider.node("lab-load-balancer").remove()  # as in its last second
    with pytest.raises(KubedrillError, match="unfinished removal") as caught:
        (operations.start if off == operations.stop else operations.resume)(Console(), "lab")
    assert caught.value.todo == (f"continue: {REMOVING[2]}",)
    assert world.states() == {"running"}


def test_up_of_a_half_upgraded_cluster_says_so(
    small: scaling_world.World, capsys: pytest.CaptureFixture[str]
) -> None:
    small.up(workers=1)
    small.provider.change("lab", {**small.metadata(), "upgrading": "1.38"})
    up.up(small.place, small.there.spec, Console())
    assert (
        "lab has an unfinished upgrade to Kubernetes 1.38 (continue: kubedrill upgrade"
        in capsys.readouterr().out
    )
    small.provider.node("lab-worker-1").remove()
    with pytest.raises(KubedrillError, match="unfinished upgrade"):
        up.up(small.place, small.there.spec, Console())
    assert small.provider.names() == ["lab-control-plane-1"]


def test_a_load_balancer_that_is_half_built(
    small: scaling_world.World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its cluster has a single control plane by its settings, so only `add-node` can continue."""
    small.up(workers=1)
    with monkeypatch.context() as patch:
        patch.setattr("kubedrill.cluster.operate.membership.endpoint.move", interrupted)
        with pytest.raises(KeyboardInterrupt):
            small.add(control_plane=True)
    there = small.there
    assert there.spec.control_planes == 1
    assert "unfinished addition of control-plane-2" in status.cluster_status(there).kubernetes
    with pytest.raises(KubedrillError, match="unfinished addition") as caught:
        up.up(small.place, there.spec, Console())
    assert caught.value.todo == ("continue: kubedrill add-node",)
    grown = small.add()
    assert (grown.spec.control_planes, grown.spec.workers) == (2, 1)
    assert grown.unfinished == small.there.unfinished == {}


def interrupted(*_: object, **__: object) -> None:
    """Ctrl-C."""
    raise KeyboardInterrupt

"""What drills wait for after a fault, and the reason that a user reads when time runs out."""

from collections.abc import Callable, Sequence
from functools import partial

import lab_world
import pytest
from control_plane_answers import report_health
from fake_provider import FakeProvider
from lab_world import Make, World

from kubedrill.cluster.kube.client import PodSnapshot
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.recording.recorder import HistoryRecorder

make = lab_world.make  # a fixture
PLANES = [f"lab-control-plane-{number}" for number in (1, 2, 3)]


def keep_healthy(world: World, members: Sequence[str], servers: Sequence[str]) -> None:
    """Let etcdctl and HAProxy call only these members and API servers healthy."""
    world.broken = partial(report_health, planes=PLANES, members=members, servers=servers)


@pytest.fixture
def whole(make: Make) -> World:
    """Three control planes and a worker after a fault; a test takes a part away."""
    world = make(control_planes=3, workers=1, balancer=True)
    keep_healthy(world, members=PLANES, servers=PLANES)
    world.narrator.enter("converge")
    return world


WAITS: dict[str, Callable[[Lab], None]] = {
    "the API responds": lambda lab: recovery.await_api(lab, within=5),
    "the API of every control plane responds": lambda lab: recovery.await_apis(lab, within=5),
    "all members of etcd are healthy": lambda lab: recovery.await_members(lab, within=5),
    "the load balancer uses every control plane": lambda lab: recovery.await_balancer(
        lab, within=5
    ),
    "all nodes are Ready": lambda lab: recovery.await_nodes(lab, within=5),
}


@pytest.mark.parametrize("what", WAITS)
def test_what_is_whole_is_seen_at_once(whole: World, what: str) -> None:
    WAITS[what](whole.lab)
    assert whole.kinds() == [("converge", "wait", what)]


def test_what_is_missing_is_named(whole: World) -> None:
    whole.change_node("worker-1", ready=False)
    del whole.nodes[:3]
    whole.monitor.silence = lambda _: 7.0
    keep_healthy(whole, members=PLANES[:1], servers=PLANES[1:2])
    for what, why in {
        "the API of every control plane responds": "silent for 7.0 s",
        "all members of etcd are healthy": "healthy: lab-control-plane-1",
        "the load balancer uses every control plane": "it uses lab-control-plane-2",
        "all nodes are Ready": "not registered yet: lab-control-plane-1, ",
    }.items():
        with pytest.raises(Unmet, match=f"5 s of waiting for: {what}.*{why}"):
            WAITS[what](whole.lab)


def test_hello_runs_behind_a_service(make: Make) -> None:
    world = make()
    pods = tuple(
        PodSnapshot(
            "drill", f"hello-{number}", f"lab-worker-{number}", "", "Running", True, 0, False, {}
        )
        for number in (1, 2)
    )
    world.api.pods += pods
    assert workload.run_hello(world.lab, 2) == pods
    (applied,) = world.lines("apply")
    assert applied.startswith("lab-control-plane-1: kubectl apply")
    assert world.kinds() == [("assumptions", "wait", "hello is ready")]


@pytest.mark.parametrize(
    ("second", "state"),
    [
        ((20, 30), "met"),
        ((5, 30), "not met"),
        ((11, 30), "not met"),
    ],
    ids=["in turn", "together", "before the first is back"],
)
def test_a_lost_quorum_fails_at_any_load(
    whole: World, second: tuple[float, float], state: str
) -> None:
    recorder = whole.monitor.recorder = HistoryRecorder(FakeProvider().lab(3, 1), lambda: 40)
    recorder.add_witness("lab-control-plane-1", [(1, 10)], [(1, 13)])
    recorder.add_witness("lab-control-plane-2", [second], [second])
    recorder.add_witness("lab-control-plane-3", [], [])
    whole.monitor.starve(0, 40)
    whole.monitor.probes = ["api-write"]
    whole.monitor.gaps = ((20, 22),)
    recovery.require_quorum(whole.lab)
    assert [requirement.state for requirement in whole.lab.requirements] == [state]


@pytest.mark.parametrize(("planes", "notes"), [(1, 0), (3, 1)])
def test_the_help_of_the_load_balancer_is_reported_if_there_is_one(
    make: Make, planes: int, notes: int
) -> None:
    world = make(control_planes=planes)
    recovery.note_help_of_balancer(world.lab)
    assert len(world.lab.record.notes) == notes


def test_a_state_of_the_cluster_explains_the_failures_of_services_alone(whole: World) -> None:
    whole.monitor.probes = ["api-read", "own-web"]
    whole.lab.hold(8)
    recovery.blame_cluster(whole.lab, 2, "no pod was ready")
    assert whole.lab.probe_limits.explanations_by_probe == {
        "own-web": [Explanation(2, whole.lab.now(), "no pod was ready")]
    }

"""A run passes only if all that was measured has held, and load excuses only slowness."""

import pytest
from lab_world import World
from lab_world import make as make
from lab_world import world as world

from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.results.run import ProbeInfo, Sample

FULL = "Error from server: etcdserver: mvcc: database space exceeded"


@pytest.mark.parametrize(("only_measures", "is_missed"), [(False, True), (True, False)])
def test_a_probe_that_never_returns_fails_the_run(
    world: World, only_measures: bool, is_missed: bool
) -> None:
    world.monitor.gaps = ((30, 50),)
    world.monitor.down = ["pod-dns"]
    world.lab.internal.only_measures = only_measures
    world.lab.verify()
    missed = [item.text for item in world.lab.requirements if item.state == "not met"]
    assert missed == (["The pod-dns: works again after the drill"] if is_missed else [])


def test_a_drills_network_policy_may_keep_its_service_closed(world: World) -> None:
    world.monitor.gaps = ((30, 50),)
    world.monitor.down = ["service"]
    world.lab.apply({"kind": "NetworkPolicy", "metadata": {"name": "deny-all"}})
    world.lab.verify()
    assert world.lab.requirements == []


@pytest.mark.parametrize(
    ("node", "claims"), [("worker-1", set()), ("control-plane-1", {DrillClaim.CONTROL_PLANE})]
)
def test_a_fault_makes_its_claim(world: World, node: str, claims: set[DrillClaim]) -> None:
    with world.lab.fault(KillNode(node)):
        pass
    assert world.lab.record.claims == claims
    assert len(world.lab.services.crashes) == 1


@pytest.mark.parametrize(
    ("last_seen", "is_excused"),
    [
        (FULL, False),
        ("Error from server: etcdserver: request timed out", True),
        ('Error from server (NotFound): pods "a" not found', True),
    ],
)
def test_a_busy_host_excuses_no_refusal(world: World, last_seen: str, is_excused: bool) -> None:
    world.monitor.starve(0, 100)
    with world.lab.fault(KillNode("worker-1")), pytest.raises(Unmet) as stop:
        world.lab.expect("writes work", lambda: None, lambda _: (False, last_seen), within=10)
    assert bool(excuse_waits([stop.value.wait], world.lab.record.read_measurements())) == is_excused
    assert [(item.what, item.seconds) for item in world.lab.record.expectations] == [
        ("writes work", None)
    ]


def test_a_refused_write_is_no_timeout() -> None:
    writes = ProbeInfo("api-write", "", 0.1, "write", "new")
    full = Sample(0, 1, "unknown", 'returned 500: {"message":"mvcc: database space exceeded"}')
    slow = Sample(0, 1, "unknown", 'returned 500: {"message":"etcdserver: leader changed"}')
    assert [failures.is_timeout(writes, sample) for sample in (full, slow)] == [False, True]

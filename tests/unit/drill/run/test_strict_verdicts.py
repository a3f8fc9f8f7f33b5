"""A run passes only if all that was measured has held, and load excuses only slowness."""

from typing import Any

import pytest
from lab_world import World
from lab_world import make as make
from lab_world import world as world

from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY_TIME
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.probes.own_service import parse_service_flag
from kubedrill.drill.results.run import FaultSpan, ProbeInfo, Sample
from kubedrill.drill.run.probe_limits import UserLimit
from kubedrill.drill.run.recording.periods import CrashPeriod
from kubedrill.drill.run.user_services import default_limits, production_timers

CART = parse_service_flag("shop/cart:80/", "", (), "")
FULL = "Error from server: etcdserver: mvcc: database space exceeded"


def list_missed(world: World) -> list[str]:
    return [item.kind for item in world.lab.requirements if item.state == "not met"]


def crash(world: World, outage: tuple[float, float]) -> None:
    """Let a node die from 5 s to 30 s, and only the user's Service lose requests."""
    monitor = world.monitor
    monitor.probes = []
    monitor.pod_probes = []
    monitor.own_services = [CART]
    monitor.gaps = (outage,)
    world.clock.time = 40
    world.lab.internal.spans.append(FaultSpan("kill node", "worker-1", "", 5, 30))
    world.lab.internal.services.crashes.append(CrashPeriod(5, 5, 30, False, False))


@pytest.mark.parametrize(("gaps", "missed"), [((), []), (((10, 10.1),), ["gap"])])
def test_a_planned_event_may_cost_a_watched_service_no_request(
    world: World, gaps: Any, missed: list[str]
) -> None:
    world.monitor.own_services = [CART]
    world.monitor.gaps = gaps
    default_limits.require(world.lab)
    assert len(world.lab.requirements) == 1
    assert list_missed(world) == missed


@pytest.mark.parametrize(("outage", "missed"), [((6, 9), []), ((6, 20), ["gap"])])
def test_a_crash_may_cost_five_seconds(
    world: World, outage: tuple[float, float], missed: list[str]
) -> None:
    crash(world, outage)
    default_limits.require(world.lab)
    assert [item.kind for item in world.lab.requirements] == ["gap", RECOVERY_TIME]
    assert list_missed(world) == missed


def test_a_service_with_a_living_pod_is_not_failed_for_lost_lookups(world: World) -> None:
    crash(world, (6, 20))
    world.monitor.pod_probes = ["pod-dns"]
    world.observe_pods(CART.probe_name, ["worker-2"])
    default_limits.require(world.lab)
    assert [(item.kind, item.state) for item in world.lab.requirements] == [(RECOVERY_TIME, "met")]


def test_an_outage_on_purpose_has_no_limit(world: World) -> None:
    crash(world, (6, 32))
    world.monitor.probes = ["api-write"]
    default_limits.require(world.lab)
    assert world.lab.requirements == []


def test_a_limit_of_the_users_replaces_the_default(world: World) -> None:
    crash(world, (6, 20))
    world.lab.internal.services.require_limit(CART.probe_name, 60)
    default_limits.require(world.lab)
    assert [item.state for item in world.lab.requirements] == ["met"]


@pytest.mark.parametrize(
    ("outage", "limit", "omissions"),
    [((6, 26), 30, ["timers"]), ((6, 26), 60, []), ((6, 9), 5, [])],
)
def test_a_limit_that_only_shorter_timers_meet_is_not_tested(
    world: World, outage: tuple[float, float], limit: float, omissions: list[str]
) -> None:
    crash(world, outage)
    production_timers.check_limit(world.lab, UserLimit(CART.probe_name, DOWNTIME, limit), grace=20)
    assert [item.name for item in world.lab.internal.omissions] == omissions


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
    assert world.lab.internal.claims == claims
    assert len(world.lab.internal.services.crashes) == 1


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
    assert bool(world.lab.internal.ask_for_excuse(stop.value.wait)) == is_excused
    assert [(item.what, item.seconds) for item in world.lab.internal.expectations] == [
        ("writes work", None)
    ]


def test_a_refused_write_is_no_timeout() -> None:
    writes = ProbeInfo("api-write", "", 0.1, "write", "new")
    full = Sample(0, 1, "unknown", 'returned 500: {"message":"mvcc: database space exceeded"}')
    slow = Sample(0, 1, "unknown", 'returned 500: {"message":"etcdserver: leader changed"}')
    assert [failures.is_timeout(writes, sample) for sample in (full, slow)] == [False, True]

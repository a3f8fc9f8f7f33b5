"""A drill's faults have the limits of a rehearsal's events, and the same rule for timers."""

from collections.abc import Collection
from dataclasses import replace
from typing import Any

import pytest
from rehearsed import (
    CART,
    PROBES,
    Conditions,
    by_lane,
    event,
    evidence_of,
    judge,
    measured,
    requests,
)

from kubedrill.drill.judge import outages
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.services.events import (
    DrillCrash,
    EventKind,
    EventPart,
    Eviction,
    PlayedEvent,
)
from kubedrill.drill.judge.services.record import OtherLimit
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateChange, StateSpan
from kubedrill.drill.results.run import FaultSpan, ProbeInfo, Requirement, Run

PROBE = PROBES[CART].probe_name
# A node dies after 10 s, is NotReady after 18 s, and returns after 40 s.
CRASH = DrillCrash(10, 10, 40, ("a",), until_not_ready=25)
NOT_READY = StateChange(18, "node-not-ready", "a", "a")
NODES = {
    "a": (StateSpan(0, 10, "up"), StateSpan(10, 40, "down"), StateSpan(40, 60, "up")),
    "b": (StateSpan(0, 60, "up"),),
}
MET = Requirement("the cluster is whole", "it is", True)


def drill(
    failed: Collection[int],
    *crashes: DrillCrash,
    name: str = "",
    pods_on: str = "ab",
    changes: tuple[StateChange, ...] = (NOT_READY,),
    saved_grace: float | None = None,
    beside: tuple[str, Collection[int]] | None = None,
    drained_at: float | None = None,
    services: dict[str, Any] | None = None,
    required: Requirement = MET,
    **more: Any,
) -> Run:
    """Judge a minute of a drill. `beside` is a built-in probe with its failed requests."""
    pods = tuple(ObservedPod(f"shop/{node}", node, (PROBE,), ((0, 60),)) for node in pods_on)
    history = ClusterHistory(NODES if crashes else {}, pods=pods, changes=changes)
    whole = PlayedEvent(EventKind.for_drill(name), (EventPart(name, 0, (CART,), end=60),))
    conditions = Conditions(saved_grace=saved_grace, history=history)
    evidence = evidence_of([CART], whole, conditions=conditions, required=[required], **more)
    faults = [FaultSpan("kill", "a", "", crash.start, crash.undo) for crash in crashes]
    if drained_at:
        faults.append(FaultSpan("drain", "b", "", drained_at, drained_at + 2))
    samples = by_lane({CART: requests(failed)})
    run = measured({CART: requests(failed)}, faults=tuple(faults))
    if beside:
        probe = ProbeInfo(beside[0], beside[0], 0.1, "service", "new")
        samples[probe.name] = requests(beside[1])
        figures = outages.compute_figures(probe, samples[probe.name], [(10, 40)], 60)
        run = replace(run, lanes=(*run.lanes, probe), figures=(*run.figures, figures))
    return evidence.with_services(crashes=crashes, **services or {}).judge(run, samples)


def rehearse(failed: Collection[int], pods_on: str = "ab", **more: Any) -> Run:
    eviction = Eviction(40, 40, {CART: 42}, not_ready=18)
    wiped = (CART,) if pods_on == "a" else ()
    part = EventPart("a is dead", 10, (CART,), wiped, end=60, eviction=eviction)
    return judge(requests(failed), event("node-failure", part), **more)


def list_missed(run: Run) -> list[str]:
    return [item.kind for item in run.requirements if item.state == "not met"]


@pytest.mark.parametrize(("failed", "missed"), [((), []), ({100}, ["gap"]), ({5}, ["gap"])])
def test_planned_work_may_cost_no_request(failed: set[int], missed: list[str]) -> None:
    run = drill(failed)
    assert list_missed(run) == missed
    assert [item.rule["between"] for item in run.requirements[1:]] == [None]


@pytest.mark.parametrize(
    ("failed", "pods_on", "verdict"),
    [
        (range(100, 180, 2), "ab", "passed"),
        (range(100, 220, 2), "ab", "passed"),
        pytest.param(range(100, 300, 2), "ab", "failed", id="late, but before NotReady was due"),
        pytest.param(range(100, 400, 25), "ab", "failed", id="few, but for good"),
        (range(100, 140), "a", "passed"),
        (range(100, 170), "a", "failed"),
        (range(100, 170), "ab", "failed"),
    ],
)
def test_a_crash_has_one_verdict_under_both_commands(
    failed: range, pods_on: str, verdict: str
) -> None:
    assert rehearse(failed, pods_on).verdict == verdict
    assert drill(failed, CRASH, pods_on=pods_on).verdict == verdict
    assert drill(failed, CRASH, pods_on=pods_on, name="kill").verdict == verdict


@pytest.mark.parametrize(
    ("failed", "pods_on", "limit", "verdict"),
    [
        (range(100, 190), "a", "30s", "failed"),
        (range(100, 190), "a", "60s", "passed"),
        (range(100, 190), "ab", "30s", "inconclusive"),
        (range(100, 130), "ab", "30s", "passed"),
        (range(100, 180, 3), "ab", "recovery 20s", "failed"),
        pytest.param(range(100, 420), "a", "1h", "inconclusive", id="until the undo"),
    ],
)
def test_productions_timers_give_one_verdict_under_both_commands(
    failed: range, pods_on: str, limit: str, verdict: str
) -> None:
    within = [f"all {limit}"]
    short = Conditions(saved_grace=42)
    assert rehearse(failed, pods_on, within=within, conditions=short).verdict == verdict
    assert drill(failed, CRASH, pods_on=pods_on, within=within, saved_grace=42).verdict == verdict
    assert drill(failed, CRASH, pods_on=pods_on, within=within).verdict == "passed"


def test_the_verdict_of_a_drill_gives_the_estimate() -> None:
    run = drill(range(100, 190), CRASH, pods_on="a", within=["all 30s"], saved_grace=42)
    assert sentences.headline(run) == (
        "FAILED: with production's timers, shop/cart would be down for about 51 s (allowed: 30 s)"
    )


@pytest.mark.parametrize(
    ("window", "verdict"), [(None, "inconclusive"), ((5, 45), "inconclusive"), ((45, 60), "passed")]
)
def test_the_timers_also_apply_to_a_limit_that_the_drill_requires(
    window: Any, verdict: str
) -> None:
    other = OtherLimit("service", RequestLimit(DOWNTIME, 30, window))
    beside = ("service", range(100, 190))
    run = drill((), CRASH, beside=beside, saved_grace=42, services={"other_limits": (other,)})
    assert run.verdict == verdict


@pytest.mark.parametrize(("end", "missed"), [(350, []), (450, [RECOVERY_TIME])])
def test_without_not_ready_the_recovery_counts_from_when_it_was_due(end: int, missed: list) -> None:
    assert list_missed(drill(range(100, end, 2), CRASH, changes=())) == missed


@pytest.mark.parametrize(("pods_on", "verdict"), [("ab", "passed"), ("a", "failed")])
def test_a_service_with_a_living_pod_is_not_failed_for_lost_lookups(
    pods_on: str, verdict: str
) -> None:
    outage = range(100, 190)
    assert drill(outage, CRASH, pods_on=pods_on, beside=("pod-dns", outage)).verdict == verdict


@pytest.mark.parametrize(
    ("api_outage", "is_aimed", "verdict"),
    [
        (range(100, 420), False, "passed"),
        (range(100, 300), False, "failed"),
        (range(380, 420), False, "failed"),
        ((), True, "passed"),
    ],
)
def test_an_outage_on_purpose_has_no_limit(api_outage: range, is_aimed: bool, verdict: str) -> None:
    crash = replace(CRASH, is_aimed_at_service=is_aimed)
    assert drill(range(100, 420), crash, beside=("api-write", api_outage)).verdict == verdict


@pytest.mark.parametrize(
    ("failed", "verdict"), [({50}, "passed"), ({450}, "passed"), ({520}, "failed")]
)
def test_a_crash_lasts_until_the_next_fault(failed: set[int], verdict: str) -> None:
    assert drill(failed, CRASH, drained_at=50).verdict == verdict


def test_only_a_limit_on_failures_replaces_the_defaults() -> None:
    assert drill({100}, within=["all 1s"]).verdict == "passed"
    assert list_missed(drill({100}, within=["all p99 1s"])) == ["gap"]


def test_a_drill_may_limit_a_probe_itself_or_only_measure() -> None:
    assert drill({100}, required=replace(MET, rule={"lane": PROBE})).verdict == "passed"
    assert drill({100}, services={"has_default_limits": False}).verdict == "passed"


def test_only_a_named_drill_has_cells() -> None:
    assert drill({100}).table.cells == ()
    (cell,) = drill({100}, name="drain-all").table.cells
    assert (cell.service, cell.event, cell.state, cell.failed) == (CART, "drain-all", "failed", 1)


def test_an_outage_on_purpose_is_not_set_against_a_limit() -> None:
    earlier = DrillCrash(2, 2, 4, ("c",), until_not_ready=1)
    meant = replace(CRASH, start=20, in_place=20, is_aimed_at_service=True)
    run = drill(range(200, 420), earlier, meant, name="kill")
    assert sentences.headline(run) == (
        "PASSED: at worst, shop/cart was down for 22.0 s during kill (no limit was set)"
    )
    (failed,) = drill([*range(25, 125), *range(200, 420)], earlier, meant, name="kill").table.cells
    assert (failed.state, round(failed.downtime)) == ("failed", 10)

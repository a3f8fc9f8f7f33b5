"""One judge excuses each wait alike, and never what the cluster's own state explains."""

import math
import random
from dataclasses import replace
from pathlib import Path

import pytest
from made_doubts import distrust, prevent_pass
from seeds import seeds

from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.drill.judge import outages
from kubedrill.drill.judge.failures import REFUSED
from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.measurements import Measurements, ProbeConditions
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.record import CheckedDemand, LimitDemand, RunRecord
from kubedrill.drill.judge.requirements import missed_expectation
from kubedrill.drill.judge.run_judge import judge_run
from kubedrill.drill.judge.verdict import Ending, Inconclusive, Unmet
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateChange, StateSpan
from kubedrill.drill.results.run import ClusterEvent, ProbeInfo, Requirement, Run, Sample, Window
from kubedrill.drill.run import record_files

WEB = ProbeInfo("own-web", "web", 0.1, "service", "new")
RUN = Run("drain", "", "passed", "", "", 60, {}, "", "", lanes=(WEB,))
STARVED = HostLoad(LoadLog(waits=[(0, 0), (60, 60)]))
MET = CheckedDemand(Requirement("no write is lost", "0 lost", True))
BLOCKED = (BlockedTarget("db.example", 5432, 0),)
NO_VOLUME = "MountVolume.SetUp failed: hostPath type check failed: /run/kiosk is not a directory"


def measure(down: Window = (0, 0), **changes: object) -> Measurements:
    """Return a minute in which the Service refuses connections while it is `down`."""
    samples = []
    for moment in (tenth / 10 for tenth in range(600)):
        sample = Sample(moment, moment + 0.01, "ok")
        if down[0] <= moment < down[1]:
            sample = replace(sample, outcome="failed", failure=REFUSED)
        samples.append(sample)
    figures = outages.compute_figures(WEB, samples, [(10, 50)], 60)
    measured = Measurements(
        {WEB.name: samples}, lambda _: WEB, lambda _: figures, 10, HostLoad(), ClusterHistory()
    )
    return replace(measured, **changes)


def give_up(wait: Wait) -> RunRecord:
    demand = CheckedDemand(missed_expectation("it never came back"), (wait,))
    return RunRecord((demand,), Ending("it never came back", wait=wait))


@pytest.mark.parametrize(
    ("load", "verdict", "cause"), [(HostLoad(), "failed", ""), (STARVED, "inconclusive", "busy")]
)
def test_the_same_record_is_judged_by_the_load(load: HostLoad, verdict: str, cause: str) -> None:
    run = judge_run(RUN, give_up(Wait(10, 50)), measure(load=load))
    assert (run.verdict, run.cause) == (verdict, cause)
    assert run.bare_reason.startswith("it never came back")
    assert [item.ok for item in run.requirements] == [False]


@pytest.mark.parametrize(
    ("pod", "message", "seen_at", "ready_at", "verdict"),
    [
        ("kiosk-7d-x", NO_VOLUME, 20, 55, "failed"),
        ("kiosk", NO_VOLUME, 20, 15, "failed"),
        ("kiosk-7d-x", NO_VOLUME, 20, 30, "inconclusive"),
        ("kiosk-7d-x", NO_VOLUME, 52, 55, "inconclusive"),
        ("kiosks-7d-x", NO_VOLUME, 20, 55, "inconclusive"),
        ("kiosk-7d-x", "failed to sync configmap cache: timed out", 20, 55, "inconclusive"),
    ],
)
def test_busy_cores_do_not_excuse_a_volume_that_cannot_be_mounted(
    pod: str, message: str, seen_at: float, ready_at: float, verdict: str
) -> None:
    measured = measure(
        load=STARVED,
        events=[ClusterEvent(seen_at, f"Pod {pod}", "FailedMount", message, "shop", True)],
        history=ClusterHistory(changes=(StateChange(ready_at, "pod-ready", f"shop/{pod}"),)),
    )
    record = give_up(Wait(10, 50, workloads=("shop/kiosk",)))
    assert judge_run(RUN, record, measured).verdict == verdict


def observe(*pods: ObservedPod) -> ClusterHistory:
    return ClusterHistory({"worker-1": (StateSpan(0, 60, "up"),)}, pods=pods)


EVICTED = ObservedPod("shop/web-1", "worker-1", (WEB.name,), ((0, 10),), (10, 11))
LATE = ObservedPod("shop/web-2", "worker-1", (WEB.name,), ((20, 60),))


@pytest.mark.parametrize(
    ("history", "down", "verdict"),
    [
        (observe(EVICTED, LATE), (11, 20), "failed"),
        (observe(EVICTED), (11, 60), "failed"),
        (observe(EVICTED, LATE), (19, 30), "inconclusive"),
        (observe(EVICTED, replace(LATE, ready=((0, 60),))), (11, 20), "inconclusive"),
        (observe(replace(EVICTED, stopping=None), LATE), (11, 20), "inconclusive"),
        (replace(observe(EVICTED, LATE), pods_unknown=((9, 21),)), (11, 20), "inconclusive"),
        (observe(EVICTED, LATE), (11, 12), "passed"),
    ],
    ids=["only pod", "for good", "later", "another pod", "only unready", "unwatched", "in time"],
)
def test_the_firewall_does_not_excuse_the_loss_of_the_only_pod(
    history: ClusterHistory, down: Window, verdict: str
) -> None:
    record = RunRecord((LimitDemand(WEB.name, RequestLimit(DOWNTIME, 3)),), blocked=BLOCKED)
    measured = measure(down, history=history)
    assert judge_run(RUN, record, measured).verdict == verdict


def test_an_excused_wait_leaves_the_loss_of_the_only_pod_a_failure() -> None:
    record = give_up(Wait(30, 50))
    limit = LimitDemand(WEB.name, RequestLimit(DOWNTIME, 3))
    record = replace(record, demands=(*record.demands, limit))
    for history, verdict in ((observe(EVICTED, LATE), "failed"), (observe(), "inconclusive")):
        measured = measure((11, 20), load=STARVED, history=history)
        assert judge_run(RUN, record, measured).verdict == verdict


@pytest.mark.parametrize(("load", "verdict"), [(HostLoad(), "passed"), (STARVED, "inconclusive")])
def test_a_drill_that_catches_its_timeout_does_not_pass_on_load(
    load: HostLoad, verdict: str
) -> None:
    record = RunRecord((MET,), survived=(distrust("no pod starts", wait=Wait(10, 20)),))
    assert judge_run(RUN, record, measure(load=load)).verdict == verdict


@pytest.mark.parametrize(("load", "cause"), [(HostLoad(), "other"), (STARVED, "busy")])
def test_a_cluster_that_is_unhealthy_afterwards_may_only_be_slow(
    load: HostLoad, cause: str
) -> None:
    record = RunRecord((MET,), doubts=(prevent_pass("unhealthy", Wait(50, 60)),))
    run = judge_run(RUN, record, measure(load=load))
    assert (run.verdict, run.cause, run.bare_reason.count("unhealthy")) == (
        "inconclusive",
        cause,
        1,
    )


def test_an_error_in_other_words_keeps_its_wait() -> None:
    wrapper = Inconclusive("the cluster is at fault")
    wrapper.__cause__ = Unmet("no leader", Wait(1, 2))
    assert Ending.of(wrapper).wait == Wait(1, 2)


def make_record(dice: random.Random) -> RunRecord:
    wait = Wait(10, 40, dice.choice([0, 25]), ("shop/web",))
    demands = [
        MET,
        CheckedDemand(Requirement("it is back", "30 s", False), (wait,)),
        LimitDemand(WEB.name, RequestLimit(DOWNTIME, dice.choice([0, 30]), (5, math.inf))),
        LimitDemand(
            WEB.name,
            RequestLimit(DOWNTIME, 5),
            conditions=ProbeConditions((Explanation(0, math.inf),)),
        ),
    ]
    endings = [
        Ending(),
        Ending("no pod", wait=wait),
        Ending(wait=wait).with_doubt(distrust("no undo")),
    ]
    return RunRecord(
        tuple(dice.sample(demands, dice.randint(0, 3))),
        dice.choice(endings),
        doubts=dice.choice([(), (distrust("noise"),), (prevent_pass("unhealthy", wait),)]),
        blocked=dice.choice([(), BLOCKED]),
    )


@seeds(60)
def test_load_neither_passes_nor_fails_a_run_and_a_saved_record_is_whole(
    seed: int, tmp_path: Path
) -> None:
    dice = random.Random(seed)
    record = make_record(dice)
    measured = measure(dice.choice([(0, 0), (11, 20)]))
    idle_run = judge_run(RUN, record, measured)
    busy_run = judge_run(RUN, record, replace(measured, load=STARVED))
    assert busy_run.verdict in (idle_run.verdict, "inconclusive")
    assert judge_run(idle_run, record, measured) == idle_run
    record_files.save(record, STARVED, tmp_path)
    assert record_files.read_record(tmp_path) == record

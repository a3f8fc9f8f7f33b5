"""The figures of outages and recoveries, and their bounds, at the edges of their rules."""

import math
from collections.abc import Collection
from dataclasses import replace

import pytest

from kubedrill.drill.judge import causes, limits, outages, quorum, recoveries, requirements, windows
from kubedrill.drill.judge.failures import TIMEOUT
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY, RequestLimit, Sampling
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateSpan
from kubedrill.drill.results.run import FaultSpan, Phase, ProbeInfo, Sample

WEB = ProbeInfo("own-web", "web", 1, "service", "new")
MINUTE = Sampling(WEB, 60)
FAULT = Period(0, 60, in_place=0)


def send(failed: Collection[int] = (), skipped: Collection[int] = ()) -> list[Sample]:
    """Return a request for each second of a minute. Those that fail time out."""
    return [
        Sample(second, second + 0.5, "failed", failure=TIMEOUT)
        if second in failed
        else Sample(second, second + 0.5, "ok")
        for second in range(60)
        if second not in skipped
    ]


def down(start: float, end: float) -> tuple[StateSpan, ...]:
    return StateSpan(0, start, "up"), StateSpan(start, end, "down"), StateSpan(end, 100, "up")


def test_slow_nodes_leave_a_missed_limit_undecided_and_a_kept_one_met() -> None:
    sampling = replace(MINUTE, load=HostLoad(LoadLog(slowdown=4)))
    limit = RequestLimit(DOWNTIME, 5)
    missed = limits.judge_limit(limit, send(range(10, 30)), sampling)
    assert (missed.state, missed.doubt) == ("undecided", DoubtKind.SLOW_NODES)
    assert (missed.figure.at_least, missed.sent, missed.failed) == (0, 60, 20)
    kept = limits.judge_limit(limit, send(), sampling)
    assert (kept.state, kept.doubt) == ("met", None)


def test_a_probe_without_requests_meets_no_limit() -> None:
    result = limits.judge_limit(RequestLimit(DOWNTIME, 5), [], MINUTE)
    assert (result.state, result.doubt) == ("undecided", DoubtKind.FEW)


@pytest.mark.parametrize(("max_wait", "state"), [(0, "undecided"), (10, "met")])
def test_only_a_probe_that_waits_for_results_may_pause(max_wait: float, state: str) -> None:
    sampling = replace(MINUTE, max_wait=max_wait)
    samples = send(skipped=range(20, 28))
    assert limits.judge_limit(RequestLimit(DOWNTIME, 0), samples, sampling).state == state


@pytest.mark.parametrize(
    ("failed", "skipped", "state"),
    [
        ([*range(10), 50], (), "met"),
        ([*range(11), 50], (), "not met"),
        (range(5), range(40, 50), "undecided"),
    ],
)
def test_a_series_of_successes_must_begin_by_the_deadline(
    failed: Collection[int], skipped: Collection[int], state: str
) -> None:
    samples = send(failed, skipped)
    result = limits.judge_limit(RequestLimit(RECOVERY, 10), samples, MINUTE)
    assert (result.state, result.sent, result.failed) == (state, len(samples), len(failed))


@pytest.mark.parametrize(("is_secondary", "state"), [(True, "met"), (False, "not met")])
def test_the_main_requests_complete_the_series_of_a_secondary_probe(
    is_secondary: bool, state: str
) -> None:
    sampling = replace(MINUTE, others=send(), is_secondary=is_secondary)
    samples = send([15])
    assert limits.judge_limit(RequestLimit(RECOVERY, 10), samples, sampling).state == state


@pytest.mark.parametrize(
    ("failed", "lone_timeouts"),
    [([20], 1), ([19], 0), ([58], 1), ([59], 0), ([5, 26], 1), ([5, 25], 0), ([25, 50], 0)],
)
def test_a_timeout_is_lone_after_twenty_successes_and_before_another(
    failed: list[int], lone_timeouts: int
) -> None:
    assert recoveries.measure(WEB, send(failed), FAULT).stray == lone_timeouts


def test_skipped_requests_widen_the_upper_bound_of_a_recovery() -> None:
    recovery = recoveries.measure(WEB, send(range(5), [30]), FAULT, skipped=[30])
    assert (recovery.at_least, recovery.seconds, recovery.at_most) == (4, 5.5, 31.5)


def test_a_recovery_from_the_first_request_on_counts_from_the_start_of_its_period() -> None:
    recovery = recoveries.measure(WEB, send(range(10, 15)), Period(9.5, 60, in_place=12))
    assert (recovery.at_least, recovery.seconds, recovery.at_most) == (3.5, 5.5, 6)


@pytest.mark.parametrize(("successes", "seconds"), [(4, None), (5, 4.5)])
def test_a_short_series_suggests_a_recovery_if_it_is_over_twice_as_long_as_the_others(
    successes: int, seconds: float | None
) -> None:
    recovery = recoveries.measure(WEB, send([0, 3])[: 4 + successes], FAULT)
    assert (recovery.seconds, recovery.at_most) == (seconds, None)


def test_one_success_proves_a_recovery_if_all_was_seen_to_work() -> None:
    recovery = recoveries.measure(WEB, send(range(59)), replace(FAULT, is_settled=True))
    assert recovery.at_most == 59.5


def test_the_period_of_an_undo_ends_at_the_next_fault_and_a_failed_undo_has_none() -> None:
    spans = [
        FaultSpan("kill", "a", "", 10, 22),
        FaultSpan("kill", "b", "", 30, 42),
        FaultSpan("kill", "c", "", 50, None),
    ]
    phases = [Phase("heal", start, start + 2) for start in (20, 40, 60)]
    periods = recoveries.list_periods(spans, [], phases)
    assert [(period.after, period.start, period.end) for period in periods] == [
        ("fault", 10, 20),
        ("undo", 20, 30),
        ("fault", 30, 40),
        ("undo", 40, 50),
        ("fault", 50, math.inf),
    ]
    assert recoveries.clip_periods(periods, until=30) == periods[:2]


@pytest.mark.parametrize("failed", [range(50, 60), range(40, 50)])
def test_an_outage_lasted_at_least_from_its_first_to_its_last_failed_request(failed: range) -> None:
    gaps = outages.list_gaps(send(failed), 1, 60)
    assert outages.measure_longest(gaps).at_least == 9


def test_a_request_was_due_at_each_interval_of_a_pause() -> None:
    samples = [Sample(moment, moment, "ok") for moment in (0, 2)]
    assert outages.list_skipped(samples, (0, 2.5), 0.5, until=60) == [0.5, 1, 1.5]


def test_windows_that_touch_are_united_but_do_not_overlap() -> None:
    assert windows.unite([(1, 2), (0, 1)]) == [(0, 2)]
    assert windows.overlap([(0, 1)], [(1, 2)]) == []


def test_a_missed_limit_names_the_fault_that_hit_every_pod() -> None:
    pod = ObservedPod("shop/web", "worker-1", (WEB.name,), ready=((0, 100),))
    explained = causes.explain(WEB, [], ClusterHistory({"worker-1": down(10, 30)}, pods=(pod,)))
    assert explained == [Explanation(10, 30, causes.EVERY_POD)]

    samples = send(range(10, 30))
    figures = outages.compute_figures(WEB, samples, [(10, 30)], 60)
    sampling = replace(MINUTE, explained=explained)
    item = requirements.judge_requests(RequestLimit(DOWNTIME, 5), samples, sampling)
    assert item.text == "web: no outage longer than 5 s"
    assert item.measured.endswith("; 20 of 60 requests failed; the fault hit every pod")
    counted = requirements.as_no_failure(item, WEB.title, figures)
    assert counted.rule["explained"] == [[10, 30, causes.EVERY_POD]]


def test_one_serving_pod_clears_the_fault_of_having_hit_every_pod() -> None:
    hit = ObservedPod("shop/web-1", "worker-1", (WEB.name,), ready=((0, 100),))
    spared = replace(hit, name="shop/web-2", node="worker-2")
    history = ClusterHistory({"worker-1": down(10, 30)}, pods=(spared, hit))
    assert causes.explain(WEB, [], history) == []


def test_the_earliest_loss_of_the_quorum_is_reported() -> None:
    members = {"a": down(60, 80), "b": (*down(10, 30)[:2], *down(50, 70)[1:]), "c": down(20, 40)}
    item = quorum.require_kept(ClusterHistory(members=members))
    assert (item.kind, item.measured) == ("quorum", "etcd had no quorum while b and c were down")

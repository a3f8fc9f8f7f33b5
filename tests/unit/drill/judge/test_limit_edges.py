"""Missing requests leave a limit undecided, and a stored requirement keeps what was found."""

import math
from dataclasses import replace

import pytest

from kubedrill.drill.judge import limits, requirements
from kubedrill.drill.judge.findings import failovers
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, RECOVERY_TIME, RequestLimit, Sampling
from kubedrill.drill.judge.measurement import Measurement
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.writes import WritesCheck
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import (
    EndpointRecord,
    Failover,
    ProbeFigures,
    ProbeInfo,
    Requirement,
    Restored,
    Run,
    Sample,
)

WEB = ProbeInfo("own-web", "web", 1, "service", "new")
MINUTE = Sampling(WEB, 60)


def send(failed: range = range(0), skipped: range = range(0)) -> list[Sample]:
    """Return a request for each second of a minute."""
    return [
        Sample(second, second + 0.5, "failed" if second in failed else "ok")
        for second in range(60)
        if second not in skipped
    ]


@pytest.mark.parametrize(("skipped", "cause"), [(range(40, 59), "busy"), (range(40, 60), "other")])
def test_a_busy_host_delays_requests_but_does_not_end_them(skipped: range, cause: str) -> None:
    result = limits.judge_limit(RequestLimit(DOWNTIME, 5), send(skipped=skipped), MINUTE)
    assert (result.state, result.doubt, result.cause) == ("undecided", DoubtKind.LATE, cause)


def test_a_recovery_without_requests_has_no_bounds() -> None:
    limit = RequestLimit(RECOVERY_TIME, 5, (70, 80))
    result = limits.judge_limit(limit, send(), MINUTE)
    assert (result.limit, result.doubt) == (limit, DoubtKind.FEW)
    assert result.figure == Measurement(0, 0, math.inf)


@pytest.mark.parametrize(("is_settled", "state"), [(True, "met"), (False, "undecided")])
def test_a_few_successes_show_a_recovery_only_if_all_was_seen_to_work(
    is_settled: bool, state: str
) -> None:
    sampling = replace(MINUTE, is_settled=is_settled)
    limit = RequestLimit(RECOVERY_TIME, 10)
    assert limits.judge_limit(limit, send(range(50, 55)), sampling).state == state


def test_skipped_requests_could_have_gone_either_way() -> None:
    result = limits.judge_limit(RequestLimit(FAILURES, 90), send(range(30), range(40, 50)), MINUTE)
    assert result.figure.value == 60
    assert (result.figure.at_least, result.figure.at_most) == pytest.approx((50, 66.7), abs=1)


@pytest.mark.parametrize("kind", [DOWNTIME, FAILURES, RECOVERY_TIME])
def test_slow_requests_are_judged_although_they_are_few(kind: str) -> None:
    samples = [Sample(second, second + 1, "ok") for second in range(1 if kind == FAILURES else 5)]
    sampling = Sampling(WEB, len(samples), is_slow=True, is_settled=True)
    assert limits.judge_limit(RequestLimit(kind, 5), samples, sampling).state == "met"


@pytest.mark.parametrize(("at_most", "state"), [(0, "not met"), (5, "met")])
def test_another_connection_makes_up_for_failures_only_if_an_outage_is_allowed(
    at_most: float, state: str
) -> None:
    sampling = replace(MINUTE, others=send(), random_failure_periods=[(0, 60)], in_a_row=0)
    result = limits.judge_limit(RequestLimit(DOWNTIME, at_most), send(range(10, 30)), sampling)
    assert result.state == state


def test_an_outage_outside_a_limits_window_does_not_count() -> None:
    limit = RequestLimit(DOWNTIME, 5, (40, 60))
    assert limits.judge_limit(limit, send(range(10, 30)), MINUTE).state == "met"


@pytest.mark.parametrize(
    ("explained", "main"),
    [
        ([], ""),
        ([(10, 11, "a")], "a"),
        ([(0, 10, "a")], ""),
        ([(10, 12, "a"), (12, 25, "b"), (25, 30, "c")], "b"),
        ([(10, 25, "a"), (10, 30, "b")], "a"),
    ],
)
def test_a_missed_limit_is_explained_by_what_failed_most_requests(
    explained: list[tuple[float, float, str]], main: str
) -> None:
    sampling = replace(MINUTE, explained=[Explanation(*period) for period in explained])
    result = limits.judge_limit(RequestLimit(DOWNTIME, 5), send(range(10, 30)), sampling)
    assert result.explanation == main


def test_a_requirement_stores_its_values_as_data() -> None:
    dead = ProbeFigures("a", 9, 9, 0, 0, 0, (), refused=((0, 3),))
    other = replace(dead, lane="b", refused=((1, 5),))
    together = requirements.never_together("servers", [dead, other])
    assert together.found == {"lanes": ["a", "b"], "measured": 2}
    writes = requirements.writes(WritesCheck(9, (1, 2), (), 0, 0), Restored(1, 1))
    assert writes.found == {"acknowledged": 9, "lost": 2}
    assert writes.measured.startswith("9 acknowledged, 2 lost")


def test_a_duration_within_the_polling_interval_of_its_limit_is_undecided() -> None:
    item = requirements.within("it runs", 5.04, at_most=5, every=0.2)
    assert (item.state, item.measured) == ("undecided", "5.04 s")


def test_the_table_of_failovers_tells_a_recovery_after_the_undo_from_none() -> None:
    stuck = Failover("kill", "first", (1.0, None, 2.0))
    undone = Failover("back", "second", (0.0, 0.0, 0.0), is_return=True)
    missed = Requirement("", "", False, {"kind": RECOVERY_TIME, "when": "first"})
    unclear = replace(missed, rule={"kind": RECOVERY_TIME, "when": "second"}, undecided="busy")
    run = Run("failover", "", "failed", "", "", 60, {}, "", "", requirements=(missed, unclear))
    assert failovers.list_tables(run) == []
    whole = replace(undone, when="third", is_return=False)
    ((columns, rows),) = failovers.list_tables(
        replace(run, endpoint=EndpointRecord(failovers=(stuck, undone, stuck, whole, stuck)))
    )
    assert columns == ("fault", "new connections", "kept connections", "watches", "verdict")
    assert rows == [
        ("kill", "1.0 s", "after undo", "2.0 s", "FAIL"),
        ("  back", "0.0 s", "0.0 s", "0.0 s", "undecided"),
        ("kill", "1.0 s", "never", "2.0 s", "FAIL"),
        ("back", "0.0 s", "0.0 s", "0.0 s", "no limit"),
        ("kill", "1.0 s", "never", "2.0 s", "FAIL"),
    ]


def test_a_failover_keeps_the_bounds_of_its_recoveries() -> None:
    figures = [Measurement(2, 1, 3), Measurement(math.inf, 9, math.inf), Measurement(1, 0, 5)]
    failover = failovers.with_recoveries(Failover("kill", "", ()), figures)
    assert list(failovers.read_recoveries(failover).values()) == figures

"""A busy host excuses only the failures that it can have caused, and never gives a pass."""

from dataclasses import replace
from typing import Any

import pytest

from kubedrill.drill.judge import failures, limits
from kubedrill.drill.judge.failures import CUT_OFF, NOT_SERVING, REFUSED, TIMEOUT, WRONG
from kubedrill.drill.judge.limits import (
    DOWNTIME,
    LATENCY,
    NO_RECOVERY_NEEDED,
    RECOVERY,
    RECOVERY_TIME,
    LimitResult,
    RequestLimit,
    Sampling,
)
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.measurement import Measurement
from kubedrill.drill.judge.words import limit_words
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import Outcome, ProbeInfo, Sample

WEB = ProbeInfo("own-web", "web", 1, "service", "new")
READS = ProbeInfo("api-read", "API read", 1, "read", "new")


def starved(start: float, end: float) -> HostLoad:
    return HostLoad(LoadLog(waits=[(start, 0), (end, end - start)]))


def send(failed: range | list[int], failure: str = TIMEOUT) -> list[Sample]:
    """Return a request for each second of a minute."""
    good = [Sample(second, second + 0.5, "ok") for second in range(60)]
    return [
        replace(sample, outcome="failed", failure=failure) if sample.start in failed else sample
        for sample in good
    ]


@pytest.mark.parametrize(("outcome", "kind"), [("unknown", CUT_OFF), ("failed", WRONG)])
def test_an_unknown_error_is_classified_by_whether_a_response_came(
    outcome: Outcome, kind: str
) -> None:
    assert failures.kind_of(Sample(0, 1, outcome, "something new")) == kind


@pytest.mark.parametrize(
    ("probe", "timeouts"),
    [
        ("service", [TIMEOUT]),
        ("read", [TIMEOUT, CUT_OFF, "504"]),
        ("write", [TIMEOUT, CUT_OFF, "504"]),
        ("watch", [TIMEOUT, CUT_OFF, "504", WRONG]),
    ],
)
def test_a_slow_control_plane_has_more_ways_to_time_out(probe: Any, timeouts: list[str]) -> None:
    info = replace(WEB, kind=probe)
    samples = [
        Sample(0, 1, "failed", "", kind) for kind in (TIMEOUT, CUT_OFF, "504", WRONG, REFUSED)
    ]
    assert [sample.failure for sample in samples if failures.is_timeout(info, sample)] == timeouts
    assert failures.calls_api(info) is (probe != "service")


def test_only_requests_through_kube_proxy_can_be_misrouted() -> None:
    refused = Sample(0, 1, "failed", "", REFUSED)
    probes = (WEB, replace(READS, name="pod-api"), READS)
    assert [failures.is_misrouted(probe, refused) for probe in probes] == [True, True, False]


def test_failures_are_described_by_frequency() -> None:
    counts = {"404": 2, "grpc-14": 9, CUT_OFF: 3}
    assert failures.describe(counts) == "9 × gRPC status 14, 3 cut off, 2 × 404"
    kinds = ["404", "503", "grpc-14", NOT_SERVING]
    assert list(filter(failures.is_server_error, kinds)) == kinds[1:]


@pytest.mark.parametrize(
    ("second", "waited", "is_excused"),
    [(9, 0, False), (10, 0, True), (26.9, 0, True), (27, 0, False), (29, 3, True), (30, 3, False)],
)
def test_kube_proxy_lags_for_5_s_and_twice_an_api_stall_on_free_cores(
    second: float, waited: float, is_excused: bool
) -> None:
    sampling = Sampling(WEB, 60, api_stalls=[(10, 14)], load=starved(14, 14 + waited))
    refused = Sample(second, second, "failed", "", REFUSED)
    assert limits.is_excused(refused, sampling) is is_excused


def test_a_timeout_of_the_api_may_have_begun_before_its_request() -> None:
    cut_off = Sample(20, 20.01, "unknown", "", TIMEOUT)
    load = starved(10, 20)
    assert limits.is_excused(cut_off, Sampling(READS, 60, load=load))
    assert not limits.is_excused(cut_off, Sampling(WEB, 60, load=load))
    assert not limits.is_excused(replace(cut_off, outcome="ok"), Sampling(READS, 60, load=load))


def test_an_api_stall_is_an_outage_under_load_and_may_last_to_the_end() -> None:
    reads = send([*range(10, 20), *range(50, 60)])
    assert limits.list_api_stalls({"api-read": reads}, starved(40, 60)) == [(50, 59.5)]


def test_an_idle_host_would_have_saved_the_waits_for_a_core() -> None:
    slow = [Sample(0, 4, "ok"), Sample(0, 4, "unknown", "", TIMEOUT)]
    idle = limits.simulate_idle_host(slow, Sampling(WEB, 60, load=starved(0, 3)))
    assert idle == [Sample(0, 1, "ok")] * 2


@pytest.mark.parametrize(
    ("load", "state", "at_least", "doubt"),
    [
        (HostLoad(), "not met", 19, None),
        (starved(20, 30), "not met", 9, None),
        (starved(13, 30), "undecided", 2, DoubtKind.STARVED),
        (HostLoad(LoadLog(slowdown=2)), "undecided", 0, DoubtKind.SLOW_NODES),
    ],
)
def test_the_lower_bound_of_an_outage_is_what_an_idle_host_would_have_seen(
    load: HostLoad, state: str, at_least: float, doubt: DoubtKind | None
) -> None:
    sampling = Sampling(WEB, 60, load=load)
    result = limits.judge_limit(RequestLimit(DOWNTIME, 5), send(range(10, 30)), sampling)
    assert (result.state, result.doubt, result.unseen_seconds) == (state, doubt, 0)
    assert result.figure.at_least == pytest.approx(at_least, abs=0.5)
    found = limit_words.as_requirement(result, WEB, "", {}).found
    assert found.get("overload") == ("nodes" if doubt is DoubtKind.STARVED else None)


@pytest.mark.parametrize(
    ("other", "is_covered"),
    [
        (Sample(9.6, 10, "ok"), True),
        (Sample(10.4, 11, "ok"), True),
        (Sample(10.6, 11, "ok"), False),
        (Sample(10, 11, "failed"), False),
    ],
)
def test_a_success_on_another_connection_at_the_same_time_shows_a_living_pod(
    other: Sample, is_covered: bool
) -> None:
    sampling = Sampling(WEB, 60, others=[other], random_failure_periods=[(5, 15)])
    gaps = limits.find_gaps(send([10]), sampling)
    assert sum(gap.bad for gap in gaps) == (0 if is_covered else 1)
    gaps = limits.find_gaps(send([10]), replace(sampling, random_failure_periods=[]))
    assert sum(gap.bad for gap in gaps) == 1


def test_one_request_is_enough_for_a_probe_that_waits_for_results() -> None:
    limit, samples = RequestLimit(DOWNTIME, 5), [Sample(0, 1, "ok")]
    assert limits.judge_limit(limit, samples, Sampling(WEB, 1)).doubt is DoubtKind.FEW
    assert limits.judge_limit(limit, samples, Sampling(WEB, 1, max_wait=9)).state == "met"


@pytest.mark.parametrize(
    ("kind", "at_most", "figure", "state", "measured"),
    [
        (DOWNTIME, 5, (4, 3, 5), "met", "longest outage 4.00 s, at most 5.00 s"),
        (DOWNTIME, 0, (4, 1, 1), "not met", "longest outage 4.00 s"),
        (LATENCY, 1, (0.09, 0.09, 0.09), "met", "p99 latency 90.0 ms"),
        (LATENCY, 1, (2, 2, 2), "not met", "p99 latency 2,000 ms"),
        (RECOVERY, 5, (0, 0, 0), "met", "recovery after NotReady in time"),
        (RECOVERY, NO_RECOVERY_NEEDED, (1, 1, 1), "met", "recovery after NotReady not in time"),
        (RECOVERY_TIME, 5, (4, 4, 4), "met", "time to recover 4.00 s"),
    ],
)
def test_a_stored_result_has_the_figure_and_the_bound_that_decides(
    kind: str, at_most: float, figure: tuple[float, float, float], state: str, measured: str
) -> None:
    result = LimitResult(
        RequestLimit(kind, at_most), Measurement(*figure), 60, 9, explanation="why"
    )
    item = limit_words.as_requirement(result, WEB, "", {})
    assert item.measured == f"{measured}; 9 of 60 requests failed"
    assert (item.state, item.found["explanation"]) == (state, "why")
    assert item.rule["at_most"] == at_most


def test_a_limit_between_the_bounds_is_reported_with_both() -> None:
    result = LimitResult(
        RequestLimit(RECOVERY_TIME, 5), Measurement(6, 5, 7), 60, 9, DoubtKind.CLOSE
    )
    item = limit_words.as_requirement(result, WEB, "", {})
    assert item.measured == "time to recover 6.00 s; 9 of 60 requests failed"
    assert item.excuse == "the recovery may have lasted from 5.00 to 7.00 s"

"""Limits for the share of failed requests and for p99, as drills and `--within` give them."""

import pytest
from drill_limits import require

from kubedrill.drill.judge.limits import FAILURES, LATENCY, RECOVERY_TIME, RequestLimit
from kubedrill.drill.report.latency import MAX_POINTS, build_points
from kubedrill.drill.results.run import ProbeInfo, Sample
from kubedrill.drill.run.safeguards.stop_when import Limit
from kubedrill.system.errors import InvalidSpec

LANE = ProbeInfo("service", "S", 0.1, "service", "new")
FAST = [Sample(number / 10, number / 10 + 0.01, "ok") for number in range(198)]
SLOW, REFUSED = (
    Sample(19.8, 20.3, "ok"),
    Sample(19.8, 19.801, "failed", "connect: connection refused"),
)
LATE = [
    Sample(19.9, 20.9, "unknown", "no response"),
    Sample(19.9, 20.9, "failed", "connect: timed out"),
]


@pytest.mark.parametrize(("percent", "state"), [(1, "met"), (0.9, "not met")])
def test_requests_without_a_response_have_failed(percent: float, state: str) -> None:
    found = require(LANE, RequestLimit(FAILURES, percent), [*FAST, REFUSED, LATE[0]])
    assert (found.state, found.measured) == (state, "2 of 200 requests failed (1.0 %)")


@pytest.mark.parametrize(
    ("more", "state", "measured"),
    [
        ([SLOW] * 2, "met", "p99 latency 10.0 ms"),
        ([SLOW] * 3, "not met", "p99 latency 500 ms"),
        ([*[SLOW] * 3, *[REFUSED] * 500], "not met", "p99 latency 500 ms"),
        (LATE * 2, "not met", "p99 latency unknown; 4 of 202 requests failed"),
    ],
)
def test_the_p99_of_the_api_counts_timeouts_and_no_refusals(
    more: list[Sample], state: str, measured: str
) -> None:
    found = require(LANE, RequestLimit(LATENCY, 0.1, ignores_refusals=True), [*FAST, *more])
    assert (found.state, found.measured) == (state, measured)


@pytest.mark.parametrize("kind", [FAILURES, LATENCY])
def test_too_few_requests_decide_nothing(kind: str) -> None:
    for between in ((0, 1), (100, 200)):
        assert require(LANE, RequestLimit(kind, 1, between), FAST).state == "undecided"


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("api 2s", Limit("api-read", 2)),
        ("dns 0.5 %", Limit("pod-dns", 0.5, FAILURES)),
        ("write p99 200ms", Limit("api-write", 0.2, LATENCY)),
        ("write P99=1s", Limit("api-write", 1, LATENCY)),
        ("service recovery 10s", Limit("pod-service", 10, RECOVERY_TIME)),
    ],
)
def test_within(text: str, limit: Limit) -> None:
    assert Limit.parse_within(text) == limit


@pytest.mark.parametrize(
    "text",
    ["api 100%", "api -1%", "api p95 1s", "api p99", "api recovery", "api recovery 1%", "apy 1%"],
)
def test_what_is_no_limit(text: str) -> None:
    with pytest.raises(InvalidSpec):
        Limit.parse_within(text)


@pytest.mark.parametrize("text", ["api recovery", "api recover 10s", "api 10s recovery"])
def test_a_mistyped_recovery_gets_the_right_form(text: str) -> None:
    with pytest.raises(InvalidSpec, match="recovery 10s, or"):
        Limit.parse_within(text)


def test_the_plot_keeps_each_peak_and_breaks_at_failures() -> None:
    many = [Sample(number / 100, number / 100 + 0.002, "ok") for number in range(1980)]
    line = build_points([*many, SLOW, *LATE], 24)
    assert len(line) <= MAX_POINTS
    assert ({took for _, took in line}, line[-1]) == ({2.0, 500.0, None}, (19.9, None))
    assert build_points(LATE, 24) == []


@pytest.mark.parametrize(
    ("limit", "when", "text"),
    [
        (RequestLimit(FAILURES, 0.5), "", "S: at most 0.5 % of requests fail"),
        (
            RequestLimit(LATENCY, 0.2, (1, 9)),
            "",
            "S: p99 of latency is at most 200 ms (from 1 s to 9 s of the run)",
        ),
        (RequestLimit(FAILURES, 1, (1, 9)), "drain", "S: at most 1 % of requests fail (drain)"),
    ],
)
def test_a_requirement_names_its_limit_and_its_part(
    limit: RequestLimit, when: str, text: str
) -> None:
    assert require(LANE, limit, FAST, when).text == text


def test_twenty_requests_are_enough_and_fewer_are_not_the_fault_of_busy_cores() -> None:
    limit = RequestLimit(FAILURES, 1)
    assert require(LANE, limit, FAST[:20]).state == "met"
    too_few = require(LANE, limit, [REFUSED])
    assert (too_few.ok, too_few.undecided) == (False, "other")
    assert too_few.measured == "1 of 1 request failed (100.0 %)"
    assert too_few.excuse == "too few requests were sent"


def test_a_latency_at_the_limit_is_within_it() -> None:
    assert require(LANE, RequestLimit(LATENCY, 0.5), [SLOW] * 20).state == "met"


@pytest.mark.parametrize(("between", "failed"), [((19, 19.8), 0), ((19.8, 22), 1)])
def test_a_request_at_the_border_of_two_parts_counts_for_the_later_one(
    between: tuple[int, int], failed: int
) -> None:
    assert require(LANE, RequestLimit(FAILURES, 0, between), [REFUSED]).found["failed"] == failed


@pytest.mark.parametrize("detail", ["i/o timeout", "Client.Timeout exceeded", "timed out"])
def test_a_timeout_exceeds_any_latency(detail: str) -> None:
    timed_out = [Sample(1, 2, "failed", detail)] * 20
    assert (
        require(LANE, RequestLimit(LATENCY, 60, ignores_refusals=True), timed_out).state
        == "not met"
    )

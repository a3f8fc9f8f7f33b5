"""Limits for the share of failed requests and for p99, as drills and `--within` give them."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from kubedrill.errors import InvalidSpec
from kubedrill.report.latency import POINTS, points
from kubedrill.results.run import Sample
from kubedrill.scenario.request_rules import FAILURES, LATENCY, RequestLimit
from kubedrill.scenario.stop_when import Limit

FAST = [Sample(number / 10, number / 10 + 0.01, "ok") for number in range(198)]
SLOW, REFUSED = Sample(20, 20.5, "ok"), Sample(21, 21.001, "failed", "connect: connection refused")
LATE = [Sample(22, 23, "unknown", "no response"), Sample(22, 23, "failed", "connect: timed out")]


@pytest.mark.parametrize(("percent", "state"), [(1, "met"), (0.9, "not met")])
def test_requests_without_a_response_have_failed(percent: float, state: str) -> None:
    found = RequestLimit(FAILURES, "service", percent).judge("S", [*FAST, REFUSED, LATE[0]])
    assert (found.state, found.measured) == (state, "2 of 200 (1.0 %)")


@pytest.mark.parametrize(
    ("more", "state", "measured"),
    [
        ([SLOW] * 2, "met", "p99 10.0 ms of 200 requests"),
        ([SLOW] * 3, "not met", "p99 500 ms of 201 requests"),
        ([*[SLOW] * 3, *[REFUSED] * 500], "not met", "p99 500 ms of 201 requests"),
        (LATE * 2, "not met", "p99 unknown, since 4 got no response, of 202 requests"),
    ],
)
def test_p99_counts_timeouts_and_no_refusals(more: list[Sample], state: str, measured: str) -> None:
    found = RequestLimit(LATENCY, "service", 0.1).judge("S", [*FAST, *more])
    assert (found.state, found.measured) == (state, measured)


@pytest.mark.parametrize("kind", [FAILURES, LATENCY])
def test_too_few_requests_decide_nothing(kind: str) -> None:
    for between in ((0, 1), (100, 200)):
        assert RequestLimit(kind, "service", 1, between).judge("S", FAST).state == "undecided"


def test_a_saved_requirement_has_its_limit() -> None:
    limit = RequestLimit(LATENCY, "service", 0.2, (1.0, 9.0), "while it is slow")
    found = limit.judge("S", FAST)
    assert RequestLimit.of(replace(found, rule=json.loads(json.dumps(found.rule)))) == limit


@pytest.mark.parametrize(
    ("text", "limit"),
    [
        ("api 2s", Limit("api-read", 2)),
        ("dns 0.5 %", Limit("pod-dns", 0.5, FAILURES)),
        ("write p99 200ms", Limit("api-write", 0.2, LATENCY)),
        ("write P99=1s", Limit("api-write", 1, LATENCY)),
    ],
)
def test_within(text: str, limit: Limit) -> None:
    assert Limit.within(text) == limit


@pytest.mark.parametrize("text", ["api 100%", "api -1%", "api p95 1s", "api p99", "apy 1%"])
def test_what_is_no_limit(text: str) -> None:
    with pytest.raises(InvalidSpec):
        Limit.within(text)


def test_the_plot_keeps_each_peak_and_breaks_at_failures() -> None:
    many = [Sample(number / 100, number / 100 + 0.002, "ok") for number in range(2100)]
    line = points([*many, SLOW, *LATE], 24)
    assert len(line) <= POINTS
    assert ({took for _, took in line}, line[-1]) == ({2.0, 500.0, None}, (22, None))
    assert points(LATE, 24) == []


@pytest.mark.parametrize(
    ("limit", "text"),
    [
        (RequestLimit(FAILURES, "service", 0.5), "S: at most 0.5 % of requests fail"),
        (
            RequestLimit(LATENCY, "service", 0.2, (1, 9)),
            "S: p99 of latency is at most 200 ms (from 1 s to 9 s of the run)",
        ),
        (
            RequestLimit(FAILURES, "service", 1, (1, 9), "drain"),
            "S: at most 1 % of requests fail (drain)",
        ),
    ],
)
def test_a_requirement_names_its_limit_and_its_part(limit: RequestLimit, text: str) -> None:
    assert limit.judge("S", FAST).text == text


def test_twenty_requests_are_enough_and_fewer_are_not_the_fault_of_busy_cores() -> None:
    limit = RequestLimit(FAILURES, "service", 1)
    assert limit.judge("S", FAST[:20]).state == "met"
    too_few = limit.judge("S", [REFUSED])
    assert (too_few.ok, too_few.undecided) == (False, "other")
    assert too_few.measured == "1 of 1 (100.0 %); 20 requests are needed"


def test_a_latency_at_the_limit_is_within_it() -> None:
    limit = RequestLimit(LATENCY, "service", 0.5)
    assert limit.judge("S", [SLOW] * 20).state == "met"
    assert limit.offending([SLOW]) == []


def test_slow_requests_offend_a_limit_of_latency_and_failed_ones_a_limit_of_failures() -> None:
    samples = [*FAST, SLOW, REFUSED]
    assert RequestLimit(LATENCY, "service", 0.1).offending(samples) == [(20, 20.5)]
    assert RequestLimit(FAILURES, "service", 0.1).offending(samples) == [(21, 21.001)]


def test_a_request_at_the_border_of_two_parts_counts_for_the_later_one() -> None:
    assert RequestLimit(FAILURES, "service", 0, (20, 21)).offending([REFUSED]) == []
    assert RequestLimit(FAILURES, "service", 0, (21, 22)).offending([REFUSED]) == [(21, 21.001)]


@pytest.mark.parametrize("detail", ["i/o timeout", "Client.Timeout exceeded", "timed out"])
def test_a_timeout_exceeds_any_latency(detail: str) -> None:
    timed_out = Sample(1, 2, "failed", detail)
    assert RequestLimit(LATENCY, "service", 60).offending([timed_out]) == [(1, 2)]

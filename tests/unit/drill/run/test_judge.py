"""Which verdict follows from an ending, requirements and doubts, and what the reason names."""

from dataclasses import replace

import pytest

from kubedrill.drill.judge.load import Excuse
from kubedrill.drill.judge.verdict import Ending, Inconclusive, Judged, judge
from kubedrill.drill.results.run import Requirement

MET = Requirement("DNS is up", "0 s", True, {"kind": "gap", "lane": "dns"})
MISSED = Requirement("API is up", "9 s", False, {"kind": "gap", "lane": "api"})
LOST = Requirement("no lost write", "2", False, {"kind": "writes"}, proven=True)
LATE = Requirement("web is up", "late", False, {"kind": "gap", "lane": "web"}, undecided="busy")
CLOSE = Requirement("db is back", "close", False, {"kind": "within"}, undecided="other")
SLEPT = Requirement("awake", "slept", False, {"kind": "awake"}, undecided="other")
DEAD = Requirement("probes work", "never", False, {"kind": "answered"}, undecided="other")
FINISHED = Ending()
TIMED_OUT = Ending("timed out")
STARVED = Ending("starved", untrustworthy=True, cause="busy")


def test_a_run_passes_if_it_has_requirements_and_all_are_met() -> None:
    assert judge(FINISHED, [MET], []) == Judged("passed", "1 requirement met")
    assert judge(FINISHED, [MET, MET], []) == Judged("passed", "2 requirements met")
    empty = judge(FINISHED, [], [])
    assert (empty.verdict, empty.cause) == ("inconclusive", "other")
    assert "no requirements" in empty.reason


def test_an_untrustworthy_ending_voids_missed_limits() -> None:
    assert judge(STARVED, [MISSED], ["a doubt"]) == Judged("inconclusive", "starved", "busy")


def test_a_busy_host_does_not_explain_a_dead_probe() -> None:
    expected = Judged("inconclusive", "probes work: never; starved", "other")
    assert judge(STARVED, [DEAD], []) == expected


def test_a_proven_failure_comes_before_doubts() -> None:
    expected = Judged("failed", "not met: no lost write: 2", by_requirements=True)
    assert judge(TIMED_OUT, [LOST, MISSED], ["first", "second"]) == expected


def test_a_proven_failure_comes_before_sleep_and_stands_alone() -> None:
    expected = Judged("failed", "not met: no lost write: 2; awake: slept", by_requirements=True)
    assert judge(TIMED_OUT, [MISSED, LOST, SLEPT], []) == expected


def test_sleep_explains_errors_and_missed_limits() -> None:
    expected = Judged(
        "inconclusive", "awake: slept; probes work: never", "other", by_requirements=True
    )
    assert judge(TIMED_OUT, [MISSED, SLEPT, DEAD], []) == expected


def test_an_error_fails_a_run_even_with_a_dead_probe() -> None:
    judged = judge(TIMED_OUT, [DEAD], [])
    assert (judged.verdict, judged.reason) == ("failed", "probes work: never; timed out")


def test_missed_limits_come_before_undecided_ones() -> None:
    missed_too = replace(CLOSE, undecided="")
    reason = "probes work: never; not met: API is up: 9 s; db is back: close"
    expected = Judged("failed", reason, probes=("api",), by_requirements=True)
    assert judge(FINISHED, [MET, LATE, MISSED, missed_too, DEAD], []) == expected


@pytest.mark.parametrize(
    ("more", "reason", "cause"),
    [
        ([MET], "web is up: late", "busy"),
        ([CLOSE], "web is up: late; db is back: close", "other"),
        ([DEAD], "probes work: never; web is up: late", "other"),
    ],
)
def test_the_host_is_the_cause_only_if_it_explains_all_that_is_undecided(
    more: list[Requirement],
    reason: str,
    cause: str,
) -> None:
    assert judge(FINISHED, [LATE, *more], []) == Judged(
        "inconclusive", reason, cause, ("web",), by_requirements=True
    )


def test_an_ending_keeps_the_excuse_of_its_error() -> None:
    ending = Ending.of(Inconclusive("no pod")).with_excuse(Excuse("cores were full", "busy"))
    assert ending == Ending("no pod (cores were full)", untrustworthy=True, cause="busy")
    assert Ending.of(Inconclusive("no pod")) == Ending("no pod", untrustworthy=True, cause="other")


def test_doubts_excuse_only_failures_that_are_not_proven() -> None:
    doubts = ["first", "second"]
    assert judge(FINISHED, [MISSED], doubts) == Judged("inconclusive", "first; second", "other")
    assert judge(FINISHED, [MISSED], []).verdict == "failed"
    assert judge(FINISHED, [MISSED, LOST], doubts).verdict == "failed"
    assert judge(FINISHED, [MET], ["a doubt"]) == Judged("inconclusive", "a doubt", "other")


def test_an_accident_voids_samples_only_while_they_were_taken() -> None:
    while_sampling = Ending("kubectl is gone", untrustworthy=True, spoils="samples")
    afterwards = Ending("kubectl is gone", untrustworthy=True, spoils="nothing")
    assert judge(while_sampling, [MISSED], []).verdict == "inconclusive"
    assert judge(afterwards, [MISSED], []).verdict == "failed"
    assert judge(afterwards, [MET], []).verdict == "inconclusive"

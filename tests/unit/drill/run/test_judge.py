"""Which verdict follows from an ending, requirements and doubts, and what the reason names."""

from dataclasses import replace

import pytest
from made_doubts import ASLEEP, BUSY, UNANSWERED, break_off, distrust

from kubedrill.drill.judge.verdict import Ending, Inconclusive, Judged, judge
from kubedrill.drill.results.doubts import APPLICATION, NOTHING, SAMPLES, Doubt, DoubtKind
from kubedrill.drill.results.run import OF_APPLICATION, Requirement

MET = Requirement("DNS is up", "0 s", True, {"kind": "gap", "lane": "dns"})
MISSED = Requirement("API is up", "9 s", False, {"kind": "gap", "lane": "api"})
LOST = Requirement("no lost write", "2", False, {"kind": "writes"}, proven=True)
LATE = Requirement("web is up", "late", False, {"kind": "gap", "lane": "web"}, undecided="busy")
CLOSE = Requirement("db is back", "close", False, {"kind": "within"}, undecided="other")
FINISHED = Ending()
TIMED_OUT = Ending("timed out")
STARVED = Ending("no pod").with_excuse(BUSY)
DOUBTS = [distrust("first"), distrust("second")]


def test_a_run_passes_if_it_has_requirements_and_all_are_met() -> None:
    assert judge(FINISHED, [MET], []) == Judged("passed", "1 requirement met")
    assert judge(FINISHED, [MET, MET], []) == Judged("passed", "2 requirements met")
    empty = judge(FINISHED, [], [])
    assert (empty.verdict, empty.cause) == ("inconclusive", "other")
    assert "no requirements" in empty.reason


def test_an_excused_ending_voids_missed_limits() -> None:
    reason = "no pod (others took the cores)"
    expected = Judged("inconclusive", reason, "busy", overload="others", doubt="starved")
    assert judge(STARVED, [MISSED], DOUBTS) == expected


def test_a_busy_host_does_not_explain_a_dead_probe() -> None:
    reason = f"{UNANSWERED.text}; {STARVED.error}"
    expected = Judged("inconclusive", reason, "other", doubt="unanswered")
    assert judge(STARVED, [], [UNANSWERED]) == expected


def test_a_proven_failure_comes_before_doubts() -> None:
    expected = Judged("failed", "not met: no lost write: 2", deciding=(LOST,))
    assert judge(TIMED_OUT, [LOST, MISSED], DOUBTS) == expected


def test_a_proven_failure_outweighs_sleep_and_stands_alone() -> None:
    expected = Judged("failed", "not met: no lost write: 2", deciding=(LOST,))
    assert judge(TIMED_OUT, [MISSED, LOST], [ASLEEP]) == expected


def test_sleep_explains_errors_and_missed_limits_and_comes_first() -> None:
    reason = f"{ASLEEP.text}; {UNANSWERED.text}; first"
    expected = Judged("inconclusive", reason, "other", doubt="asleep")
    assert judge(TIMED_OUT, [MISSED], [DOUBTS[0], ASLEEP, UNANSWERED]) == expected


def test_an_error_fails_a_run_even_with_a_dead_probe() -> None:
    judged = judge(TIMED_OUT, [], [UNANSWERED])
    assert (judged.verdict, judged.reason) == ("failed", "timed out")


def test_missed_limits_come_before_undecided_ones() -> None:
    missed_too = replace(CLOSE, undecided="")
    reason = "not met: API is up: 9 s; db is back: close"
    expected = Judged("failed", reason, deciding=(MISSED, missed_too))
    assert judge(FINISHED, [MET, LATE, MISSED, missed_too], []) == expected


@pytest.mark.parametrize(
    ("more", "reason", "cause"),
    [(MET, "web is up: late", "busy"), (CLOSE, "web is up: late; db is back: close", "other")],
)
def test_the_host_is_the_cause_only_if_it_explains_all_that_is_undecided(
    more: Requirement, reason: str, cause: str
) -> None:
    judged = judge(FINISHED, [LATE, more], [])
    assert (judged.verdict, judged.reason, judged.cause) == ("inconclusive", reason, cause)


def test_an_excuse_does_not_narrow_the_doubt_of_an_ending() -> None:
    explained = replace(MISSED, found={"is_explained": True})
    unfit = Ending.of(Inconclusive("no pod"))
    assert (unfit.doubt.cause, unfit.with_excuse(BUSY).doubt.cause) == ("other", "busy")
    assert judge(unfit.with_excuse(BUSY), [explained], []).verdict == "inconclusive"
    assert judge(STARVED, [explained], []).verdict == "failed"


def test_doubts_void_only_failures_that_are_not_proven() -> None:
    assert judge(FINISHED, [MISSED], DOUBTS).reason == "first; second"
    assert judge(FINISHED, [MISSED], []).verdict == "failed"
    assert judge(FINISHED, [MISSED, LOST], DOUBTS).verdict == "failed"
    assert judge(FINISHED, [MET], DOUBTS).verdict == "inconclusive"


def test_an_accident_voids_samples_only_while_they_were_taken() -> None:
    while_sampling = break_off("kubectl is gone", SAMPLES)
    afterwards = break_off("kubectl is gone", NOTHING)
    assert judge(while_sampling, [MISSED], []).verdict == "inconclusive"
    assert judge(afterwards, [MISSED], []).verdict == "failed"
    assert judge(afterwards, [MET], []).verdict == "inconclusive"


@pytest.mark.parametrize(
    ("rule", "verdict"),
    [
        ({}, "failed"),
        ({"lane": "api"}, "failed"),
        ({"lane": "web"}, "inconclusive"),
        (OF_APPLICATION, "inconclusive"),
        ({"lane": "web", "between": [0, 20]}, "inconclusive"),
        ({"lane": "web", "between": [0, 19]}, "failed"),
    ],
)
def test_an_excuse_reaches_only_its_scope_and_alone_prevents_no_pass(
    rule: dict[str, object], verdict: str
) -> None:
    firewall = Doubt(DoubtKind.FIREWALL, "blocked", scope=(APPLICATION, "web"), since=20)
    assert judge(FINISHED, [Requirement("", "", False, rule)], [firewall]).verdict == verdict
    assert judge(FINISHED, [Requirement("", "", True, rule)], [firewall]).verdict == "passed"

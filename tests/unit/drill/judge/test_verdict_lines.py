"""The lines of a verdict begin with the requirement that decides it."""

from dataclasses import replace

import pytest

from kubedrill.drill.judge import quorum
from kubedrill.drill.judge.requirements import EXPECTATION
from kubedrill.drill.judge.words import notes, sentences
from kubedrill.drill.results.run import Gap, ProbeFigures, Recovery, Requirement, Run

PASSED = Run("drain", "", "passed", "it ran", "", 60, {}, "", "")
MET = Requirement("the pod runs", "", ok=True)
MISSED = Requirement("the pod runs", "it waits", ok=False)
UNDECIDED = replace(MISSED, undecided="busy")
LASTING = Recovery("fault", 1, 10, 40, 300, 9, 0, first=0, seconds=20, at_least=20, at_most=20)


def limit(probe: str, kind: str = "gap", *, ok: bool = True) -> Requirement:
    return Requirement("", "", ok, {"kind": kind, "lane": probe, "at_most": 5})


def down(probe: str, seconds: float, *recoveries: Recovery) -> ProbeFigures:
    if not seconds:
        return ProbeFigures(probe, 600, 0, 0, 0, 0, ())
    gaps = (Gap(0, 0, 0, seconds, seconds, bad=9),)
    figures = ProbeFigures(probe, 600, 9, 0, seconds, seconds, ((0, seconds),), gaps=gaps)
    return replace(figures, recoveries=recoveries)


def test_a_failure_is_ordered_by_proof_then_cause_then_the_users_services() -> None:
    ordered = [
        Requirement("", "", False, {"kind": quorum.LOSS_KIND}, proven=True),
        replace(MISSED, proven=True),
        MISSED,
        limit("own-web", ok=False),
        limit("api-read", ok=False),
        replace(UNDECIDED, rule={"kind": quorum.LOSS_KIND}),
    ]
    run = replace(PASSED, verdict="failed", ended="it broke", requirements=(MET, *ordered[::-1]))
    assert sentences.list_unmet(run) == ordered


def test_in_a_drill_that_ran_to_its_end_the_users_service_comes_first() -> None:
    run = replace(PASSED, verdict="failed", requirements=(MISSED, limit("own-web", ok=False)))
    assert sentences.list_unmet(run)[0].is_on_probe


def test_an_obstacle_precedes_a_doubt_about_a_probe() -> None:
    first = replace(MISSED, undecided="other")
    on_probe = replace(limit("own-web", ok=False), undecided="other")
    ordered = [first, on_probe, UNDECIDED, MISSED]
    run = replace(PASSED, verdict="inconclusive", requirements=tuple(ordered[::-1]))
    assert sentences.list_unmet(run) == ordered


def test_an_expectation_that_the_reason_tells_is_not_repeated() -> None:
    excused = Requirement("", "A", False, {"kind": EXPECTATION}, "busy", "no core was free")
    run = replace(PASSED, verdict="inconclusive", cause="busy", by_requirements=False)
    run = replace(run, bare_reason="in other words", ended="in other words")
    run = replace(run, requirements=(excused, MISSED))
    assert sentences.list_details(run) == ["also: expected: the pod runs; saw: it waits"]
    after_failed_undo = replace(run, cause="other")
    assert sentences.list_details(after_failed_undo)[0] == "also: A, but no core was free"


def test_an_obstacle_precedes_the_reason_that_follows_from_it() -> None:
    obstacle = Requirement("", "a task failed", False, {"kind": EXPECTATION}, undecided="other")
    run = replace(
        PASSED, verdict="inconclusive", bare_reason="no pod\nevidence", by_requirements=False
    )
    run = replace(run, requirements=(obstacle,))
    assert sentences.headline(run) == "INCONCLUSIVE: a task failed"
    assert sentences.list_details(run) == ["also: no pod", "evidence"]


@pytest.mark.parametrize(("verdict", "saw"), [("failed", "missed"), ("inconclusive", "unclear")])
def test_a_later_drill_on_controllers_explains_the_verdict(verdict: str, saw: str) -> None:
    items = (MET, replace(MISSED, measured="missed"), replace(UNDECIDED, measured="unclear"))
    run = replace(
        PASSED,
        verdict=verdict,
        table=replace(PASSED.table, later_controllers={"one": items, "two": items}),
    )
    assert sentences.describe_verdict(run) == f"in one, expected: the pod runs; saw: {saw}"
    assert sentences.list_details(run) == [f"also: in two, expected: the pod runs; saw: {saw}"]


ALL_MET = "the cluster met all 2 requirements of drain"
WRITES = Requirement("", "", True, {"kind": "writes"})
RESTORED = Requirement("", "", True, {"kind": "writes", "restored": {}})
READS_DOWN = "API reads were down for 2.0 s (allowed: 5 s)"


@pytest.mark.parametrize(
    ("required", "seconds", "sentence"),
    [
        ([], 0, "it ran"),
        ([MET], 0, "the pod runs"),
        ([MET, MET], 0, ALL_MET),
        ([limit("api-read")], 0, "API reads were never down; 0 of 600 requests failed"),
        ([limit("api-read"), MET], 0, ALL_MET),
        ([limit("api-read", "no-failure"), MET], 0, f"{ALL_MET}, and API reads lost no request"),
        ([limit("api-read"), WRITES], 2, f"{READS_DOWN}, and no acknowledged write was lost"),
        ([limit("api-read"), RESTORED], 2, f"{READS_DOWN}; 9 of 600 requests failed"),
    ],
)
def test_a_pass_claims_only_what_was_required(
    required: list[Requirement], seconds: float, sentence: str
) -> None:
    run = replace(PASSED, requirements=tuple(required), figures=(down("api-read", seconds),))
    assert sentences.describe_verdict(run) == sentence


def test_without_limits_a_pass_tells_the_longest_outage_and_failures_that_lasted() -> None:
    figures = (down("own-a", 1), down("own-b", 3, LASTING), down("own-c", 2, LASTING))
    rest = (
        "(no limit was set), but requests kept failing until 20.0 s after the fault; "
        "9 of 600 requests failed"
    )
    assert sentences.describe_verdict(replace(PASSED, figures=figures)) == (
        f"own-b was down for 3.0 s {rest}; own-c was down for 2.0 s {rest}"
    )


def test_a_measurement_tells_of_built_in_probes_only_if_the_user_has_none() -> None:
    run = replace(PASSED, drill=notes.MEASURE_DRILL, figures=(down("api-read", 2),))
    assert sentences.describe_verdict(run).startswith("API reads were down for 2.0 s")
    run = replace(run, figures=(*run.figures, down("own-a", 0)))
    assert sentences.describe_verdict(run) == "own-a was never down; 0 of 600 requests failed"


def test_among_equal_outages_a_pass_names_the_one_with_most_failures() -> None:
    required = (limit("own-a"), replace(limit("own-b"), found={"failed": 1}))
    run = replace(PASSED, requirements=required, figures=(down("own-a", 2), down("own-b", 2)))
    assert sentences.describe_verdict(run).startswith("own-b was down")

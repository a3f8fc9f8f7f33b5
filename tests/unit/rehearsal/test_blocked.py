"""A failure after a blocked connection gives no verdict, and all else is judged as ever."""

from __future__ import annotations

from dataclasses import replace

import pytest
from rehearsed import CART, by_lane, event, evidence_of, judge, measured, requests

from kubedrill.judge.requirements import missed_expectation
from kubedrill.judge.verdict import Ending
from kubedrill.rehearsal.judge import verdict
from kubedrill.results.blocked import BlockedTarget
from kubedrill.results.run import Requirement, Run

OUTAGE = requests(range(200, 260))


def blocked(since: float) -> tuple[BlockedTarget, ...]:
    return (BlockedTarget("db.example", 5432, since),)


@pytest.mark.parametrize(
    ("since", "expected"), [(-3, "inconclusive"), (15, "inconclusive"), (55, "failed")]
)
def test_only_an_earlier_block_explains_an_outage(since: float, expected: str) -> None:
    run = judge(OUTAGE, event("rollout"), blocked=blocked(since))
    assert run.verdict == expected
    (cell,) = run.rehearsal.cells
    assert ("--reach db.example" in cell.doubt) == (expected == "inconclusive")
    assert any(item.state == "not met" for item in run.requirements) == (expected == "failed")


def test_an_application_that_meets_its_limits_passes() -> None:
    assert judge(requests(), event("rollout"), blocked=blocked(0)).verdict == "passed"


def judge_without_events(requirement: Requirement, ending: Ending) -> Run:
    run = measured({CART: []}, requirements=(requirement,))
    evidence = evidence_of([CART], ending=ending, blocked=blocked(0))
    return verdict.judge(run, by_lane({CART: []}), evidence)


def test_an_application_that_does_not_start_gets_the_flag() -> None:
    error = "the Job default/migrate has failed"
    run = judge_without_events(missed_expectation(error), Ending(error))
    assert run.verdict == "inconclusive"
    assert error in run.bare_reason
    assert "--reach db.example" in run.bare_reason


def test_a_proven_failure_of_the_cluster_stays() -> None:
    lost_write = replace(missed_expectation("a write is lost"), proven=True)
    assert judge_without_events(lost_write, Ending()).verdict == "failed"

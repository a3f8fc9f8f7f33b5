"""A failure after a blocked connection gives no verdict, and all else is judged as ever."""

from dataclasses import replace

import pytest
from rehearsed import CART, by_lane, event, evidence_of, judge, measured, requests
from scripted_cluster import ScriptedCluster

from kubedrill.apps.rehearsal.install import confinement
from kubedrill.cluster.firewall.blocked_targets import BlockedTarget, describe
from kubedrill.drill.judge.requirements import missed_expectation
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.run import Requirement, Run
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.shell import Result

OUTAGE = requests(range(200, 260))


def blocked(since: float) -> tuple[BlockedTarget, ...]:
    return (BlockedTarget("db.example", 5432, since),)


@pytest.mark.parametrize(
    ("since", "expected"), [(-3, "inconclusive"), (15, "inconclusive"), (55, "failed")]
)
def test_only_an_earlier_block_explains_an_outage(since: float, expected: str) -> None:
    run = judge(OUTAGE, event("rollout"), blocked=blocked(since))
    assert run.verdict == expected
    (cell,) = run.table.cells
    assert ("firewall" in cell.doubt) == (expected == "inconclusive")
    assert run.table.blocked == (("db.example:5432",) if cell.doubt else ())
    assert any(item.state == "not met" for item in run.requirements) == (expected == "failed")


def test_an_application_that_meets_its_limits_passes() -> None:
    assert judge(requests(), event("rollout"), blocked=blocked(0)).verdict == "passed"


def judge_without_events(requirement: Requirement, ending: Ending) -> Run:
    run = measured({CART: []}, remarks=(describe(blocked(0)),))
    evidence = evidence_of([CART], ending=ending, required=[requirement], blocked=blocked(0))
    return evidence.judge(run, by_lane({CART: []}))


def test_an_application_that_does_not_start_gets_the_flag() -> None:
    error = "the Job default/migrate has failed"
    run = judge_without_events(missed_expectation(error), Ending(error))
    assert run.verdict == "inconclusive"
    summary = compose.summarize(run, RunContext())
    assert summary.sentence == "the firewall blocked db.example:5432"
    assert error in summary.details[0]
    assert "db.example" not in " ".join([*summary.details, *summary.causes, *summary.notes])
    assert [step.advice for step in summary.next_steps] == [
        "only if the test may use that, add: --reach db.example"
    ]
    assert "--reach db.example" in run.reason


def test_an_unknown_host_is_a_wrong_call(cluster: ScriptedCluster) -> None:
    for node in cluster.cluster.nodes:
        node.run = lambda *_, **__: Result(2, "", "")
    with pytest.raises(InvalidSpec, match="cannot resolve this name"):
        confinement.require_possible(cluster.cluster, ("typo.invalid",))


def test_a_proven_failure_of_the_cluster_stays() -> None:
    lost_write = replace(missed_expectation("a write is lost"), proven=True)
    assert judge_without_events(lost_write, Ending()).verdict == "failed"

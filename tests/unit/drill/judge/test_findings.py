"""What a drill has found besides failed requests decides its verdict, and is told first."""

from dataclasses import replace

import pytest
from made_doubts import BUSY

from kubedrill.drill.judge import requirements
from kubedrill.drill.judge.findings import controllers, flaws, lost_agents, lost_settings, omissions
from kubedrill.drill.judge.findings.controllers import ControllerRow, RestartCount
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import RECOVERY_TIME
from kubedrill.drill.judge.verdict import Ending, Inconclusive, judge
from kubedrill.drill.judge.words import cell_sentences, sentences
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import (
    Cell,
    EndpointRecord,
    Failover,
    ProbeFigures,
    Requirement,
    Run,
    Step,
    TableRecord,
)

FAILED = Run("drain", "", "failed", "", "", 60, {}, "", "", by_requirements=True)
PASSED = replace(FAILED, verdict="passed")
MISSED = Requirement("the pod runs", "it waits", ok=False)
MISSED_LINE = "expected: the pod runs; saw: it waits"
NO_BACKUP = Flaw("no backup was made", "add one")
OBSTACLE = flaws.leave_undecided("the restore works", NO_BACKUP)
READS = ProbeFigures("api-read", 600, 9, 0, 2, 2, ((10, 12),))
READS_DOWN = "API reads were down for 2.0 s"


def with_requirements(*items: Requirement) -> Run:
    return replace(FAILED, requirements=items)


def test_a_busy_host_excuses_a_miss_but_no_flaw() -> None:
    flawed = flaws.require_none("all is sound", [NO_BACKUP], "nothing")
    assert requirements.with_excuse(flawed, BUSY) == flawed
    judged = judge(Ending(), [requirements.with_excuse(MISSED, BUSY)], [])
    assert (judged.verdict, judged.cause, judged.overload) == ("inconclusive", "busy", "others")
    assert judged.reason == "the pod runs: it waits (others took the cores)"


def test_a_drill_that_gave_up_on_a_busy_host_says_what_took_the_cores() -> None:
    judged = judge(Ending.of(Inconclusive("no pod started")).with_excuse(BUSY), [], [])
    assert (judged.cause, judged.overload) == ("busy", "others")


def test_an_unmet_expectation_is_reported_once() -> None:
    judged = judge(Ending("no pod runs"), [requirements.missed_expectation("no pod runs")], [])
    assert (judged.verdict, judged.reason) == ("failed", "no pod runs")


def test_all_flaws_are_reported() -> None:
    sound = flaws.require_none("all is sound", [], "nothing")
    flawed = flaws.require_none("all is sound", [NO_BACKUP, Flaw("a key is lost", "copy it")], "")
    run = with_requirements(sound, MISSED, flawed)
    assert flaws.find_missed(run) == flawed
    assert flaws.find_missed(with_requirements(sound, MISSED)) is None
    assert sentences.describe_verdict(run) == flawed.measured == "no backup was made; a key is lost"


def test_an_obstacle_is_distinguished_from_the_step_to_a_decision() -> None:
    run = replace(with_requirements(OBSTACLE), verdict="inconclusive")
    assert sentences.describe_verdict(run) == "expected: the restore works; saw: no backup was made"
    assert flaws.list_steps_to_a_decision(run) == ["add one"]
    assert judge(Ending(), [OBSTACLE], []).cause == "other"


def test_an_obstacle_at_which_the_drill_ended_is_not_repeated() -> None:
    reason = NO_BACKUP.problem
    obstacle = flaws.leave_undecided("the restore works", NO_BACKUP, ends_drill=True)
    run = replace(with_requirements(obstacle), verdict="inconclusive", by_requirements=False)
    run = replace(run, bare_reason=reason, ended=reason)
    assert (sentences.describe_verdict(run), sentences.list_details(run)) == (reason, [])


def test_an_omission_refutes_a_claim_or_leaves_it_open_until_it_is_accepted() -> None:
    left_out = [
        Doubt("setting", "no swap", "swap"),
        Doubt("edit", "a flag is lost", "audit"),
        Doubt("unread", "a file was not read", "kubelet"),
    ]
    rated = omissions.rate(left_out, [DrillClaim.UPGRADE])
    edit, unread = omissions.list_requirements(rated, ())
    assert (edit.state, edit.proven, unread.state) == ("not met", True, "undecided")
    all_accepted = omissions.list_requirements(rated, ["audit", "kubelet"])
    for item, accepted in zip((edit, unread), all_accepted, strict=True):
        assert accepted == Requirement(item.text, f"accepted: {item.measured}", True, item.rule)


def test_only_a_missed_requirement_on_settings_means_that_some_are_lost() -> None:
    kept, lost = (lost_settings.require_none(names, 5) for names in ([], ["maxPods"]))
    assert lost_settings.has_lost_settings(with_requirements(lost))
    assert not lost_settings.has_lost_settings(with_requirements(kept, MISSED))


def test_agents_that_lost_the_api_are_reported_before_what_followed() -> None:
    agents = lost_agents.require_none("Cilium", "control-plane-1", ["worker-1"], 1, "")
    run = replace(with_requirements(MISSED, agents, MISSED), figures=(READS,))
    root_cause = "Cilium's agents lost the API with control-plane-1"
    assert sentences.describe_verdict(run) == f"{READS_DOWN}; {root_cause}"
    assert sentences.list_details(run) == [f"also: {MISSED_LINE}"] * 2


@pytest.mark.parametrize(
    ("ended", "last_step", "sentence"),
    [
        ("no pod runs", Step(20, "", "", "fail"), f"{READS_DOWN}; no pod runs"),
        ("no pod runs", Step(20, "", "", "say"), "no pod runs"),
        ("", Step(20, "", "", "fail"), "no pod runs"),
    ],
)
def test_a_drill_that_gave_up_still_tells_the_impact_on_clients(
    ended: str, last_step: Step, sentence: str
) -> None:
    run = with_requirements(requirements.missed_expectation("no pod runs"))
    run = replace(run, ended=ended, steps=(last_step,), figures=(READS,))
    assert sentences.describe_verdict(run) == sentence


def test_the_limits_on_one_failover_share_a_line_and_its_causes() -> None:
    rule = {"kind": RECOVERY_TIME, "lane": "api-read", "at_most": 5, "when": "after the kill"}
    slow = Requirement("", "", False, rule, found={"measured": 9, "failed": 3, "sent": 60})
    failover = Failover("kill", "after the kill", (), causes=("no health check",))
    run = with_requirements(slow, replace(slow, rule={**rule, "lane": "watch"}), MISSED)
    run = replace(run, endpoint=EndpointRecord(failovers=(failover,)))
    assert sentences.describe_verdict(run).startswith("API reads kept failing for 9.0 s")
    assert sentences.list_details(run) == ["cause: no health check", f"also: {MISSED_LINE}"]


def test_a_pass_names_the_slowest_controller() -> None:
    seconds_by_name = {"a": 2, "b": 7, "c": 3}
    rows = [ControllerRow(name, ("pods",), after, 60) for name, after in seconds_by_name.items()]
    run = replace(PASSED, requirements=tuple(map(controllers.as_requirement, rows)))
    assert sentences.describe_verdict(run) == (
        "all 3 controllers watch again; as the last, b watched again after 7 s (allowed: 60 s)"
    )


def test_only_too_many_restarts_get_a_fix() -> None:
    assert RestartCount("a", 1, limit=1).describe() == "a restarted once (allowed: 1)"
    run = with_requirements(controllers.as_requirement(RestartCount("a", 2, limit=1)))
    assert sentences.describe_verdict(run).startswith(
        "a restarted 2 times (allowed: 1); if its log says 'leader election lost', fix: a lease"
    )


def test_a_passed_rehearsal_says_what_it_has_not_tested() -> None:
    cells = tuple(Cell(name, "drain", "ok", requests=9, kind="health") for name in ("a", "b"))
    record = TableRecord(cells, left_out={"crash": "one node", "release": "no image"})
    assert cell_sentences.describe_verdict(replace(PASSED, table=record)).split("; ") == [
        "no request failed during drain",
        "not tested with real requests: a (only a health check), b (only a health check)",
        "left out: crash, release",
    ]

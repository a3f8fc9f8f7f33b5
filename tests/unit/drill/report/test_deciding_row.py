"""Each requirement that keeps a run from passing has a row, in the terminal and on the page."""

import html
from dataclasses import replace
from pathlib import Path

import pytest
import recordings
import report_demo
from drill_limits import require, require_no_failure
from recordings import RECORDINGS
from report_demo import WEB

from kubedrill.drill.judge import quorum, requirements
from kubedrill.drill.judge.findings import controllers, flaws, lost_settings, omissions
from kubedrill.drill.judge.limits import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    RECOVERY,
    RECOVERY_TIME,
    RequestLimit,
)
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import writer
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.model import RunSummary
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import DrillRecord, Expectation, FaultSpan, Requirement, Run
from kubedrill.drill.run import rejudge
from kubedrill.drill.run.output import summary_screen

READS = report_demo.LANES[0]
KILLED = FaultSpan("kill node", "lab-worker-1", "", 9.9, 40)
RUN, SAMPLES = report_demo.measured(
    {WEB: [(12, 30)], READS: [(12, 30)]}, faults=(KILLED,), cluster={"name": "lab"}
)
NEVER_BACK = Expectation("default/web comes back", 60, None)
MARKS = {"not met": "FAIL", "undecided": "undecided"}


def limit_on_web(kind: str, at_most: float) -> Requirement:
    window = (15 if kind == RECOVERY else 9, 42)
    return require(WEB, RequestLimit(kind, at_most, window), SAMPLES[WEB.name], "after NotReady")


MISSED = {
    **{kind: limit_on_web(kind, 1) for kind in (DOWNTIME, FAILURES, RECOVERY_TIME, RECOVERY)},
    LATENCY: limit_on_web(LATENCY, 0.1),
    "no failure": require_no_failure(WEB, SAMPLES[WEB.name], 60),
    "on a probe without figures": Requirement("up", "no", False, {"kind": "gap", "lane": "gone"}),
    "within": requirements.within("the API is back", 45, 30),
    "writes": Requirement("writes stay", "", False, {"kind": "writes"}),
    "linearizable": Requirement("one order", "", False, {"kind": "linearizable"}),
    "together": Requirement("never two", "", False, {"kind": "together"}),
    "whole": Requirement("the cluster is whole", "", False, {"kind": requirements.CLUSTER_INTACT}),
    "quorum": Requirement("etcd keeps its quorum", "", False, {"kind": quorum.LOSS_KIND}),
    "flaws": flaws.require_none("all is sound", [flaws.Flaw("no backup", "make one")], ""),
    "settings": lost_settings.require_none(["--v"], 3),
    "omission": omissions.list_requirements([Doubt("harm", "it failed", "job")], ())[0],
    "restarts": controllers.as_requirement(controllers.RestartCount("shop/operator", 3, 0)),
    "a wait": requirements.missed_expectation("it never came back", NEVER_BACK),
    "an error": requirements.missed_expectation("the drain failed"),
    "of an event without cells": Requirement("the event ends", "no", False, {"event": "drain"}),
    "the drill's own": Requirement("the pod runs", "it waits", False),
    "of a later release": Requirement("it holds", "no", False, {"kind": "new"}),
}


def summarize(run: Run) -> RunSummary:
    return compose.summarize(run, RunContext())


def assert_rows(run: Run, marks: list[str], directory: Path) -> None:
    """Assert that the table's unmet rows have these marks, wherever it is shown."""
    summary = summarize(run)
    rows = [row for row in summary.rows if row.mark in MARKS.values()]
    assert sorted(row.mark for row in rows) == sorted(marks)
    terminal = summary_screen.lay_out_limits(summary)
    page = html.unescape(writer.write(run, {}, directory).read_text())
    table = page.partition("All requirements")[0]
    for row in rows:
        assert any(row.mark in line and row.name in line for line in terminal)
        assert row.name in table


@pytest.mark.parametrize("name", RECORDINGS)
def test_a_recording(name: str, tmp_path: Path) -> None:
    recordings.unpack(name, tmp_path)
    run, _ = rejudge.read(tmp_path)
    marks = [MARKS[item.state] for item in sentences.list_unmet(run)]
    assert bool(marks) == (run.verdict != "passed")
    assert_rows(run, marks, tmp_path)


@pytest.mark.parametrize("is_users", [False, True])
@pytest.mark.parametrize("state", MARKS)
@pytest.mark.parametrize("kind", MISSED)
def test_each_kind(kind: str, state: str, is_users: bool, tmp_path: Path) -> None:
    item = MISSED[kind]
    assert item.state == "not met"
    if state == "undecided":
        item = requirements.mark_undecided(item, "it is unclear")
    met = [requirements.within(f"step {number}", 29, 30) for number in range(20)]
    waits = (NEVER_BACK,) if kind == "a wait" and is_users else ()
    run = replace(
        RUN,
        verdict="failed" if state == "not met" else "inconclusive",
        requirements=(*met, item),
        by_requirements=True,
        recorded=DrillRecord(is_users=is_users, expectations=waits),
    )
    assert_rows(run, [MARKS[state]], tmp_path)


def test_a_missed_recovery_does_not_hide_the_missed_outage_that_decides(tmp_path: Path) -> None:
    limits = [RequestLimit(kind, 1, (9, 40)) for kind in (DOWNTIME, RECOVERY_TIME)]
    missed = tuple(require(READS, limit, SAMPLES[READS.name]) for limit in limits)
    run = replace(RUN, verdict="failed", requirements=missed, by_requirements=True)
    assert_rows(run, ["FAIL", "FAIL"], tmp_path)


def test_an_error_for_which_no_requirement_stands(tmp_path: Path) -> None:
    error = "default/kiosk never came back"
    run = replace(RUN, verdict="failed", requirements=(), bare_reason=error, ended=error)
    assert_rows(run, ["FAIL"], tmp_path)


@pytest.mark.parametrize(
    ("at_most", "mark", "figure", "harm"),
    [
        (5, "FAIL", "not in time", "went on losing requests"),
        (20, "PASS", "in time", "recovered in time"),
    ],
)
def test_a_recovery_after_not_ready_has_a_row_under_its_fault(
    at_most: float, mark: str, figure: str, harm: str
) -> None:
    item = limit_on_web(RECOVERY, at_most)
    assert (item.kind, item.rule["at_most"]) == ("recovery", at_most)
    verdict = "passed" if item.ok else "failed"
    summary = summarize(replace(RUN, verdict=verdict, requirements=(item,), by_requirements=True))
    group = summary.groups[0]
    assert group.title == "F1: kill node worker-1"
    assert [(row.mark, row.name, row.measured, row.allowed) for row in group.rows] == [
        (mark, "default/web: recovery after NotReady", figure, f"{at_most} s")
    ]
    assert summary.sentence == (
        f'default/web {harm} in the period "after NotReady" (allowed: until {at_most} s after '
        "the node is NotReady); 150 of 270 requests failed then"
    )

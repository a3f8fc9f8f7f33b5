"""Every output of a rehearsal has each controller's verdict, from each of its drills."""

from xml.etree import ElementTree

import pytest
from scripted_cluster import ScriptedCluster, application

from kubedrill.apps.rehearsal.plan import given_limits
from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import (
    ControllerRow,
    DeafPod,
    NoEvidence,
    Unmeasured,
)
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.judge.words.cell_sentences import CONTROLLER
from kubedrill.drill.report import cells
from kubedrill.drill.report.summary import compose
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Cell
from kubedrill.drill.run import Scenario, record_files

NAME = "shop/mirror"
SOUND = ControllerRow(NAME, ("Pods",), 9, 150)
KNOWN = ControllerRow(NAME, ("Pods",), 300, 150, known=450)
DEAF = ControllerRow(NAME, ("Pods",), None, 150, deaf=(DeafPod(f"{NAME}-1", ("Pods",), "x"),))
UNSEEN = Unmeasured(NAME, NoEvidence.LATE, is_doubt=True)


def rehearse(cluster: ScriptedCluster, *rows: controllers.Observation) -> RehearsalResult:
    left = list(rows)

    def body(lab: ScriptedCluster) -> None:
        lab.baseline(1)
        lab.add_requirement(controllers.as_requirement(left.pop(0)))

    names = ("first", "second")[: len(rows)]
    drills = [Scenario(name, "", "", body, controllers=True) for name in names]
    return cluster.rehearse(application("mirror", 1)[0], drills=drills, event=names)


@pytest.mark.parametrize("earlier", [(), (SOUND,)], ids=["the first drill", "a later drill"])
@pytest.mark.parametrize(
    ("row", "verdict", "state", "element", "mark"),
    [
        (DEAF, "failed", "failed", "failure", "FAIL"),
        (UNSEEN, "inconclusive", "undecided", "error", "UNDECIDED"),
        (KNOWN, "passed", "known", "system-out", "known"),
    ],
)
def test_all_outputs_agree(
    cluster: ScriptedCluster,
    earlier: tuple[ControllerRow, ...],
    row: ControllerRow,
    verdict: str,
    state: str,
    element: str,
    mark: str,
) -> None:
    result = rehearse(cluster, *earlier, row)
    run = run_files.load(result.directory)
    assert len(record_files.read_record(result.directory).other_runs) == len(earlier)
    cell = run.table.cells[-1]
    assert (run.verdict, cell.state) == (verdict, state)
    assert sentences.describe_verdict(run).endswith(row.describe())
    cases = ElementTree.parse(result.directory / "junit.xml").findall(f".//*[@classname='{NAME}']")
    assert [case[0].tag for case in cases if cell.event in case.attrib["name"]] == [element] * 2
    summary = (result.directory / "summary.md").read_text().splitlines()
    assert len([line for line in summary if line.startswith("|") and mark in line]) == 2
    assert mark in str(compose.summarize(run, RunContext()).grids)


def test_a_baseline_has_no_time_for_a_deaf_controller(cluster: ScriptedCluster) -> None:
    directory = rehearse(cluster, DEAF, KNOWN).directory
    assert given_limits.read_controller_times(directory) == {"second": {NAME: 300}}


def test_a_deaf_controller_has_not_failed_for_its_latency() -> None:
    cell = Cell(NAME, "api-outage", "failed", requests=9, p99=0.1, missed=(CONTROLLER,))
    assert cells.format_long(cell) == ["FAIL"]

"""A night passes only if it is whole, and each cell is compared with its own last verdict."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import product
from pathlib import Path
from typing import Any, get_args

import pytest

from kubedrill.drill.report.night import compose, selection
from kubedrill.drill.report.night.model import NightSummary, ShownCell
from kubedrill.drill.results import nights, outcomes
from kubedrill.drill.results.history import CellRecord
from kubedrill.drill.results.nights import (
    CellResult,
    CellVerdict,
    FoundParts,
    NightCell,
    NightPart,
    NightPlan,
)
from kubedrill.drill.results.outcomes import DrillOutcome

TONIGHT = datetime(2030, 5, 10, 2, tzinfo=UTC)
CHANGED = "Changed since the last night"


def part_of(**verdicts: Any) -> NightPart:
    cells = tuple(NightCell(row, {}, "job", "drain") for row in verdicts)
    results = tuple(CellResult(row, {}, verdict) for row, verdict in verdicts.items())
    return NightPart(NightPlan("drills.yaml", cells), TONIGHT, TONIGHT, "finished", results)


def summarize(part: NightPart, **history: list[str]) -> NightSummary:
    """`history` has the verdicts of each row, from May 1 on."""
    records = [
        CellRecord(TONIGHT.replace(day=day), "drills.yaml", row, {}, verdict)
        for row, verdicts in history.items()
        for day, verdict in enumerate(verdicts, 1)
    ]
    return compose.summarize(FoundParts({"all": part}), records, [])


def list_findings(summary: NightSummary) -> dict[str, list[str]]:
    return {
        section.title: [*(f"{cell.row}: {cell.before}" for cell in section.cells), *section.lines]
        for section in summary.findings
    }


@pytest.mark.parametrize(
    ("other", "verdict", "headline"),
    [
        ("passed", "passed", "PASSED: 2 passed"),
        ("inconclusive", "inconclusive", "INCONCLUSIVE: 1 inconclusive, 1 passed"),
        ("not run", "error", "INCOMPLETE: 1 not run, 1 passed"),
        ("interrupted", "error", "INCOMPLETE: 1 interrupted, 1 passed"),
        ("error", "error", "INCOMPLETE: 1 error, 1 passed"),
        ("failed", "failed", "FAILED: 1 failed, 1 passed"),
    ],
)
def test_the_worst_cell_decides(other: str, verdict: str, headline: str) -> None:
    summary = summarize(part_of(a="passed", b=other))
    assert (summary.verdict, summary.headline) == (verdict, headline)
    assert summary.title == "Night of drills.yaml"
    assert summary.origin == "began 2030-05-10 02:00:00 UTC; 1 part"


@pytest.mark.parametrize(
    ("state", "verdict", "problem"),
    [
        ("running", "error", "parts/all has not ended: it was killed, or still runs"),
        ("interrupted", "interrupted", "parts/all was interrupted"),
    ],
)
def test_a_part_that_did_not_finish_is_no_pass(state: Any, verdict: str, problem: str) -> None:
    summary = summarize(replace(part_of(a="passed"), state=state))
    assert (summary.verdict, summary.problems) == (verdict, (problem,))


def test_a_night_without_a_readable_part_is_an_error() -> None:
    assert compose.summarize(FoundParts(unreadable={"a": "why"}), [], []) == NightSummary(
        "Night", "", "error", "INCOMPLETE: there is no result", ("parts/a cannot be read: why",)
    )


def test_a_cell_shows_all_of_its_result() -> None:
    fields = {
        "sentence": "s",
        "causes": ("c",),
        "details": ("d",),
    }
    results = (
        CellResult("a", {}, "failed", report="run 1", **fields),
        CellResult("b", {}, "passed"),
    )
    (table,) = summarize(replace(part_of(a="failed", b="passed"), results=results)).tables
    assert table.rows == (
        ("a", (ShownCell("a", "", "failed", link="parts/all/run%201/index.html", **fields),)),
        ("b", (ShownCell("b", "", "passed"),)),
    )


@pytest.mark.parametrize(("one", "other"), list(product(get_args(CellVerdict), repeat=2)))
def test_runs_cells_and_nights_have_one_ranking(one: CellVerdict, other: CellVerdict) -> None:
    statuses_worst_first = [1, 2, 3, 0]

    def find_status(*verdicts: str) -> int:
        return outcomes.EXIT_STATUS[outcomes.find_worst(verdicts)]

    status = min(find_status(one), find_status(other), key=statuses_worst_first.index)
    assert find_status(one, other) == status
    part = part_of(a=one, b=other)
    assert outcomes.EXIT_STATUS[summarize(part).verdict] == status
    assert find_status(nights.select_worst(part.results).verdict) == status


def test_an_interrupted_part_does_not_hide_a_failure() -> None:
    part = replace(part_of(a="failed", b="interrupted"), state="interrupted")
    assert summarize(part).verdict == "failed"


def test_cells_without_a_verdict_are_listed_by_variant_and_reason() -> None:
    old, new = {"kubernetes": "1.33"}, {"kubernetes": "1.34"}
    cells = [NightCell(row, variant, "job", "drain") for variant in (old, new) for row in "ab"]
    cells.append(NightCell("c", new, "", "drain", why_not="it needs VMs"))
    results = (CellResult("a", old, "interrupted"), CellResult("b", old, "not run"))
    summary = summarize(replace(part_of(), plan=NightPlan("", tuple(cells)), results=results))
    assert summary.title == "Night of kubedrill's own matrix"
    assert list_findings(summary)["Did not run"] == [
        "a on kubernetes 1.33: began, but did not end",
        "b on kubernetes 1.33: did not begin",
        "a, b on kubernetes 1.34: the shard or job is missing",
    ]
    (appendix,) = summary.appendix
    assert (appendix.title, appendix.lines) == (
        "Cannot run",
        ("c on kubernetes 1.34: it needs VMs",),
    )


def test_changes_come_worst_first_and_old_failures_have_their_streak() -> None:
    part = part_of(a="passed", b="inconclusive", c="failed", d="failed", e="passed", f="passed")
    history = {
        "a": ["passed", "failed"],
        "b": ["passed"],
        "d": ["failed", "passed", "failed", "failed"],
        "e": ["passed"],
    }
    assert list_findings(summarize(part, **history)) == {
        CHANGED: ["c: its first night", "b: passed on 2030-05-01", "a: failed on 2030-05-02"],
        "Still not passing": ["d: failed since 2030-05-03"],
    }


def test_a_first_night_has_nothing_to_compare_with() -> None:
    own_record = CellRecord(TONIGHT, "drills.yaml", "a", {}, "failed")
    found = FoundParts({"all": part_of(a="failed", b="passed")})
    assert list_findings(compose.summarize(found, [own_record], [])) == {
        CHANGED: ["The history has no earlier night to compare with."],
        "Did not pass": ["a: "],
    }


def test_nothing_has_changed_only_among_the_drills_that_ran() -> None:
    assert list_findings(summarize(part_of(a="passed"), a=["passed"])) == {CHANGED: ["Nothing."]}
    assert list_findings(summarize(part_of(a="passed", b="not run"), a=["passed"])) == {
        CHANGED: ["Nothing among the drills that ran."],
        "Did not run": ["b: did not begin"],
    }


@pytest.mark.parametrize(("hours", "names"), [(12, ["new", "old"]), (12.1, ["new"])])
def test_a_pause_of_over_12_hours_separates_two_nights(hours: float, names: list[str]) -> None:
    new, earlier = part_of(a="passed"), TONIGHT - timedelta(hours=hours)
    old = replace(new, started=earlier, updated=earlier)
    counted, problems = selection.select_parts(FoundParts({"old": old, "new": new}))
    assert list(counted) == names
    problem = "parts/old does not count: it is of an earlier night, 2030-05-09"
    assert problems == ([] if "old" in names else [problem])


@pytest.mark.parametrize(
    ("verdict", "cause", "strict"),
    [
        ("passed", "", "passed"),
        ("inconclusive", "busy", "inconclusive"),
        ("inconclusive", "other", "error"),
        ("error", "", "error"),
        ("skipped", "other", "inconclusive"),
    ],
)
def test_a_drill_that_did_not_begin_is_an_error(verdict: str, cause: Any, strict: str) -> None:
    assert nights.judge_strictly(DrillOutcome("drain", verdict, cause=cause)).verdict == strict


def test_a_damaged_part_does_not_hide_the_others(tmp_path: Path) -> None:
    parts = tmp_path / nights.PARTS
    for name in ("cut", "empty", "newer", "whole"):
        (parts / name).mkdir(parents=True)
    (parts / "a file").write_text("")
    (parts / "cut" / nights.RECORD).write_text("{")
    (parts / "newer" / nights.RECORD).write_text('{"schema": 2}')
    nights.save_part(part_of(a="passed"), parts / "whole")
    assert nights.find_parts(tmp_path) == FoundParts(
        {"whole": part_of(a="passed")},
        {
            "cut": "part.json is cut off or damaged",
            "empty": "part.json: No such file or directory",
            "newer": "another version of kubedrill wrote it",
        },
    )

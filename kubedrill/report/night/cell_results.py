"""Turn the outcome of a drill into the result of its cell."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import cast

from kubedrill.judge.limits import RECOVERY_TIME
from kubedrill.report.summary import compose, stored
from kubedrill.report.summary.model import LimitRow, RunSummary
from kubedrill.results import nights, outcomes, run_files
from kubedrill.results import run as runs
from kubedrill.results.nights import CellResult, CellVerdict, NightCell
from kubedrill.results.outcomes import DrillOutcome

# A failed command ends with its error, and a run with its notes on the harm.
_MAX_DETAILS = 5


def build_result(cell: NightCell, outcome: DrillOutcome) -> CellResult:
    """Return what the outcome alone tells."""
    verdict = cast(CellVerdict, nights.judge_strictly(outcome).verdict)
    sentence = _name_own_verdict(outcome, outcome.reason)
    details = outcome.evidence[-_MAX_DETAILS:]
    return CellResult(cell.row, cell.variant, verdict, sentence, details=details)


def add_report(result: CellResult, outcome: DrillOutcome, directory: Path) -> CellResult:
    """Add the causes and the main figure from the directory of the outcome's run."""
    run = run_files.load(directory)
    summary = compose.summarize(run, stored.read(run, directory))
    sentence = _name_own_verdict(outcome, summary.sentence)
    result = replace(result, sentence=sentence, causes=summary.causes, report=directory.name)
    if run.verdict != outcomes.PASSED:
        result = replace(result, details=summary.notes[-_MAX_DETAILS:])
    row = _find_main_row(run, summary)
    if row is None:
        return result
    return replace(result, figure=row.measured, figure_name=row.name)


def _name_own_verdict(outcome: DrillOutcome, sentence: str) -> str:
    """Begin a sentence with the drill's own verdict, if a night judges it more strictly."""
    is_changed = nights.judge_strictly(outcome).verdict != outcome.verdict
    if outcome.verdict == outcomes.INCONCLUSIVE and is_changed:
        return f"inconclusive, which fails a night: {sentence}"
    return f"{outcome.verdict}: {sentence}" if is_changed else sentence


def _find_main_row(run: runs.Run, summary: RunSummary) -> LimitRow | None:
    """Return the row with the main figure, by a rule that picks the same one each night.

    That is the first missed limit. After a pass, it is the first row of the user's Services, or
    else of a probe that had to recover, or else of any probe, or else of all.
    """
    measured = [row for row in summary.rows if row.measured]
    if summary.verdict != outcomes.PASSED:
        # A limit that was met would look like the reason for the verdict.
        return next((row for row in measured if row.mark in ("FAIL", "undecided")), None)
    recovering = {item.rule.get("lane") for item in run.requirements if item.kind == RECOVERY_TIME}
    rows = [row for row in measured if row.mark != "on purpose"]
    rows.sort(key=lambda row: (not row.is_user_service, row.probe not in recovering, not row.probe))
    return next(iter(rows), None)

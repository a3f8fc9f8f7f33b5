"""Turn the outcome of a drill into the result of its cell."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import cast

from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.results import nights, outcomes, run_files
from kubedrill.drill.results.nights import CellResult, CellVerdict, NightCell
from kubedrill.drill.results.outcomes import DrillOutcome

# A failed command ends with its error, and a run with its notes on the harm.
_MAX_DETAILS = 5


def build_result(cell: NightCell, outcome: DrillOutcome) -> CellResult:
    """Return what the outcome alone tells."""
    verdict = cast(CellVerdict, nights.judge_strictly(outcome).verdict)
    sentence = _name_own_verdict(outcome, outcome.reason)
    details = outcome.evidence[-_MAX_DETAILS:]
    return CellResult(cell.row, cell.variant, verdict, sentence, details=details)


def add_report(result: CellResult, outcome: DrillOutcome, directory: Path) -> CellResult:
    """Add the sentence and the causes from the directory of the outcome's run."""
    run = run_files.load(directory)
    summary = compose.summarize(run, stored.read(run, directory))
    sentence = _name_own_verdict(outcome, summary.sentence)
    result = replace(result, sentence=sentence, causes=summary.causes, report=directory.name)
    if run.verdict != outcomes.PASSED:
        result = replace(result, details=summary.notes[-_MAX_DETAILS:])
    return result


def _name_own_verdict(outcome: DrillOutcome, sentence: str) -> str:
    """Begin a sentence with the drill's own verdict, if a night judges it more strictly."""
    is_changed = nights.judge_strictly(outcome).verdict != outcome.verdict
    return f"{outcome.verdict}: {sentence}" if is_changed else sentence

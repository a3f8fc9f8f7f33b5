"""Print the end of a rehearsal: its table, the main causes, the verdict, and the next command."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.judge import controllers, failures
from kubedrill.judge.words import cell_sentences
from kubedrill.rehearsal.judge.crashes import UNAVOIDABLE
from kubedrill.rehearsal.report import result_files
from kubedrill.report import cells
from kubedrill.results.run import Cell, Run
from kubedrill.scenario.output.result_screen import show_controllers, show_verdict
from kubedrill.terminal.console import Console
from kubedrill.terminal.terminal_text import printable

# The causes get so many lines of so many columns. With them, six Services fit 30 lines.
_CAUSE_LINES = 8
_COLUMNS = 100
_NAMES = {cell_sentences.COMPLETES: "(event completed)"}
_MORE = "to test real requests, add --service NAMESPACE/NAME:PORT/PATH, or a client of your own"


def show(
    run: Run,
    directory: Path,
    console: Console,
    adaptations: Collection[str] = (),
) -> None:
    """Print the result of a rehearsal. With `--verbose`, print every cause, limit and note.

    Args:
        adaptations: those of the run's notes that tell of a change to the user's manifests.
    """
    console.line()
    show_controllers(run, console)
    show_table = _show_all if console.verbose else _show_table
    # The tables above say all that is known of a controller whose pods stayed ready.
    drills = controllers.group_by_drill(run)
    told = [cell for cell in run.cells if cell.event in drills and cell.kind == "pods"]
    others = [cell for cell in run.cells if cell not in told or cell.failed or cell.warnings]
    if console.verbose or others:
        show_table(run.cells, console)
    others = [cell for cell in others if cell_sentences.CONTROLLER not in cell.missed]
    causes = [] if console.verbose else _main_causes(others)
    for line in causes:
        console.line(printable(line))
    if run.with_fixes:
        console.line(f"{cells.change(run)}:")
        show_table(run.with_fixes, console)
    remarks = _all_remarks(run) if console.verbose else _main_remarks(run, adaptations)
    for line in remarks:
        console.line(printable(line))
    if causes or remarks:
        console.line()
    show_verdict(run, console)
    console.next_commands(("invoke report", "open the timeline, with every cause and its fix"))
    fixes = directory / result_files.FIXES
    if fixes.exists():
        console.line(f"fixes, as a kustomize component: {fixes}")
    console.line(f"report: {directory / 'index.html'}")


def _show_table(found: Sequence[Cell], console: Console) -> None:
    if not found:
        return
    table = cells.CellTable.of(found)
    rows = [[printable(_NAMES.get(name, name)), *map(cells.line, row)] for name, row in table.rows]
    limits = [_allowed([cell for cell in found if cell.event == event]) for event in table.events]
    console.table(("Service \\ event", *table.events), [*rows, ["allowed outage", *limits]])
    meanings = cells.list_meanings(found)
    if any(map(cells.shows_share, found)):
        meanings.insert(0, "%: requests that failed until the dead node was NotReady")
    if meanings:
        console.line(f"({'; '.join(meanings)})")
    if any(map(cells.is_shallow_pass, found)):
        console.line(_MORE)
    console.line()


def _allowed(of_event: Sequence[Cell]) -> str:
    """Return the limit of an event, if all its rows have the same."""
    limits = set()
    for cell in of_event:
        kind = cell_sentences.main_limit(replace(cell, missed=()))
        if kind:
            limits.add(cell_sentences.describe_briefly(kind, cell.limits[kind]))
    if not limits:
        return "no limit" if any(cell.requests for cell in of_event) else ""
    return limits.pop() if len(limits) == 1 else "varies"


def _main_causes(found: Sequence[Cell]) -> list[str]:
    """Return how the bad cells failed and why, as far as that fits the screen."""
    all_lines = list(_explain_rows(found))
    lines: list[str] = []
    used = 0
    for line in all_lines:
        used += math.ceil(len(line) / _COLUMNS)
        if len(lines) > 1 and used > _CAUSE_LINES:
            break
        lines.append(line)
    if len(lines) < len(all_lines):
        lines.append(f"and {len(all_lines) - len(lines)} more, in the report or with --verbose")
    warnings = {text: cell.event for cell in reversed(found) for text in cell.warnings}
    lines += [f"warning: during {event}, {text}" for text, event in reversed(warnings.items())]
    # A pass must not hide that real clients wait longer.
    if not all_lines and any(map(cells.shows_share, found)):
        lines.append(f"note: {UNAVOIDABLE}")
    return lines


def _explain_rows(found: Sequence[Cell]) -> Iterator[str]:
    """Yield for each bad row how its requests failed, and below that each cause once."""
    by_row: dict[str, list[Cell]] = {}
    for state in ("failed", "undecided"):
        for cell in found:
            if cell.state == state:
                by_row.setdefault(cell.service, []).append(cell)
    # If an event did not complete, the failed requests mostly follow from that.
    for name, bad in sorted(by_row.items(), key=lambda row: row[0] != cell_sentences.COMPLETES):
        hows = [
            f"{failures.describe(cell.failures)} in {cell.event}" for cell in bad if cell.failures
        ]
        events = ", ".join(cell.event for cell in bad)
        yield f"{_NAMES.get(name, name)}: {'; '.join(hows) or events}"
        causes = dict.fromkeys(text for cell in bad for text in (cell.doubt, *cell.causes))
        yield from (f"- {cause}" for cause in causes if cause)
        if any(cell_sentences.CONTAINERS in cell.missed for cell in bad):
            yield "- if that loses no work, --accept turns it into a warning"


def _main_remarks(run: Run, adaptations: Collection[str]) -> list[str]:
    """Return the notes of a run. Several changes to the user's manifests are only counted."""
    if len(adaptations) < 2:
        return [f"note: {note}" for note in run.notes]
    counted = f"{len(adaptations)} settings were adapted to this cluster; the report lists them"
    return [f"note: {note}" for note in (*run.notes, counted) if note not in adaptations]


def _all_remarks(run: Run) -> list[str]:
    return [*cells.legend([*run.cells, *run.with_fixes]), *run.notes]


def _show_all(found: Sequence[Cell], console: Console) -> None:
    if not found:
        return
    table = cells.CellTable.of(found)
    rows = [[printable(text) for text in row] for row in table.texts()]
    console.table(("row", "request", *table.events), rows)
    console.line()
    for cause, where in cells.causes(found).items():
        console.line(printable(cause))
        console.line(f"  {printable(where)}")
    console.line()

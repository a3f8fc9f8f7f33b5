"""Build the parts of a summary that are specific to a rehearsal: its table, causes and warnings."""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.services.crashes import CRASH_EXPLANATION
from kubedrill.drill.judge.words import cell_sentences, phrases
from kubedrill.drill.report import cells
from kubedrill.drill.report.summary.model import Grid
from kubedrill.drill.results.run import Cell, Run

# The causes may fill this many terminal lines of this width. A summary of six Services then fits
# into 30 lines.
_CAUSE_LINES = 8
_COLUMNS = 100
_ROW_NAMES = {cell_sentences.COMPLETION_ROW: "(event completed)"}
_HOW_TO_TEST_REQUESTS = (
    "to test real requests, add --service NAMESPACE/NAME:PORT/PATH, or a client of your own"
)


def list_grids(run: Run) -> list[Grid]:
    """Return the table of a rehearsal, and the one with the fixes; nothing for a drill."""
    grids = [_build_grid(run.table.cells, "")] if has_cells(run) else []
    if run.table.with_fixes:
        grids.append(_build_grid(run.table.with_fixes, cells.describe_fix_effect(run)))
    return grids


def has_cells(run: Run) -> bool:
    """Return whether the summary shows the table of a rehearsal."""
    return bool(_list_relevant_cells(run))


def list_causes(run: Run) -> list[str]:
    """Return lines that explain the failed and undecided cells, as many as fit the terminal."""
    all_lines = list(_explain_rows(_list_cells_of_services(run)))
    lines: list[str] = []
    screen_lines = 0
    for line in all_lines:
        screen_lines += math.ceil(len(line) / _COLUMNS)
        # Always keep the first two lines: a row's name and its first cause.
        if len(lines) > 1 and screen_lines > _CAUSE_LINES:
            break
        lines.append(line)
    if len(lines) < len(all_lines):
        lines.append(f"and {len(all_lines) - len(lines)} more, in the report or with --verbose")
    return lines


def list_warnings(run: Run) -> list[str]:
    """Return a note for each container that failed without failing its cell."""
    first_events: dict[str, str] = {}
    for cell in _list_cells_of_services(run):
        for text in cell.warnings:
            first_events.setdefault(text, cell.event)
    notes = [f"during {event}, {text}" for text, event in first_events.items()]
    # If a node crash passed although a share of the requests failed, say why that is unavoidable.
    if not list_causes(run) and any(map(cells.shows_share, _list_cells_of_services(run))):
        notes.append(CRASH_EXPLANATION)
    return notes


def _list_relevant_cells(run: Run) -> list[Cell]:
    """Return all cells, except those of controllers whose pods stayed ready.

    The separate table of controllers already shows everything that is known about these.
    """
    drills = controllers.group_by_drill(run)
    table = run.table.cells
    quiet = [cell for cell in table if cell.event in drills and cell.kind == "pods"]
    return [cell for cell in table if cell not in quiet or cell.failed or cell.warnings]


def _list_cells_of_services(run: Run) -> list[Cell]:
    relevant = _list_relevant_cells(run)
    return [cell for cell in relevant if cell_sentences.CONTROLLER not in cell.missed]


def _build_grid(all_cells: Sequence[Cell], title: str) -> Grid:
    table = cells.CellTable.of(all_cells)
    failing = {cell.service for cell in all_cells if cell.state == "failed"}
    rows = []
    # Rows with a failed cell come first.
    cells_by_row = dict(table.rows)
    for name in sorted(cells_by_row, key=lambda name: name not in failing):
        row = cells_by_row[name]
        rows.append((_ROW_NAMES.get(name, name), *map(cells.format_short, row)))
    allowed = []
    for event in table.events:
        event_cells = [cell for cell in all_cells if cell.event == event]
        allowed.append(_describe_allowed(event_cells))
    rows.append(("allowed outage", *allowed))

    meanings = cells.list_meanings(all_cells)
    if any(map(cells.shows_share, all_cells)):
        meanings.insert(0, "%: requests that failed until the dead node was NotReady")
    legend = [f"({'; '.join(meanings)})"] if meanings else []
    if any(map(cells.is_shallow_pass, all_cells)):
        legend.append(_HOW_TO_TEST_REQUESTS)
    return Grid(("Service \\ event", *table.events), tuple(rows), title, tuple(legend))


def _describe_allowed(event_cells: Sequence[Cell]) -> str:
    """Return the limit of an event, if all its rows have the same."""
    limits = set()
    for cell in event_cells:
        # A missed limit would count as the main one. Clear `missed`, so that all rows agree.
        kind = cell_sentences.find_main_limit(replace(cell, missed=()))
        if kind:
            limits.add(phrases.describe_allowed(kind, cell.limits[kind]))
    if not limits:
        return "no limit" if any(cell.requests for cell in event_cells) else ""
    return limits.pop() if len(limits) == 1 else "varies"


def _explain_rows(all_cells: Sequence[Cell]) -> Iterator[str]:
    """Yield, for each row with a failed or undecided cell, its failures and then its causes."""
    by_row: dict[str, list[Cell]] = {}
    for state in ("failed", "undecided"):
        for cell in all_cells:
            if cell.state == state:
                by_row.setdefault(cell.service, []).append(cell)
    # Put the check "the event ends" first, because its failure usually causes the others.
    for name in sorted(by_row, key=lambda name: name != cell_sentences.COMPLETION_ROW):
        yield from _explain_row(name, by_row[name])


def _explain_row(name: str, bad_cells: Sequence[Cell]) -> Iterator[str]:
    failure_texts = []
    causes = []
    for cell in bad_cells:
        if cell.failures:
            failure_texts.append(f"{failures.describe(cell.failures)} in {cell.event}")
        causes += [cell.doubt, *cell.causes]
    events = ", ".join(cell.event for cell in bad_cells)
    yield f"{_ROW_NAMES.get(name, name)}: {'; '.join(failure_texts) or events}"
    for cause in dict.fromkeys(causes):
        if cause:
            yield f"- {cause}"
    if any(cell_sentences.CONTAINERS in cell.missed for cell in bad_cells):
        yield "- if that loses no work, --accept turns it into a warning"

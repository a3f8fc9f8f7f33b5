"""Print the end of a rehearsal: its table, the main causes, the verdict, and the next command."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from kubedrill.rehearsal.judge.causes import UNAVOIDABLE
from kubedrill.rehearsal.judge.table import COMPLETES
from kubedrill.rehearsal.report import result_files
from kubedrill.report import cells
from kubedrill.results import cell_sentences, plain_reasons
from kubedrill.results.run import Cell, Run
from kubedrill.scenario.result_screen import show_verdict
from kubedrill.terminal.console import Console
from kubedrill.terminal.terminal_text import printable

# The causes get so many lines of so many columns. With them, six Services fit 30 lines.
_CAUSE_LINES = 8
_COLUMNS = 100
_WORDS = {"failed": "FAIL", "undecided": "UNDECIDED", "ok": "PASS", "no limit": ""}
_MEANINGS = {
    "undecided": "UNDECIDED: no verdict, as when your machine was too busy",
    "no limit": "without PASS or FAIL: no limit is set",
    "known": "known: as in the baseline",
    "suffers": "suffers: needs a Service that was broken",
    "not hit": "not hit: no fault reached it",
    "not measured": "not measured: its probe cannot tell",
    "not played": "not played: an earlier event did not end",
}
_NAMES = {COMPLETES: "(event completed)"}
# By the beginning of a row's request.
_WEAK_REQUESTS = {
    "only connects": "only a TCP connection was tested (to send a request, add --service)",
    "health check": "only a health check was tested (to send another request, add --service)",
    "a pod is ready": "without a Service, only a ready pod was required",
}
# Notes that name no cause of their own.
_REMARKS = ("it needs ", "with Kubernetes' defaults", "it is down until")
_ADAPTED = "adapted: "


def show(run: Run, directory: Path, console: Console) -> None:
    """Print the result of a rehearsal. With `--verbose`, print every cause, limit and note."""
    console.line()
    show_table = _show_all if console.verbose else _show_table
    show_table(run.cells, console)
    if not console.verbose:
        for line in _main_causes(run.cells):
            console.line(printable(line))
    if run.with_fixes:
        console.line(f"{cells.change(run)}:")
        show_table(run.with_fixes, console)
    remarks = _all_remarks(run) if console.verbose else _main_remarks(run)
    for line in remarks:
        console.line(printable(line))
    if run.cells or remarks:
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
    table = cells.Table.of(found)
    rows = [[printable(_NAMES.get(name, name)), *map(_text, row)] for name, row in table.rows]
    limits = [_allowed([cell for cell in found if cell.event == event]) for event in table.events]
    console.table(("Service \\ event", *table.events), [*rows, ["allowed outage", *limits]])
    for line in (*_name_weak_requests(table), *_explain(found)):
        console.line(printable(line))
    console.line()


def _name_weak_requests(table: cells.Table) -> Iterator[str]:
    """Name the rows whose PASS says little about real requests."""
    for beginning, words in _WEAK_REQUESTS.items():
        names = [name for name, _ in table.rows if table.request(name).startswith(beginning)]
        if names:
            yield f"{words}: {', '.join(names)}"


def _explain(found: Sequence[Cell]) -> Iterator[str]:
    states = {cell.state for cell in found}
    meanings = [meaning for state, meaning in _MEANINGS.items() if state in states]
    if any(_text(cell).endswith(" lost") for cell in found):
        meanings.insert(0, "lost: failed requests")
    if any(map(_shows_share, found)):
        meanings.insert(0, "%: requests that failed until the dead node was NotReady")
    if meanings:
        yield f"({'; '.join(meanings)})"


def _shows_share(cell: Cell) -> bool:
    return cell.state == "ok" and bool(cell.failed and cell.crash_share)


def _text(cell: Cell | None) -> str:
    """Return the state of a cell, and the one figure that decided it."""
    if cell is None:
        return ""
    word = _WORDS.get(cell.state, cell.state)
    if not cell.requests or cell.state in ("not hit", "not measured", "suffers"):
        return word
    if cell.missed == ("latency",):
        return f"{word} slow"
    if cell.missed == ("recovery",):
        return f"{word} no recovery"
    if not cell.failed:
        return word
    if _shows_share(cell):
        return f"{word} {cell.crash_share:.0f}% for {cell.crash_seconds:.0f} s"
    if cell_sentences.outage(cell):
        digits = 0 if cell.downtime >= 10 else 1  # five events must fit 100 columns
        return f"{word} down {cell.downtime:.{digits}f} s".strip()
    return f"{word} {cell.failed} lost".strip()


def _allowed(of_event: Sequence[Cell]) -> str:
    """Return the limit of an event, if all its rows have the same."""
    judged = [cell for cell in of_event if cell.allowed and cell.state != "not measured"]
    # A row whose requests fail by chance needs only recover. The others have the event's limit.
    limited = [cell for cell in judged if not cell.allowed.startswith("recovery")] or judged
    if not limited:
        return "no limit" if any(cell.requests for cell in of_event) else ""
    if len({cell.allowed for cell in limited}) > 1:
        return "varies"
    if limited[0].allowed.startswith("recovery"):
        return "if it recovers"
    return cell_sentences.first_limit(limited[0])


def _main_causes(found: Sequence[Cell]) -> list[str]:
    """Return the causes of bad cells that fit the screen, and how many others there are."""
    bad = [cell for cell in found if cell.state == "failed"]
    bad += [cell for cell in found if cell.state == "undecided"]
    causes: dict[str, str] = {}
    for cell in bad:
        for note in cell.notes:
            causes.setdefault(note, _cause(note, cell))
    lines: list[str] = []
    used = 0
    for note in sorted(causes, key=lambda note: note.startswith(_REMARKS)):
        used += math.ceil(len(causes[note]) / _COLUMNS)
        if lines and used > _CAUSE_LINES:
            break
        lines.append(causes[note])
    if len(lines) < len(causes):
        lines.append(f"- and {len(causes) - len(lines)} more, in the report or with --verbose")
    if lines:
        return ["Why:", *lines]
    # A pass must not hide that real clients wait longer.
    is_unavoidable = any(UNAVOIDABLE in cell.notes for cell in found)
    return [f"note: {UNAVOIDABLE}"] if is_unavoidable else []


def _cause(note: str, cell: Cell) -> str:
    """Return a note with its subject. Of a finding, keep the rule, the place and the fix."""
    for rule in cell.rules:
        finding = re.match(
            rf"(.+?) \(({re.escape(rule)}[^)]*?)(?:, (?:from|line) [^)]*)?\)(; fix: .*)?", note
        )
        if finding:
            return f"- {finding[1]} ({finding[2]}){finding[3] or ''}"
    where = f"{cell.service} during {cell.event}" if cell.requests else cell.event
    return f"- {where}: {plain_reasons.reworded(note)}"


def _main_remarks(run: Run) -> list[str]:
    """Return the notes of a run. Several changes to the user's manifests are only counted."""
    adapted = [note for note in run.notes if note.startswith(_ADAPTED)]
    if len(adapted) < 2:
        return [f"note: {note}" for note in run.notes]
    counted = f"{len(adapted)} settings were adapted to this cluster; the report lists them"
    return [f"note: {note}" for note in (*run.notes, counted) if note not in adapted]


def _all_remarks(run: Run) -> list[str]:
    return [*cells.legend([*run.cells, *run.with_fixes]), *run.notes]


def _show_all(found: Sequence[Cell], console: Console) -> None:
    if not found:
        return
    table = cells.Table.of(found)
    rows = [[printable(text) for text in row] for row in table.texts()]
    console.table(("row", "request", *table.events), rows)
    console.line()
    for cause, where in cells.causes(found).items():
        console.line(printable(cause))
        console.line(f"  {printable(where)}")
    console.line()

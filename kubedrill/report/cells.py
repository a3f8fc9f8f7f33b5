"""Show the table of a rehearsal, Services by events. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from kubedrill.bootstrap.slow_nodes import NODE_GRACE
from kubedrill.judge import failures
from kubedrill.judge.findings import controllers
from kubedrill.judge.limits import FAILURES, LATENCY, RECOVERY, RECOVERY_TIME
from kubedrill.judge.words import cell_sentences, notes, sentences
from kubedrill.report.formatting import milliseconds
from kubedrill.results.run import Cell, Run
from kubedrill.terminal.terminal_text import markdown as plain

UNAVOIDABLE = (
    "requests go to dead pods until their node is NotReady, whatever the manifests say; "
    f"with Kubernetes' defaults that takes about {NODE_GRACE:g} s, and a client with a kept "
    "connection waits until its own timeout"
)
_WORDS = {"failed": "FAIL", "undecided": "UNDECIDED", "ok": "PASS", "no limit": "no limit:"}
# A row without real requests has no PASS.
_SHALLOW_WORDS = {"health": "ok (health)", "connection": "ok (TCP)", "pods": "ok (pods)"}
_MEANINGS = {
    "not hit": "no fault reached its pods",
    "not measured": "its request cannot tell",
    "not played": "an earlier event did not end, or the cluster is not fit for this one",
    "suffers": "it fails or is slow while a Service that it needs is",
    "known": "it misses a limit, but not by much more than the baseline",
    "no limit": "--within sets no limit for that",
}


@dataclass(frozen=True)
class CellTable:
    """Cells in rows. A row has None for an event without a cell."""

    events: list[str]
    rows: list[tuple[str, list[Cell | None]]]

    @classmethod
    def of(cls, cells: Sequence[Cell]) -> CellTable:
        """Arrange cells in the order of their first mention; checks, which name no Service,
        come last.
        """
        found = {(cell.service, cell.event): cell for cell in cells}
        checks = {cell.service for cell in cells if cell.kind == cell_sentences.CHECK}
        events = list(dict.fromkeys(cell.event for cell in cells))
        services = sorted(dict.fromkeys(cell.service for cell in cells), key=checks.__contains__)
        return cls(
            events, [(name, [found.get((name, event)) for event in events]) for name in services]
        )

    def request(self, name: str) -> str:
        """Return what a row sends; '' for a check, and in reports of older versions."""
        return next((cell.request for cell in dict(self.rows)[name] if cell), "")

    def texts(self) -> list[list[str]]:
        """Return the rows for a terminal: the name, the request, and a line for each event."""
        return [[name, self.request(name), *map(line, row)] for name, row in self.rows]


def line(cell: Cell | None) -> str:
    """Return the state of a cell, and the one figure that decided it."""
    if cell is None:
        return ""
    if not cell.requests or cell.state in ("not hit", "not measured", "suffers"):
        return _word(cell)
    return f"{_word(cell)} {_deciding_figure(cell)}".strip()


def _word(cell: Cell) -> str:
    if is_shallow_pass(cell):
        return _SHALLOW_WORDS[cell.kind]
    return _WORDS.get(cell.state, cell.state)


def is_shallow_pass(cell: Cell) -> bool:
    """Return whether a cell has kept its limits, but without any real request."""
    return cell.state == "ok" and cell.kind in _SHALLOW_WORDS


def shows_share(cell: Cell) -> bool:
    """Return whether the figure of a cell is the share of requests that a crash took."""
    is_timed = cell_sentences.main_limit(cell) == RECOVERY_TIME
    return cell.state == "ok" and bool(cell.failed and cell.crash_share) and not is_timed


def _deciding_figure(cell: Cell) -> str:
    if FAILURES in cell.missed and cell.kind != "slow":
        return f"{100 * cell.failed / cell.requests:.1f}% lost"
    if cell.missed == (LATENCY,):
        return f"p99 {milliseconds(cell.p99)}"
    if cell.missed == (RECOVERY,):
        return "no recovery"
    if cell.failed and cell_sentences.main_limit(cell) == RECOVERY_TIME:
        return f"back in {cell.recovery:.1f} s" if cell.has_recovered else "no recovery"
    if cell.missed == (cell_sentences.CONTAINERS,):
        return failures.KILLED if failures.KILLED in cell.failures else failures.CRASHED
    if not cell.failed:
        return ""
    if shows_share(cell):
        return f"{cell.crash_share:.0f}% for {cell.crash_seconds:.0f} s"
    if cell.downtime >= 1 or cell.kind == "pods":
        digits = 0 if cell.downtime >= 10 else 1  # five events must fit 100 columns
        return f"down {'' if cell.has_recovered else '>'}{cell.downtime:.{digits}f} s"
    return f"{cell.failed} lost"


def legend(cells: Sequence[Cell]) -> list[str]:
    """Return what each event allows, and the meaning of the states that the cells have."""
    lines = [
        f"{where} must have: {allowed}" for allowed, where in _group(cells, _list_limits).items()
    ]
    return lines + list_meanings(cells)


def list_meanings(cells: Sequence[Cell]) -> list[str]:
    """Return the meaning of each word of these cells, except PASS, FAIL and UNDECIDED."""
    meanings = {}
    for cell in cells:
        if is_shallow_pass(cell):
            meanings[_word(cell)] = f"only {cell_sentences.SHALLOW[cell.kind]} had to work"
        elif cell.state in _MEANINGS:
            meanings[cell.state] = _MEANINGS[cell.state]
    return [f"{word}: {meaning}" for word, meaning in meanings.items()]


def _list_limits(cell: Cell) -> Sequence[str]:
    return [cell.allowed] if cell.allowed and cell.state != "not measured" else []


def causes(cells: Sequence[Cell]) -> dict[str, str]:
    """Return each note once, with the cells that it explains. Those of failed cells come first."""
    return _group(
        sorted(cells, key=lambda cell: cell.state != "failed"),
        lambda cell: cell.notes,
        name_rows=True,
    )


def _group(
    cells: Sequence[Cell], texts_of: Callable[[Cell], Sequence[str]], *, name_rows: bool = False
) -> dict[str, str]:
    """Return where each text stands.

    An event's rows are named if its texts differ, or with `name_rows`.
    """
    rows_by_text: dict[str, dict[str, list[str]]] = {}
    for cell in cells:
        for text in texts_of(cell):
            rows_by_text.setdefault(text, {}).setdefault(cell.event, []).append(cell.service)
    places = {}
    for text, rows_by_event in rows_by_text.items():
        events_by_rows: dict[str, list[str]] = {}
        for event, rows in rows_by_event.items():
            is_alone = sum(event in others for others in rows_by_text.values()) == 1
            whose = "" if is_alone and not name_rows else f"{', '.join(rows)} in "
            events_by_rows.setdefault(whose, []).append(event)
        places[text] = "; ".join(
            f"{whose}{', '.join(events)}" for whose, events in events_by_rows.items()
        )
    return places


def lines(cell: Cell | None) -> list[str]:
    """Return the state and all figures of a cell."""
    if cell is None:
        return [""]
    word, p99 = _word(cell), f"p99 {milliseconds(cell.p99)}"
    if not cell.requests or cell.state in ("not hit", "not measured"):
        return [word]
    if not cell.failed:
        return [
            word
            if cell_sentences.CONTROLLER in cell.missed or cell.kind == "pods"
            else f"{word} {p99}"
        ]
    return [
        f"{word} down {cell.downtime:.1f} s",
        f"({cell.at_least:.1f} to {cell.at_most:.1f} s)",
        *_recovery(cell),
        f"{cell.failed} of {cell.requests} failed",
        *filter(None, [failures.describe(cell.failures)]),
        *([p99] if cell.p99 is not None else []),
        *cell.rules,
    ]


def _recovery(cell: Cell) -> list[str]:
    if cell.recovery is None or cell.kind == "slow":
        return []
    return [f"{'recovery after' if cell.has_recovered else 'no recovery in'} {cell.recovery:.1f} s"]


def change(run: Run) -> str:
    """Return how many cells the fixes have changed."""
    after = {(cell.service, cell.event): cell.state for cell in run.with_fixes}
    bad = [(cell.service, cell.event) for cell in run.cells if cell.state in ("failed", "known")]
    new = [key for key, state in after.items() if state == "failed" and key not in bad]
    if not bad and not new:
        return "with the fixes, no cell fails either"
    fixed = sum(after.get(key) == "ok" for key in bad)
    return f"with the fixes, {fixed} of {len(bad)} failed cells pass" + (
        f", and {len(new)} others fail" if new else ""
    )


def markdown(run: Run) -> str:
    """Return the result for a pull request or a job's summary."""
    first = sentences.verdict(run)
    parts = [f"### kubedrill rehearse: {run.verdict.upper()}", "", plain(first), ""]
    for columns, rows in controllers.list_tables(run):
        parts += [f"| {' | '.join(columns)} |", "|---" * len(columns) + "|"]
        parts += [*(f"| {' | '.join(map(plain, row))} |" for row in rows), ""]
    parts += _markdown(run.cells)
    if run.with_fixes:
        parts += [f"#### {change(run).capitalize()}", "", *_markdown(run.with_fixes)]
    parts += [*(f"- {plain(note)}" for note in (*sentences.details(run), *run.notes)), ""]
    if run.cells:
        small_print = [notes.bare(run), *legend([*run.cells, *run.with_fixes])]
        parts.append(f"<sub>{'<br>'.join(map(plain, small_print))}</sub>")
    return "\n".join([*parts, ""])


def _markdown(cells: Sequence[Cell]) -> Iterator[str]:
    table = CellTable.of(cells)
    if cells:
        yield f"| row | request | {' | '.join(map(plain, table.events))} |"
        yield "|---" * (len(table.events) + 2) + "|"
    for name, request, *texts in table.texts():
        states = [plain(text).replace("FAIL", "**FAIL**") for text in texts]
        yield f"| {plain(name)} | {plain(request)} | {' | '.join(states)} |"
    yield ""
    for cause, where in causes(cells).items():
        yield f"- {plain(cause)}<br>*{plain(where)}*"
    yield ""

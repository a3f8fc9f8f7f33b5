"""Show the table of a rehearsal, Services by events. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubedrill.report.formatting import milliseconds
from kubedrill.results import notes
from kubedrill.results.run import Cell, Run
from kubedrill.terminal.terminal_text import markdown as plain

_WORDS = {"failed": "FAIL", "undecided": "UNDECIDED", "ok": "PASS", "no limit": "no limit:"}
LEGEND = (
    "down: the longest outage, with the bounds that the samples allow; p99: latency of successful requests; "
    "not hit: no fault reached its pods; suffers: it depends on another Service; known: no worse than the baseline; "
    "no limit: requests failed, and --within sets no limit for that"
)


@dataclass(frozen=True)
class Table:
    """Cells in rows. A row has None for an event without a cell."""

    events: list[str]
    rows: list[tuple[str, list[Cell | None]]]

    @classmethod
    def of(cls, cells: Sequence[Cell]) -> Table:
        """Arrange cells in the order of their first mention; checks, which name no Service, come last."""
        found = {(one.service, one.event): one for one in cells}
        events = list(dict.fromkeys(one.event for one in cells))
        services = sorted(dict.fromkeys(one.service for one in cells), key=lambda name: "/" not in name)
        return cls(events, [(name, [found.get((name, event)) for event in events]) for name in services])

    def texts(self) -> list[list[str]]:
        """Return the rows for a terminal."""
        return [[name, *("\n".join(lines(one)) for one in row)] for name, row in self.rows]


def lines(cell: Cell | None) -> list[str]:
    """Return the state and the figures of a cell in short lines."""
    if cell is None:
        return [""]
    word, p99 = _WORDS.get(cell.state, cell.state), f"p99 {milliseconds(cell.p99)}"
    if not cell.requests or cell.state == "not hit":
        return [word]
    if not cell.failed:
        return [f"{word} {p99}"]
    return [
        f"{word} down {cell.downtime:.1f} s",
        f"({cell.at_least:.1f} to {cell.at_most:.1f} s)",
        f"{cell.failed} of {cell.requests} failed",
        *([p99] if cell.p99 is not None else []),
        *cell.rules,
    ]


def explained(cells: Sequence[Cell]) -> dict[str, list[str]]:
    """Return the notes of each Service. One that several events share stands once, behind their names."""
    found: dict[str, dict[str, list[str]]] = {cell.service: {} for cell in cells}
    for cell in cells:
        for note in cell.notes:
            found.setdefault(cell.service, {}).setdefault(note, []).append(cell.event)
    lines = {name: [f"{', '.join(events)}: {note}" for note, events in told.items()] for name, told in found.items()}
    return {name: some for name, some in lines.items() if some}


def change(run: Run) -> str:
    """Return how many cells the fixes have changed."""
    after = {(one.service, one.event): one.state for one in run.with_fixes}
    bad = [(one.service, one.event) for one in run.cells if one.state in ("failed", "known")]
    new = [key for key, state in after.items() if state == "failed" and key not in bad]
    fixed = sum(after.get(key) == "ok" for key in bad)
    return f"with the fixes, {fixed} of {len(bad)} bad cells pass" + (f", and {len(new)} others fail" if new else "")


def markdown(run: Run) -> str:
    """Return the result for a pull request or a job's summary."""
    parts = [f"### kubedrill rehearse: {run.verdict.upper()}", "", plain(notes.bare(run)), "", *_markdown(run.cells)]
    if run.with_fixes:
        parts += [f"#### {change(run).capitalize()}", "", *_markdown(run.with_fixes)]
    legend = f"<sub>{LEGEND}</sub>" if run.cells else ""
    return "\n".join([*parts, *(f"- {plain(note)}" for note in run.notes), "", legend, ""])


def _markdown(cells: Sequence[Cell]) -> Iterator[str]:
    table = Table.of(cells)
    if cells:
        yield f"| Service | {' | '.join(map(plain, table.events))} |"
        yield "|---" * (len(table.events) + 1) + "|"
    for name, row in table.rows:
        texts = ["<br>".join(map(plain, lines(one))).replace("FAIL", "**FAIL**") for one in row]
        yield f"| {plain(name)} | {' | '.join(texts)} |"
    yield ""
    for name, told in explained(cells).items():
        yield from (f"- {plain(name)}", *(f"  - {plain(line)}" for line in told))
    yield ""

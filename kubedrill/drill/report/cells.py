"""Format the result table of a rehearsal for the terminal, the HTML page and Markdown."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.limits import FAILURES, LATENCY, RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.words import cell_sentences, rated_text, sentences
from kubedrill.drill.judge.words.phrases import LimitFinding
from kubedrill.drill.report.formatting import milliseconds
from kubedrill.drill.results.run import Cell, Run
from kubedrill.system.terminal.terminal_text import markdown as escape

# The word that a table shows for a cell's state. Other states are shown as they are.
_STATE_WORDS = {"failed": "FAIL", "undecided": "UNDECIDED", "ok": "PASS", "no limit": "no limit:"}
# A row that sends no real request gets these words instead of PASS, by the kind of row.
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
        """Arrange cells in the order of their first mention. The rows of checks come last."""
        cells_by_position = {(cell.service, cell.event): cell for cell in cells}
        checks = {cell.service for cell in cells if cell.kind == cell_sentences.CHECK}
        events = list(dict.fromkeys(cell.event for cell in cells))
        row_names = list(dict.fromkeys(cell.service for cell in cells))
        row_names.sort(key=lambda name: name in checks)
        rows = []
        for name in row_names:
            row = [cells_by_position.get((name, event)) for event in events]
            rows.append((name, row))
        return cls(events, rows)

    def request(self, name: str) -> str:
        """Return what a row sends; '' for a check, or if that was not recorded."""
        row = dict(self.rows)[name]
        return next((cell.request for cell in row if cell), "")

    def texts(self) -> list[list[str]]:
        """Return the rows for a terminal: the name, the request, and a line for each event."""
        return [[name, self.request(name), *map(format_short, row)] for name, row in self.rows]


def format_short(cell: Cell | None) -> str:
    """Return the state of a cell, and the one figure that decided it."""
    if cell is None:
        return ""
    text = _state_word(cell)
    if cell.requests and cell.state not in ("not hit", "not measured", "suffers"):
        text = f"{text} {_describe_deciding_figure(cell)}".strip()
    is_full_pass = cell.state == "ok" and not is_shallow_pass(cell)
    return rated_text.rate(text, "met" if is_full_pass else rated_text.BAD_CELLS.get(cell.state))


def _state_word(cell: Cell) -> str:
    if is_shallow_pass(cell):
        return _SHALLOW_WORDS[cell.kind]
    return _STATE_WORDS.get(cell.state, cell.state)


def is_shallow_pass(cell: Cell) -> bool:
    """Return whether a cell has kept its limits, but without any real request.

    Such a row only tests health, a TCP connection, or pod readiness.
    """
    return cell.state == "ok" and cell.kind in _SHALLOW_WORDS


def shows_share(cell: Cell) -> bool:
    """Return whether a cell shows the percentage of requests that failed during a node crash."""
    is_timed = cell_sentences.find_main_limit(cell) == RECOVERY_TIME
    return cell.state == "ok" and bool(cell.failed and cell.crash_share) and not is_timed


def _describe_deciding_figure(cell: Cell) -> str:
    """Return the one figure that best explains a cell's state, such as 'down 4.5 s'."""
    finding = cell_sentences.read_finding(cell)
    # A row of the kind 'slow' sends only a few long requests, too few for a percentage.
    if FAILURES in cell.missed and cell.kind != "slow":
        return f"{100 * cell.failed / cell.requests:.1f}% lost"
    if finding.kind == LATENCY:
        return f"p99 {milliseconds(cell.p99)}"
    if finding.kind == RECOVERY or (cell.failed and finding.kind == RECOVERY_TIME):
        is_back = finding.kind == RECOVERY_TIME and cell.has_recovered
        return f"back in {finding.format_figure()}" if is_back else "no recovery"
    if cell.missed == (cell_sentences.CONTAINERS,):
        return failures.KILLED if failures.KILLED in cell.failures else failures.CRASHED
    if not cell.failed:
        return ""
    if shows_share(cell):
        return f"{cell.crash_share:.0f}% for {cell.crash_seconds:.0f} s"
    if cell.downtime >= 1 or cell.kind == "pods":
        # Drop the decimal of long outages, so that five events fit into 100 columns.
        digits = 0 if cell.downtime >= 10 else 1
        more_than = "" if cell.has_recovered else ">"
        return f"down {more_than}{cell.downtime:.{digits}f} s"
    return f"{cell.failed} lost"


def build_legend(cells: Sequence[Cell]) -> list[str]:
    """Return lines that state the limits of each event, and explain the states in the table."""
    places_by_limit = _locate_texts(cells, _list_limits)
    limit_lines = [f"{place} must have: {limit}" for limit, place in places_by_limit.items()]
    return limit_lines + list_meanings(cells)


def list_meanings(cells: Sequence[Cell]) -> list[str]:
    """Return the meaning of each word of these cells, except PASS, FAIL and UNDECIDED."""
    meanings = {}
    for cell in cells:
        if is_shallow_pass(cell):
            meanings[_state_word(cell)] = (
                f"only {cell_sentences.SHALLOW_KINDS[cell.kind]} had to work"
            )
        elif cell.state in _MEANINGS:
            meanings[cell.state] = _MEANINGS[cell.state]
    return [f"{word}: {meaning}" for word, meaning in meanings.items()]


def _list_limits(cell: Cell) -> Sequence[str]:
    return [cell.allowed] if cell.allowed and cell.state != "not measured" else []


def locate_notes(cells: Sequence[Cell]) -> dict[str, str]:
    """Map each note to the cells that have it, in words. Notes of failed cells come first."""
    failed_first = sorted(cells, key=lambda cell: cell.state != "failed")
    return _locate_texts(failed_first, lambda cell: cell.notes, name_rows=True)


def _locate_texts(
    cells: Sequence[Cell], texts_of: Callable[[Cell], Sequence[str]], *, name_rows: bool = False
) -> dict[str, str]:
    """Map each text to a description of the cells that have it, such as 'shop/cart in drain'.

    The description lists only the events ('drain, crash') unless an event has several different
    texts, or `name_rows` is set.

    Args:
        texts_of: returns the texts of one cell.
    """
    rows_by_text: dict[str, dict[str, list[str]]] = {}
    for cell in cells:
        for text in texts_of(cell):
            rows_by_event = rows_by_text.setdefault(text, {})
            rows_by_event.setdefault(cell.event, []).append(cell.service)
    places = {}
    for text, rows_by_event in rows_by_text.items():
        # Events that have the same rows are listed together, after one prefix that names the rows.
        events_by_prefix: dict[str, list[str]] = {}
        for event, rows in rows_by_event.items():
            has_several_texts = sum(event in events for events in rows_by_text.values()) > 1
            prefix = f"{', '.join(rows)} in " if name_rows or has_several_texts else ""
            events_by_prefix.setdefault(prefix, []).append(event)
        groups = [prefix + ", ".join(events) for prefix, events in events_by_prefix.items()]
        places[text] = "; ".join(groups)
    return places


def format_long(cell: Cell | None) -> list[str]:
    """Return the long form of a cell: its state and all its figures, one per line."""
    if cell is None:
        return [""]
    word = _state_word(cell)
    p99 = f"p99 {milliseconds(cell.p99)}"
    if not cell.requests or cell.state in ("not hit", "not measured"):
        return [word]
    if not cell.failed:
        if cell_sentences.CONTROLLER in cell.missed or cell.kind == "pods":
            return [word]
        return [f"{word} {p99}"]
    texts = [
        f"{word} down {cell.downtime:.1f} s",
        f"({cell.at_least:.1f} to {cell.at_most:.1f} s)",
        *_describe_recovery(cell),
        f"{cell.failed} of {cell.requests} failed",
    ]
    kinds_of_failures = failures.describe(cell.failures)
    if kinds_of_failures:
        texts.append(kinds_of_failures)
    if cell.p99 is not None:
        texts.append(p99)
    return [*texts, *cell.rules]


def _describe_recovery(cell: Cell) -> list[str]:
    if cell.recovery is None or cell.kind == "slow":
        return []
    finding = LimitFinding(RECOVERY_TIME, cell.recovery, is_unfinished=not cell.has_recovered)
    return [f"{finding.quantity} {finding.format_figure()}"]


def describe_fix_effect(run: Run) -> str:
    """Return a sentence on how many failed cells pass once the fixes are applied."""
    rehearsal = run.table
    states_with_fixes = {(cell.service, cell.event): cell.state for cell in rehearsal.with_fixes}
    failed_before = [
        (cell.service, cell.event) for cell in rehearsal.cells if cell.state in ("failed", "known")
    ]
    newly_failed = [
        key
        for key, state in states_with_fixes.items()
        if state == "failed" and key not in failed_before
    ]
    if not failed_before and not newly_failed:
        return "with the fixes, no cell fails either"
    fixed = sum(states_with_fixes.get(key) == "ok" for key in failed_before)
    sentence = f"with the fixes, {fixed} of {len(failed_before)} failed cells pass"
    if newly_failed:
        sentence += f", and {len(newly_failed)} others fail"
    return sentence


def markdown(run: Run) -> str:
    """Return the result for a pull request or a job's summary."""
    verdict = escape(sentences.describe_verdict(run))
    parts = [f"### kubedrill rehearse: {run.verdict.upper()}", "", verdict, ""]
    for columns, rows in controllers.list_tables(run):
        parts.append(f"| {' | '.join(map(escape, columns))} |")
        parts.append("|---" * len(columns) + "|")
        parts += [f"| {' | '.join(map(escape, row))} |" for row in rows]
        parts.append("")
    parts += _markdown_table(run.table.cells)
    if run.table.with_fixes:
        parts += [
            f"#### {describe_fix_effect(run).capitalize()}",
            "",
            *_markdown_table(run.table.with_fixes),
        ]
    parts += [f"- {escape(note)}" for note in (*sentences.list_details(run), *run.notes)]
    parts.append("")
    if run.has_cells:
        small_print = [run.bare_reason, *build_legend(run.table.all_cells)]
        parts.append(f"<sub>{'<br>'.join(map(escape, small_print))}</sub>")
    return "\n".join([*parts, ""])


def _format_markdown(cell: Cell | None) -> str:
    if cell is None or cell.state != "failed":
        return escape(format_short(cell))
    figure = _describe_deciding_figure(cell) if cell.requests else ""
    return f"**{_state_word(cell)}** {escape(figure)}".strip()


def _markdown_table(cells: Sequence[Cell]) -> Iterator[str]:
    table = CellTable.of(cells)
    if cells:
        yield f"| row | request | {' | '.join(map(escape, table.events))} |"
        yield "|---" * (len(table.events) + 2) + "|"
    for name, row in table.rows:
        request = table.request(name)
        states = map(_format_markdown, row)
        yield f"| {escape(name)} | {escape(request)} | {' | '.join(states)} |"
    yield ""
    for cause, where in locate_notes(cells).items():
        yield f"- {escape(cause)}<br>*{escape(where)}*"
    yield ""

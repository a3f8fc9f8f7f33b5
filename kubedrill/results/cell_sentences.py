"""Say the verdict of a rehearsal in one sentence, from the cells of its table. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kubedrill.results import notes, plain_reasons
from kubedrill.results.requirement_sentences import seconds
from kubedrill.results.run import Cell, Run

# The reason of a rehearsal whose verdict follows from its cells alone.
_COUNTS = re.compile(r"(\d+ [a-z ]+, )*\d+ [a-z ]+ of \d+ cells")
# Notes of an undecided cell: its figures, and an outage that an earlier event began.
_MEASURED = re.compile(r"longest outage |\d+ of |p99 |no request was|it was already down")
_INHERITED = re.compile(r"(?:from before went on for|and came back) (\S+) s")
# Each kind of limit in `Cell.allowed`.
_LIMITS = {
    "downtime": r"no outage over (\S+ s)",
    "failures": r"at most (\S+ %) of requests fail",
    "latency": r"(p99 of )at most (\S+ ms)",
}


def tell_all(run: Run) -> bool:
    """Return whether the cells explain the verdict. A drill or a broken probe may decide instead."""
    states = {cell.state for cell in run.cells}
    if run.verdict == "failed":
        return "failed" in states
    if run.verdict == "passed":
        return bool(states)
    # If the host is not to blame, the reason lists the undecided requirements of the cells.
    reason = notes.bare(run)
    listed = any(reason.startswith(item.text) for item in run.requirements if "event" in item.rule)
    return "undecided" in states and (listed or bool(_COUNTS.fullmatch(reason)))


def verdict(run: Run) -> str:
    """Return the worst that clients saw, and what was allowed."""
    if run.verdict == "failed":
        return _failed(run.cells)
    if run.verdict == "inconclusive":
        return _undecided(_worst([cell for cell in run.cells if cell.state == "undecided"]))
    measured = [cell for cell in run.cells if cell.requests]
    harmed = [cell for cell in measured if cell.failed]
    if not harmed:
        events = ", ".join(dict.fromkeys(cell.event for cell in measured or run.cells))
        return f"no request failed during {events}"
    limited = [cell for cell in harmed if cell.state in ("ok", "known") and cell.allowed]
    worst = max(limited or harmed, key=lambda cell: (outage(cell), cell.failed))
    if worst.state == "known":
        return f"{_harm(worst)}, which is not much worse than in the baseline"
    return f"at worst, {_harm(worst)}{_limit(worst)}"


def _failed(cells: Sequence[Cell]) -> str:
    failed = [cell for cell in cells if cell.state == "failed"]
    # A broken release causes the failures that follow it.
    first = [cell for cell in failed if cell.event == "release"] or failed
    measured = [cell for cell in first if cell.requests]
    if not measured:
        return _failed_check(first[0], cells)
    worst = _worst(measured)
    sentence = f"{_harm(worst)}{_limit(worst)}"
    if len(failed) > 1:
        return f"{sentence}; {len(failed)} cells of the table failed"
    if worst.failed and " requests during " not in sentence:
        return f"{sentence}; {worst.failed} of {worst.requests} requests failed"
    return sentence


def _failed_check(check: Cell, cells: Sequence[Cell]) -> str:
    """Word a failed check: an event that did not end, or `--verify`."""
    meanwhile = [cell for cell in cells if cell.event == check.event]
    lost = sum(cell.failed for cell in meanwhile)
    sent = sum(cell.requests for cell in meanwhile)
    note = plain_reasons.reworded(check.notes[0]) if check.notes else check.service
    why = note.partition("\n")[0].partition("; ")[0]
    clients = f"{lost} of {sent} requests failed" if lost else "no request failed"
    what = f"after {check.event}," if check.service == "--verify" else f"the {check.event} did not complete:"
    return f"{what} {why}; {clients} meanwhile"


def _undecided(cell: Cell) -> str:
    note = next(filter(_MEASURED.match, cell.notes), "too little was measured")
    inherited = _INHERITED.search(note)
    if inherited:
        down = f"{cell.service} was already down when the {cell.event} began"
        return f"{down}, and came back {seconds(float(inherited[1]))} later"
    # The note ends with the host's excuse, if there is one.
    doubt = re.search(r", but (.+?); \S+ s are allowed", note)
    why = plain_reasons.reworded(doubt[1] if doubt else note.rpartition("; ")[2])
    if not cell.failed:
        return f"{cell.service} lost no request during {cell.event}, but {why}"
    return f"{_harm(cell)}{_limit(cell)}, but {why}"


def _worst(cells: Sequence[Cell]) -> Cell:
    """Return the longest outage of the first row, which is nearest to the users."""
    of_first_row = [cell for cell in cells if cell.service == cells[0].service]
    return max(of_first_row, key=lambda cell: cell.downtime)


def outage(cell: Cell) -> float:
    """Return the longest outage of a cell; 0 if the number of its failed requests says more."""
    by_chance = cell.state == "ok" and cell.crash_share
    is_outage = cell.downtime >= 1 and not by_chance and "failures" not in cell.missed
    return cell.downtime if is_outage else 0.0


def _harm(cell: Cell) -> str:
    during = f"during {cell.event}"
    if cell.missed == ("latency",):
        p99 = "unknown" if cell.p99 is None else f"{cell.p99 * 1000:.0f} ms"
        return f"the p99 latency of {cell.service} was {p99} {during}"
    if cell.missed == ("recovery",):
        return f"{cell.service} went on losing requests {during}"
    if outage(cell):
        return f"{cell.service} was down for {seconds(cell.downtime)} {during}"
    return f"{cell.service} lost {cell.failed} of {cell.requests} requests {during}"


def _limit(cell: Cell) -> str:
    """Return what a cell was allowed, in brackets after a space, in the unit of its `_harm`."""
    if not cell.allowed:  # older reports do not have it
        return "" if cell.state in ("failed", "undecided") else " (no limit was set)"
    if cell.state == "no limit":
        return " (no limit was set)"
    if cell.missed == ("recovery",) or cell.allowed.startswith("recovery"):
        return f" (allowed: until {cell.allowed.rpartition('recovery within ')[2]})"
    limit = first_limit(cell, cell.missed)
    if " requests during " in _harm(cell) and re.fullmatch(r"\S+ s", limit):
        return " (allowed: none)" if limit == "0 s" else f" (allowed: an outage of {limit})"
    return f" (allowed: {limit})"


def first_limit(cell: Cell, kinds: Sequence[str] = ()) -> str:
    """Return one limit of a cell in few words: '5 s'. Limits of these kinds come first."""
    allowed = cell.allowed.replace("no failed request", "no outage over 0 s")
    for kind in (*kinds, *_LIMITS):
        found = re.search(_LIMITS[kind], allowed) if kind in _LIMITS else None
        if found:
            return "".join(found.groups())
    return cell.allowed

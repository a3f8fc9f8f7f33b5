"""Maintain the notes that accompany the verdict of a run.

Change notes only with these functions, which keep `Run.reason` and `Run.bare_reason` consistent.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.results.run import USER_PROBE_PREFIX, ProbeFigures, Run

# The name of the drill that only measures. All its probes matter, although they have no limits.
MEASURE_DRILL = "measure"


def describe_failures(figures: ProbeFigures) -> str:
    """Return how many requests of a probe had no good response, and its longest outage."""
    return f"{figures.bad} of {figures.samples}, longest outage {figures.longest:.2f} s"


def read_bare_reason(run: Run) -> str:
    return run.bare_reason if run.notes else run.reason


def add_notes(run: Run, new_notes: Sequence[str]) -> Run:
    return _set_reason(run, read_bare_reason(run), [*run.notes, *new_notes])


def note_failed_requests(run: Run) -> Run:
    """Return a run with a new note on failed requests. Its reason must not have notes yet."""
    note = _describe_failed_requests(run)
    notes = _list_other_notes(run)
    if note:
        notes.append(note)
    return _set_reason(replace(run, failed_requests=note), run.reason, notes)


def drop_failed_requests(run: Run) -> Run:
    """Return a run without the note on failed requests, for a report that shows them in a table."""
    return _set_reason(
        replace(run, failed_requests=""), read_bare_reason(run), _list_other_notes(run)
    )


def _list_other_notes(run: Run) -> list[str]:
    return [note for note in run.notes if note != run.failed_requests]


def _set_reason(run: Run, reason: str, notes: Sequence[str]) -> Run:
    return replace(
        run,
        reason="; ".join([reason, *notes]),
        bare_reason=reason if notes else "",
        notes=tuple(notes),
    )


def _describe_failed_requests(run: Run) -> str:
    """Return a note on the probes that had failed requests, unless the reason names them already.

    Only probes of the user's Services and probes with a limit are listed.
    """
    titles = {
        probe.name: probe.title for probe in run.lanes if probe.name.startswith(USER_PROBE_PREFIX)
    }
    limited = {requirement.rule.get("lane") for requirement in run.requirements}
    parts = []
    for figures in run.figures:
        matters = figures.lane in {*titles, *limited} or run.drill == MEASURE_DRILL
        if matters and figures.has_failed_requests and figures.lane not in run.lanes_in_reason:
            parts.append(f"{titles.get(figures.lane, figures.lane)} ({describe_failures(figures)})")
    return f"failed requests in the whole run: {', '.join(parts)}" if parts else ""

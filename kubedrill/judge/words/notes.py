"""Put notes beside a verdict, such as the requests that failed although every limit was kept. Pure.

A run's reason ends with its notes. Change notes only with these functions, which keep
`Run.bare_reason` in step.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.results.run import OWN, ProbeFigures, Run

# The drill that only measures: all its probes are its result.
MEASURE = "measure"


def failed(figures: ProbeFigures) -> str:
    """Return how many requests of a probe had no good response, and its longest outage."""
    return f"{figures.bad} of {figures.samples}, longest outage {figures.longest:.2f} s"


def bare(run: Run) -> str:
    """Return the reason of a run without its notes."""
    return run.bare_reason if run.notes else run.reason


def add_notes(run: Run, new_notes: Sequence[str]) -> Run:
    """Return a run with further notes."""
    return _compose(run, bare(run), [*run.notes, *new_notes])


def noted(run: Run) -> Run:
    """Return a run with a new note on failed requests. Its reason must not have notes yet."""
    note = _describe_failed_requests(run)
    notes = _other_notes(run)
    if note:
        notes.append(note)
    return _compose(replace(run, failed_requests=note), run.reason, notes)


def drop_failed_requests(run: Run) -> Run:
    """Return a run without the note on failed requests, for a report that shows them in a table."""
    return _compose(replace(run, failed_requests=""), bare(run), _other_notes(run))


def _other_notes(run: Run) -> list[str]:
    return [note for note in run.notes if note != run.failed_requests]


def _compose(run: Run, reason: str, notes: Sequence[str]) -> Run:
    return replace(
        run,
        reason="; ".join([reason, *notes]),
        bare_reason=reason if notes else "",
        notes=tuple(notes),
    )


def _describe_failed_requests(run: Run) -> str:
    """Name the user's Services and the limited probes that failed, if the reason omits them."""
    titles = {probe.name: probe.title for probe in run.lanes if probe.name.startswith(OWN)}
    limited = {requirement.rule.get("lane") for requirement in run.requirements}
    parts = []
    for figures in run.figures:
        matters = figures.lane in {*titles, *limited} or run.drill == MEASURE
        if matters and figures.bad and figures.lane not in run.lanes_in_reason:
            parts.append(f"{titles.get(figures.lane, figures.lane)} ({failed(figures)})")
    return f"failed requests in the whole run: {', '.join(parts)}" if parts else ""

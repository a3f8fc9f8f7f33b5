"""Write the notes that accompany the verdict of a run."""

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.drill.results.run import USER_PROBE_PREFIX, ProbeFigures, Run

# The name of the drill that only measures. All its probes matter, although they have no limits.
MEASURE_DRILL = "measure"


def describe_failures(figures: ProbeFigures) -> str:
    """Return how many requests of a probe had no good response, and its longest outage."""
    return f"{figures.bad} of {figures.samples}, longest outage {figures.longest:.2f} s"


def add_notes(run: Run, new_notes: Sequence[str]) -> Run:
    return replace(run, remarks=(*run.remarks, *new_notes))


def note_failed_requests(run: Run) -> Run:
    """Return a run with a new note on failed requests."""
    # A table shows them all.
    return replace(run, failed_requests="" if run.table.cells else _describe_failed_requests(run))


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

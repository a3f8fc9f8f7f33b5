"""Say beside a verdict which requests failed, even if every limit was kept. Pure."""

from __future__ import annotations

from dataclasses import replace

from kubedrill.results.run import OWN, LaneFigures, Run

# The drill that only measures: all its lanes are its result.
MEASURE = "measure"
_FAILED = "failed requests in the whole run: "


def failed(figures: LaneFigures) -> str:
    """Return how many requests of a lane had no good response, and its longest outage."""
    return f"{figures.failed + figures.unknown} of {figures.samples}, longest outage {figures.longest:.2f} s"


def noted(run: Run) -> Run:
    """Return a run whose reason ends with its notes. The note of failed requests is written anew.

    It names the user's services, and lanes whose limit allows failed requests. A requirement that stands in the reason
    tells of its lane itself.
    """
    titles = {lane.name: lane.title for lane in run.lanes}
    limited = {one.rule.get("lane") for one in run.requirements}
    missed = {one.rule.get("lane") for one in run.requirements if not one.ok and one.text in run.reason}
    lanes = [
        f"{titles.get(one.lane, one.lane) if one.lane.startswith(OWN) else one.lane} ({failed(one)})"
        for one in run.figures
        if one.failed + one.unknown and one.lane not in missed
        if one.lane in limited or one.lane.startswith(OWN) or run.drill == MEASURE
    ]
    notes = [one for one in run.notes if not one.startswith(_FAILED)] + ([_FAILED + ", ".join(lanes)] if lanes else [])
    return replace(run, reason="; ".join([run.reason, *notes]), notes=tuple(notes))


def bare(run: Run) -> str:
    """Return the reason of a run without its notes."""
    return run.reason.removesuffix("".join(f"; {one}" for one in run.notes))

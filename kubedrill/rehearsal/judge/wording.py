"""Word what only a rehearsal has to say about a limit or a cell. Pure."""

from __future__ import annotations

from dataclasses import replace

from kubedrill.judge.limits import Doubt
from kubedrill.judge.words import limit_words
from kubedrill.rehearsal.evidence import Conditions, TableRow
from kubedrill.rehearsal.judge.row_judge import RowResult
from kubedrill.results.run import Requirement

# The key in `Requirement.rule` that ties a requirement to an event.
EVENT = "event"
SHALLOW = (
    "a connection or a health check shows no dependency; name a real request with "
    "--service NAMESPACE/NAME:PORT/PATH, or your own client in rehearse.yaml"
)
ONLY_PLANNED = "slow requests need only survive planned events, such as a rollout or a drain"


def as_requirement(
    of_row: RowResult, row: TableRow, event: str, conditions: Conditions
) -> Requirement:
    """Return the result of a limit as a report lists it."""
    result, part, probe = of_row.result, of_row.span.part, of_row.series.probe
    when = f"while {part.situation}" if part else event
    requirement = limit_words.as_requirement(result, probe.name, probe.title, when, {EVENT: event})
    if result.doubt is Doubt.LATE and row.name in conditions.unsampled:
        why = f"no request was sent for {result.unseen:.1f} s: {conditions.unsampled[row.name]}"
        return replace(requirement, excuse=why)
    return requirement

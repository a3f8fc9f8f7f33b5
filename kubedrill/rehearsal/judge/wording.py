"""Word what only a rehearsal has to say about a limit or a cell. Pure."""

from __future__ import annotations

from dataclasses import replace

from kubedrill.rehearsal.evidence import Conditions, TableRow
from kubedrill.rehearsal.judge.row_judge import RowRuling
from kubedrill.results import ruling_words
from kubedrill.results.rulings import Doubt
from kubedrill.results.run import Requirement

# The key in `Requirement.rule` that ties a requirement to an event.
EVENT = "event"
SHALLOW = (
    "a connection or a health check shows no dependency; name a real request with "
    "--service NAMESPACE/NAME:PORT/PATH, or your own client in rehearse.yaml"
)
ONLY_PLANNED = "slow requests need only survive planned events, such as a rollout or a drain"


def as_requirement(
    ruled: RowRuling, row: TableRow, event: str, conditions: Conditions
) -> Requirement:
    """Return a ruling as a report lists it."""
    ruling, part, probe = ruled.ruling, ruled.span.part, ruled.series.probe
    when = f"while {part.situation}" if part else event
    requirement = ruling_words.as_requirement(ruling, probe.name, probe.title, when, {EVENT: event})
    if ruling.doubt is Doubt.LATE and row.name in conditions.unsampled:
        why = f"no request was sent for {ruling.unseen:.1f} s: {conditions.unsampled[row.name]}"
        return replace(requirement, excuse=why)
    return requirement

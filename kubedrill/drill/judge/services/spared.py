"""Find the Services and workloads whose pods no fault has hit."""

from collections.abc import Sequence

from kubedrill.drill.judge.services.record import ServicesRecord
from kubedrill.drill.results.doubts import Doubt


def list_omissions(runs: Sequence[ServicesRecord]) -> list[Doubt]:
    """Return an omission for each that all runs have spared.

    There is none if no fault was aimed at pods, or if an event has a problem that explains it.
    """
    events = [event for run in runs for event in run.events]
    is_complete = all(run.events for run in runs) and all(
        event.was_played and not event.problem for event in events
    )
    if not is_complete or not any(run.has_aimed for run in runs):
        return []
    return [Doubt("untested", text, f"spared:{name}") for name, text in describe(runs).items()]


def describe(runs: Sequence[ServicesRecord]) -> dict[str, str]:
    """Return a sentence on each Service or workload of which no run is known to have hit a pod."""
    hit_rows: set[str] = set()
    reasons: dict[str, str] = {}
    for run in runs:
        reasons |= run.unknown_pods
        for event in run.events:
            for part in event.parts or ():
                hit_rows.update(() if part.dependency else part.hit)
    rows = [row for run in runs for row in run.rows if row.service]
    spared = {row.service for row in rows} - {row.service for row in rows if row.name in hit_rows}
    return {name: _describe_one(name, reasons.get(name, "")) for name in sorted(spared)}


def _describe_one(name: str, why_unknown: str) -> str:
    if why_unknown:
        return f"it is unknown whether a pod of {name} was hit ({why_unknown})"
    return f"no pod of {name} was hit (none was stopped, evicted or cut off)"

"""Find the Services that a row depends on, from the event that made each fail. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge.outages import percentile
from kubedrill.rehearsal.evidence import Dependency, EventPart, PlayedEvent
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.report.formatting import milliseconds


@dataclass(frozen=True)
class DependencyImpact:
    """The effect on a row of a Service that was down or slow.

    Args:
        fails: whether requests failed, and were not only slow.
    """

    dependency: Dependency
    fails: bool
    note: str


def list_parts_for(row: str, event: PlayedEvent) -> list[EventPart]:
    """Return the parts of an event that count for a row: all but the faults of its own pods."""
    return [part for part in event.parts or () if part.dependency is None or row in part.hit]


def find_sufferings(measured: MeasuredRow, event: PlayedEvent) -> list[DependencyImpact]:
    """Return the faults of other Services that the clients of a row noticed."""
    sufferings = []
    for part in list_parts_for(measured.row.name, event):
        if part.dependency is None:
            continue
        requests = measured.sent_in(part.held)
        failed = sum(request.outcome != "ok" for request in requests)
        latencies = [request.end - request.start for request in requests]
        # A busy host loses some requests too.
        if 3 * failed > len(requests):
            note = f"while {part.situation}, {failed} of {len(requests)} requests fail"
            sufferings.append(DependencyImpact(part.dependency, True, note))
        elif _are_delayed(latencies, measured.usual_latency, part.dependency.delay):
            median = milliseconds(percentile(latencies, 50))
            note = f"while {part.situation}, most requests take {median} or more"
            sufferings.append(DependencyImpact(part.dependency, False, note))
    return sufferings


def _are_delayed(latencies: Sequence[float], usual: float, delay: float) -> bool:
    """A busy host delays many requests, but only a slow dependency delays the fastest."""
    if not delay or not latencies:
        return False
    return percentile(latencies, 10) > usual + 0.8 * delay


def list_needed(measured: MeasuredRow, events: Sequence[PlayedEvent]) -> list[str]:
    """Return the Services without which the requests of a row fail."""
    needed = []
    for event in events:
        for suffering in find_sufferings(measured, event):
            if suffering.fails and not suffering.dependency.delay:
                needed.append(suffering.dependency.service)
    return needed

"""Divide a drill into parts, which then have the default limits of a rehearsal's events.

A crash lasts from its fault until the next one. All other time is planned. An outage on purpose has
no limit; `run/lab_parts/returning.py` requires that it ends.
"""

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.drill.judge import windows
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.services.events import (
    DrillCrash,
    EventCategory,
    EventPart,
    Eviction,
    PlayedEvent,
)
from kubedrill.drill.judge.services.measured_row import list_times_without_pod
from kubedrill.drill.judge.services.record import ServicesRecord
from kubedrill.drill.results.run import FaultSpan, Window

# These probes call what a drill has built soundly. If one is down until the undo, that is meant.
_WITNESSES = ("api-write", "pod-service", DNS_PROBE)
# A shorter outage of a witness may just happen to include the undo.
_MEANT_OUTAGE_SECONDS = 5


def divide(
    drill: PlayedEvent, faults: Sequence[FaultSpan], record: ServicesRecord, measured: Measurements
) -> PlayedEvent:
    """Return a drill, which was recorded as one part, with its planned parts and its crashes."""
    (whole,) = drill.parts or ()
    crashes = [crash for crash in record.crashes if whole.start <= crash.start < whole.end]
    if not crashes:
        return replace(drill, parts=(replace(whole, nature=EventCategory.PLANNED),))
    fault_starts = [span.injected for span in faults]
    parts = []
    for crash in crashes:
        end = min([whole.end, *(start for start in fault_starts if start > crash.undo)])
        parts.append(_describe_crash(replace(whole, end=end), crash, record, measured))
    first_fault = max(whole.start, min([*fault_starts, crashes[0].start]))
    planned = windows.subtract([(first_fault, whole.end)], [part.window for part in parts])
    parts += [
        replace(whole, start=start, end=end, nature=EventCategory.PLANNED) for start, end in planned
    ]
    # The block of a crash may lie within that of another, but the last part must end the event.
    parts.sort(key=lambda part: (part.end, part.start))
    return replace(drill, parts=(replace(whole, end=first_fault), *parts))


def _describe_crash(
    whole: EventPart, crash: DrillCrash, record: ServicesRecord, measured: Measurements
) -> EventPart:
    part = replace(
        whole,
        start=crash.start,
        nature=EventCategory.OUTAGE,
        crash=crash,
        lost_nodes=crash.nodes,
        lost_control_plane=crash.hits_control_plane,
    )
    if _is_on_purpose(crash, measured):
        return part
    wiped = [
        row.name
        for row in record.rows
        if windows.overlap(list_times_without_pod(row, record, measured), [part.window])
    ]
    not_ready = _find_not_ready((crash.start, crash.undo), measured)
    eviction = Eviction(crash.undo, crash.undo, {}, not_ready=not_ready) if not_ready else None
    return replace(part, nature=EventCategory.CRASH, wiped=tuple(wiped), eviction=eviction)


def _is_on_purpose(crash: DrillCrash, measured: Measurements) -> bool:
    witnesses = [name for name in _WITNESSES if name in measured.samples]
    outages = [outage for name in witnesses for outage in measured.find_figures(name).windows]
    return crash.is_aimed_at_service or any(
        start <= crash.undo <= end and end - start > _MEANT_OUTAGE_SECONDS for start, end in outages
    )


def _find_not_ready(window: Window, measured: Measurements) -> float:
    """Return when the last node first became NotReady in a window; 0 if none was seen to."""
    start, end = window
    first_times: dict[str, float] = {}
    for change in measured.history.changes:
        if change.kind == "node-not-ready" and start <= change.time <= end:
            first_times.setdefault(change.node, change.time)
    return max(first_times.values(), default=0)

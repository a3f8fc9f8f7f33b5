"""Choose the limits of a row during an event, and the time in which each of them applies."""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from kubedrill.drill.judge import recoveries, recovery_limits, windows
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.judge.services import dependencies, limits
from kubedrill.drill.judge.services.events import EventCategory, EventPart, PlayedEvent
from kubedrill.drill.judge.services.measured_row import MeasuredRow

# Seconds after the limit of a recovery in which a drill's requests must go on succeeding.
_PROOF_SECONDS = 10
_AFTER_THE_FAULT = "after the fault"


class LimitWindow(NamedTuple):
    """A limit with its window.

    Args:
        when: names the window in the report.
        part: the part of the event to which the window belongs; None if it covers several.
        is_settled: whether everything was seen to work at the window's end.
    """

    limit: RequestLimit
    when: str
    part: EventPart | None = None
    is_settled: bool = False


def list_given(
    measured: MeasuredRow, event: PlayedEvent, wanted: Mapping[str, float]
) -> Iterator[LimitWindow]:
    """Yield the windows of limits that hold for a whole event. `wanted` maps kinds to limits.

    RECOVERY_TIME is checked after each fault, and RECOVERY from NotReady until the lost nodes
    return. Each fault of a dependency is checked separately.
    """
    parts = dependencies.list_parts_for(measured.row.name, event)
    for kind, at_most in wanted.items() if parts else ():
        if event.is_drill:
            yield from _list_in_drill(measured, event, kind, at_most)
        elif kind == RECOVERY_TIME:
            for part in parts:
                period = _find_period(event, part)
                limit = RequestLimit(kind, at_most, (period.start, period.end), period.in_place)
                yield LimitWindow(limit, f"while {part.situation}", part, period.is_settled)
        elif kind == RECOVERY:
            for part in parts:
                if part.eviction and part.eviction.is_not_ready_time_known:
                    window = (part.eviction.not_ready, part.eviction.nodes_returned)
                    limit = RequestLimit(kind, at_most, window)
                    yield LimitWindow(limit, f"while {part.situation}", part)
        elif event.kind.nature is EventCategory.DEPENDENCY:
            for part in parts:
                limit = RequestLimit(kind, at_most, part.window)
                yield LimitWindow(limit, f"while {part.situation}", part)
        else:
            yield LimitWindow(RequestLimit(kind, at_most, event.window), event.kind.name)


def list_defaults(
    measured: MeasuredRow, event: PlayedEvent, user_limits: Mapping[str, float]
) -> Iterator[LimitWindow]:
    """Yield the default limits. In a drill, each part has those of its own category."""
    row = measured.row
    if not event.is_drill:
        defaults = limits.list_default_limits(row, event.kind.nature, user_limits)
        yield from list_given(measured, event, defaults)
        return
    for part in event.parts or ():
        for kind, at_most in limits.list_default_limits(row, part.nature, user_limits).items():
            if kind == RECOVERY:
                yield _limit_recovery_in_drill(part, at_most)
            elif part.crash is None:
                window = None if part.window == event.window else part.window
                yield LimitWindow(RequestLimit(kind, at_most, window), "", part)
            elif not _has_lost_only_lookups(measured, part):
                limit = RequestLimit(DOWNTIME, at_most, part.window)
                yield LimitWindow(limit, _AFTER_THE_FAULT, part)


def list_periods(measured: MeasuredRow, event: PlayedEvent) -> Sequence[Period]:
    """Return the times in which requests must stop failing."""
    if not event.is_drill:
        parts = dependencies.list_parts_for(measured.row.name, event)
        return [_find_period(event, part) for part in parts]
    start, end = event.window
    sampled = recoveries.clip_periods(measured.faults, end)
    # Without a fault, the whole drill counts as one failure.
    return [period for period in sampled if period.start >= start] or [
        Period(start, end, start, "failure")
    ]


def _find_period(event: PlayedEvent, part: EventPart) -> Period:
    start = part.fault_start
    # kubedrill decides how long the dependency is down, so count from the end of that fault.
    if event.kind.nature is EventCategory.DEPENDENCY:
        _, fault_end = part.held
        start = max(start, fault_end)
    if part.eviction:
        return Period(start, part.eviction.nodes_returned, start)
    # The other parts end only when all requests succeed again, unless the event was aborted.
    return Period(start, part.end, start, is_settled=not event.problem)


def _list_in_drill(
    measured: MeasuredRow, drill: PlayedEvent, kind: str, at_most: float
) -> Iterator[LimitWindow]:
    if kind != RECOVERY_TIME:
        yield LimitWindow(RequestLimit(kind, at_most), "")
        return
    series = measured.series[0]
    _, end = drill.window
    samples = series.select(drill.window)
    for limit, when in recovery_limits.list_recovery_limits(
        series.probe, samples, measured.faults, at_most, None, end
    ):
        yield LimitWindow(limit, when)


def _limit_recovery_in_drill(part: EventPart, at_most: float) -> LimitWindow:
    """Count from NotReady. If no node was seen to become that, allow for the time it would take."""
    crash = part.crash
    assert crash
    if part.eviction:
        not_ready = part.eviction.not_ready
        _, reconnected = part.api_trouble
        proven_at = max(not_ready, reconnected) + at_most + _PROOF_SECONDS
        window = (not_ready, min(part.end, max(crash.undo, proven_at)))
        return LimitWindow(RequestLimit(RECOVERY, at_most, window), _AFTER_THE_FAULT, part)
    seconds = math.ceil(crash.until_not_ready + at_most)
    window = (crash.start, min(part.end, max(crash.undo, crash.start + seconds + _PROOF_SECONDS)))
    limit = RequestLimit(RECOVERY_TIME, seconds, window, crash.in_place)
    return LimitWindow(limit, _AFTER_THE_FAULT, part)


def _has_lost_only_lookups(measured: MeasuredRow, part: EventPart) -> bool:
    """Return whether a Service kept a living pod while DNS failed, too.

    Each request needs several lookups. With a dead pod of CoreDNS hardly one gets through until
    the node is NotReady, whatever the application does, so only its recovery is judged.
    """
    has_dns_failed = bool(windows.overlap(measured.lookup_outages, [part.window]))
    return has_dns_failed and measured.row.name not in part.wiped

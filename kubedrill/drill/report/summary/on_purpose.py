"""Find the outages that a drill causes on purpose, so that reports do not flag them.

Some faults must cause downtime, such as killing two of three etcd members. The drill does not
declare this, so it is inferred from the drill's limits.
"""

import math
from dataclasses import dataclass

from kubedrill.drill.judge import windows
from kubedrill.drill.judge.requirements import REQUEST_KINDS
from kubedrill.drill.results.run import (
    USER_PROBE_PREFIX,
    FaultSpan,
    Gap,
    ProbeFigures,
    Requirement,
    Run,
    Window,
)


@dataclass(frozen=True)
class IntendedOutage:
    """An outage that the drill intends. `faults` has the numbers of the faults that caused it."""

    probe: str
    start: float
    end: float
    faults: tuple[int, ...]


def number_faults(run: Run) -> dict[int, FaultSpan]:
    """Return the faults by their numbers, which count from 1 in the order of injection."""
    return dict(enumerate(sorted(run.faults, key=lambda fault: fault.injected), 1))


def list_limits(run: Run, probe: str) -> list[Requirement]:
    """Return the requirements on the requests of one probe."""
    on_requests = [item for item in run.requirements if item.kind in REQUEST_KINDS]
    return [item for item in on_requests if item.rule.get("lane") == probe]


def list_intended(run: Run) -> list[IntendedOutage]:
    """Return the intended outages, the longest first.

    An outage is intended if it exceeds all of its probe's limits, lies outside their periods, and
    began during a fault to which no limit applies.

    No outage is intended if it hit the user's Service, or in a rehearsal of the user's
    application, or in a run that stopped early.
    """
    if run.has_cells or run.has_stopped_early:
        return []
    outages = []
    for figures in run.figures:
        limits = list_limits(run, figures.lane)
        allowances = [limit.rule["at_most"] for limit in limits if limit.kind == "gap"]
        if figures.lane.startswith(USER_PROBE_PREFIX) or not allowances:
            continue
        for gap in figures.gaps:
            if gap.measured <= max(allowances) or any(_covers(limit, gap) for limit in limits):
                continue
            faults = _list_faults_at_start(run, gap)
            if faults and not _is_limited(run, number_faults(run)[faults[0]]):
                outages.append(IntendedOutage(figures.lane, gap.start, gap.end, faults))
    return sorted(outages, key=lambda outage: outage.end - outage.start, reverse=True)


def measure_side_effect(run: Run, figures: ProbeFigures, outage: IntendedOutage) -> float:
    """Return the seconds of another probe's longest outage that began with the same faults."""
    gaps = [gap for gap in figures.gaps if _list_faults_at_start(run, gap) == outage.faults]
    return max((gap.measured for gap in gaps if gap.has_failed_requests), default=0.0)


def list_expected_downtimes(run: Run, probe: str) -> list[Window]:
    """Return the periods in which a probe's failures are expected, and no limit applies.

    Each lasts from the fault of an intended outage until the next fault after that outage.
    """
    if probe.startswith(USER_PROBE_PREFIX):
        return []
    faults = number_faults(run)
    expected_downtimes = []
    for outage in list_intended(run):
        start = faults[outage.faults[0]].injected
        later_starts = [fault.injected for fault in faults.values() if fault.injected > outage.end]
        expected_downtimes.append((start, min(later_starts, default=math.inf)))
    judged_times = [limit.rule.get("between") or (0, math.inf) for limit in list_limits(run, probe)]
    return windows.subtract(windows.unite(expected_downtimes), judged_times)


def _covers(limit: Requirement, gap: Gap) -> bool:
    """Return whether an outage began in the part of the run for which a limit holds."""
    between = limit.rule.get("between")
    if not between:
        return True
    start, end = between
    # The outage began at some moment between `gap.start` and `gap.begun`.
    return bool(gap.start < end and gap.begun >= start)


def _is_limited(run: Run, fault: FaultSpan) -> bool:
    """Return whether a fault was injected in a part of the run that a requirement is about."""
    periods = [requirement.rule.get("between") for requirement in run.requirements]
    return any(start <= fault.injected < end for start, end in filter(None, periods))


def _list_faults_at_start(run: Run, gap: Gap) -> tuple[int, ...]:
    """Return the numbers of the faults that caused an outage.

    These are the newest fault in place when the outage began, and all that were undone with it.
    """
    faults = number_faults(run)
    begun = [fault for fault in faults.values() if fault.injected <= gap.begun]
    in_place = [fault for fault in begun if fault.healed is None or fault.healed > gap.start]
    if not in_place:
        return ()
    newest = in_place[-1]
    return tuple(number for number, fault in faults.items() if fault.healed == newest.healed)

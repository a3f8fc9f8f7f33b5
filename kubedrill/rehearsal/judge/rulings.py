"""Hold the samples of a row against one limit, by the same rules as a drill does. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby

from kubedrill.host.cpu import CpuLog
from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.rehearsal.evidence import (
    CLIENT_PATIENCE,
    RECOVERY_SECONDS,
    Conditions,
    EventPart,
    RowKind,
    Window,
)
from kubedrill.rehearsal.judge.limits import DOWNTIME, RECOVERY
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.results.run import Requirement, Sample
from kubedrill.scenario import excuses, watched
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.request_rules import FAILURES, LATENCY, RequestLimit
from kubedrill.scenario.run_verdict import busy

# Good requests in a row that show a recovery. If a third still failed, this would be 1 in 3000.
_RECOVERED = 20


@dataclass(frozen=True)
class Period:
    """A part of the run for which a limit holds.

    Args:
        name: words for the report.
        by_chance: whether single requests fail by chance, since some still go to a dead pod.
    """

    name: str
    window: Window
    by_chance: bool = False


def periods(
    row: str, event: EventKind, parts: Sequence[EventPart], kind: str, slowdown: float
) -> list[Period]:
    """Return one period for each recovery or fault of a dependency, or else one for the event."""
    if kind == RECOVERY:
        return list(_list_recoveries(parts, slowdown))
    if event.nature is Nature.DEPENDENCY:
        return [Period(f"while {part.situation}", part.window) for part in parts]
    return [Period(event.name, (parts[0].start, parts[-1].end), fails_by_chance(row, event, parts))]


def fails_by_chance(row: str, event: EventKind, parts: Sequence[EventPart]) -> bool:
    """Return whether a row has kept a pod in each crash, so that only some requests fail."""
    return event.nature is Nature.CRASH and not any(row in part.wiped for part in parts)


def is_bad_luck(measured: MeasuredRow, parts: Sequence[EventPart], limit: float) -> bool:
    """Return whether a row's long outages are few requests that went to dead pods by chance.

    Those end once the node is NotReady. If the row needs a dead pod, its outage lasts until that
    pod is evicted.
    """
    outages = measured.outages_in((parts[0].start, parts[-1].end))
    long_ones = [outage for outage in outages if outage.longest > limit]
    evictions = [part.eviction.time for part in parts if part.eviction]
    for outage in long_ones:
        lasts = any(outage.start < time < outage.end for time in evictions)
        if lasts or outage.bad >= rules.IN_A_ROW:
            return False
    return bool(long_ones and evictions)


def _list_recoveries(parts: Sequence[EventPart], slowdown: float) -> Iterator[Period]:
    """Yield the end of each crash, in which the application has had time to recover."""
    for part in parts:
        if part.eviction and part.eviction.not_ready:
            start = part.eviction.not_ready + RECOVERY_SECONDS * slowdown
            name = f"while {part.situation}, {RECOVERY_SECONDS} s after NotReady"
            yield Period(name, (start, part.eviction.nodes_returned))


def require(
    measured: MeasuredRow, kind: str, limit: float, period: Period, conditions: Conditions
) -> Requirement:
    """Return whether a row kept a limit. That is undecided if the host may be to blame."""
    if kind == RECOVERY:
        return _require_recovery(measured, period, conditions)
    if kind == DOWNTIME:
        is_client = measured.row.kind is RowKind.CLIENT
        requirement = rules.gap(
            measured.title,
            measured.figures,
            limit,
            period.window,
            period.name,
            # A client sends nothing while it waits for a result.
            unseen=(2 * CLIENT_PATIENCE if is_client else rules.UNSEEN) * conditions.slowdown,
            in_a_row=rules.IN_A_ROW if period.by_chance else 0,
        )
        bad_times = rules.gaps(measured.figures, period.window, limit)
        return _excuse(requirement, measured, bad_times, limit, conditions)
    request_limit = RequestLimit(kind, measured.row.lane, limit, period.window, period.name)
    requirement = request_limit.judge(measured.title, measured.samples)
    bad_times = tuple(request_limit.offending(measured.samples))
    seconds = limit if kind == LATENCY else 0
    return _excuse(requirement, measured, bad_times, seconds, conditions)


def _require_recovery(measured: MeasuredRow, period: Period, conditions: Conditions) -> Requirement:
    """Return whether requests succeeded again in time, while the fault still lasted.

    They may fail again later, as when new pods take the host's CPU. The longest outage judges that.
    """
    deadline, end = period.window
    requests = measured.sent_in(period.window)
    bad_times = [(sample.start, sample.end) for sample in requests if sample.outcome != "ok"]
    not_ready = deadline - RECOVERY_SECONDS * conditions.slowdown
    window = (not_ready, end)
    recovered = not bad_times or _has_good_series(measured.sent_in(window), deadline)
    if measured.is_kept:  # these requests alone are often too few for a series
        recovered = recovered or _has_good_series(measured.both_sent_in(window), deadline)
    text = f"{measured.title}: it has recovered ({period.name})"
    failures = f"{len(bad_times)} of {len(requests)} requests failed from then on"
    limit = RequestLimit(FAILURES, measured.row.lane, 0, period.window, period.name)
    rule = {**vars(limit), "between": list(period.window)}
    requirement = Requirement(text, failures, recovered, rule)
    if not requests:
        return rules.excused(requirement, "no request was sent then")
    return _excuse(requirement, measured, bad_times, 0, conditions)


def require_survival(measured: MeasuredRow, percent: float, period: Period) -> Requirement:
    """Return whether slow requests have ended well. They are few, and a busy host cuts none off."""
    requests = measured.sent_in(period.window)
    failed = sum(sample.outcome != "ok" for sample in requests)
    wanted = f"at most {percent:g} % are" if percent else "no request is"
    text = f"{measured.title}: {wanted} cut off ({period.name})"
    is_met = 100 * failed <= percent * len(requests)
    requirement = Requirement(text, f"{failed} of {len(requests)} failed", is_met)
    return requirement if requests else rules.excused(requirement, "no request was sent then")


def _has_good_series(requests: Sequence[Sample], deadline: float) -> bool:
    """Return whether enough requests in a row succeeded, from a moment up to the deadline on."""
    for succeeded, group in groupby(requests, key=lambda sample: sample.outcome == "ok"):
        series = list(group)
        if succeeded and series[0].start <= deadline and len(series) >= _RECOVERED:
            return True
    return False


def _excuse(
    requirement: Requirement,
    measured: MeasuredRow,
    bad_times: Sequence[Window],
    seconds: float,
    conditions: Conditions,
) -> Requirement:
    """Return a requirement with the excuse of the host, if there is one.

    Args:
        seconds: the limit, if it is a time.
    """
    row = measured.row.name
    if requirement.state == "undecided" and row in conditions.unsampled:
        return rules.excused(requirement, conditions.unsampled[row])

    def had_no_pod() -> bool:
        nodes_down = watched.overlap(bad_times, conditions.nodes_down.get(row, ()))
        return bool(nodes_down) or measured.was_refused(bad_times)

    slow_nodes = excuses.of_nodes(conditions.slowdown)
    if not excuses.may_apply(requirement, slow_nodes, had_no_pod):
        return requirement
    cores = CpuLog.replay(conditions.cpu)
    busy_cpu = excuses.of_cpu(cores, bad_times, seconds)
    starved_pods = busy(cores.full(measured.find_stalls(bad_times)))
    excuse = slow_nodes or busy_cpu or starved_pods or conditions.heavy_samplers
    if excuse is None:
        return requirement
    return rules.excused(requirement, excuse.reason, excuse.cause)

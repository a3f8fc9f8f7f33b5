"""Hold the samples of a row against one limit, by the same rules as a drill does. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.host.cpu import CpuLog
from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.rehearsal.figures import MeasuredRow
from kubedrill.rehearsal.limits import DOWNTIME
from kubedrill.rehearsal.record import Conditions, Part, Window
from kubedrill.results.run import Requirement
from kubedrill.scenario import excuses, watched
from kubedrill.scenario import requirement_rules as rules
from kubedrill.scenario.request_rules import LATENCY, RequestLimit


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


def periods(row: str, event: EventKind, parts: Sequence[Part]) -> list[Period]:
    """Return one period for each fault of a dependency, or else one for the whole event."""
    if event.nature is Nature.DEPENDENCY:
        return [Period(f"while {part.situation}", part.window) for part in parts]
    kept_a_pod = not any(row in part.wiped for part in parts)
    by_chance = event.nature is Nature.CRASH and kept_a_pod
    return [Period(event.name, (parts[0].start, parts[-1].end), by_chance)]


def require(
    measured: MeasuredRow, kind: str, limit: float, period: Period, conditions: Conditions
) -> Requirement:
    """Return whether a row kept a limit. That is undecided if the host may be to blame."""
    if kind == DOWNTIME:
        requirement = rules.gap(
            measured.title,
            measured.figures,
            limit,
            period.window,
            period.name,
            unseen=rules.UNSEEN * conditions.slowdown,
            in_a_row=rules.IN_A_ROW if period.by_chance else 0,
        )
        bad_times = rules.gaps(measured.figures, period.window, limit)
        return _excuse(requirement, measured, bad_times, limit, conditions)
    request_limit = RequestLimit(kind, measured.row.lane, limit, period.window, period.name)
    requirement = request_limit.judge(measured.title, measured.samples)
    bad_times = tuple(request_limit.offending(measured.samples))
    seconds = limit if kind == LATENCY else 0
    return _excuse(requirement, measured, bad_times, seconds, conditions)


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
        return bool(nodes_down) or rules.refused(measured.figures, bad_times)

    slow_nodes = excuses.of_nodes(conditions.slowdown)
    if not excuses.may_apply(requirement, slow_nodes, had_no_pod):
        return requirement
    busy_cpu = excuses.of_cpu(CpuLog.replay(conditions.cpu), bad_times, seconds)
    excuse = slow_nodes or busy_cpu or conditions.heavy_samplers
    if excuse is None:
        return requirement
    return rules.excused(requirement, excuse.reason, excuse.cause)

"""The limits of each cell: defaults, `--within`, and what `--baseline` excuses. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from kubedrill.judge import failures
from kubedrill.judge.limits import DOWNTIME, FAILURES, LATENCY, NEVER, RECOVERY, RECOVERY_TIME
from kubedrill.judge.words.cell_sentences import CHECK
from kubedrill.rehearsal.event_kinds import EventCategory, EventKind
from kubedrill.rehearsal.evidence import RECOVERY_SECONDS, RowKind, TableRow, UserLimits
from kubedrill.results.run import Cell

# A figure is worse than the baseline's beyond this factor, plus seconds or percentage points.
_FACTOR = 1.5
_MARGINS = {DOWNTIME: 3.0, RECOVERY_TIME: 3.0, FAILURES: 10.0, LATENCY: 0.05}
# The time until a node is NotReady alone varies by this many seconds.
_CRASH_MARGIN = 10.0

# A pod that is gone fails a request in any of these ways, by chance.
_GONE_POD_FAILURES = (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.CUT_OFF)
_GONE_POD_FAILURES_BY_ROW = {
    RowKind.ROUTE: ("502", "503", "504"),
    RowKind.CLIENT: (failures.OPERATION,),
}


def list_given(limits: UserLimits, row: str, event: str) -> dict[str, float]:
    """Return the limits of `--within` that name a row and an event; '' stands for none."""
    matching = [limit for limit in limits.given if (limit.row, limit.event) == (row, event)]
    return {limit.kind: limit.value for limit in matching}


def list_users(limits: UserLimits, row: str, event: EventKind) -> dict[str, float]:
    """Return the user's limits of a cell, by their kinds."""
    # The application does not decide how long a Service is down on purpose.
    is_on_purpose = event.nature in (EventCategory.DEPENDENCY, EventCategory.OUTAGE)
    general = {} if is_on_purpose else list_given(limits, row, "")
    return general | list_given(limits, row, event.name)


def list_wanted(limits: UserLimits, row: TableRow, event: EventKind) -> dict[str, float]:
    """Return the limits on the requests of a cell. The user's limits replace the defaults."""
    wanted = list_users(limits, row.name, event)
    if row.kind is RowKind.SLOW:
        return {FAILURES: 0} | wanted
    # Only the user knows whether it matters that a workload has no ready pod.
    if event.default_limit is None or row.kind is RowKind.PODS or judges_failures(wanted):
        return wanted
    wanted[DOWNTIME] = event.default_limit
    if event.nature is EventCategory.CRASH:
        wanted[RECOVERY] = RECOVERY_SECONDS
    return wanted


def judges_failures(limits: Mapping[str, float]) -> bool:
    """Return whether one of a cell's limits is about failed requests, and not only latency."""
    return not {DOWNTIME, FAILURES, RECOVERY, RECOVERY_TIME}.isdisjoint(limits)


def find_baseline(limits: UserLimits, row: str, event: EventKind) -> Cell | None:
    """Return the same cell of the baseline, if it has missed a limit for certain."""
    for cell in limits.baseline:
        # Reports of the old release e010544 list undecided limits as missed.
        if (cell.service, cell.event) == (row, event.name) and cell.state in ("failed", "known"):
            return cell
    return None


def excuses_check(before: Cell | None, check: Cell) -> bool:
    """Return whether a check failed in the baseline, too, by the same harm to the same objects."""
    if before is None or CHECK not in before.missed or before.problem != check.problem:
        return False
    is_covered = set(check.harms) <= set(before.harms)
    if check.problem == "harmed":
        return is_covered and bool(check.harms)
    return is_covered or not before.harms  # older reports name no objects of other problems


def has_failed_alike(before: Cell, row: TableRow, kinds: Collection[str]) -> bool:
    """Return whether requests of the baseline failed in all these ways."""
    if not before.failures:  # older reports do not tell
        return bool(before.failed) or not kinds
    known_failures = set(before.failures)
    interchangeable = {*_GONE_POD_FAILURES, *_GONE_POD_FAILURES_BY_ROW.get(row.kind, ())}
    if known_failures & interchangeable:
        known_failures |= interchangeable
    return known_failures.issuperset(kinds)


def widen(before: Cell, event: EventKind, kind: str, wanted: float) -> float:
    """Return the limit `wanted`, raised if the baseline's cell `before` has missed it."""
    if kind == RECOVERY:
        return _widen_recovery(before, wanted)
    figures = {DOWNTIME: before.downtime, LATENCY: before.p99, RECOVERY_TIME: before.recovery}
    figure = figures.get(kind, _percent_failed(before)) or 0
    allows_no_failure = kind == DOWNTIME and wanted == 0
    is_exceeded = before.failed > 0 if allows_no_failure else figure > wanted
    if kind not in before.missed or not is_exceeded:
        return wanted
    if kind == RECOVERY_TIME and not before.has_recovered:
        return NEVER
    waits_for_node = event.nature is EventCategory.CRASH and kind in (DOWNTIME, RECOVERY_TIME)
    margin = _CRASH_MARGIN if waits_for_node else _MARGINS[kind]
    upper_bound = before.at_most if kind == DOWNTIME else figure
    return round(_FACTOR * upper_bound + margin, 2)


def _percent_failed(cell: Cell) -> float:
    """Return the percentage of failed requests on new or on kept connections, if that is higher."""
    new_failed = cell.failed - cell.kept_failed
    new_requests = cell.requests - cell.kept_requests
    new_share = new_failed / max(new_requests, 1)
    kept_share = cell.kept_failed / max(cell.kept_requests, 1)
    return 100 * max(new_share, kept_share)


def _widen_recovery(before: Cell, wanted: float) -> float:
    if RECOVERY in before.missed:
        return NEVER
    if DOWNTIME not in before.missed:
        return wanted
    # Reports of the old release e010544 show a missing recovery only as an outage.
    return wanted + _CRASH_MARGIN if before.limits else NEVER

"""Work out the limits that apply to a row during an event.

A limit that the rehearsal of `--baseline` has already missed is widened, so that only a regression
fails.
"""

from collections.abc import Collection, Mapping

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.limits import (
    DOWNTIME,
    FAILURES,
    LATENCY,
    NO_RECOVERY_NEEDED,
    RECOVERY,
    RECOVERY_TIME,
)
from kubedrill.drill.judge.services.events import EventCategory, EventKind
from kubedrill.drill.judge.services.record import RowKind, TableRow, UserLimits
from kubedrill.drill.judge.words.cell_sentences import CHECK
from kubedrill.drill.results.run import Cell

# An application must recover within this many seconds after a node became NotReady.
RECOVERY_SECONDS = 5
# Planned work may cost no request. After a crash, Services send requests to dead pods until their
# node is NotReady, whatever the manifests say.
_DEFAULT_LIMITS: dict[EventCategory | None, dict[str, float]] = {
    EventCategory.PLANNED: {DOWNTIME: 0},
    EventCategory.CRASH: {DOWNTIME: 5, RECOVERY: RECOVERY_SECONDS},
}
# A widened limit is the baseline's value times this factor, plus the margin for its kind (in
# seconds, or in percentage points for FAILURES).
_WIDENING_FACTOR = 1.5
_MARGINS = {DOWNTIME: 3.0, RECOVERY_TIME: 3.0, FAILURES: 10.0, LATENCY: 0.05}
# The margin for the loss of a node. The time until NotReady alone varies by this many seconds.
_CRASH_MARGIN = 10.0

# A pod that is gone fails a request in any of these ways, by chance.
_GONE_POD_FAILURES = (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.CUT_OFF)
_GONE_POD_FAILURES_BY_ROW = {
    RowKind.ROUTE: ("502", "503", "504"),
    RowKind.CLIENT: (failures.OPERATION,),
}


def list_given(limits: UserLimits, row: str, event: str) -> dict[str, float]:
    """Return the `--within` limits for exactly this row and event.

    With the event '', return the limits that name no event.
    """
    matching = [limit for limit in limits.given if (limit.row, limit.event) == (row, event)]
    return {limit.kind: limit.value for limit in matching}


def list_user_limits(limits: UserLimits, row: str, event: EventKind) -> dict[str, float]:
    """Return the limits that the user has set for a cell, whether or not they name the event."""
    # Limits without an event do not apply if kubedrill takes a Service down on purpose: the
    # application has no say in how long that lasts.
    is_on_purpose = event.nature in (EventCategory.DEPENDENCY, EventCategory.OUTAGE)
    general = {} if is_on_purpose else list_given(limits, row, "")
    return general | list_given(limits, row, event.name)


def list_default_limits(
    row: TableRow, nature: EventCategory | None, user_limits: Mapping[str, float]
) -> dict[str, float]:
    """Return the limits on a row's requests that the user's own have not replaced."""
    # A slow request (`--slow`) takes seconds, so downtime means nothing. None may fail.
    if row.kind is RowKind.SLOW:
        is_limited = nature is EventCategory.PLANNED and FAILURES not in user_limits
        return {FAILURES: 0} if is_limited else {}
    # Only the user knows whether it matters that a workload briefly has no ready pod.
    if row.kind is RowKind.PODS or judges_failures(user_limits):
        return {}
    return dict(_DEFAULT_LIMITS.get(nature, {}))


def judges_failures(limits: Mapping[str, float]) -> bool:
    """Return whether one of a cell's limits is about failed requests, and not only latency."""
    return not {DOWNTIME, FAILURES, RECOVERY, RECOVERY_TIME}.isdisjoint(limits)


def find_baseline(limits: UserLimits, row: str, event: EventKind) -> Cell | None:
    """Return the same cell of the baseline, if it has missed a limit for certain."""
    for cell in limits.baseline:
        # Check the state, since an undecided cell can have `missed` limits, too.
        if (cell.service, cell.event) == (row, event.name) and cell.state in ("failed", "known"):
            return cell
    return None


def excuses_check(baseline_cell: Cell | None, check: Cell) -> bool:
    """Return whether a failed check had already failed in the same way in the baseline.

    A check is a cell without requests: that the event completes, or that `--verify` passes.

    Args:
        baseline_cell: the baseline's cell. Its `harms` name the objects that were affected.
    """
    if (
        baseline_cell is None
        or CHECK not in baseline_cell.missed
        or baseline_cell.problem != check.problem
    ):
        return False
    is_covered = set(check.harms) <= set(baseline_cell.harms)
    # A release that has destroyed data is excused only for the very same objects.
    if check.problem == "harmed":
        return is_covered and bool(check.harms)
    # A cell that names no object stands for its problem as a whole.
    return is_covered or not baseline_cell.harms


def has_failed_alike(baseline_cell: Cell, row: TableRow, kinds: Collection[str]) -> bool:
    """Return whether the baseline's cell already had all these kinds of failed requests."""
    has_unknown_kinds = baseline_cell.failed > 0 and not baseline_cell.failures
    if has_unknown_kinds:
        return True
    known_failures = set(baseline_cell.failures)
    interchangeable = {*_GONE_POD_FAILURES, *_GONE_POD_FAILURES_BY_ROW.get(row.kind, ())}
    if known_failures & interchangeable:
        known_failures |= interchangeable
    return known_failures.issuperset(kinds)


def widen(baseline_cell: Cell, event: EventKind, kind: str, wanted: float) -> float:
    """Return the limit `wanted`, raised if the baseline's cell has missed it."""
    if kind == RECOVERY:
        return _widen_recovery(baseline_cell, wanted)
    figures = {
        DOWNTIME: baseline_cell.downtime,
        LATENCY: baseline_cell.p99,
        RECOVERY_TIME: baseline_cell.recovery,
    }
    # The remaining kind is FAILURES.
    figure = figures.get(kind, _percent_failed(baseline_cell)) or 0
    allows_no_failure = kind == DOWNTIME and wanted == 0
    is_exceeded = baseline_cell.failed > 0 if allows_no_failure else figure > wanted
    if kind not in baseline_cell.missed or not is_exceeded:
        return wanted
    if kind == RECOVERY_TIME and not baseline_cell.has_recovered:
        return NO_RECOVERY_NEEDED
    waits_for_node = event.nature is EventCategory.CRASH and kind in (DOWNTIME, RECOVERY_TIME)
    margin = _CRASH_MARGIN if waits_for_node else _MARGINS[kind]
    # An outage's length is known only within bounds. `at_most` is the upper one.
    upper_bound = baseline_cell.at_most if kind == DOWNTIME else figure
    return round(_WIDENING_FACTOR * upper_bound + margin, 2)


def _percent_failed(cell: Cell) -> float:
    """Return the percentage of failed requests on new or on kept connections, if that is higher."""
    new_failed = cell.failed - cell.kept_failed
    new_requests = cell.requests - cell.kept_requests
    new_share = new_failed / max(new_requests, 1)
    kept_share = cell.kept_failed / max(cell.kept_requests, 1)
    return 100 * max(new_share, kept_share)


def _widen_recovery(baseline_cell: Cell, wanted: float) -> float:
    """Return the RECOVERY limit, raised if the baseline did not recover in time."""
    if RECOVERY in baseline_cell.missed:
        return NO_RECOVERY_NEEDED
    if DOWNTIME not in baseline_cell.missed:
        return wanted
    # If the cell's limits are unknown, its downtime may have been a missing recovery.
    return wanted + _CRASH_MARGIN if baseline_cell.limits else NO_RECOVERY_NEEDED

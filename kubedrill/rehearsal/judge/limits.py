"""The limits of each cell: defaults, `--within`, and what `--baseline` excuses. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.rehearsal.evidence import RECOVERY_SECONDS, RowKind, TableRow, UserLimits
from kubedrill.results import failures
from kubedrill.results.cell_sentences import CHECK, DOWNTIME, FAILURES, LATENCY, RECOVERY
from kubedrill.results.run import Cell

# A figure is worse than the baseline's beyond this factor, plus seconds or percentage points.
_FACTOR = 1.5
_MARGINS = {DOWNTIME: 3.0, FAILURES: 10.0, LATENCY: 0.05}
# The time until a node is NotReady alone varies by this many seconds.
_CRASH_MARGIN = 10.0
# A recovery that need not happen at all.
NEVER = 1e9

# A pod that is gone fails a request in any of these ways, by chance.
_GONE = (failures.REFUSED, failures.UNREACHABLE, failures.TIMEOUT, failures.CUT_OFF)
_GONE_BY_KIND = {RowKind.ROUTE: ("502", "503", "504"), RowKind.CLIENT: (failures.OPERATION,)}


def list_given(limits: UserLimits, row: str, event: str) -> dict[str, float]:
    """Return the limits of `--within` that name a row and an event; '' stands for none."""
    matching = [limit for limit in limits.given if (limit.row, limit.event) == (row, event)]
    return {limit.kind: limit.value for limit in matching}


def list_users(limits: UserLimits, row: str, event: EventKind) -> dict[str, float]:
    """Return the user's limits of a cell, by their kinds."""
    # The application does not decide how long a dependency is down.
    general = {} if event.nature is Nature.DEPENDENCY else list_given(limits, row, "")
    return general | list_given(limits, row, event.name)


def list_wanted(limits: UserLimits, row: TableRow, event: EventKind) -> dict[str, float]:
    """Return the limits on the requests of a cell. The user's limits replace the defaults."""
    wanted = list_users(limits, row.name, event)
    # Whether anybody notices a workload without a ready pod, only its user knows.
    if event.default_limit is None or row.kind is RowKind.PODS or judges_failures(wanted):
        return wanted
    wanted[DOWNTIME] = event.default_limit
    if event.nature is Nature.CRASH:
        wanted[RECOVERY] = RECOVERY_SECONDS
    return wanted


def judges_failures(limits: Mapping[str, float]) -> bool:
    """Return whether one of a cell's limits is about failed requests, and not only latency."""
    return not {DOWNTIME, FAILURES, RECOVERY}.isdisjoint(limits)


def find_baseline(limits: UserLimits, row: str, event: EventKind) -> Cell | None:
    """Return the same cell of the baseline, if it has missed a limit for certain."""
    for cell in limits.baseline:
        # Reports of e010544 list undecided limits as missed.
        if (cell.service, cell.event) == (row, event.name) and cell.state in ("failed", "known"):
            return cell
    return None


def excuses_check(limits: UserLimits, row: str, event: EventKind, problem: str) -> bool:
    """Return whether a check failed in the baseline, too, and for the same kind of reason."""
    before = find_baseline(limits, row, event)
    return before is not None and CHECK in before.missed and before.problem == problem


def has_failed_alike(before: Cell, row: TableRow, kinds: Collection[str]) -> bool:
    """Return whether requests of the baseline failed in all these ways."""
    if not before.failures:  # older reports do not tell
        return bool(before.failed) or not kinds
    known = set(before.failures)
    gone = {*_GONE, *_GONE_BY_KIND.get(row.kind, ())}
    if known & gone:
        known |= gone
    return known.issuperset(kinds)


def widen(before: Cell, event: EventKind, kind: str, wanted: float) -> float:
    """Return a limit with room for what the baseline has missed."""
    if kind == RECOVERY:
        return _widen_recovery(before, wanted)
    figure = _figure(before, kind)
    is_exceeded = before.failed > 0 if (kind, wanted) == (DOWNTIME, 0) else figure > wanted
    if kind not in before.missed or not is_exceeded:
        return wanted
    if kind != DOWNTIME:
        return round(_FACTOR * figure + _MARGINS[kind], 2)
    margin = _CRASH_MARGIN if event.nature is Nature.CRASH else _MARGINS[kind]
    return round(_FACTOR * before.at_most + margin, 2)


def _widen_recovery(before: Cell, wanted: float) -> float:
    if RECOVERY in before.missed:
        return NEVER
    if DOWNTIME not in before.missed:
        return wanted
    # Reports of e010544 show a missing recovery only as an outage.
    return wanted + _CRASH_MARGIN if before.limits else NEVER


def _figure(cell: Cell, kind: str) -> float:
    if kind == DOWNTIME:
        return cell.downtime
    if kind == LATENCY:
        return cell.p99 or 0
    of_new = (cell.failed - cell.kept_failed) / max(cell.requests - cell.kept_requests, 1)
    return 100 * max(of_new, cell.kept_failed / max(cell.kept_requests, 1))

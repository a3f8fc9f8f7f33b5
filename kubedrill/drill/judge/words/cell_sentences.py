"""Write the one-line verdict of a rehearsal, from the values in its result table."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from kubedrill.drill.judge import failures
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.measurement import from_stored
from kubedrill.drill.judge.words import phrases
from kubedrill.drill.judge.words.phrases import LimitFinding
from kubedrill.drill.judge.words.requirement_sentences import is_lasting
from kubedrill.drill.results.run import Cell, Run

# Kinds of limits in `Cell.limits` and `Cell.missed`, in addition to the limits on requests.
CONTAINERS = "containers"  # no container of the workload is killed or crashes
CHECK = "check"  # also the `Cell.kind` of a check
CONTROLLER = "controller"  # the controller works again; the cell's first note has the result
TIMERS = "timers"  # the limits hold with production's timers; the first cause has the estimate
# The names of the rows that are checks.
VERIFY_ROW = "--verify"
COMPLETION_ROW = "the event ends"
# The kinds of rows that send no real request, each with what it tests instead.
SHALLOW_KINDS = {"health": "a health check", "connection": "a connection", "pods": "its pods"}


def describe_verdict(run: Run) -> str:
    """Return the sentence of the verdict: the worst impact on clients, and its limit."""
    if run.verdict == "failed":
        return _describe_failure(run.table.cells)
    if run.verdict == "inconclusive":
        return _describe_doubt(run.table.cells)
    left_out = f"left out: {', '.join(run.table.left_out)}" if run.table.left_out else ""
    shallow_cells = [cell for cell in run.table.cells if cell.kind in SHALLOW_KINDS]
    rows = dict.fromkeys(
        f"{cell.service} (only {SHALLOW_KINDS[cell.kind]})" for cell in shallow_cells
    )
    shallow = f"not tested with real requests: {', '.join(rows)}" if rows else ""
    return "; ".join(filter(None, [_describe_pass(run.table.cells), shallow, left_out]))


def _describe_pass(cells: Sequence[Cell]) -> str:
    """Describe a passed rehearsal: that nothing failed, or the worst result within the limits."""
    in_baseline = [cell for cell in cells if cell.state == "known" and not _has_lost_requests(cell)]
    measured = [cell for cell in cells if cell.requests]
    harmed = [cell for cell in measured if _has_lost_requests(cell)]
    if not harmed and in_baseline:
        return f"{_describe_harm(in_baseline[0])}, as in the baseline"
    events = ", ".join(dict.fromkeys(cell.event for cell in measured or cells))
    subject = "container" if {cell.kind for cell in measured} == {"pods"} else "request"
    if not harmed and subject == "container" and any(cell.warnings for cell in measured):
        return f"containers failed during {events}, but only as --accept allows"
    if not harmed:
        return f"no {subject} failed during {events}"
    limited = [cell for cell in harmed if cell.state in ("ok", "known") and cell.limits]
    worst = max(limited or harmed, key=lambda cell: (find_outage_seconds(cell), cell.failed))
    lasting = _describe_lasting(worst, harmed)
    if worst.state == "known":
        return f"{_describe_harm(worst)}, which is not much worse than in the baseline{lasting}"
    return f"at worst, {_describe_harm(worst)}{_describe_allowed(worst)}{lasting}"


def _describe_lasting(described_cell: Cell, cells: Sequence[Cell]) -> str:
    """Return a clause on the cell whose failures went on longest beyond its outage, or ''.

    Args:
        described_cell: the cell that the sentence already describes.
    """
    by_length = sorted(cells, key=lambda cell: -(cell.recovery or 0))
    cell = next(filter(_is_lasting, by_length), None)
    # A sentence about a limit on recovery time already says how long requests failed.
    if cell is None or (cell is described_cell and find_main_limit(cell) == RECOVERY_TIME):
        return ""
    where = "" if cell is described_cell else f" to {cell.service} during {cell.event}"
    seconds = cell.recovery or 0
    failing = phrases.describe_failing(seconds, "the fault", has_recovered=cell.has_recovered)
    return f"; requests{where} {failing}"


def _is_lasting(cell: Cell) -> bool:
    return is_lasting(cell.failed, (cell.recovery or 0) - cell.first_failure, cell.downtime)


def _has_lost_requests(cell: Cell) -> bool:
    return bool(cell.failed) or LATENCY in cell.missed


def _describe_failure(cells: Sequence[Cell]) -> str:
    failed = [cell for cell in cells if cell.state == "failed"]
    # Prefer the event 'release', because a broken release causes the failures that follow it.
    primary = [cell for cell in failed if cell.event == "release"] or failed
    service_cells = [cell for cell in primary if cell.kind != CHECK]
    if not service_cells:
        return _describe_failed_check(primary[0], cells)
    worst = _find_worst(service_cells)
    parts = [
        f"{_describe_harm(worst)}{_describe_allowed(worst)}{_describe_lasting(worst, [worst])}"
    ]
    if worst.missed == (TIMERS,):
        parts = [worst.causes[0]]
    elif worst.failures and worst.missed not in ((CONTAINERS,), (LATENCY,)):
        parts.append(failures.describe(worst.failures))
    if len(failed) > 1:
        parts.append(f"{len(failed)} cells of the table failed")
    return "; ".join(parts)


def _describe_failed_check(check: Cell, cells: Sequence[Cell]) -> str:
    meanwhile = [cell for cell in cells if cell.event == check.event and cell.kind != "pods"]
    lost = sum(cell.failed for cell in meanwhile)
    sent = sum(cell.requests for cell in meanwhile)
    clients = phrases.describe_failed(lost, sent) if lost else "no request failed"
    return f"{_describe_harm(check)}; {clients} meanwhile" if sent else _describe_harm(check)


def _describe_doubt(cells: Sequence[Cell]) -> str:
    undecided = [cell for cell in cells if cell.state == "undecided"]
    if not undecided:
        unplayed = [cell.event for cell in cells if cell.state == "not played"]
        return f"not all events were played: {', '.join(dict.fromkeys(unplayed))}"
    cell = _find_worst(undecided)
    if cell.kind == CHECK or cell.failed:
        return f"{_describe_harm(cell)}{_describe_allowed(cell)}, but {cell.doubt}"
    return f"{cell.service} has no verdict for {cell.event}: {cell.doubt}"


def _find_worst(cells: Sequence[Cell]) -> Cell:
    """Return the cell with the longest outage in the first row, the Service nearest to clients."""
    first_row_cells = [cell for cell in cells if cell.service == cells[0].service]
    return max(first_row_cells, key=lambda cell: cell.downtime)


def find_outage_seconds(cell: Cell) -> float:
    """Return a cell's longest outage in seconds; 0 if a count of failures describes it better.

    That is the case for an outage under a second, for requests that randomly went to a crashed
    node's pods, and if the missed limit is a percentage of requests.
    """
    # `crash_share` is the percentage of requests that failed until a crashed node was NotReady.
    is_by_chance = cell.state == "ok" and cell.crash_share > 0
    is_outage = cell.downtime >= 1 and not is_by_chance and FAILURES not in cell.missed
    return cell.downtime if is_outage else 0.0


def read_finding(cell: Cell) -> LimitFinding:
    """Return the figure that describes a cell's requests best."""
    counts = (cell.failed, cell.requests)
    if cell.missed == (LATENCY,):
        return LimitFinding(LATENCY, from_stored(cell.p99), cell.limits.get(LATENCY), *counts)
    if cell.missed == (RECOVERY,):
        return LimitFinding(RECOVERY, 1)
    if find_main_limit(cell) == RECOVERY_TIME:
        finding = LimitFinding(RECOVERY_TIME, cell.recovery or 0, cell.limits[RECOVERY_TIME])
        is_met = cell.state == "ok" and cell.has_recovered
        return replace(finding, is_unfinished=not cell.has_recovered, is_met=is_met)
    if find_outage_seconds(cell):
        return LimitFinding(DOWNTIME, cell.downtime, cell.limits.get(DOWNTIME))
    share = 100 * cell.failed / max(cell.requests, 1)
    return LimitFinding(FAILURES, share, cell.limits.get(FAILURES), *counts)


def _describe_harm(cell: Cell) -> str:
    """Return a clause that says what went wrong in a cell."""
    during = f"during {cell.event}"
    if cell.missed == (CONTROLLER,):
        return f"{during}, {cell.notes[0]}"
    if cell.kind == CHECK:
        return _describe_check(cell)
    if cell.missed == (CONTAINERS,):
        was_killed = failures.KILLED in cell.failures
        how = "was killed at the end of its grace period" if was_killed else "crashed"
        return f"a container of {cell.service} {how} {during}"
    finding = read_finding(cell)
    harm = finding.describe(cell.service, f" {during}")
    if cell.has_recovered or finding.kind not in (DOWNTIME, RECOVERY_TIME):
        return harm
    # Without a limit, the cell is from a drill, whose measurement ends when it undoes the fault.
    return f"{harm}, and did not recover{' before the undo' if cell.state == 'no limit' else ''}"


def _describe_check(cell: Cell) -> str:
    problem = cell.notes[0].splitlines()[0] if cell.notes else cell.service
    if cell.problem == "harmed":
        return f"after the {cell.event}, {problem}"
    if cell.service == VERIFY_ROW:
        return f"after {cell.event}, {problem}"
    return f"the {cell.event} did not complete: {problem}"


def _describe_allowed(cell: Cell) -> str:
    """Return ' (allowed: ...)' for a cell, in the unit that `_describe_harm` uses."""
    kind = find_main_limit(cell)
    if cell.kind == CHECK or cell.missed in ((CONTAINERS,), (CONTROLLER,)):
        return ""
    if not kind or cell.state == "no limit":
        return "" if cell.state in ("failed", "undecided") else " (no limit was set)"
    allowed = phrases.describe_allowed(kind, cell.limits[kind], beside=read_finding(cell).kind)
    return f" (allowed: {allowed})"


def find_main_limit(cell: Cell) -> str:
    """Return the kind of the limit on a cell's requests that matters most; '' if it has none."""
    kinds = (*cell.missed, DOWNTIME, RECOVERY_TIME, FAILURES, LATENCY, RECOVERY)
    return next((kind for kind in kinds if kind in cell.limits and kind != CONTAINERS), "")


def describe_limits(limits: Mapping[str, float]) -> str:
    """Return limits in words."""
    on_containers = "no container is killed or crashes"
    return ", and ".join(
        on_containers if kind == CONTAINERS else phrases.describe_limit(kind, limit)
        for kind, limit in limits.items()
    )

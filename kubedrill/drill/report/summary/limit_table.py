"""Arrange the limits of a run in the summary's table, grouped by fault."""

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from kubedrill.drill.judge.findings import controllers, failovers
from kubedrill.drill.judge.limits import RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.requirements import EXPECTATION
from kubedrill.drill.judge.words import notes
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.judge.words.limit_words import name_window
from kubedrill.drill.report.summary import limit_rows, on_purpose, rehearsal_table
from kubedrill.drill.report.summary.model import LimitGroup, LimitRow
from kubedrill.drill.results.run import (
    USER_PROBE_PREFIX,
    Expectation,
    FaultSpan,
    ProbeFigures,
    Requirement,
    Run,
)

WHOLE_RUN = "the whole run"
# Beyond this number of titles and rows, those of met limits without a failed request are dropped.
_MAX_LINES = 10
# A title names up to this many nodes. Beyond that, it gives only their number.
_MAX_NAMED_TARGETS = 2
# Rows with these marks come first.
_RANKS = {"FAIL": 0, "undecided": 1}
# The kinds of requirements that limit an outage. Of two equal results, the first kind is shown.
_OUTAGE_KINDS = (RECOVERY_TIME, "gap")
_NUMBERED_NODE = re.compile(r"\b(control-plane|worker|etcd)-\d+\b")


@dataclass(frozen=True)
class _Period:
    """A period of the run, which forms one group of the table.

    Args:
        title: the group's heading.
        label: a name that is stable across runs, used to match rows with earlier runs.
        start: seconds since the start of the run, for sorting.
    """

    title: str
    label: str
    start: float


_ALL_THE_TIME = _Period(WHOLE_RUN, "", math.inf)


@dataclass(frozen=True)
class _Entry:
    """A row, and the period that it belongs to. `requirement` is None without a limit."""

    period: _Period
    row: LimitRow
    requirement: Requirement | None = None

    @property
    def kind(self) -> str:
        """The kind of the requirement; '' without one."""
        return self.requirement.kind if self.requirement else ""


def list_all_rows(run: Run) -> list[LimitRow]:
    """Return a row for each figure of a drill, also for those that its table leaves out."""
    return [entry.row for entry in _list_entries(run)]


def arrange(run: Run) -> tuple[list[LimitGroup], int]:
    """Return the table, and the number of met requirements that have no row in it.

    Each unmet requirement has a row, here or in a table of its own: only passed rows are dropped.
    Missed limits come first, and then the user's own Services.
    """
    entries = [entry for entry in _list_entries(run) if not _is_shown_elsewhere(run, entry)]
    entries = [entry for entry in entries if not _repeats_another(entry, entries)]
    if not run.recorded.is_users:
        entries = _shorten(run, entries)
    entries += _list_failed_probes(run, entries)
    entries += _list_bare_ending(run, entries)
    shown = [entry.requirement for entry in entries]
    met = [item for item in run.requirements if item.ok and not _has_own_table(run, item)]
    return _group_by_period(entries), sum(item not in shown for item in met)


def _group_by_period(entries: Sequence[_Entry]) -> list[LimitGroup]:
    """Return a group of rows for each period, both in the order of their importance."""
    best_rank: dict[_Period, tuple[int, bool]] = {}
    for entry in entries:
        rank = _rank(entry.row)
        best_rank[entry.period] = min(rank, best_rank.get(entry.period, rank))
    # Sort the rows by rank, and then the groups by their highest-ranked row. Sorting is stable.
    ordered = sorted(entries, key=lambda entry: _rank(entry.row))
    ordered.sort(
        key=lambda entry: (best_rank[entry.period], entry.period.start, entry.period.title)
    )
    groups = []
    for period, period_entries in groupby(ordered, key=lambda entry: entry.period):
        groups.append(LimitGroup(period.title, tuple(entry.row for entry in period_entries)))
    return groups


def _rank(row: LimitRow) -> tuple[int, bool]:
    """Return a row's key for sorting: by its mark, and then the user's own Services first."""
    return _RANKS.get(row.mark, len(_RANKS)), not row.is_user_service


def _list_entries(run: Run) -> list[_Entry]:
    """Return all entries, each with a label that is the same in each run."""
    entries = [
        *_list_expected(run),
        *_list_judged(run),
        *_list_unlimited(run),
        *_list_intended(run),
    ]
    cluster = re.escape(str(run.cluster.get("name", "")))
    cluster_prefix = re.compile(rf"\b{cluster}-(?={_NUMBERED_NODE.pattern}|load-balancer\b)")
    labelled = []
    for entry in entries:
        # The label is a key across runs, which differ in their clusters and in the nodes hit.
        label = _NUMBERED_NODE.sub(r"\1", cluster_prefix.sub("", entry.row.name))
        label += f", {entry.period.label}" if entry.period.label else ""
        labelled.append(replace(entry, row=replace(entry.row, label=label)))
    return labelled


def _list_expected(run: Run) -> Iterator[_Entry]:
    # The wait that has ended the drill has a row as a requirement.
    endings = [item.found for item in run.requirements if item.kind == EXPECTATION]
    judged = [Expectation(item["what"], item["limit"], None) for item in endings if "what" in item]
    for expectation in run.recorded.expectations:
        if expectation not in judged:
            yield _Entry(_ALL_THE_TIME, limit_rows.build_expectation_row(run, expectation))


def _list_bare_ending(run: Run, entries: Sequence[_Entry]) -> list[_Entry]:
    """Return an entry for the error with which a drill has failed, if no requirement tells it."""
    has_missed = any(item.state == "not met" for item in run.requirements)
    has_row = has_missed or any(entry.row.mark == "FAIL" for entry in entries)
    if run.verdict != "failed" or not run.has_stopped_early or has_row:
        return []
    return [_Entry(_ALL_THE_TIME, limit_rows.build_ending_row("FAIL", run.ended))]


def _list_failed_probes(run: Run, entries: Sequence[_Entry]) -> list[_Entry]:
    """Return an entry for each probe that has lost requests, and is in none of `entries`."""
    shown_probes = {entry.row.probe for entry in entries}
    shown_probes |= {
        item.rule.get("lane", "") for item in run.requirements if _has_own_table(run, item)
    }
    failed = []
    for figures in run.figures:
        # A rehearsal's own table has the rows of the user's requests and pods.
        is_rehearsed = run.has_cells and figures.lane.startswith((USER_PROBE_PREFIX, "pods-"))
        if figures.has_failed_requests and figures.lane not in shown_probes and not is_rehearsed:
            row = limit_rows.build_failed_probe_row(run, figures)
            failed.append(_Entry(_ALL_THE_TIME, row))
    return failed


def _list_judged(run: Run) -> Iterator[_Entry]:
    for requirement in run.requirements:
        if _is_in_cell(run, requirement):
            continue
        row = limit_rows.build_requirement_row(run, requirement)
        if row:
            yield _Entry(_find_period(run, requirement, row.probe), row, requirement)


def _list_unlimited(run: Run) -> Iterator[_Entry]:
    """Yield entries for the user's Services that have no limit.

    The drill `measure` sets no limits. For it, also yield API writes and each probe that failed.
    """
    if run.has_cells:  # it has its own table
        return
    for figures in run.figures:
        is_notable = figures.has_failed_requests or figures.lane == "api-write"
        is_result = run.drill == notes.MEASURE_DRILL and is_notable
        is_wanted = is_result or words.is_user_probe(run, figures.lane)
        if is_wanted and _has_no_limit(run, figures):
            period = _describe_sampled_time(run, figures.lane)
            for row in limit_rows.build_unlimited_rows(run, figures):
                yield _Entry(period, row)


def _list_intended(run: Run) -> Iterator[_Entry]:
    """Yield the longest outage of each fault that is meant to cause one.

    The user's Services without a limit get a row for that fault, too.
    """
    covered_faults: set[int] = set()
    for outage in on_purpose.list_intended(run):
        if covered_faults.isdisjoint(outage.faults):
            covered_faults.update(outage.faults)
            period = _describe_faults(run, outage.faults)
            yield _Entry(period, limit_rows.build_intended_row(run, outage))
            for figures in run.figures:
                if words.is_user_probe(run, figures.lane) and _has_no_limit(run, figures):
                    seconds = on_purpose.measure_side_effect(run, figures, outage)
                    yield _Entry(
                        period, limit_rows.build_side_effect_row(run, figures.lane, seconds)
                    )


def _has_no_limit(run: Run, figures: ProbeFigures) -> bool:
    return bool(figures.samples) and not on_purpose.list_limits(run, figures.lane)


def _find_period(run: Run, requirement: Requirement, probe: str) -> _Period:
    """Return the period to which a requirement applies, named after its faults if it has any."""
    if not probe:
        return _ALL_THE_TIME
    between = requirement.rule.get("between")
    if not between:
        return _describe_sampled_time(run, probe)
    start, end = between
    faults = on_purpose.number_faults(run)
    numbers = [number for number, fault in faults.items() if start <= fault.injected < end]
    if requirement.kind == RECOVERY:  # its period begins at the NotReady, while the fault lasts
        numbers = [number for number, fault in faults.items() if _is_in_place(fault, start)]
    if numbers:
        return _describe_faults(run, numbers)
    name = requirement.rule.get("when") or "a part of the run"
    label = "in a part of the run" if name == name_window(start, end) else name
    return _Period(name, label, start)


def _is_in_place(fault: FaultSpan, time: float) -> bool:
    return fault.injected <= time and (fault.healed is None or time < fault.healed)


def _describe_sampled_time(run: Run, probe: str) -> _Period:
    """Return the period in which a probe ran, without the faults injected after it stopped."""
    until = next(figures.until for figures in run.figures if figures.lane == probe) or math.inf
    faults = on_purpose.number_faults(run)
    numbers = [number for number, fault in faults.items() if fault.injected < until]
    if not numbers:
        return _ALL_THE_TIME
    period = _describe_faults(run, numbers)
    return replace(period, title=f"through all of {period.title}") if len(numbers) > 1 else period


def _describe_faults(run: Run, numbers: Sequence[int]) -> _Period:
    """Return the period of some faults, with a title like 'F1: kill node worker-1'."""
    faults = [on_purpose.number_faults(run)[number] for number in numbers]
    first = numbers[0]
    last = numbers[-1]
    is_range = len(numbers) > 2 and last - first + 1 == len(numbers)
    marks = f"F{first} to F{last}" if is_range else ", ".join(f"F{number}" for number in numbers)
    names = list(dict.fromkeys(fault.name for fault in faults))
    descriptions = []
    for name in names:
        same_name = [fault for fault in faults if fault.name == name]
        descriptions.append(_describe_same_faults(run, same_name))
    roles = list(dict.fromkeys(fault.role for fault in faults))
    reason = f" ({roles[0]})" if len(roles) == 1 and roles[0] else ""
    title = f"{marks}: {'; '.join(descriptions)}{reason}"
    return _Period(title, f"fault {first} ({names[0]})", faults[0].injected)


def _describe_same_faults(run: Run, faults: Sequence[FaultSpan]) -> str:
    """Describe faults of one name: 'kill node worker-1 and worker-2', 'kill node [3 nodes]'."""
    name = faults[0].name
    all_targets = []
    for fault in faults:
        all_targets += words.list_fault_targets(run, fault)
    targets = list(dict.fromkeys(all_targets))
    if len(targets) <= _MAX_NAMED_TARGETS:
        return f"{name} {' and '.join(targets)}".strip()
    return f"{name} [{len(targets)} nodes]"


def _is_in_cell(run: Run, requirement: Requirement) -> bool:
    """Return whether a requirement belongs to a cell, and so needs no row beside the cells."""
    return "event" in requirement.rule and (requirement.ok or rehearsal_table.has_cells(run))


def _has_own_table(run: Run, requirement: Requirement) -> bool:
    return bool(
        _is_in_cell(run, requirement)
        or controllers.is_in_table(run, requirement)
        or failovers.find_limited_failover(run, requirement)
    )


def _is_shown_elsewhere(run: Run, entry: _Entry) -> bool:
    return entry.requirement is not None and _has_own_table(run, entry.requirement)


def _repeats_another(entry: _Entry, entries: Sequence[_Entry]) -> bool:
    """Return whether another row describes the same outage, and should be shown instead.

    If a probe has rows for both its outage and its recovery, the worse result is kept, or else the
    recovery. Rows of the user's Services, and of unmet requirements, are always kept.
    """
    if entry.row.is_user_service or entry.row.mark != "PASS" or entry.kind not in _OUTAGE_KINDS:
        return False
    for other in entries:
        is_same_probe = (other.period, other.row.probe) == (entry.period, entry.row.probe)
        if (
            is_same_probe
            and other.kind in _OUTAGE_KINDS
            and _rank_outage(other) < _rank_outage(entry)
        ):
            return True
    return False


def _rank_outage(entry: _Entry) -> tuple[tuple[int, bool], int]:
    return _rank(entry.row), _OUTAGE_KINDS.index(entry.kind)


def _shorten(run: Run, entries: Sequence[_Entry]) -> list[_Entry]:
    """Drop passed rows until the table fits, those furthest from their limit first.

    Rows of the user's Services are never dropped, and do not count toward the size. Nor is the last
    row of a probe that has lost requests.
    """
    failed_probes = {figures.lane for figures in run.figures if figures.has_failed_requests}
    kept = list(entries)
    dispensable = [
        entry for entry in kept if entry.row.mark == "PASS" and not entry.row.is_user_service
    ]
    for entry in sorted(dispensable, key=lambda entry: entry.row.share_used):
        drill_rows = [other for other in kept if not other.row.is_user_service]
        titles = {other.period for other in drill_rows}
        if len(drill_rows) + len(titles) <= _MAX_LINES:
            break
        is_last = sum(other.row.probe == entry.row.probe for other in kept) == 1
        if not (is_last and entry.row.probe in failed_probes):
            kept.remove(entry)
    return kept


def list_judged_figures(run: Run) -> dict[str, float]:
    """Return seconds, keyed by labels that are stable across runs. Duplicates keep the worst.

    A drill has a row in its table of limits for each such figure. A rehearsal has a cell instead.
    """
    # Take only results with a definite verdict.
    figures = [
        (f"{cell.service}: longest outage, {cell.event}", cell.downtime)
        for cell in run.table.cells
        if cell.requests and cell.state in ("ok", "failed", "known")
    ]
    for row in list_all_rows(run):
        if row.figure and row.mark in ("PASS", "FAIL"):
            figures.append((row.label, row.figure.value))
    worst: dict[str, float] = {}
    for label, seconds in figures:
        rounded = round(seconds, 2) if math.isfinite(seconds) else seconds
        worst[label] = max(rounded, worst.get(label, 0))
    # An infinite figure, such as a recovery that never came, cannot be plotted.
    return {label: seconds for label, seconds in worst.items() if math.isfinite(seconds)}

"""Arrange the limits of a run in one table, by fault. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from kubedrill.judge.findings import controllers, failovers
from kubedrill.judge.limits import RECOVERY_TIME
from kubedrill.judge.words import notes
from kubedrill.judge.words import requirement_sentences as words
from kubedrill.report.summary import limit_rows, on_purpose
from kubedrill.report.summary.model import LimitGroup, LimitRow
from kubedrill.results.run import FaultSpan, Requirement, Run

WHOLE_RUN = "the whole run"
# Titles and rows that a table should have at most, so that a summary fits 15 lines.
_MOST_LINES = 10
# A title names so many nodes, and counts more.
_MOST_TARGETS = 2
# Rows with these marks come first.
_RANKS = {"FAIL": 0, "undecided": 1}
# The kinds of requirements that limit an outage. Of two equal results, the first kind is shown.
_OUTAGE_KINDS = (RECOVERY_TIME, "gap")
_NUMBERED_NODE = re.compile(r"\b(control-plane|worker|etcd)-\d+\b")


@dataclass(frozen=True)
class _Part:
    """A part of the run. `label` is the same in each run, and `start` orders the parts."""

    title: str
    label: str
    start: float


@dataclass(frozen=True)
class _Entry:
    """A row with its place. `requirement` is None if no limit applies."""

    part: _Part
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

    Missed limits come first, and then the user's own Services.
    """
    entries = [entry for entry in _list_entries(run) if not _is_shown_elsewhere(run, entry)]
    entries = [entry for entry in entries if not _repeats_another(entry, entries)]
    entries = _shorten(entries)

    best_rank: dict[_Part, tuple[int, bool]] = {}
    for entry in entries:
        rank = _rank(entry.row)
        best_rank[entry.part] = min(rank, best_rank.get(entry.part, rank))
    # Order the rows within each part, and then the parts.
    entries.sort(key=lambda entry: _rank(entry.row))
    entries.sort(key=lambda entry: (best_rank[entry.part], entry.part.start, entry.part.title))
    groups = []
    for part, part_entries in groupby(entries, key=lambda entry: entry.part):
        groups.append(LimitGroup(part.title, tuple(entry.row for entry in part_entries)))

    shown = [entry.requirement for entry in entries]
    met = [item for item in run.requirements if item.ok and not _has_own_table(run, item)]
    return groups, sum(item not in shown for item in met)


def _rank(row: LimitRow) -> tuple[int, bool]:
    """Return a row's key for sorting: by its mark, and then the user's own Services first."""
    return _RANKS.get(row.mark, len(_RANKS)), not row.is_users


def _list_entries(run: Run) -> list[_Entry]:
    """Return all entries, each with a label that is the same in each run."""
    entries = [*_list_judged(run), *_list_unlimited(run), *_list_intended(run)]
    labelled = []
    for entry in entries:
        label = _NUMBERED_NODE.sub(r"\1", words.shorten_nodes(run, entry.row.name))
        label += f", {entry.part.label}" if entry.part.label else ""
        labelled.append(replace(entry, row=replace(entry.row, label=label)))
    return labelled


def _list_judged(run: Run) -> Iterator[_Entry]:
    for requirement in run.requirements:
        if "event" in requirement.rule:  # a cell of a rehearsal
            continue
        if row := limit_rows.of_requirement(run, requirement):
            yield _Entry(_find_part(run, requirement, row.probe), row, requirement)


def _list_unlimited(run: Run) -> Iterator[_Entry]:
    """Yield the user's Services without a limit.

    In a run of `measure`, also yield each probe that failed.
    """
    if run.cells:
        return
    for figures in run.figures:
        is_result = run.drill == notes.MEASURE and (figures.bad or figures.lane == "api-write")
        is_wanted = is_result or words.is_users(run, figures.lane)
        if is_wanted and figures.samples and not on_purpose.list_limits(run, figures.lane):
            part = _describe_sampled_time(run, figures.lane)
            for row in limit_rows.of_unlimited_probe(run, figures):
                yield _Entry(part, row)


def _list_intended(run: Run) -> Iterator[_Entry]:
    """Yield the longest outage of each fault that is meant to cause one."""
    covered_faults: set[int] = set()
    for outage in on_purpose.list_intended(run):
        if covered_faults.isdisjoint(outage.faults):
            covered_faults.update(outage.faults)
            row = limit_rows.of_intended_outage(run, outage)
            yield _Entry(_describe_faults(run, outage.faults), row)


def _find_part(run: Run, requirement: Requirement, probe: str) -> _Part:
    if not probe:
        return _Part(WHOLE_RUN, "", math.inf)
    between = requirement.rule.get("between")
    if not between:
        return _describe_sampled_time(run, probe)
    start, end = between
    faults = on_purpose.number_faults(run)
    numbers = [number for number, fault in faults.items() if start <= fault.injected < end]
    if numbers:
        return _describe_faults(run, numbers)
    name = requirement.rule.get("when") or "a part of the run"
    label = re.sub(r"from \d+ s to \d+ s of", "in a part of", name)
    return _Part(name, label, start)


def _describe_sampled_time(run: Run, probe: str) -> _Part:
    """Return the part for all requests of a probe. A drill may go on after sampling has ended."""
    until = next(figures.until for figures in run.figures if figures.lane == probe) or math.inf
    faults = on_purpose.number_faults(run)
    numbers = [number for number, fault in faults.items() if fault.injected < until]
    if not numbers:
        return _Part(WHOLE_RUN, "", math.inf)
    part = _describe_faults(run, numbers)
    return replace(part, title=f"through all of {part.title}") if len(numbers) > 1 else part


def _describe_faults(run: Run, numbers: Sequence[int]) -> _Part:
    """Return a part such as 'F1: kill node control-plane-1 (etcd leader)'."""
    faults = [on_purpose.number_faults(run)[number] for number in numbers]
    first = numbers[0]
    last = numbers[-1]
    is_range = len(numbers) > 2 and last - first + 1 == len(numbers)
    marks = f"F{first} to F{last}" if is_range else ", ".join(f"F{number}" for number in numbers)
    names = list(dict.fromkeys(fault.name for fault in faults))
    acts = []
    for name in names:
        like_faults = [fault for fault in faults if fault.name == name]
        acts.append(_describe_like_faults(like_faults))
    roles = list(dict.fromkeys(fault.role for fault in faults))
    reason = f" ({roles[0]})" if len(roles) == 1 and roles[0] else ""
    title = words.shorten_nodes(run, f"{marks}: {'; '.join(acts)}{reason}")
    return _Part(title, f"fault {first} ({names[0]})", faults[0].injected)


def _describe_like_faults(faults: Sequence[FaultSpan]) -> str:
    """Describe faults of the same name: 'kill node worker-1 and worker-2', or 'kill 3 nodes'."""
    name = faults[0].name
    all_targets = []
    for fault in faults:
        all_targets += fault.target.split(", ")
    targets = list(dict.fromkeys(all_targets))
    if len(targets) <= _MOST_TARGETS:
        return f"{name} {' and '.join(targets)}".strip()
    if name.endswith(" node"):
        return f"{name.removesuffix(' node')} {len(targets)} nodes"
    return f"{name.removesuffix(' on')} on {len(targets)} nodes"


def _has_own_table(run: Run, requirement: Requirement) -> bool:
    is_of_cell = "event" in requirement.rule
    return bool(is_of_cell or controllers.read([requirement]) or failovers.find(run, requirement))


def _is_shown_elsewhere(run: Run, entry: _Entry) -> bool:
    return entry.requirement is not None and _has_own_table(run, entry.requirement)


def _repeats_another(entry: _Entry, entries: Sequence[_Entry]) -> bool:
    """Return whether another row tells of the same outage.

    Of a probe's outage and its recovery, the worse result stays, or else the recovery. All limits
    that the user has set stay.
    """
    if entry.row.is_users or entry.kind not in _OUTAGE_KINDS:
        return False
    for other in entries:
        is_same_probe = (other.part, other.row.probe) == (entry.part, entry.row.probe)
        if (
            is_same_probe
            and other.kind in _OUTAGE_KINDS
            and _rank_outage(other) < _rank_outage(entry)
        ):
            return True
    return False


def _rank_outage(entry: _Entry) -> tuple[tuple[int, bool], int]:
    return _rank(entry.row), _OUTAGE_KINDS.index(entry.kind)


def _shorten(entries: Sequence[_Entry]) -> list[_Entry]:
    """Drop the drill's own met limits, those furthest from failing first, until the table fits."""
    kept = list(entries)
    dispensable = [entry for entry in kept if entry.row.mark == "PASS" and not entry.row.is_users]
    for entry in sorted(dispensable, key=lambda entry: entry.row.share_used):
        drill_rows = [other for other in kept if not other.row.is_users]
        titles = {other.part for other in drill_rows}
        if len(drill_rows) + len(titles) <= _MOST_LINES:
            break
        kept.remove(entry)
    return kept

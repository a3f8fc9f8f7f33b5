"""Judge each cell of a rehearsal's table. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.checkup.findings import Disruption
from kubedrill.rehearsal.event_kinds import EventKind, Nature
from kubedrill.rehearsal.evidence import RECOVERY_SECONDS, EventPart, Evidence, PlayedEvent, RowKind
from kubedrill.rehearsal.judge import causes, limits, rulings
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.results.run import Cell, CellState, Requirement
from kubedrill.scenario.request_rules import FAILURES

# Rows that are checks, and no Services.
VERIFY = "--verify"
COMPLETES = "the event ends"
# The key in `Requirement.rule` that ties a requirement to an event.
_EVENT = "event"


@dataclass(frozen=True)
class Table:
    """The cells of a run, and the requirements behind them."""

    cells: tuple[Cell, ...]
    requirements: tuple[Requirement, ...]


def judge_table(rows: Sequence[MeasuredRow], record: Evidence) -> Table:
    """Return the cells of each event: one for each row, then those of the checks."""
    judge = _Judge(rows, record)
    cells = []
    for event in record.played.events:
        for measured in rows:
            cell = judge.row_cell(measured, event)
            cells.append(replace(cell, request=measured.row.request))
        states = {cell.state for cell in cells if cell.event == event.kind.name}
        cells += judge.check_cells(event, is_measured=not states <= {"not measured", "not hit"})
    return Table(tuple(cells), tuple(judge.requirements))


def is_of_a_cell(requirement: Requirement) -> bool:
    """Return whether `judge_table` made a requirement, and not a drill."""
    return _EVENT in requirement.rule


class _Judge:
    """Makes cells, and collects their requirements."""

    def __init__(self, rows: Sequence[MeasuredRow], record: Evidence) -> None:
        self._rows = rows
        self._record = record
        self.requirements: list[Requirement] = []

    def row_cell(self, measured: MeasuredRow, event: PlayedEvent) -> Cell:
        """Return what the clients of a row saw during an event, judged and explained."""
        if event.parts is None:
            return Cell(measured.row.name, event.kind.name, "not played")
        if measured.row.kind is RowKind.SLOW:
            return self._slow_cell(measured, event.kind, event.parts)
        new = self._probe_cell(measured, event)
        # A fault of another Service ends none of a row's own connections.
        if measured.kept is None or event.kind.nature is Nature.DEPENDENCY:
            return new
        kept = self._probe_cell(measured.kept, event)
        worse = new
        if _harm(kept) > _harm(new):
            worse = kept
            if kept.failed and not new.failed and kept.state in ("failed", "known"):
                notes = [note for note in kept.notes if note != causes.UNKNOWN]
                worse = replace(kept, notes=(causes.ONLY_KEPT, *notes))
        return replace(worse, kept_requests=kept.requests, kept_failed=kept.failed)

    def _slow_cell(
        self, measured: MeasuredRow, event: EventKind, parts: Sequence[EventPart]
    ) -> Cell:
        """Return whether a planned event has cut off requests, also those that were open before."""
        row = measured.row.name
        if event.nature is not Nature.PLANNED:
            return Cell(row, event.name, "not measured", notes=(causes.ONLY_PLANNED,))
        if not parts:
            return Cell(row, event.name, "not hit")
        window = (parts[0].start - measured.usual_latency, parts[-1].end)
        cell = replace(measured.cell(event.name, [window]), downtime=0, at_least=0, at_most=0)
        if not cell.failed and not any(row in part.hit for part in parts):
            return replace(cell, state="not hit")
        share = self._record.limits.wanted(row, event).get(FAILURES, 0)
        allowed = self._record.limits.allowed(row, event, FAILURES, share)
        requirement = rulings.require_survival(
            measured, allowed, rulings.Period(event.name, window)
        )
        self._add(requirement, event)
        missed = (FAILURES,) if limits.exceeds(cell, FAILURES, share) else ()
        return replace(
            cell,
            state=_state([requirement], missed),
            missed=missed,
            notes=(causes.describe_cut_off(measured),) if missed else (),
            allowed=limits.describe({FAILURES: share} if share else {limits.DOWNTIME: 0}, 0),
        )

    def _probe_cell(self, measured: MeasuredRow, event: PlayedEvent) -> Cell:
        row = measured.row.name
        parts = _parts_for(row, event)
        cell = measured.cell(event.kind.name, [part.window for part in parts])
        is_shallow = measured.row.kind in (RowKind.HEALTH, RowKind.CONNECTION)
        is_dependency = event.kind.nature is Nature.DEPENDENCY
        if not cell.failed and not any(row in part.hit for part in parts):
            services = {
                item.row.service for item in self._rows if item.row.kind is not RowKind.PODS
            }
            if is_shallow and is_dependency and len(services) > 1:
                return replace(cell, state="not measured", notes=(causes.SHALLOW,))
            return replace(cell, state="not hit")

        sufferings = causes.find_sufferings(measured, parts)
        before = len(self.requirements)
        cell = self._hold_against_limits(cell, measured, event.kind, parts)
        if cell.state == "ok" and is_shallow and is_dependency and not sufferings:
            del self.requirements[before:]  # they were met, but show nothing
            return replace(cell, state="not measured", notes=(causes.SHALLOW,))
        is_bad = cell.state in ("failed", "undecided", "known") and cell.failed > 0
        if sufferings and cell.state == "ok":
            cell = replace(cell, state="suffers")
        notes = [*cell.notes, *(suffering.note for suffering in sufferings)]
        advice = []
        if is_bad:
            advice = causes.cite(self._record.advice, measured.row, event.kind.disruption)
        evidence = [part.evidence[row] for part in parts if is_bad and row in part.evidence]
        notes += evidence
        notes += [item.text for item in advice]
        notes += causes.describe_defaults(measured, parts)
        share, seconds = causes.measure_crash(measured, parts)
        if share and cell.state == "ok":
            notes.append(causes.UNAVOIDABLE)
        if is_bad and not is_dependency:
            needed = self._failed_dependencies(measured, event)
            notes[:0] = [f"it needs {service}, whose requests failed, too" for service in needed]
            if not (advice or needed or evidence):
                notes.append(causes.UNKNOWN)
        rules = dict.fromkeys(item.rule for item in advice)
        cell = replace(cell, crash_share=share, crash_seconds=seconds)
        return replace(cell, rules=tuple(rules), notes=tuple(notes))

    def _hold_against_limits(
        self, cell: Cell, measured: MeasuredRow, event: EventKind, parts: Sequence[EventPart]
    ) -> Cell:
        """Return a cell with its state, its missed limits, and the reasons of undecided ones."""
        wanted = self._find_limits(measured, event, parts)
        judged = []
        missed = []
        for kind, limit in wanted.items():
            of_kind, is_known = self._hold_against(kind, limit, cell, measured, event, parts)
            judged += of_kind
            if is_known or any(requirement.state == "not met" for requirement in of_kind):
                missed.append(kind)
        for requirement in judged:
            self._add(requirement, event)

        state = _state(judged, missed)
        # A few failed requests beside a failing dependency are judged: they blame nobody.
        failures_are_judged = limits.judges_failures(wanted) or event.nature is Nature.DEPENDENCY
        if state == "ok" and cell.failed and not failures_are_judged:
            state = "no limit"
        undecided = [requirement for requirement in judged if requirement.state == "undecided"]
        notes = tuple(_why_undecided(requirement) for requirement in undecided)
        allowed = limits.describe(wanted, RECOVERY_SECONDS)
        return replace(cell, state=state, missed=tuple(missed), notes=notes, allowed=allowed)

    def _find_limits(
        self, measured: MeasuredRow, event: EventKind, parts: Sequence[EventPart]
    ) -> dict[str, float]:
        row = measured.row
        # Whether anybody notices a workload without a Service, only its user knows.
        wanted = self._record.limits.wanted(row.name, event, defaults=row.kind is not RowKind.PODS)
        by_chance = rulings.fails_by_chance(row.name, event, parts)
        if by_chance and limits.RECOVERY in wanted:
            # One client that waits for a dead pod is no outage of the Service.
            is_client = row.kind is RowKind.CLIENT
            if is_client or rulings.is_bad_luck(measured, parts, wanted[limits.DOWNTIME]):
                del wanted[limits.DOWNTIME]
        return wanted

    def _hold_against(
        self,
        kind: str,
        limit: float,
        cell: Cell,
        measured: MeasuredRow,
        event: EventKind,
        parts: Sequence[EventPart],
    ) -> tuple[list[Requirement], bool]:
        """Return the requirements of one limit, and whether only the baseline lets it pass."""
        row = measured.row.name
        conditions = self._record.played.conditions
        allowed = limit
        if kind != limits.RECOVERY:
            allowed = self._record.limits.allowed(row, event, kind, limit)
        judged = []
        for period in rulings.periods(row, event, parts, kind, conditions.slowdown):
            judged.append(rulings.require(measured, kind, allowed, period, conditions))
        are_met = all(requirement.state == "met" for requirement in judged)
        if kind == limits.RECOVERY and self._record.limits.excuses_no_recovery(row, event):
            return [], not are_met
        return judged, are_met and allowed > limit and limits.exceeds(cell, kind, limit)

    def _failed_dependencies(self, measured: MeasuredRow, event: PlayedEvent) -> list[str]:
        """Return the Services that a row needs, and whose own requests failed during an event."""
        needed = []
        for played in self._record.played.events:
            sufferings = causes.find_sufferings(measured, _parts_for(measured.row.name, played))
            needed += [suffering.dependency.service for suffering in sufferings if suffering.needs]
        windows = [part.window for part in event.parts or ()]
        failing = [row.row.service for row in self._rows if row.cell("", windows).failed]
        return [service for service in needed if service in failing]

    def check_cells(self, event: PlayedEvent, *, is_measured: bool) -> list[Cell]:
        """Return a cell for an event that did not end, and one for `--verify`."""
        cells = []
        if event.problem:
            cells.append(self._check(COMPLETES, event.kind, COMPLETES, event.problem))
        elif is_measured and any(part.hit for part in event.parts or ()):
            self._check(COMPLETES, event.kind, COMPLETES, "")
        if event.verify_problem is not None:
            cells.append(self._check(VERIFY, event.kind, f"{VERIFY} passes", event.verify_problem))
        return cells

    def _check(self, row: str, event: EventKind, text: str, problem: str) -> Cell:
        """Require that a check had no problem, unless it had one in the baseline too."""
        known = self._record.limits.excuses_check(row, event)
        passes = known or not problem
        self._add(Requirement(f"{event.name}: {text}", problem or "yes", passes), event)
        if not problem:
            return Cell(row, event.name, "ok")
        state: CellState = "known" if known else "failed"
        notes = (problem, *self._explain_check(row, event))
        return Cell(row, event.name, state, missed=(limits.CHECK,), notes=notes)

    def _explain_check(self, row: str, event: EventKind) -> list[str]:
        """Return the findings that may explain why a check failed."""
        advice = self._record.advice
        if event.disruption is Disruption.RELEASE:
            return [item.text for item in causes.cite_release(advice)]
        if row != COMPLETES or event.disruption is not Disruption.DRAIN:
            return []
        return [item.text for item in advice if Disruption.BLOCKED_DRAIN in item.explains]

    def _add(self, requirement: Requirement, event: EventKind) -> None:
        rule = {**requirement.rule, _EVENT: event.name}
        self.requirements.append(replace(requirement, rule=rule))


def _parts_for(row: str, event: PlayedEvent) -> list[EventPart]:
    """Return the parts of an event that count for a row: all but the faults of its own pods."""
    return [part for part in event.parts or () if part.dependency is None or row in part.hit]


def _harm(cell: Cell) -> tuple[int, bool]:
    """Return a key by which a worse cell sorts after a better one."""
    states = ("no limit", "known", "undecided", "failed")
    return states.index(cell.state) if cell.state in states else -1, cell.failed > 0


def _state(judged: Sequence[Requirement], missed: Sequence[str]) -> CellState:
    states = {requirement.state for requirement in judged}
    if "not met" in states:
        return "failed"
    if "undecided" in states:
        return "undecided"
    return "known" if missed else "ok"


def _why_undecided(requirement: Requirement) -> str:
    inherited = re.search(r"an outage from before went on for (\S+) s", requirement.measured)
    if inherited:
        back = f"came back {float(inherited[1]):.1f} s later"
        return f"it was already down when this event began, and {back}; fix the earlier event first"
    if requirement.excuse:
        return f"{requirement.measured}; {requirement.excuse}"
    return requirement.measured

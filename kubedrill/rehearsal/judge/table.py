"""Make the cells of a rehearsal's table. Pure.

Each cell has some claims, such as a limit on its requests. Its state is that of its worst claim,
and nothing takes a claim away. Causes are added afterwards, and never change a state.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.checkup.findings import Disruption
from kubedrill.judge import failures, recoveries
from kubedrill.judge.limits import Doubt
from kubedrill.judge.load import HostLoad
from kubedrill.judge.outages import measure_longest, percentile
from kubedrill.judge.requirements import excused, with_excuse
from kubedrill.judge.words import cell_sentences, limit_words
from kubedrill.judge.words.cell_sentences import CHECK, COMPLETES, CONTAINERS, FAILURES, VERIFY
from kubedrill.rehearsal.event_kinds import EventCategory
from kubedrill.rehearsal.evidence import EventFailure, Evidence, PlayedEvent, RowKind
from kubedrill.rehearsal.judge import causes, containers, crashes, dependencies, limits, wording
from kubedrill.rehearsal.judge.measured_row import MeasuredRow, count_failures
from kubedrill.rehearsal.judge.row_judge import RowJudge
from kubedrill.results.run import Cell, CellState, Requirement, Sample

# Seconds at the end of an event whose requests show why it did not complete.
_LAST = 5


@dataclass(frozen=True)
class Claim:
    """One thing that must be true of a cell.

    Args:
        kind: that of its limit.
        is_known: whether it is met only because the baseline has missed it, too.
    """

    kind: str
    requirement: Requirement
    is_known: bool = False


@dataclass(frozen=True)
class JudgedCell:
    """A cell, with the claims that gave it its state.

    Args:
        is_tested: whether a fault has reached a row that could notice it.
    """

    cell: Cell
    claims: Sequence[Claim] = ()
    is_tested: bool = False


def judge_table(rows: Sequence[MeasuredRow], evidence: Evidence) -> list[JudgedCell]:
    """Return the cells of each event: one for each row, then those of the checks."""
    load = evidence.played.conditions.read_load()
    judged = []
    for event in evidence.played.events:
        judge = _EventJudge(event, rows, evidence, load)
        judged += [judge.judge_row(measured) for measured in rows]
        judged += [*judge.judge_missing_rows(), *judge.judge_checks()]
    return judged


def is_of_a_cell(requirement: Requirement) -> bool:
    """Return whether `judge_table` made a requirement, and not a drill."""
    return wording.EVENT in requirement.rule


def _decide(cell: Cell, claims: Sequence[Claim]) -> JudgedCell:
    """Give a cell the state of its worst claim. It keeps its own if all are met."""
    missed = [claim.kind for claim in claims if claim.requirement.state == "not met"]
    doubts = [claim.requirement.excuse for claim in claims if claim.requirement.undecided]
    known = [claim.kind for claim in claims if claim.is_known]
    state = cell.state
    if missed:
        state = "failed"
    elif doubts:
        state = "undecided"
    elif known:
        state = "known"
    doubt = doubts[0] if state == "undecided" else ""
    kinds = tuple(dict.fromkeys([*missed, *known]))
    return JudgedCell(replace(cell, state=state, missed=kinds, doubt=doubt), claims)


class _EventJudge:
    """Makes the cells of one event."""

    def __init__(
        self, event: PlayedEvent, rows: Sequence[MeasuredRow], evidence: Evidence, load: HostLoad
    ) -> None:
        self._event = event
        self._kind = event.kind
        self._rows = rows
        self._evidence = evidence
        self._limits = evidence.limits
        self._conditions = evidence.played.conditions
        self._load = load

    def judge_row(self, measured: MeasuredRow) -> JudgedCell:
        """Return what the clients and the pods of a row went through, judged and explained."""
        row = measured.row
        cell = Cell(row.name, self._kind.name, "ok", request=row.request, kind=row.kind.value)
        if self._event.parts is None:
            why = tuple(filter(None, [self._event.problem]))
            return JudgedCell(replace(cell, state="not played", notes=why, causes=why))
        if row.kind is RowKind.SLOW and self._kind.nature is not EventCategory.PLANNED:
            return self._leave_unmeasured(cell, wording.ONLY_PLANNED)

        row_judge = self._get_row_judge(measured)
        parts = dependencies.list_parts_for(row.name, self._event)
        windows = [span.window for span in row_judge.list_windows(FAILURES)]
        requests = measured.sent_in(*windows)
        cell = _add_figures(cell, measured, row_judge, windows)
        failed = containers.list_failed(measured.pods, self._event)
        is_hit = any(row.name in part.hit for part in parts)
        if self._shows_no_dependency(measured, cell, is_hit=is_hit):
            return self._leave_unmeasured(_add_warnings(cell, failed), wording.SHALLOW)
        if not (is_hit or cell.failed or failed):
            return self._judge_spared(cell, measured, row_judge)

        wanted = self._list_limits(measured)
        claims = list(self._claim_requests(measured, row_judge, wanted))
        if not requests and row.kind is not RowKind.PODS and not claims:
            claims.append(self._claim(FAILURES, row.name, "it is measured", "no", Doubt.FEW))
        if self._judges_containers(measured):
            wanted = {**wanted, CONTAINERS: 0}
            claims += self._claim_containers(measured, failed)
        allowed = cell_sentences.describe_limits(wanted)
        cell = replace(cell, limits=wanted, allowed=allowed)
        judged = _decide(replace(cell, state=self._name_harm(measured, cell)), claims)
        cell = self._explain(judged.cell, measured, row_judge, requests)
        is_blind = row.is_shallow and self._kind.nature is EventCategory.DEPENDENCY
        return JudgedCell(cell, claims, is_tested=is_hit and not is_blind)

    def _get_row_judge(self, measured: MeasuredRow) -> RowJudge:
        name = measured.row.name
        parts = dependencies.list_parts_for(name, self._event)
        before = limits.find_baseline(self._limits, name, self._kind)
        return RowJudge(measured, self._event, parts, self._conditions, self._load, before)

    def _judges_containers(self, measured: MeasuredRow) -> bool:
        """A drill may kill containers on purpose."""
        return measured.row.kind is RowKind.PODS and self._kind.nature is not EventCategory.DRILL

    def _list_limits(self, measured: MeasuredRow) -> dict[str, float]:
        if measured.row.kind is RowKind.SLOW:
            return {FAILURES: 0} | limits.list_users(self._limits, measured.row.name, self._kind)
        return limits.list_wanted(self._limits, measured.row, self._kind)

    def _shows_no_dependency(self, measured: MeasuredRow, cell: Cell, *, is_hit: bool) -> bool:
        if (
            self._kind.nature is not EventCategory.DEPENDENCY
            or not measured.row.is_shallow
            or cell.failed
        ):
            return False
        services = {item.row.service for item in self._rows if item.row.kind is not RowKind.PODS}
        suffers = dependencies.find_sufferings(measured, self._event)
        return (is_hit or len(services) > 1) and not suffers

    def _leave_unmeasured(self, cell: Cell, why: str) -> JudgedCell:
        claims = []
        if limits.list_given(self._limits, cell.service, self._kind.name):
            claims.append(self._claim_measured(cell.service))
        return _decide(replace(cell, state="not measured", notes=(why, *cell.notes)), claims)

    def _judge_spared(self, cell: Cell, measured: MeasuredRow, row_judge: RowJudge) -> JudgedCell:
        """A fault may harm a row that it does not hit, so the row must have been watched."""
        claims = list(self._claim_requests(measured, row_judge, self._list_limits(measured)))
        if self._judges_containers(measured):
            claims += self._claim_containers(measured, ())
        open_claims = [claim for claim in claims if not claim.requirement.ok]
        return _decide(replace(cell, state="not hit"), open_claims)

    def _name_harm(self, measured: MeasuredRow, cell: Cell) -> CellState:
        """Return the state of a cell whose claims are all met."""
        if dependencies.find_sufferings(measured, self._event):
            return "suffers"
        # A few failed requests beside a failing dependency are judged: they blame nobody.
        is_judged = (
            limits.judges_failures(cell.limits) or self._kind.nature is EventCategory.DEPENDENCY
        )
        return "no limit" if cell.failed and not is_judged else "ok"

    def _claim_requests(
        self, measured: MeasuredRow, row_judge: RowJudge, wanted: dict[str, float]
    ) -> Iterator[Claim]:
        row = measured.row
        users = limits.list_users(self._limits, row.name, self._kind)
        for kind, limit in wanted.items():
            for result in row_judge.judge(kind, limit, is_default=kind not in users):
                requirement = wording.as_requirement(result, row, self._kind.name, self._conditions)
                yield Claim(kind, requirement, result.is_known)

    def _claim_containers(
        self, measured: MeasuredRow, failed: Sequence[containers.FailedContainer]
    ) -> Iterator[Claim]:
        """Nothing else shows whether a workload without requests has lost work."""
        name = measured.row.name
        before = limits.find_baseline(self._limits, name, self._kind)
        start, end = self._event.window
        is_unwatched = any(since < end and start < to for since, to in self._conditions.unwatched)
        for failure in (failures.KILLED, failures.CRASHED):
            if (failure, name) in self._limits.accepted:
                continue
            count = sum(item.end.failure == failure for item in failed)
            is_known = bool(before and CONTAINERS in before.missed and failure in before.failures)
            doubt = Doubt.SLOW_NODES if count and self._conditions.slowdown > 1 else None
            if not count and is_unwatched:
                doubt = Doubt.UNWATCHED
            elif not count and failure == failures.KILLED:
                is_unseen = containers.has_unseen_end(measured.pods, self._event)
                doubt = Doubt.STOPPING if is_unseen else None
            saw = failures.describe({failure: count}) if count else ""
            wanted = f"no container is {failure}" if failure == failures.KILLED else "none crashes"
            yield self._claim(CONTAINERS, name, wanted, saw, doubt, is_known=is_known)

    def _claim_measured(self, name: str) -> Claim:
        return self._claim(CHECK, name, "it is measured", "no", Doubt.NOT_MEASURED)

    def _claim(
        self,
        kind: str,
        subject: str,
        wanted: str,
        problem: str,
        doubt: Doubt | None = None,
        *,
        is_known: bool = False,
    ) -> Claim:
        """Return a claim that is met if there is neither a problem nor a doubt."""
        text = f"{subject}: {wanted} ({self._kind.name})"
        rule = {wording.EVENT: self._kind.name}
        requirement = Requirement(text, problem or "yes", is_known or not (problem or doubt), rule)
        if doubt is Doubt.BUSY:
            requirement = with_excuse(requirement, self._load.blame([self._event.window]))
        elif doubt and not is_known:
            requirement = excused(requirement, limit_words.describe_doubt(doubt))
        return Claim(kind, requirement, is_known and bool(problem))

    def _explain(
        self, cell: Cell, measured: MeasuredRow, row_judge: RowJudge, requests: Sequence[Sample]
    ) -> Cell:
        parts = dependencies.list_parts_for(cell.service, self._event)
        failed = [request for request in requests if request.outcome != "ok"]
        ended = containers.list_failed(measured.pods, self._event)
        remarks = [item.note for item in dependencies.find_sufferings(measured, self._event)]
        is_bad = cell.state in ("failed", "undecided", "known")
        found = causes.Explanation()
        if is_bad and failed and self._kind.nature is EventCategory.DEPENDENCY:
            found = causes.Explanation(tuple(remarks))
        elif is_bad and failed and cell.missed != (CONTAINERS,):
            found = causes.explain(measured, self._event, failed, self._rows, self._evidence)
        if CONTAINERS in cell.missed:
            counts = Counter(item.end.failure for item in ended)
            cell = replace(cell, failures={**cell.failures, **counts})
            found = replace(found, causes=(*containers.describe(ended), *found.causes))
            flags = " ".join(f"--accept {failure}:{measured.row.service}" for failure in counts)
            remarks.append(f"if that loses no work, add {flags}")
        all_causes = tuple(dict.fromkeys(found.causes))
        share, seconds = crashes.measure_loss(measured, parts)
        notes = [failures.describe(cell.failures) if is_bad else "", cell.doubt]
        notes += [*all_causes, *remarks]
        notes += crashes.describe_defaults(cell.service, row_judge.list_outages(), parts)
        if share and cell.state == "ok":
            notes.append(crashes.UNAVOIDABLE)
        cell = replace(cell, causes=all_causes, rules=found.rules)
        cell = replace(cell, crash_share=share, crash_seconds=seconds)
        return _add_warnings(replace(cell, notes=tuple(dict.fromkeys(filter(None, notes)))), ended)

    def judge_missing_rows(self) -> Iterator[JudgedCell]:
        """Yield a cell for each limit whose row was planned, but could not be measured."""
        present = {"", *(measured.row.name for measured in self._rows)}
        for name in dict.fromkeys(limit.row for limit in self._limits.given):
            if name not in present and limits.list_users(self._limits, name, self._kind):
                judged = _decide(Cell(name, self._kind.name, "ok"), [self._claim_measured(name)])
                yield replace(judged, cell=replace(judged.cell, notes=(judged.cell.doubt,)))

    def judge_checks(self) -> Iterator[JudgedCell]:
        """Yield a cell for an event that did not complete, and one for `--verify`."""
        event = self._event
        advice = self._evidence.advice
        if event.problem and event.parts is not None:
            found = [*self._describe_last_failures(), *causes.explain_event_failure(event, advice)]
            harms = event.harms
            if event.setback is EventFailure.STILL_FAILING:
                harms = tuple(f"{row}: requests fail" for row in event.failing_rows)
            doubt = self._doubt_event_failure()
            yield self._check(COMPLETES, event.problem, event.setback, found, doubt, harms)
        if event.verify_problem is not None:
            found = []
            if event.verify_problem and self._kind.disruption is Disruption.RELEASE:
                found = [item.text for item in causes.list_release_advice(advice)]
            yield self._check(VERIFY, event.verify_problem, event.verify_failure, found, None)

    def _check(
        self,
        row: str,
        problem: str,
        kind: str,
        found: Sequence[str],
        doubt: Doubt | None,
        harms: tuple[str, ...] = (),
    ) -> JudgedCell:
        is_known = limits.excuses_check(self._limits, row, self._kind, kind, harms)
        claim = self._claim(CHECK, row, "it passes", problem, doubt, is_known=is_known)
        judged = _decide(Cell(row, self._kind.name, "ok", kind=CHECK), [claim])
        if not problem:
            return judged
        notes = tuple(filter(None, [problem, judged.cell.doubt, *found]))
        cell = replace(judged.cell, problem=str(kind), notes=notes, causes=notes, harms=harms)
        return replace(judged, cell=cell)

    def _list_last_failures(self) -> Iterator[tuple[MeasuredRow, list[Sample]]]:
        start, end = self._event.window
        for measured in self._rows:
            if measured.row.name in self._event.failing_rows:
                requests = measured.sent_in((max(start, end - _LAST), end))
                yield measured, [request for request in requests if request.outcome != "ok"]

    def _describe_last_failures(self) -> Iterator[str]:
        for measured, failed in self._list_last_failures():
            if failed:
                how = failures.describe(count_failures(failed))
                yield f"{measured.row.name} in the last {_LAST} s: {how}"

    def _doubt_event_failure(self) -> Doubt | None:
        """Return why the application may not be to blame if the time of an event ran out."""
        setback = self._event.setback
        if setback is EventFailure.NO_ROOM:
            return Doubt.NO_ROOM
        if setback not in (EventFailure.NOT_READY, EventFailure.STILL_FAILING):
            return None
        if self._conditions.slowdown > 1:
            return Doubt.SLOW_NODES
        if containers.list_failed(self._evidence.played.pods, self._event):
            return None
        for measured, failed in self._list_last_failures():
            if not all(map(self._get_row_judge(measured).is_excused, failed)):
                return None
        start, end = self._event.window
        since = start if setback is EventFailure.NOT_READY else end - _LAST
        return Doubt.BUSY if self._load.explains((since, end)) else None


def _add_figures(
    cell: Cell, measured: MeasuredRow, row_judge: RowJudge, windows: Sequence[tuple[float, float]]
) -> Cell:
    requests = measured.sent_in(*windows)
    kept = replace(measured, series=measured.series[1:]).sent_in(*windows)
    latencies = [sample.end - sample.start for sample in requests if sample.outcome == "ok"]
    outages = [] if measured.row.kind is RowKind.SLOW else row_judge.list_outages()
    found = [] if measured.row.kind is RowKind.SLOW else row_judge.list_recoveries()
    recovery, longest = recoveries.find_longest(found), measure_longest(outages)
    return replace(
        cell,
        recovery=round(recovery.lasted, 2) if recovery else 0.0,
        first_failure=round(recovery.first, 2) if recovery else 0.0,
        has_recovered=recovery is None or recovery.seconds is not None,
        requests=len(requests),
        failed=len(requests) - len(latencies),
        failures=count_failures(requests),
        kept_requests=len(kept),
        kept_failed=sum(sample.outcome != "ok" for sample in kept),
        downtime=round(longest.value, 2),
        at_least=round(longest.at_least, 2),
        at_most=round(longest.at_most, 2),
        p99=round(percentile(latencies, 99), 4) if latencies else None,
    )


def _add_warnings(cell: Cell, failed: Sequence[containers.FailedContainer]) -> Cell:
    """Name the failed containers that are no cause of the cell's state."""
    warnings = tuple(text for text in containers.describe(failed) if text not in cell.causes)
    return replace(cell, warnings=warnings, notes=(*cell.notes, *warnings))

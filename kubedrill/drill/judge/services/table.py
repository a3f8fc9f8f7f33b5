"""Judge each row during each event, and group the requirements into cells.

Besides the measured rows, two rows hold "checks": that the event completed, and that the command of
`--verify` passed.
"""

import shlex
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from kubedrill.drill.judge import failures, outages, recoveries
from kubedrill.drill.judge.limits import FAILURES
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.requirements import mark_undecided, with_excuse
from kubedrill.drill.judge.services import causes, containers, crashes, dependencies, limits, timers
from kubedrill.drill.judge.services.events import EventCategory, EventFailure, PlayedEvent
from kubedrill.drill.judge.services.measured_row import MeasuredRow, count_failures
from kubedrill.drill.judge.services.record import RowKind, ServicesRecord
from kubedrill.drill.judge.services.row_judge import Claim, RowJudge, name_event
from kubedrill.drill.judge.words import cell_sentences, limit_words
from kubedrill.drill.judge.words.cell_sentences import CHECK, COMPLETION_ROW, CONTAINERS, VERIFY_ROW
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.doubts import Doubt, DoubtKind, Wait
from kubedrill.drill.results.run import OF_APPLICATION, Cell, CellState, Requirement, Sample

# The note for a row that cannot be measured in the `dependency` event.
SHALLOW_REQUEST_NOTE = (
    "a connection or a health check shows no dependency; name a real request with "
    "--service NAMESPACE/NAME:PORT/PATH, or your own client in rehearse.yaml"
)
_ONLY_PLANNED_NOTE = "slow requests need only survive planned events, such as a rollout or a drain"
# Seconds at the end of an event whose requests show why it did not complete.
_LAST_SECONDS = 5


class JudgedCell(NamedTuple):
    """A cell and its claims. `is_tested` is true if a fault affected the row measurably."""

    cell: Cell
    claims: Sequence[Claim] = ()
    is_tested: bool = False


class TableRules(NamedTuple):
    """What the rest of a run adds to the judgement of its cells.

    Args:
        accepted_names: those of `--accept`.
        limited_probes: the probes that the drill has limited itself. They get no default limits.
        excuse_wait: returns why the host may have made a wait run out.
        review: returns a missed requirement as undecided, if a doubt of the run voids it.
    """

    load: HostLoad
    accepted_names: Collection[str]
    limited_probes: Collection[str]
    excuse_wait: Callable[[Wait], Doubt | None]
    review: Callable[[Requirement], Requirement]


def judge_table(
    rows: Sequence[MeasuredRow], record: ServicesRecord, rules: TableRules
) -> Iterator[JudgedCell]:
    """Yield the cells of each event: one for each row, then those of the checks."""
    for event in record.events:
        judge = _EventJudge(event, rows, record, rules)
        yield from map(judge.judge_row, judge.rows)
        yield from judge.judge_missing_rows()
        yield from judge.judge_checks()


def _decide_state(cell: Cell, claims: Sequence[Claim]) -> JudgedCell:
    """Give a cell the state of its worst claim. If all are met, its state is unchanged."""
    missed = [claim.kind for claim in claims if claim.requirement.state == "not met"]
    doubts = [claim.requirement.excuse for claim in claims if claim.requirement.undecided]
    known = [claim.kind for claim in claims if claim.is_known]
    cell = replace(cell, missed=tuple(dict.fromkeys([*missed, *known])))
    if missed:
        return JudgedCell(replace(cell, state="failed"), claims)
    if doubts:
        return JudgedCell(replace(cell, state="undecided", doubt=doubts[0]), claims)
    return JudgedCell(replace(cell, state="known") if known else cell, claims)


class _EventJudge:
    """Makes the cells of one event."""

    def __init__(
        self,
        event: PlayedEvent,
        rows: Sequence[MeasuredRow],
        record: ServicesRecord,
        rules: TableRules,
    ) -> None:
        self.rows = [RowJudge(measured, event, record) for measured in rows]
        self._event = event
        self._kind = event.kind
        self._record = record
        self._rules = rules
        self._limits = record.limits
        self._is_on_slow_nodes = rules.load.log.slowdown > 1
        self._is_dependency = event.kind.nature is EventCategory.DEPENDENCY

    def judge_row(self, judge: RowJudge) -> JudgedCell:
        """Return the cell of one row, with its figures, state, causes and notes."""
        row = judge.row
        measured = judge.measured
        cell = Cell(row.name, self._kind.name, "ok", request=row.request, kind=row.kind.value)
        if not self._event.was_played:
            return self._mark_not_played(cell)
        natures = {self._kind.nature, *(part.nature for part in judge.parts)}
        if row.kind is RowKind.SLOW and EventCategory.PLANNED not in natures:
            return self._leave_unmeasured(cell, _ONLY_PLANNED_NOTE)

        cell, failed = _add_figures(cell, judge)
        unlimited = outages.select_failed(measured.list_requests_in(*judge.unlimited))
        failed_containers = containers.list_failed(measured.pods, self._event)
        impacts = [note for _, note in dependencies.find_impacts(measured, self._event)]
        is_hit = any(row.name in part.hit for part in judge.parts)
        # A row that only connects or checks health cannot show that it needs another Service. If it
        # saw no failure, report it as not measured rather than as passed.
        cannot_show_dependency = row.is_shallow and self._is_dependency
        saw_no_effect = not (failed or impacts)
        may_have_dependency = is_hit or self._has_several_services()
        if cannot_show_dependency and saw_no_effect and may_have_dependency:
            return self._leave_unmeasured(
                _add_warnings(cell, failed_containers), SHALLOW_REQUEST_NOTE
            )

        has_defaults = (
            self._record.has_default_limits and row.probe_name not in self._rules.limited_probes
        )
        spans = judge.list_limits(with_defaults=has_defaults)
        # Of several limits of a kind, the cell shows the widest.
        by_size = sorted(spans, key=lambda span: span.limit.at_most)
        cell_limits = dict.fromkeys((span.limit.kind for span in spans), 0.0)
        cell_limits |= {span.limit.kind: span.limit.at_most for span in by_size}
        claims = list(judge.check_limits(spans))
        if self._is_judged_by_containers(judge):
            cell_limits[CONTAINERS] = 0
            claims += self._check_containers(judge, failed_containers)
        claims = self._review(claims)
        if not (is_hit or failed or unlimited or failed_containers):
            # Keep the claims that are not met: the row may have been harmed while unobserved.
            if not self._event.is_drill:
                claims = [claim for claim in claims if not claim.requirement.ok]
            return _decide_state(replace(cell, state="not hit"), claims)
        # Without any request, the cell must not pass. Make it undecided.
        if not (cell.requests or claims or row.kind is RowKind.PODS):
            claims.append(
                self._build_claim(FAILURES, row.name, "it is measured", "no", DoubtKind.FEW)
            )

        timer_claims = self._check_timers(judge, claims)
        claims += timer_claims
        cell = self._apply_limits(
            cell, cell_limits, claims, has_failures=bool(failed), has_impacts=bool(impacts)
        )
        if unlimited and cell.state in ("ok", "no limit"):
            cell = _show_unlimited_outage(cell, judge)
        cell = self._add_causes(cell, measured, failed, impacts)
        estimates = [claim.requirement.measured for claim in timer_claims]
        cell = replace(cell, causes=(*estimates, *cell.causes))
        cell = _add_notes(cell, judge, impacts, failed_containers)
        cell = _add_warnings(cell, failed_containers)
        return JudgedCell(cell, claims, is_tested=is_hit and not cannot_show_dependency)

    def _review(self, claims: Sequence[Claim]) -> list[Claim]:
        review = self._rules.review
        return [claim._replace(requirement=review(claim.requirement)) for claim in claims]

    def _check_timers(self, judge: RowJudge, claims: Sequence[Claim]) -> list[Claim]:
        missed = {claim.kind for claim in claims if claim.is_known or not claim.requirement.ok}
        met = {kind: limit for kind, limit in judge.user_limits.items() if kind not in missed}
        saved_grace = self._record.saved_grace
        return list(timers.check(judge, met, saved_grace, self._rules.accepted_names))

    def _is_judged_by_containers(self, judge: RowJudge) -> bool:
        """Return whether a row has no Service, and so is judged by how its containers end."""
        kills_containers = self._kind.nature in (EventCategory.DRILL, EventCategory.OUTAGE)
        return judge.row.kind is RowKind.PODS and not kills_containers

    def _mark_not_played(self, cell: Cell) -> JudgedCell:
        reasons = (self._event.problem,) if self._event.problem else ()
        return JudgedCell(replace(cell, state="not played", notes=reasons, causes=reasons))

    def _apply_limits(
        self,
        cell: Cell,
        cell_limits: dict[str, float],
        claims: Sequence[Claim],
        *,
        has_failures: bool,
        has_impacts: bool,
    ) -> Cell:
        """Return the cell with its limits, and with the state that its claims give."""
        # The `dependency` event needs no limit: a few failed requests are normal in it.
        is_judged = limits.judges_failures(cell_limits) or self._is_dependency
        state: CellState = "no limit" if has_failures and not is_judged else "ok"
        cell = replace(
            cell, limits=cell_limits, allowed=cell_sentences.describe_limits(cell_limits)
        )
        if has_impacts:
            state = "suffers"
        return _decide_state(replace(cell, state=state), claims).cell

    def _has_several_services(self) -> bool:
        rows = [judge.row for judge in self.rows]
        return len({row.service for row in rows if row.kind is not RowKind.PODS}) > 1

    def _leave_unmeasured(self, cell: Cell, why: str) -> JudgedCell:
        """Return a cell as not measured, or as undecided if the user has set a limit for it."""
        is_wanted = limits.list_given(self._limits, cell.service, self._kind.name)
        claims = [self._claim_not_measured(cell.service)] if is_wanted else []
        return _decide_state(replace(cell, state="not measured", notes=(why, *cell.notes)), claims)

    def _check_containers(
        self, judge: RowJudge, failed_containers: Sequence[containers.FailedContainer]
    ) -> Iterator[Claim]:
        """Yield the claims that no container is killed or crashes.

        Nothing else shows whether a workload without requests has lost work.
        """
        measured = judge.measured
        name = measured.row.name
        start, end = self._event.window
        baseline = judge.baseline
        is_unwatched = any(since < end and start < until for since, until in self._record.unwatched)
        is_unseen = containers.has_unseen_end(measured.pods, self._event)
        for failure in (failures.KILLED, failures.CRASHED):
            if (failure, name) in self._limits.accepted:
                continue
            count = sum(item.end.failure == failure for item in failed_containers)
            is_known = False
            if baseline and CONTAINERS in baseline.missed:
                is_known = failure in baseline.failures
            # A failed container proves nothing on slow nodes. The absence of one proves nothing if
            # the pod watch had a gap, or if a pod was still stopping when the event ended.
            doubt = DoubtKind.SLOW_NODES if count and self._is_on_slow_nodes else None
            if not count and is_unwatched:
                doubt = DoubtKind.UNWATCHED
            elif not count and is_unseen and failure == failures.KILLED:
                doubt = DoubtKind.STOPPING
            elif failure == failures.CRASHED and containers.may_lack_api(
                failed_containers, self._event
            ):
                doubt = DoubtKind.API_LOST
            problem = failures.describe({failure: count}) if count else ""
            demand = f"no container is {failure}" if failure == failures.KILLED else "none crashes"
            claim = self._build_claim(CONTAINERS, name, demand, problem, doubt)
            yield _accept_as_known(claim, has_failed=count > 0) if is_known else claim

    def _claim_not_measured(self, name: str) -> Claim:
        """Return an undecided claim, for a row that has a limit but was not measured."""
        return self._build_claim(CHECK, name, "it is measured", "no", DoubtKind.NOT_MEASURED)

    def _build_claim(
        self, kind: str, row: str, wanted: str, problem: str, doubt: DoubtKind | None
    ) -> Claim:
        """Return a claim that is met if there is neither a problem nor a doubt.

        Args:
            wanted: what should be true, in words, such as 'it passes'.
            problem: what was found instead; '' if nothing is wrong.
        """
        text = f"{row}: {wanted}" + (f" ({self._kind.name})" if self._kind.name else "")
        rule = {**name_event(self._event), **OF_APPLICATION, "between": list(self._event.window)}
        requirement = Requirement(text, problem or "yes", not (problem or doubt), rule)
        if doubt is DoubtKind.STARVED:
            excuse = self._rules.load.blame(doubt, [self._event.window])
            requirement = with_excuse(requirement, excuse)
        elif doubt:
            requirement = mark_undecided(requirement, limit_words.DOUBT_TEXTS[doubt])
        return Claim(kind, requirement)

    def _add_causes(
        self, cell: Cell, measured: MeasuredRow, failed: Sequence[Sample], impacts: Sequence[str]
    ) -> Cell:
        """Add the likely causes to a cell whose failed requests may have missed a limit."""
        if not failed or cell.state not in ("failed", "undecided", "known"):
            return cell
        if self._is_dependency:
            return replace(cell, causes=tuple(impacts))
        # Only containers have missed a limit. `_add_notes` describes them.
        if cell.missed == (CONTAINERS,):
            return cell
        failing_services = [judge.row.service for judge in self.rows if self._list_failed(judge)]
        needed = dependencies.list_needed(measured, self._record.events)
        requests = causes.FailedRequests(measured, self._event, failed)
        advice = requests.find_matching_advice(self._record.advice)
        failing_dependencies = [service for service in needed if service in failing_services]
        sentences = requests.explain(advice, failing_dependencies)
        rules = dict.fromkeys(item.rule for item in advice)
        return replace(cell, causes=tuple(sentences), rules=tuple(rules))

    def judge_missing_rows(self) -> Iterator[JudgedCell]:
        """Yield a cell for each limit whose row was planned, but could not be measured."""
        # A limit that belongs to no row has the row name ''.
        present = {"", *(judge.row.name for judge in self.rows)}
        for name in dict.fromkeys(limit.row for limit in self._limits.given):
            if name not in present and limits.list_user_limits(self._limits, name, self._kind):
                claim = self._claim_not_measured(name)
                cell = Cell(name, self._kind.name, "ok", notes=(claim.requirement.excuse,))
                yield _decide_state(cell, [claim])

    def judge_checks(self) -> Iterator[JudgedCell]:
        """Yield a cell for an event that did not complete, and one for `--verify`."""
        event = self._event
        advice = self._record.advice
        if event.is_incomplete:
            explanations = [
                *self._describe_last_failures(),
                *causes.explain_event_failure(event, advice),
            ]
            harms = event.harms
            if event.failure_kind is EventFailure.STILL_FAILING:
                harms = tuple(f"{row}: requests fail" for row in event.failing_rows)
            cell = Cell(
                COMPLETION_ROW, self._kind.name, "ok", problem=str(event.failure_kind), harms=harms
            )
            yield self._judge_check(
                cell, event.problem, explanations, self._find_doubt_about_timeout()
            )
        if event.has_verify_result:
            cell = Cell(VERIFY_ROW, self._kind.name, "ok", problem=event.verify_failure)
            is_release = self._kind.disruption is Disruption.RELEASE
            release_advice = causes.select_advice(advice, Disruption.RELEASE)
            explanations = [item.text for item in release_advice] if is_release else []
            yield self._judge_check(cell, event.verify_problem or "", explanations, doubt=None)

    def _judge_check(
        self, cell: Cell, problem: str, explanations: Sequence[str], doubt: DoubtKind | None
    ) -> JudgedCell:
        """Return the cell of a check. `problem` says why it failed; '' if it passed."""
        claim = self._build_claim(CHECK, cell.service, "it passes", problem, doubt)
        if cell.problem == EventFailure.NOT_EMPTIED:
            claim = claim._replace(requirement=replace(claim.requirement, proven=True))
        baseline = limits.find_baseline(self._limits, cell.service, self._kind)
        if limits.excuses_check(baseline, cell):
            claim = _accept_as_known(claim, has_failed=bool(problem))
        (claim,) = self._review([claim])
        notes: tuple[str, ...] = ()
        if problem:
            notes = tuple(filter(None, [problem, claim.requirement.excuse, *explanations]))
        return _decide_state(replace(cell, kind=CHECK, notes=notes, causes=notes), [claim])

    def _list_failed(self, judge: RowJudge, last_seconds: float = float("inf")) -> list[Sample]:
        """Return a row's failed requests in the `last_seconds` of the event; by default, all."""
        start, end = self._event.window
        return outages.select_failed(
            judge.measured.list_requests_in((max(start, end - last_seconds), end))
        )

    def _describe_last_failures(self) -> Iterator[str]:
        for judge in self.rows:
            counts = count_failures(self._list_failed(judge, _LAST_SECONDS))
            if counts and judge.row.name in self._event.failing_rows:
                yield f"{judge.row.name} in the last {_LAST_SECONDS} s: {failures.describe(counts)}"

    def _find_doubt_about_timeout(self) -> DoubtKind | None:
        """Return why the application may not be to blame if the time of an event ran out."""
        failure_kind = self._event.failure_kind
        start, end = self._event.window
        if failure_kind is EventFailure.NO_ROOM:
            return DoubtKind.NO_ROOM
        if failure_kind not in (EventFailure.NOT_READY, EventFailure.STILL_FAILING):
            is_excused = self._event.wait and self._rules.excuse_wait(self._event.wait)
            return DoubtKind.STARVED if is_excused else None
        if self._is_on_slow_nodes:
            return DoubtKind.SLOW_NODES
        # A failed container, or a failed request that load does not explain, is the application's
        # fault. Otherwise an overloaded host may be the cause.
        if containers.list_failed(self._record.pods, self._event):
            return None
        for judge in self.rows:
            if judge.row.name not in self._event.failing_rows:
                continue
            last_failures = self._list_failed(judge, _LAST_SECONDS)
            if not all(map(judge.is_excused, last_failures)):
                return None
        wait = self._event.wait or Wait(start, end)
        if failure_kind is EventFailure.STILL_FAILING:
            wait = Wait(end - _LAST_SECONDS, end)
        return DoubtKind.STARVED if self._rules.excuse_wait(wait) else None


def _accept_as_known(claim: Claim, *, has_failed: bool) -> Claim:
    """Return a claim as met, because the baseline has missed it, too."""
    requirement = replace(
        claim.requirement, ok=True, undecided="", excuse="", proven=False, found={}
    )
    return Claim(claim.kind, requirement, is_known=has_failed)


def _add_figures(cell: Cell, judge: RowJudge) -> tuple[Cell, list[Sample]]:
    """Return the cell with its request counts, downtime and latency, and the failed requests."""
    measured = judge.measured
    is_slow = judge.row.kind is RowKind.SLOW
    windows = judge.windows
    requests = measured.list_requests_in(*windows)
    # The first series uses new connections; any further one uses keep-alive connections.
    kept_requests = replace(measured, series=measured.series[1:]).list_requests_in(*windows)
    latencies = outages.list_latencies(requests)
    failed = outages.select_failed(requests)
    longest_outage = outages.measure_longest(() if is_slow else judge.outages)
    recovery = recoveries.find_longest(() if is_slow else judge.list_recoveries())
    cell = replace(
        cell,
        recovery=round(recovery.lasted, 2) if recovery else 0.0,
        first_failure=round(recovery.first, 2) if recovery else 0.0,
        has_recovered=recovery is None or recovery.seconds is not None,
        requests=len(requests),
        failed=len(failed),
        failures=count_failures(failed),
        kept_requests=len(kept_requests),
        kept_failed=outages.count_failed(kept_requests),
        downtime=round(longest_outage.value, 2),
        at_least=round(longest_outage.at_least, 2),
        at_most=round(longest_outage.at_most, 2),
        p99=round(outages.percentile(latencies, 99), 4) if latencies else None,
    )
    return cell, failed


def _show_unlimited_outage(cell: Cell, judge: RowJudge) -> Cell:
    """Return a cell that has kept its limits with the figures of the whole drill, and no limit."""
    whole, _ = _add_figures(cell, judge.including_unlimited())
    # Nothing can recover while its outage is meant.
    return replace(
        whole,
        state="no limit",
        limits={},
        allowed="",
        recovery=cell.recovery,
        first_failure=cell.first_failure,
        has_recovered=cell.has_recovered,
    )


def _add_notes(
    cell: Cell,
    judge: RowJudge,
    impacts: Sequence[str],
    failed_containers: Sequence[containers.FailedContainer],
) -> Cell:
    """Add the cell's notes: how requests and containers failed, the causes, and remarks."""
    all_causes = list(cell.causes)
    remarks = list(impacts)
    if CONTAINERS in cell.missed:
        counts = Counter(item.end.failure for item in failed_containers)
        cell = replace(cell, failures={**cell.failures, **counts})
        all_causes = containers.describe(failed_containers) + all_causes
        names = [shlex.quote(f"{failure}:{judge.row.service}") for failure in counts]
        flags = " ".join(f"--accept {name}" for name in names)
        remarks.append(f"if that loses no work, add {flags}")
    remarks += crashes.describe_defaults(cell.service, judge.outages, judge.parts)
    share, seconds = crashes.measure_loss(judge.measured, judge.parts)
    if share and cell.state == "ok":
        remarks.append(crashes.CRASH_EXPLANATION)
    failure_summary = ""
    if cell.state in ("failed", "undecided", "known"):
        failure_summary = failures.describe(cell.failures)
    notes = tuple(dict.fromkeys(filter(None, [failure_summary, cell.doubt, *all_causes, *remarks])))
    cell = replace(cell, causes=tuple(dict.fromkeys(all_causes)), notes=notes)
    return replace(cell, crash_share=share, crash_seconds=seconds)


def _add_warnings(cell: Cell, failed_containers: Sequence[containers.FailedContainer]) -> Cell:
    """Add a warning for each failed container that is not already listed as a cause."""
    sentences = containers.describe(failed_containers)
    warnings = tuple(text for text in sentences if text not in cell.causes)
    return replace(cell, warnings=warnings, notes=(*cell.notes, *warnings))

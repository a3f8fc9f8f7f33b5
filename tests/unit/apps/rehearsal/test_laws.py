"""The laws of the judge, for random evidence with every combination of limits and baselines."""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

import pytest
from rehearsed import CART, DB, DRILL, Conditions, Evidence, kind_of, waiting
from seeds import seeds

from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.services.events import (
    Dependency,
    DrillCrash,
    EventCategory,
    EventFailure,
    EventPart,
    Eviction,
    PlayedEvent,
)
from kubedrill.drill.judge.services.record import (
    ContainerEnd,
    GivenLimit,
    PodLife,
    RowKind,
    ServicesRecord,
    TableRow,
    UserLimits,
)
from kubedrill.drill.results.observed import ClusterHistory, StateChange
from kubedrill.drill.results.outcomes import WORST_FIRST
from kubedrill.drill.results.run import Cell, FaultSpan, ProbeInfo, Run, Sample

START, END, LAST = 4, 24, 28
EVENTS = ("rollout", "node-failure", "node-failure", "dependency", DRILL)
FAILURES = ("timeout", "timeout", "refused", "cut-off", "404", "500")
LIMITS = {"downtime": (0, 1, 5), "failures": (0, 2, 20), "latency": (0.05, 0.3)}
# Each kind of limit is given or not, with and without a baseline.
COMBINATIONS = [(bits, has_baseline) for bits in range(8) for has_baseline in (False, True)]
each_combination = pytest.mark.parametrize("combination", COMBINATIONS, ids=str)
Combination = tuple[int, bool]


@dataclass(frozen=True)
class Case:
    """The evidence of one row in one event."""

    evidence: Evidence
    lanes: dict[str, list[Sample]]

    def judge(self) -> Run:
        lanes = tuple(ProbeInfo(name, name, 0.2, "service", "new") for name in ("new", "kept"))
        run = Run("rehearse", "", "inconclusive", "", "", LAST, {}, "", "", lanes=lanes)
        faults = [
            FaultSpan("kill", "a", "", item.start, item.undo) for item in self.services.crashes
        ]
        return self.evidence.judge(replace(run, faults=tuple(faults)), self.lanes)

    @property
    def services(self) -> ServicesRecord:
        return self.evidence.record.services

    def rank(self) -> int:
        return WORST_FIRST.index(self.judge().verdict)

    def with_samples(self, change: Callable[[Sample], Sample | None], *names: str) -> Case:
        lanes = dict(self.lanes)
        for name in names or lanes:
            lanes[name] = list(filter(None, map(change, lanes[name])))
        return replace(self, lanes=lanes)

    def with_played(self, **changes: object) -> Case:
        return replace(self, evidence=self.evidence.with_services(**changes))

    def with_event(self, **changes: object) -> Case:
        return self.with_played(events=(replace(self.services.events[0], **changes),))

    def with_conditions(self, **changes: object) -> Case:
        conditions = replace(self.evidence.conditions, **changes)
        return replace(self, evidence=replace(self.evidence, conditions=conditions))

    def with_limits(self, **changes: object) -> Case:
        return self.with_played(limits=replace(self.services.limits, **changes))


def fail(sample: Sample, failure: str) -> Sample:
    if sample.outcome != "ok":
        return sample
    end = sample.start + 1 if failure == "timeout" else sample.end
    return Sample(sample.start, end, "failed", "", failure)


def add_failures(case: Case, dice: random.Random, kinds: tuple[str, ...] = FAILURES) -> Case:
    """Add an outage, or scattered failures, on one kind of connection or on both."""
    start = dice.uniform(0, LAST)
    end = start + dice.choice((0.3, 2, 6, 15))
    share, failure = dice.choice((0.2, 0.6, 1, 1)), dice.choice(kinds)

    def change(sample: Sample) -> Sample:
        is_hit = start <= sample.start < end and dice.random() < share
        return fail(sample, failure) if is_hit else sample

    return case.with_samples(change, *dice.sample(list(case.lanes), dice.choice((0, 0, 1))))


def add_failed_container(case: Case, dice: random.Random) -> Case:
    end = ContainerEnd(dice.uniform(0, LAST), "main", dice.choice(("killed", "crashed")), 137)
    return case.with_played(
        pods=(*case.services.pods, PodLife("a/b", "node", (CART,), ends=(end,)))
    )


def make_event(dice: random.Random) -> PlayedEvent:
    kind = kind_of(dice.choice(EVENTS))
    part = EventPart("it happens", START, dice.choice([(CART,), (CART,), ()]), end=END)
    if kind.nature is EventCategory.CRASH:
        part.wiped = dice.choice([part.hit, ()])
        part.eviction = Eviction(13, 20, {CART: 300}, not_ready=11)
    if kind.nature is EventCategory.DEPENDENCY:
        part.held, part.dependency = (5, 8), Dependency(DB, 0)
    if dice.random() < 0.15:
        setback = dice.choice(list(EventFailure))
        return PlayedEvent(kind, (part,), "stuck", failure_kind=setback, failing_rows=(CART,))
    return PlayedEvent(kind, (part,))


def make_case(seed: int, combination: Combination) -> tuple[Case, random.Random]:
    dice = random.Random(f"{seed} {combination}")
    bits, has_baseline = combination
    event = make_event(dice)
    kind = dice.choice([*RowKind, RowKind.REQUEST, RowKind.REQUEST])
    row = TableRow(CART, CART, "new", kind=kind)
    names = ["new"]
    if row.may_keep_connections:
        row, names = replace(row, kept_lane="kept"), ["new", "kept"]
    given = []
    for bit, (limit, values) in enumerate(LIMITS.items()):
        if bits >> bit & 1 and (kind is not RowKind.SLOW or limit == "failures"):
            named = dice.choice(("", event.kind.name))
            given.append(GivenLimit(named, CART, limit, dice.choice(values)))
    lanes = {}
    for number, name in enumerate(names):
        starts = [fifth / 5 + number / 10 for fifth in range(5 * LAST)]
        latencies = dice.choices((0.01, 0.4), (dice.choice((20, 1000)), 1), k=len(starts))
        lanes[name] = [
            Sample(start, start + latency, "ok")
            for start, latency in zip(starts, latencies, strict=True)
        ]
    conditions = dice.choice([Conditions(), waiting(0.7), waiting(1, 8, 16)])
    services = ServicesRecord((row,), (event,), UserLimits(tuple(given)))
    if event.is_drill and dice.random() < 0.6:
        services = replace(services, crashes=(DrillCrash(6, 6, 20, until_not_ready=8),))
        changes = dice.choice([(), (StateChange(11, "node-not-ready", "a", "a"),)])
        conditions = replace(conditions, history=ClusterHistory(changes=changes))
    calm = Case(Evidence(RunRecord(services=services), conditions), lanes)

    def disturb(case: Case) -> Case:
        for _ in range(dice.choice((0, 1, 1, 2))):
            case = add_failures(case, dice)
        return add_failed_container(case, dice) if dice.random() < 0.3 else case

    if has_baseline:
        earlier = disturb(add_failures(calm, dice)).with_conditions(waits=())
        calm = calm.with_limits(baseline=earlier.judge().table.cells)
    return disturb(calm), dice


@pytest.mark.thorough
def test_the_cases_have_every_verdict_and_every_state() -> None:
    runs = [make_case(seed, both)[0].judge() for seed in range(30) for both in COMBINATIONS]
    assert {run.verdict for run in runs} == {"failed", "inconclusive", "passed"}
    states = {
        "ok",
        "failed",
        "undecided",
        "known",
        "suffers",
        "no limit",
        "not hit",
        "not measured",
    }
    assert {cell.state for run in runs for cell in run.table.cells} == states


@each_combination
@seeds(40)
def test_more_failures_never_give_a_better_verdict(combination: Combination, seed: int) -> None:
    case, dice = make_case(seed, combination)
    for change in (add_failures, add_failed_container, add_failures):
        worse = change(case, dice)
        assert worse.rank() <= case.rank()
        case = worse


@each_combination
@seeds(20)
def test_a_longer_outage_never_gives_a_better_verdict(combination: Combination, seed: int) -> None:
    case, dice = make_case(seed, combination)
    middle, failure = dice.uniform(START, END), dice.choice(FAILURES)
    ranks = []
    for half in (0.2, 1, 3, 6, 12):

        def change(sample: Sample, half: float = half) -> Sample:
            return fail(sample, failure) if abs(sample.start - middle) < half else sample

        ranks.append(case.with_samples(change).rank())
    assert ranks == sorted(ranks, reverse=True)


def list_poorer(case: Case, dice: random.Random) -> Iterator[Case]:
    """A single failed request that goes unrecorded leaves no trace. So whole times go missing."""
    start = dice.uniform(START, END - 8)
    if case.services.rows[0].kind is not RowKind.SLOW:  # it has long pauses anyway
        yield case.with_samples(lambda sample: None if 0 <= sample.start - start < 8 else sample)
    yield case.with_samples(lambda _: None)
    yield case.with_samples(lambda _: None, dice.choice(list(case.lanes)))
    yield case.with_played(pods=(), unwatched=((0, LAST),))
    yield case.with_conditions(waits=())
    yield case.with_event(kind=kind_of("drain"), parts=None)


@each_combination
@seeds(30)
def test_less_evidence_never_gives_a_pass(combination: Combination, seed: int) -> None:
    case, dice = make_case(seed, combination)
    if case.judge().verdict != "passed":
        for number, poorer in enumerate(list_poorer(case, dice)):
            assert poorer.judge().verdict != "passed", number


@each_combination
@seeds(15)
def test_an_unplayed_event_or_an_unmeasured_limit_is_no_pass(
    combination: Combination, seed: int
) -> None:
    case, _ = make_case(seed, combination)
    (event,) = case.services.events
    unplayed = case.with_played(events=(event, PlayedEvent(kind_of("drain"), None)))
    limit = GivenLimit(event.kind.name, DB, "downtime", 60)
    unmeasured = case.with_limits(given=(*case.services.limits.given, limit))
    for other in (unplayed, unmeasured):
        assert other.judge().verdict != "passed"
        assert other.with_limits(baseline=other.judge().table.cells).judge().verdict != "passed"


def list_unlike(cell: Cell) -> Iterator[Cell]:
    yield replace(cell, service="shop/other")
    yield replace(cell, event="other")
    yield replace(cell, state="undecided")
    yield replace(cell, failures={"418": 1}, problem="other", missed=("check", "containers"))


@each_combination
@seeds(20)
def test_a_baseline_excuses_only_the_same_failure_in_the_same_cell(
    combination: Combination, seed: int
) -> None:
    case = make_case(seed, combination)[0].with_limits(baseline=())
    alone = case.judge()
    for baseline in zip(*map(list_unlike, alone.table.cells), strict=True):
        run = case.with_limits(baseline=baseline).judge()
        assert (run.verdict, run.table.cells) == (alone.verdict, alone.table.cells)
    if {"downtime", "failures", "recovery"} & set(alone.table.cells[0].missed):
        other = replace(alone.table.cells[0], failures={"418": 1})
        assert case.with_limits(baseline=(other,)).judge().table.cells[0].state != "known"


@each_combination
@seeds(20)
def test_a_busy_machine_excuses_only_timeouts(combination: Combination, seed: int) -> None:
    case, dice = make_case(seed, combination)
    failure = dice.choice(FAILURES[2:])

    def without_waits(sample: Sample) -> Sample:
        quick = Sample(sample.start, sample.start, "ok")
        return quick if sample.outcome == "ok" else fail(quick, failure)

    case = case.with_samples(without_waits).with_event(problem="")
    idle, busy = (case.with_conditions(waits=waiting(share).waits).judge() for share in (0, 1))
    assert (busy.verdict, busy.table.cells) == (idle.verdict, idle.table.cells)


@each_combination
@seeds(20)
def test_a_busy_machine_never_gives_a_pass(combination: Combination, seed: int) -> None:
    case, _ = make_case(seed, combination)
    idle, busy = (case.with_conditions(waits=waiting(share).waits).judge() for share in (0, 1))
    assert (busy.verdict == "passed") == (idle.verdict == "passed")


@each_combination
@seeds(20)
def test_installation_and_removal_count_for_nothing(combination: Combination, seed: int) -> None:
    case, dice = make_case(seed, combination)
    failure = dice.choice(FAILURES)

    def change(sample: Sample) -> Sample:
        return sample if START - 1 <= sample.start < END else fail(sample, failure)

    ends = tuple(ContainerEnd(time, "main", "killed", 137) for time in (START - 1, END + 1))
    pods = (*case.services.pods, PodLife("a/c", "node", (CART,), ends=ends))
    before, after = case.judge(), case.with_samples(change).with_played(pods=pods).judge()
    assert after.verdict == before.verdict
    for old, new in zip(before.table.cells, after.table.cells, strict=True):
        assert (new.state, new.failures, new.downtime) == (old.state, old.failures, old.downtime)

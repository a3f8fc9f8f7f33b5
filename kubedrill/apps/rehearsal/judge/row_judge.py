"""Check the requests of one row during one event of a rehearsal against their limits."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import product
from typing import NamedTuple

from kubedrill.apps.rehearsal.event_kinds import EventCategory
from kubedrill.apps.rehearsal.evidence import (
    CLIENT_TIMEOUT_SECONDS,
    EventPart,
    Evidence,
    PlayedEvent,
    RowKind,
)
from kubedrill.apps.rehearsal.judge import dependencies, limits
from kubedrill.apps.rehearsal.judge.measured_row import MeasuredRow, RequestSeries, count_failures
from kubedrill.drill.judge import causes, recoveries
from kubedrill.drill.judge import limits as judge
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY, RECOVERY_TIME, Doubt, RequestLimit
from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS, is_within
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.judge.requirements import mark_undecided
from kubedrill.drill.judge.words import limit_words
from kubedrill.drill.results.run import Gap, Recovery, Requirement, Sample, Window

# The key in `Requirement.rule` that ties a requirement to an event.
EVENT_KEY = "event"


class Claim(NamedTuple):
    """One check of a cell, with its result.

    Args:
        kind: what is checked, such as DOWNTIME.
        requirement: the result: met, not met, or undecided.
        is_known: whether it is met only because the baseline had the same failure.
    """

    kind: str
    requirement: Requirement
    is_known: bool = False


class LimitWindow(NamedTuple):
    """A time span in which a limit applies, with its part and recovery period if it has one."""

    window: Window
    part: EventPart | None = None
    period: Period | None = None


class RowJudge:
    """Makes the claims about the requests of one row during one event."""

    def __init__(self, measured: MeasuredRow, event: PlayedEvent, evidence: Evidence) -> None:
        self.measured = measured
        self.row = measured.row
        self._event = event
        self.parts = dependencies.list_parts_for(self.row.name, event)
        self._conditions = evidence.played.conditions
        self._users_limits = limits.list_user_limits(evidence.limits, self.row.name, event.kind)
        self._baseline = limits.find_baseline(evidence.limits, self.row.name, event.kind)
        # After the loss of a node, until its pods are evicted, a row is in one of two states. If it
        # has pods left, each request reaches a dead or a living pod by chance. If it has lost all
        # pods (it is "wiped"), every request must fail.
        self._times_with_dead_pods: list[Window] = []
        self._times_without_pods = list(self._conditions.nodes_down.get(self.row.name, ()))
        if self.row.kind is not RowKind.PODS:
            unwatched = self._conditions.unwatched
            self._times_without_pods += causes.list_times_after_last_pod(measured.pods, unwatched)
        if event.kind.nature is EventCategory.CRASH:
            for part in self.parts:
                end = part.eviction.time if part.eviction else part.end
                if self.row.name in part.wiped:
                    self._times_without_pods.append((part.start, end))
                else:
                    self._times_with_dead_pods.append((part.start, end))

    def check_limits(self, wanted: Mapping[str, float]) -> Iterator[Claim]:
        """Yield a claim for each limit, window and series. `wanted` maps kinds to limits."""
        for kind, limit in wanted.items():
            for span, series in product(self.list_windows(kind), self.measured.series):
                claim = self._check_series(kind, limit, span, series)
                if kind == RECOVERY and claim.requirement.state == "not met":
                    claim = self._allow_for_lost_api(claim, limit, span, series)
                yield claim

    def _allow_for_lost_api(
        self, claim: Claim, limit: float, span: LimitWindow, series: RequestSeries
    ) -> Claim:
        """Leave a late recovery undecided if it came as soon as all pods had the API again.

        An ingress controller or CoreDNS that watches a dead API server does not hear of NotReady.
        """
        start, end = span.window
        reconnected_at = span.part.api_trouble[1] if span.part else start
        if reconnected_at <= start:
            return claim
        later = span._replace(window=(reconnected_at, end))
        if self._check_series(RECOVERY, limit, later, series).requirement.state == "not met":
            return claim
        doubt = limit_words.DOUBT_TEXTS[Doubt.API_LOST]
        return claim._replace(requirement=mark_undecided(claim.requirement, doubt))

    def list_windows(self, kind: str) -> Iterator[LimitWindow]:
        """Yield the time windows in which a kind of limit is checked.

        RECOVERY_TIME is checked after each fault, and RECOVERY from NotReady until the lost nodes
        return. Other limits are checked over the whole event, except that each fault of a
        dependency is checked separately.
        """
        for part in self.parts:
            if kind == RECOVERY_TIME:
                for period in self._list_periods(part):
                    yield LimitWindow((period.start, period.end), part, period)
            elif kind == RECOVERY:
                if part.eviction and part.eviction.is_not_ready_time_known:
                    yield LimitWindow((part.eviction.not_ready, part.eviction.nodes_returned), part)
            elif self._event.kind.nature is EventCategory.DEPENDENCY:
                yield LimitWindow(part.window, part)
            # Yield the whole event only once.
            elif part is self.parts[0]:
                yield LimitWindow(self._event.window)

    @cached_property
    def outages(self) -> Sequence[Gap]:
        """The outages of all series."""
        gaps: list[Gap] = []
        for span, series in product(self.list_windows(DOWNTIME), self.measured.series):
            gaps += judge.find_gaps(series.select(span.window), self._build_sampling(series, span))
        # A gap without `bad` requests is only a pause in the sampling.
        return [gap for gap in gaps if gap.bad]

    def list_recoveries(self) -> Iterator[Recovery]:
        """Yield the recovery of each series from each fault."""
        for series, part in product(self.measured.series, self.parts):
            for period in self._list_periods(part):
                yield from recoveries.list_recoveries(series.probe, series.samples, period)

    def is_excused(self, sample: Sample) -> bool:
        """Return whether a request's timeout is explained by an overloaded host."""
        span = LimitWindow((sample.start, sample.start))
        return judge.is_excused(sample, self._build_sampling(self.measured.series[0], span))

    def _list_periods(self, part: EventPart) -> list[Period]:
        """Return the times in which requests must stop failing."""
        nature = self._event.kind.nature
        if nature is EventCategory.DRILL:
            sampled = recoveries.clip_periods(self.measured.faults, part.end)
            # A drill is one part, but injects its own faults.
            faults = [period for period in sampled if period.start >= part.start]
            if faults:
                return faults
            # No fault was recorded, so the whole drill counts as one failure.
            return [Period(part.start, part.end, part.start, "failure")]
        start = part.fault_start
        # kubedrill decides how long the dependency is down, so count from the end of that fault.
        if nature is EventCategory.DEPENDENCY:
            _, fault_end = part.held
            start = max(start, fault_end)
        if part.eviction:
            return [Period(start, part.eviction.nodes_returned, start)]
        # The other parts end only when all requests succeed again, unless the event was aborted.
        return [Period(start, part.end, start, is_settled=not self._event.problem)]

    def _build_sampling(self, series: RequestSeries, span: LimitWindow) -> judge.Sampling:
        """Describe the conditions under which a series was measured, for `judge_limit`."""
        others = [other for other in self.measured.series if other is not series]
        window_start, window_end = span.window
        wanted_interval = self._conditions.interval  # 0 if unknown
        sends_under_half_as_often = 0 < 2 * wanted_interval < series.probe.interval
        return judge.Sampling(
            series.probe,
            until=window_end,
            first_fault=window_start,
            max_pause=MAX_PAUSE_SECONDS * self._conditions.slowdown,
            load=self._conditions.load,
            explained=[Explanation(*window) for window in self._times_without_pods],
            api_stalls=self.measured.api_stalls,
            random_failure_periods=self._times_with_dead_pods,
            others=others[0].select(span.window) if others else (),
            max_wait=CLIENT_TIMEOUT_SECONDS if self.row.kind is RowKind.CLIENT else 0,
            is_slow=series.is_slow,
            is_seldom=sends_under_half_as_often,
            is_secondary=series is not self.measured.series[0],
            is_settled=bool(span.period and span.period.is_settled),
        )

    def _check_series(
        self, kind: str, wanted: float, span: LimitWindow, series: RequestSeries
    ) -> Claim:
        """Check one series against the limit `wanted` in one window, allowing for the baseline."""
        samples = series.select(span.window)
        sampling = self._build_sampling(series, span)
        if kind == DOWNTIME and kind not in self._users_limits and self.row.kind is RowKind.CLIENT:
            samples = self._excuse_unavoidable_failures(samples)
        # The time by which the fault had certainly begun; None if the window follows no fault.
        in_place = None
        if span.period and span.period.after == "fault":
            in_place = span.period.in_place

        def judge_with(at_most: float) -> judge.LimitResult:
            limit = RequestLimit(kind, at_most, span.window, in_place)
            return judge.judge_limit(limit, samples, sampling)

        strict_limit = self._widen_limit(kind, wanted, samples)
        result = judge_with(strict_limit)
        if result.state == "not met" and self._baseline:
            # The run may differ from the baseline only by timeouts that an overloaded host
            # explains. If it would pass without them, the result is undecided rather than failed.
            lenient_limit = self._widen_limit(
                kind, wanted, judge.simulate_idle_host(samples, sampling)
            )
            if lenient_limit > strict_limit and judge_with(lenient_limit).state != "not met":
                excuse = self._conditions.load.blame([span.window])
                result = judge.excuse_result(result, 0, excuse)
        is_met_when_widened = result.state == "met" and strict_limit > wanted
        is_known = is_met_when_widened and judge_with(wanted).state != "met"
        return Claim(kind, self._as_requirement(result, series, span), is_known)

    def _as_requirement(
        self, result: judge.LimitResult, series: RequestSeries, span: LimitWindow
    ) -> Requirement:
        """Put a result into words. If requests were sent late, record the reason."""
        event = self._event.kind.name
        when = f"while {span.part.situation}" if span.part else event
        requirement = limit_words.as_requirement(result, series.probe, when, {EVENT_KEY: event})
        if result.doubt is not Doubt.LATE:
            return requirement
        reason = self._conditions.unsampled.get(self.row.name)
        if reason:
            excuse = f"no request was sent for {result.unseen_seconds:.1f} s: {reason}"
            return replace(requirement, undecided="other", excuse=excuse)
        # Requests after the window show that the probe has not died.
        _, window_end = span.window
        is_probe_alive = (
            series.samples and series.samples[-1].start >= window_end - result.unseen_seconds / 2
        )
        return replace(requirement, undecided="busy" if is_probe_alive else "other")

    def _widen_limit(self, kind: str, wanted: float, samples: Sequence[Sample]) -> float:
        """Return a limit, widened if the baseline has missed it in the same way."""
        baseline = self._baseline
        if baseline and limits.has_failed_alike(baseline, self.row, count_failures(samples)):
            return limits.widen(baseline, self._event.kind, kind, wanted)
        return wanted

    def _excuse_unavoidable_failures(self, samples: Sequence[Sample]) -> list[Sample]:
        """Return the samples, with failures before a lost node is NotReady counted as successes.

        This applies only if the row had pods on other nodes. The user's client runs one operation
        at a time, so a single wait for a dead pod would look like a full outage.
        """
        spared = [part for part in self.parts if self.row.name not in part.wiped]
        times = [(part.start, part.eviction.not_ready) for part in spared if part.eviction]
        return [
            replace(item, outcome="ok") if is_within(item.start, times) else item
            for item in samples
        ]

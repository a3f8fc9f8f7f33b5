"""Check the requests of one row during one event against their limits."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import product
from typing import NamedTuple

from kubedrill.drill.judge import limits as judge
from kubedrill.drill.judge import recoveries, requirements, windows
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY, RECOVERY_TIME
from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS, is_within
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.services import dependencies, limit_windows, limits
from kubedrill.drill.judge.services.events import EventCategory, PlayedEvent
from kubedrill.drill.judge.services.limit_windows import LimitWindow
from kubedrill.drill.judge.services.measured_row import MeasuredRow, RequestSeries, count_failures
from kubedrill.drill.judge.services.record import CLIENT_TIMEOUT_SECONDS, RowKind, ServicesRecord
from kubedrill.drill.judge.words import limit_words
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import Gap, Recovery, Requirement, Sample, Window

# The key in `Requirement.rule` that names the event of a cell.
EVENT_KEY = "event"


class Claim(NamedTuple):
    """One requirement of a cell.

    Args:
        kind: what is checked, such as DOWNTIME.
        is_known: whether it is met only because the baseline had the same failure.
    """

    kind: str
    requirement: Requirement
    is_known: bool = False


def belongs_to_cell(requirement: Requirement) -> bool:
    return EVENT_KEY in requirement.rule


def name_event(event: PlayedEvent) -> dict[str, str]:
    """Return the part of a requirement's rule that puts it into a cell, if the event has cells."""
    return {EVENT_KEY: event.kind.name} if event.kind.name else {}


class RowJudge:
    """Makes the claims about the requests of one row during one event."""

    def __init__(self, measured: MeasuredRow, event: PlayedEvent, record: ServicesRecord) -> None:
        self.measured = measured
        self.row = measured.row
        self.event = event
        self._record = record
        self.parts = dependencies.list_parts_for(self.row.name, event)
        self.user_limits = limits.list_user_limits(record.limits, self.row.name, event.kind)
        self.baseline = limits.find_baseline(record.limits, self.row.name, event.kind)
        # A drill's outages on purpose. Only the user's limits apply to them.
        self.unlimited: list[Window] = []
        if event.is_drill and not limits.judges_failures(self.user_limits):
            intended = [part for part in self.parts if part.nature is EventCategory.OUTAGE]
            self.unlimited = [part.window for part in intended]
        self._wanted_interval = record.interval
        # After the loss of a node, until its pods are evicted, a row is in one of two states. If it
        # has pods left, each request reaches a dead or a living pod by chance. If it has lost all
        # pods (it is "wiped"), every request must fail.
        self._times_with_dead_pods: list[Window] = []
        self._times_without_pods: list[Explanation] = []
        if event.kind.nature is EventCategory.CRASH:
            for part in self.parts:
                end = part.eviction.time if part.eviction else part.end
                if self.row.name in part.wiped:
                    self._times_without_pods.append(Explanation(part.start, end))
                else:
                    self._times_with_dead_pods.append((part.start, end))

    def including_unlimited(self) -> RowJudge:
        """Return a judge whose figures also cover the outages on purpose."""
        whole = RowJudge(self.measured, self.event, self._record)
        whole.unlimited = []
        return whole

    def list_limits(self, *, with_defaults: bool) -> list[LimitWindow]:
        given = list(limit_windows.list_given(self.measured, self.event, self.user_limits))
        if not with_defaults:
            return given
        return [*given, *limit_windows.list_defaults(self.measured, self.event, self.user_limits)]

    def check_limits(self, spans: Iterable[LimitWindow]) -> Iterator[Claim]:
        """Yield a claim for each limit and series."""
        missed_kinds = set()
        for span, series in product(spans, self.measured.series):
            kind = span.limit.kind
            # A recovery without a window covers all faults, and would report the same outage again.
            if kind == RECOVERY_TIME and not span.limit.window and kind in missed_kinds:
                continue
            claim = self._check_series(span, series)
            if claim.requirement.state == "not met":
                missed_kinds.add(kind)
                if kind == RECOVERY:
                    claim = self._allow_for_lost_api(claim, span, series)
            yield claim

    def _allow_for_lost_api(self, claim: Claim, span: LimitWindow, series: RequestSeries) -> Claim:
        """Leave a late recovery undecided if it came as soon as all pods had the API again.

        An ingress controller or CoreDNS that watches a dead API server does not hear of NotReady.
        """
        start, end = self._find_window(span)
        reconnected_at = span.part.api_trouble[1] if span.part else start
        if reconnected_at <= start or requirements.is_explained_by_state(claim.requirement):
            return claim
        later = span._replace(limit=replace(span.limit, window=(reconnected_at, end)))
        if self._check_series(later, series).requirement.state == "not met":
            return claim
        doubt = limit_words.DOUBT_TEXTS[DoubtKind.API_LOST]
        return claim._replace(requirement=requirements.mark_undecided(claim.requirement, doubt))

    @cached_property
    def _spans(self) -> Sequence[LimitWindow]:
        if not self.unlimited:
            return list(limit_windows.list_given(self.measured, self.event, {DOWNTIME: 0}))
        times = windows.subtract([self.event.window], self.unlimited)
        return [LimitWindow(judge.RequestLimit(DOWNTIME, 0, time), "") for time in times]

    @property
    def windows(self) -> list[Window]:
        """The times whose requests count for this row."""
        return [self._find_window(span) for span in self._spans]

    @cached_property
    def outages(self) -> Sequence[Gap]:
        """The outages of all series."""
        gaps: list[Gap] = []
        for span, series in product(self._spans, self.measured.series):
            samples = series.select(self._find_window(span))
            gaps += judge.find_gaps(samples, self._build_sampling(series, span))
        # A gap without `bad` requests is only a pause in the sampling.
        return [gap for gap in gaps if gap.bad]

    def list_recoveries(self) -> Iterator[Recovery]:
        """Yield the recovery of each series from each fault."""
        periods = limit_windows.list_periods(self.measured, self.event)
        limited = [period for period in periods if not is_within(period.in_place, self.unlimited)]
        for series, period in product(self.measured.series, limited):
            yield from recoveries.list_recoveries(series.probe, series.samples, period)

    def is_excused(self, sample: Sample) -> bool:
        """Return whether a request's timeout is explained by an overloaded host."""
        span = LimitWindow(judge.RequestLimit(DOWNTIME, 0, (sample.start, sample.start)), "")
        return judge.is_excused(sample, self._build_sampling(self.measured.series[0], span))

    def _find_window(self, span: LimitWindow) -> Window:
        return span.limit.window or self.event.window

    def _find_sampled_window(self, span: LimitWindow) -> Window:
        """Return the time whose requests the judge of a limit sees.

        An event begins and ends with a healthy application. In a drill, an outage may go on into
        the next part.
        """
        return self.event.window if self.event.is_drill else self._find_window(span)

    def _build_sampling(self, series: RequestSeries, span: LimitWindow) -> judge.Sampling:
        """Describe the conditions under which a series was measured, for `judge_limit`."""
        measured = self.measured
        others = [other for other in measured.series if other is not series]
        window = self._find_sampled_window(span)
        due_since, until = window
        times_with_dead_pods = self._times_with_dead_pods
        is_seldom = 0 < 2 * self._wanted_interval < series.probe.interval
        if self.event.is_drill:
            due_since = min((period.start for period in measured.faults), default=until)
            is_seldom = measured.series[0].probe.interval > requirements.USUAL_INTERVAL_SECONDS
            if span.part and span.part.crash and self.row.name not in span.part.wiped:
                times_with_dead_pods = [(span.part.start - MAX_PAUSE_SECONDS, until)]
        return judge.Sampling(
            series.probe,
            until=until,
            first_fault=due_since,
            max_pause=MAX_PAUSE_SECONDS * measured.load.log.slowdown,
            load=measured.load,
            explained=[*series.explained, *self._times_without_pods],
            api_stalls=measured.api_stalls,
            random_failure_periods=times_with_dead_pods,
            others=others[0].select(window) if others else (),
            max_wait=CLIENT_TIMEOUT_SECONDS if self.row.kind is RowKind.CLIENT else 0,
            is_slow=series.is_slow,
            is_seldom=is_seldom,
            is_secondary=series is not measured.series[0],
            is_settled=span.is_settled,
        )

    def _check_series(self, span: LimitWindow, series: RequestSeries) -> Claim:
        """Check one series against one limit, allowing for the baseline."""
        kind = span.limit.kind
        wanted = span.limit.at_most
        window = self._find_window(span) if series.is_slow else self._find_sampled_window(span)
        samples = series.select(window)
        sampling = self._build_sampling(series, span)
        if kind == DOWNTIME and kind not in self.user_limits and self.row.kind is RowKind.CLIENT:
            samples = self._excuse_unavoidable_failures(samples)

        def judge_with(at_most: float) -> judge.LimitResult:
            return judge.judge_limit(replace(span.limit, at_most=at_most), samples, sampling)

        strict_limit = self._widen_limit(kind, wanted, samples)
        result = judge_with(strict_limit)
        if result.state == "not met" and self.baseline:
            # The run may differ from the baseline only by timeouts that an overloaded host
            # explains. If it would pass without them, the result is undecided rather than failed.
            idle_samples = judge.simulate_idle_host(samples, sampling)
            lenient_limit = self._widen_limit(kind, wanted, idle_samples)
            if lenient_limit > strict_limit and judge_with(lenient_limit).state != "not met":
                excuse = self.measured.load.blame(DoubtKind.STARVED, [window])
                result = judge.excuse_result(result, 0, excuse)
        is_met_when_widened = result.state == "met" and strict_limit > wanted
        is_known = is_met_when_widened and judge_with(wanted).state != "met"
        return Claim(kind, self._as_requirement(result, series, span, sampling), is_known)

    def _as_requirement(
        self,
        result: judge.LimitResult,
        series: RequestSeries,
        span: LimitWindow,
        sampling: judge.Sampling,
    ) -> Requirement:
        requirement = requirements.convert_result(result, sampling, span.when)
        requirement = replace(requirement, rule={**requirement.rule, **name_event(self.event)})
        if result.doubt is DoubtKind.LATE:
            # Requests after the window show that the probe has not died.
            silent_since = sampling.until - result.unseen_seconds / 2
            is_probe_alive = series.samples and series.samples[-1].start >= silent_since
            requirement = replace(requirement, undecided="busy" if is_probe_alive else "other")
        conditions = series.conditions
        return requirements.mark_untested(
            requirement, conditions.why_untested, conditions.why_unsampled
        )

    def _widen_limit(self, kind: str, wanted: float, samples: Sequence[Sample]) -> float:
        """Return a limit, widened if the baseline has missed it in the same way."""
        baseline = self.baseline
        if baseline and limits.has_failed_alike(baseline, self.row, count_failures(samples)):
            return limits.widen(baseline, self.event.kind, kind, wanted)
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

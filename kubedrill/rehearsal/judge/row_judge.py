"""Tell the judge of limits when and how a row was measured during an event. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.judge import limits as request_limits
from kubedrill.judge import recoveries
from kubedrill.judge.limits import (
    DOWNTIME,
    RECOVERY,
    RECOVERY_TIME,
    Doubt,
    LimitResult,
    RequestLimit,
    Sampling,
)
from kubedrill.judge.load import HostLoad
from kubedrill.judge.outages import UNSEEN, is_within
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.recoveries import Period
from kubedrill.rehearsal.event_kinds import EventCategory
from kubedrill.rehearsal.evidence import (
    CLIENT_PATIENCE,
    Conditions,
    EventPart,
    PlayedEvent,
    RowKind,
    Window,
)
from kubedrill.rehearsal.judge import limits
from kubedrill.rehearsal.judge.measured_row import MeasuredRow, RequestSeries, count_failures
from kubedrill.results.run import Cell, Gap, Recovery, Sample


@dataclass(frozen=True)
class LimitWindow:
    """A part of an event for which a limit holds, with its fault if it has only one."""

    window: Window
    part: EventPart | None = None
    period: Period | None = None


@dataclass(frozen=True)
class RowResult:
    """The result on one series of requests in one span.

    Args:
        is_known: whether a limit is met only because the baseline has widened it.
    """

    result: LimitResult
    series: RequestSeries
    span: LimitWindow
    is_known: bool = False


class RowJudge:
    """Has the requests of one row during one event judged.

    Args:
        parts: those of the event that count for the row.
        before: the same cell of the baseline, if it has missed a limit.
    """

    def __init__(
        self,
        measured: MeasuredRow,
        event: PlayedEvent,
        parts: Sequence[EventPart],
        conditions: Conditions,
        load: HostLoad,
        before: Cell | None,
    ) -> None:
        self._measured = measured
        self._event = event
        self._parts = parts
        self._conditions = conditions
        self._load = load
        self._before = before
        # After a crash, requests go to dead and living pods by chance until the dead are evicted.
        self._by_chance: list[Window] = []
        self._without_pod = list(conditions.nodes_down.get(measured.row.name, ()))
        for part in parts:
            is_wiped = measured.row.name in part.wiped
            if event.kind.nature is EventCategory.CRASH:
                window = (part.start, part.eviction.time if part.eviction else part.end)
                (self._without_pod if is_wiped else self._by_chance).append(window)

    def judge(self, kind: str, wanted: float, *, is_default: bool) -> Iterator[RowResult]:
        """Yield a result on one limit for each span and series."""
        for span in self.list_windows(kind):
            for series in self._measured.series:
                yield self._judge_series(kind, wanted, span, series, is_default=is_default)

    def list_windows(self, kind: str) -> list[LimitWindow]:
        """Return one span for each recovery or fault of a dependency, or else one in all."""
        spans = []
        if kind == RECOVERY:
            for part in self._parts:
                if part.eviction and part.eviction.not_ready:
                    window = (part.eviction.not_ready, part.eviction.nodes_returned)
                    spans.append(LimitWindow(window, part))
            return spans
        if kind == RECOVERY_TIME:
            for part in self._parts:
                for period in self._list_periods(part):
                    spans.append(LimitWindow((period.start, period.end), part, period))
            return spans
        if self._event.kind.nature is EventCategory.DEPENDENCY:
            return [LimitWindow(part.window, part) for part in self._parts]
        return [LimitWindow(self._event.window)] if self._parts else []

    def list_outages(self) -> list[Gap]:
        """Return the outages of all series."""
        outages: list[Gap] = []
        for span in self.list_windows(DOWNTIME):
            for series in self._measured.series:
                samples = self._measured.select(series, span.window)
                outages += request_limits.find_gaps(samples, self._describe(series, span))
        return [outage for outage in outages if outage.bad]

    def list_recoveries(self) -> list[Recovery]:
        """Return the recovery of each series from each fault."""
        periods = []
        for part in self._parts:
            periods += self._list_periods(part)
        found = []
        for series in self._measured.series:
            for period in periods:
                found += recoveries.list_recoveries(series.probe, series.samples, period)
        return found

    def is_excused(self, sample: Sample) -> bool:
        """Return whether a request timed out while its pod, if there was one, waited for a core."""
        span = LimitWindow((sample.start, sample.start))
        return request_limits.is_excused(sample, self._describe(self._measured.series[0], span))

    def _list_periods(self, part: EventPart) -> list[Period]:
        """Return the times in which requests must stop failing."""
        nature = self._event.kind.nature
        if nature is EventCategory.DRILL:
            sampled = recoveries.list_sampled(self._measured.faults, part.end)
            faults = [period for period in sampled if period.start >= part.start]
            return faults or [Period(part.start, part.end, part.start, "failure")]
        start = max(part.start, part.acted)
        if nature is EventCategory.DEPENDENCY:  # kubedrill decides how long the dependency is down
            start = max(start, part.held[1])
        if part.eviction:
            return [Period(start, part.eviction.nodes_returned, start)]
        # Such a part lasts until all requests were seen to succeed, unless the event broke off.
        return [Period(start, part.end, start, is_settled=not self._event.problem)]

    def _describe(self, series: RequestSeries, span: LimitWindow) -> Sampling:
        others = []
        for other in self._measured.series:
            if other is not series:
                others += self._measured.select(other, span.window)
        conditions, kind = self._conditions, self._measured.row.kind
        return Sampling(
            series.probe,
            until=span.window[1],
            first_fault=span.window[0],
            unseen=UNSEEN * conditions.slowdown,
            load=self._load,
            explained=[Explanation(*window) for window in self._without_pod],
            api_stalls=self._measured.api_stalls,
            by_chance=self._by_chance,
            others=others,
            patience=CLIENT_PATIENCE if kind is RowKind.CLIENT else 0,
            is_slow=kind is RowKind.SLOW,
            is_seldom=0 < 2 * conditions.interval < series.probe.interval,
            is_secondary=series is not self._measured.series[0],
            is_settled=bool(span.period and span.period.is_settled),
        )

    def _judge_series(
        self,
        kind: str,
        wanted: float,
        span: LimitWindow,
        series: RequestSeries,
        *,
        is_default: bool,
    ) -> RowResult:
        seen = self._measured.select(series, span.window)
        if kind == DOWNTIME and is_default and self._measured.row.kind is RowKind.CLIENT:
            seen = self._without_unavoidable(seen)
        sampling = self._describe(series, span)
        period = span.period
        in_place = period.in_place if period and period.after == "fault" else None

        def judge(at_most: float) -> LimitResult:
            limit = RequestLimit(kind, at_most, span.window, in_place)
            return request_limits.judge_limit(limit, seen, sampling)

        strict = self._allow(kind, wanted, seen)
        result = judge(strict)
        if result.state == "not met" and self._before:
            # Timeouts that a wait explains may be all that sets this run apart from the baseline.
            lenient = self._allow(kind, wanted, request_limits.without_waits(seen, sampling))
            if lenient > strict and judge(lenient).state != "not met":
                result = request_limits.excuse_result(result, 0, self._load.blame([span.window]))
        if result.doubt is Doubt.LATE:
            result = self._blame_pause(result, series, span)
        is_known = result.state == "met" and strict > wanted and judge(wanted).state != "met"
        return RowResult(result, series, span, is_known)

    def _blame_pause(
        self, result: LimitResult, series: RequestSeries, span: LimitWindow
    ) -> LimitResult:
        """Requests after the span show that the probe has not died."""
        since = span.window[1] - result.unseen / 2
        goes_on = bool(series.samples) and series.samples[-1].start >= since
        is_busy = goes_on and self._measured.row.name not in self._conditions.unsampled
        return replace(result, cause="busy" if is_busy else "other")

    def _allow(self, kind: str, wanted: float, samples: Sequence[Sample]) -> float:
        """Return a limit, widened if the baseline has missed it in the same way."""
        before = self._before
        if before is None:
            return wanted
        if not limits.has_failed_alike(before, self._measured.row, count_failures(samples)):
            return wanted
        return limits.widen(before, self._event.kind, kind, wanted)

    def _without_unavoidable(self, samples: Sequence[Sample]) -> list[Sample]:
        """A client has one operation open, so a single wait for a dead pod looks like an outage."""
        windows = []
        for part in self._parts:
            if part.eviction and self._measured.row.name not in part.wiped:
                windows.append((part.start, part.eviction.not_ready))
        changed = []
        for sample in samples:
            is_unavoidable = is_within(sample.start, windows)
            changed.append(replace(sample, outcome="ok") if is_unavoidable else sample)
        return changed

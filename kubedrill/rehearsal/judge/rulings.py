"""Hold the requests of a row against one limit. Pure.

The evidence gives each figure two bounds. The lower one has only what is certain, and leaves out
the timeouts that a wait for a core explains. The upper one has all failures, and assumes the worst
of a time without requests. A limit is missed if the lower bound exceeds it, and met if the upper
one does not. So no excuse and no lack of evidence can lead to a pass.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from itertools import groupby, pairwise
from typing import Literal, NamedTuple

from kubedrill.rehearsal.event_kinds import Nature
from kubedrill.rehearsal.evidence import (
    CLIENT_PATIENCE,
    Conditions,
    EventPart,
    PlayedEvent,
    RowKind,
    Window,
)
from kubedrill.rehearsal.judge import limits
from kubedrill.rehearsal.judge.busy import CoreWaits
from kubedrill.rehearsal.judge.measured_row import MeasuredRow, Series, count_failures
from kubedrill.results import availability, failures
from kubedrill.results.cell_sentences import DOWNTIME, FAILURES, RECOVERY
from kubedrill.results.run import Cell, Gap, Sample
from kubedrill.scenario.request_rules import FEWEST
from kubedrill.scenario.requirement_rules import IN_A_ROW, UNSEEN

# Good requests in a row that show a recovery. If a third still failed, this would be 1 in 3000.
_RECOVERED = 20
# Seconds at the end of a crash in which requests must succeed, however late a recovery may be.
_LAST = 1.0


class Doubt(Enum):
    """Why the evidence does not decide."""

    BUSY = auto()
    SLOW_NODES = auto()
    LATE = auto()  # for a while, no request was sent
    FEW = auto()
    CHANCE = auto()  # a few requests in a row may all have gone to dead pods
    CLOSE = auto()  # the limit is between the bounds of an outage
    NOT_MEASURED = auto()
    NO_ROOM = auto()
    UNWATCHED = auto()
    STOPPING = auto()  # a pod had not ended yet


class Bounds(NamedTuple):
    """The least and the most that a figure can have been."""

    least: float
    most: float


@dataclass(frozen=True)
class Stretch:
    """A part of an event for which a limit holds, with its fault if it has only one."""

    window: Window
    part: EventPart | None = None


@dataclass(frozen=True)
class Ruling:
    """Whether one series of requests kept one limit in one stretch.

    Args:
        limit: wider than the user's if the baseline has missed that.
        state: 'known' if only the wider limit is met.
        unseen: the longest time without a request, if that is too long; else 0.
    """

    kind: str
    limit: float
    series: Series
    stretch: Stretch
    bounds: Bounds
    state: Literal["met", "known", "undecided", "missed"]
    doubt: Doubt | None = None
    unseen: float = 0


class Referee:
    """Rules on the requests of one row during one event.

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
        waits: CoreWaits,
        before: Cell | None,
    ) -> None:
        self._measured = measured
        self._event = event
        self._parts = parts
        self._conditions = conditions
        self._waits = waits
        self._before = before
        # After a crash, requests go to dead and living pods by chance until the dead are evicted.
        self._by_chance: list[Window] = []
        self._without_pod = list(conditions.nodes_down.get(measured.row.name, ()))
        for part in parts:
            is_wiped = measured.row.name in part.wiped
            if event.kind.nature is Nature.CRASH:
                window = (part.start, part.eviction.time if part.eviction else part.end)
                (self._without_pod if is_wiped else self._by_chance).append(window)

    def rule(self, kind: str, wanted: float, *, is_default: bool) -> Iterator[Ruling]:
        """Yield a ruling on one limit for each stretch and series."""
        for stretch in self.list_stretches(kind):
            for series in self._measured.series:
                yield self._rule(kind, wanted, stretch, series, is_default=is_default)

    def list_stretches(self, kind: str) -> list[Stretch]:
        """Return one stretch for each recovery or fault of a dependency, or else one in all."""
        if kind == RECOVERY:
            stretches = []
            for part in self._parts:
                if part.eviction and part.eviction.not_ready:
                    window = (part.eviction.not_ready, part.eviction.nodes_returned)
                    stretches.append(Stretch(window, part))
            return stretches
        if self._event.kind.nature is Nature.DEPENDENCY:
            return [Stretch(part.window, part) for part in self._parts]
        return [Stretch(self._event.window)] if self._parts else []

    def list_outages(self) -> list[Gap]:
        """Return the outages of all series."""
        outages = []
        for stretch in self.list_stretches(DOWNTIME):
            for series in self._measured.series:
                samples = self._measured.select(series, stretch.window)
                outages += self._find_gaps(samples, series, stretch.window)
        return [outage for outage in outages if outage.bad]

    def is_excused(self, sample: Sample) -> bool:
        """Return whether a request timed out while its pod, if there was one, waited for a core."""
        if sample.failure != failures.TIMEOUT or _is_within(sample.start, self._without_pod):
            return False
        return self._waits.explains((sample.start, sample.end))

    def _rule(
        self, kind: str, wanted: float, stretch: Stretch, series: Series, *, is_default: bool
    ) -> Ruling:
        seen = self._measured.select(series, stretch.window)
        if kind == DOWNTIME and is_default and self._measured.row.kind is RowKind.CLIENT:
            seen = self._without_unavoidable(seen)
        certain = self._without_waits(seen)
        unseen = self._list_unseen(seen, series, stretch.window)

        def bound(samples: Sequence[Sample], limit: float) -> Bounds:
            return self._bound(kind, limit, samples, series, stretch.window, unseen)

        def is_missed(samples: Sequence[Sample], limit: float) -> bool:
            return bound(samples, limit).least > _ceiling(kind, limit)

        strict = self._allow(kind, wanted, seen)
        lenient = self._allow(kind, wanted, certain)
        bounds = bound(seen, strict)
        ruling = Ruling(kind, strict, series, stretch, bounds, "met", unseen=max(unseen, default=0))
        if bounds.most <= _ceiling(kind, strict):
            is_known = strict > wanted and bound(seen, wanted).most > _ceiling(kind, wanted)
            return replace(ruling, state="known") if is_known else ruling
        if not is_missed(seen, strict):
            doubt = self._find_doubt(ruling, seen)
        elif self._conditions.slowdown > 1:
            doubt = Doubt.SLOW_NODES
        elif is_missed(certain, lenient):
            return replace(ruling, state="missed")
        else:
            doubt = Doubt.BUSY
        return replace(ruling, state="undecided", doubt=doubt)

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
            is_unavoidable = _is_within(sample.start, windows)
            changed.append(replace(sample, outcome="ok") if is_unavoidable else sample)
        return changed

    def _without_waits(self, samples: Sequence[Sample]) -> list[Sample]:
        """Return the requests as they might have been on free cores."""
        quicker = []
        for sample in samples:
            if sample.outcome == "ok" or self.is_excused(sample):
                waited = self._waits.seconds_in((sample.start, sample.end))
                sample = Sample(sample.start, sample.end - waited, "ok")
            quicker.append(sample)
        return quicker

    def _list_unseen(
        self, samples: Sequence[Sample], series: Series, window: Window
    ) -> list[float]:
        """Return the length of each time without a request that may hide an outage."""
        kind = self._measured.row.kind
        if kind is RowKind.SLOW:  # only a few may be open
            return []
        # A client sends nothing while it waits for a result.
        usual = CLIENT_PATIENCE if kind is RowKind.CLIENT else series.lane.interval
        moments = [window[0], *(sample.start for sample in samples), window[1]]
        pauses = [later - earlier for earlier, later in pairwise(moments)]
        return [pause for pause in pauses if pause > usual + UNSEEN * self._conditions.slowdown]

    def _bound(
        self,
        kind: str,
        limit: float,
        samples: Sequence[Sample],
        series: Series,
        window: Window,
        unseen: Sequence[float],
    ) -> Bounds:
        """Return the bounds of the figure that a limit is about. `_ceiling` has its unit."""
        if kind == RECOVERY and limit == limits.NEVER:
            return Bounds(0, 0)
        if not samples:
            return Bounds(0, math.inf)
        failed = sum(sample.outcome != "ok" for sample in samples)
        unsent = sum(unseen) / series.lane.interval
        if kind == DOWNTIME and limit == 0:
            return Bounds(failed, failed + unsent)
        if kind == DOWNTIME:
            return self._bound_outage(samples, series, window)
        if kind == RECOVERY:
            least, most = self._bound_recovery(samples, series, window, limit)
            return Bounds(least, most + len(unseen))
        if len(samples) < FEWEST and self._measured.row.kind is not RowKind.SLOW:
            return Bounds(0, math.inf)
        if kind == FAILURES:
            due = len(samples) + unsent
            return Bounds(100 * failed / due, 100 * (failed + unsent) / due)
        latency = _find_p99(samples)
        return Bounds(latency, math.inf if unseen else latency)

    def _bound_outage(self, samples: Sequence[Sample], series: Series, window: Window) -> Bounds:
        gaps = self._find_gaps(samples, series, window)
        proven = [gap.shortest for gap in gaps if not self._may_be_chance(gap)]
        return Bounds(max(proven, default=0), max((gap.longest for gap in gaps), default=0))

    def _may_be_chance(self, gap: Gap) -> bool:
        return gap.bad < IN_A_ROW and any(
            start <= gap.start and gap.end <= end for start, end in self._by_chance
        )

    def _find_gaps(self, samples: Sequence[Sample], series: Series, window: Window) -> list[Gap]:
        """While requests fail by chance, a success over any connection shows a living pod."""
        interval = series.lane.interval
        successes = []
        for other in self._list_others(series, window):
            if other.outcome == "ok" and _is_within(other.start, self._by_chance):
                successes.append((other.start - interval / 2, other.start + interval / 2))
        changed = []
        for sample in samples:
            is_covered = sample.outcome != "ok" and _is_within(sample.start, successes)
            changed.append(Sample(sample.start, sample.start, "ok") if is_covered else sample)
        start, end = window
        return list(availability.gaps(changed, interval, end, start))

    def _list_others(self, series: Series, window: Window) -> list[Sample]:
        others = [other for other in self._measured.series if other is not series]
        return [sample for other in others for sample in self._measured.select(other, window)]

    def _bound_recovery(
        self, samples: Sequence[Sample], series: Series, window: Window, seconds: float
    ) -> Bounds:
        """Requests may fail again later, as when new pods take the CPU. The outage judges that."""
        not_ready, end = window
        deadline = min(not_ready + seconds * self._conditions.slowdown, end - _LAST)
        # Requests over kept connections alone are often too few for a series.
        is_kept = series is not self._measured.series[0]
        both = sorted([*samples, *self._list_others(series, window)], key=lambda one: one.start)
        if _has_good_series(samples, deadline) or (is_kept and _has_good_series(both, deadline)):
            return Bounds(0, 0)
        if any(sample.outcome != "ok" and sample.start >= deadline for sample in samples):
            return Bounds(1, 1)
        is_shown = any(sample.outcome == "ok" and sample.end >= deadline for sample in samples)
        return Bounds(0, not is_shown)

    def _find_doubt(self, ruling: Ruling, samples: Sequence[Sample]) -> Doubt:
        if ruling.unseen:
            return Doubt.LATE
        if ruling.kind != DOWNTIME or not samples:
            return Doubt.FEW
        gaps = self._find_gaps(samples, ruling.series, ruling.stretch.window)
        if any(gap.shortest > ruling.limit for gap in gaps):
            return Doubt.CHANCE
        return Doubt.CLOSE


def _ceiling(kind: str, limit: float) -> float:
    """Return a limit in the unit of its figure. That of a recovery is 1 if it is missing."""
    return 0 if kind == RECOVERY else limit


def _is_within(time: float, windows: Sequence[Window]) -> bool:
    return any(start <= time < end for start, end in windows)


def _find_p99(samples: Sequence[Sample]) -> float:
    """A failed request is beyond any limit. Otherwise an outage would look fast."""
    latencies = []
    for sample in samples:
        latencies.append(sample.end - sample.start if sample.outcome == "ok" else math.inf)
    return availability.percentile(latencies, 99)


def _has_good_series(requests: Sequence[Sample], deadline: float) -> bool:
    """Return whether enough requests in a row succeeded, from a moment up to the deadline on."""
    for succeeded, group in groupby(requests, key=lambda sample: sample.outcome == "ok"):
        series = list(group)
        if succeeded and series[0].start <= deadline and len(series) >= _RECOVERED:
            return True
    return False

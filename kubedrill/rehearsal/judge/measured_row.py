"""The figures of one row, in parts of a run. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.rehearsal.evidence import TableRow, Window
from kubedrill.results.availability import percentile
from kubedrill.results.run import Cell, Gap, LaneFigures, Sample
from kubedrill.scenario import requirement_rules

# Seconds beyond its usual latency after which a successful request shows that its pod stalled.
_STALLED = 0.25
# Seconds between a timeout and a stalled request that explains it.
_NEARBY = 1


@dataclass(frozen=True)
class MeasuredRow:
    """A row with its samples.

    Args:
        title: the name of its probe in requirements.
        figures: those of the whole run.
        kept: the same row with the samples of kept connections, if it has any.
        behind: for a route, the figures of the rows that call its Service directly.
        beside: the samples of the same request over the other kind of connection.
    """

    row: TableRow
    title: str
    samples: Sequence[Sample]
    figures: LaneFigures
    kept: MeasuredRow | None = None
    behind: tuple[LaneFigures, ...] = ()
    beside: Sequence[Sample] = ()

    @property
    def usual_latency(self) -> float:
        """The median latency before the first fault, in seconds."""
        return self.figures.latency.get("before", {}).get("p50", 0)

    @property
    def is_kept(self) -> bool:
        """Whether the samples are those of kept connections."""
        return self.row.lane == self.row.kept_lane

    def sent_in(self, window: Window) -> list[Sample]:
        """Return the requests that were sent in a part of the run."""
        start, end = window
        return [sample for sample in self.samples if start <= sample.start < end]

    def both_sent_in(self, window: Window) -> list[Sample]:
        """Return the requests of a part of the run on both kinds of connection, in their order."""
        samples = sorted((*self.samples, *self.beside), key=lambda sample: sample.start)
        return replace(self, samples=samples).sent_in(window)

    def outages_in(self, window: Window) -> list[Gap]:
        """Return the outages that began in a part of the run."""
        return [gap for gap in requirement_rules.counted(self.figures, window) if gap.bad]

    def was_refused(self, moments: Sequence[Window]) -> bool:
        """Return whether the row's Service refused a connection at one of some moments.

        The controller of a route turns that into an HTTP error, so only other rows can tell.
        """
        witnesses = (self.figures, *self.behind)
        return any(requirement_rules.refused(figures, moments) for figures in witnesses)

    def find_stalls(self, moments: Sequence[Window]) -> list[float]:
        """Return when the failed requests of some moments were sent, if stalled pods explain all.

        A dead pod causes timeouts, too, but then the pods that are left respond as fast as usual.
        """
        stalled = []
        for sample in (*self.samples, *self.beside):
            if sample.outcome == "ok" and sample.end - sample.start > self.usual_latency + _STALLED:
                stalled.append(sample.start)
        failed = []
        for sample in self.samples:
            is_in_question = any(start <= sample.start <= end for start, end in moments)
            if sample.outcome == "ok" or not is_in_question:
                continue
            first, last = sample.start - _NEARBY, sample.end + _NEARBY
            is_timeout = sample.outcome == "unknown"
            if not is_timeout or not any(first <= time <= last for time in stalled):
                return []
            failed.append(sample.start)
        return failed

    def cell(self, event: str, windows: Sequence[Window]) -> Cell:
        """Return a cell with the figures of some parts of the run. It is not judged yet."""
        requests: list[Sample] = []
        outages: list[Gap] = []
        for window in windows:
            requests += self.sent_in(window)
            outages += self.outages_in(window)
        latencies = [sample.end - sample.start for sample in requests if sample.outcome == "ok"]
        return Cell(
            service=self.row.name,
            event=event,
            state="ok",
            requests=len(requests),
            failed=len(requests) - len(latencies),
            downtime=_longest([outage.measured for outage in outages]),
            at_least=_longest([outage.shortest for outage in outages]),
            at_most=_longest([outage.longest for outage in outages]),
            p99=round(percentile(latencies, 99), 4) if latencies else None,
        )


def _longest(seconds: Sequence[float]) -> float:
    return round(max(seconds, default=0.0), 2)

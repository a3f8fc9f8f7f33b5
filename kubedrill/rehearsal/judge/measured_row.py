"""A row with the evidence about it: its requests, and its pods. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.judge import failures
from kubedrill.judge.limits import list_api_stalls
from kubedrill.judge.outages import percentile
from kubedrill.judge.recoveries import Period
from kubedrill.rehearsal.evidence import Evidence, PodLife, RowKind, TableRow, Window
from kubedrill.results.run import Lane, Sample

# Seconds by which kubedrill may learn of a pod's deletion later than its kubelet.
LAG = 2.0
_NOT_READY = ("503", failures.NOT_SERVING)


@dataclass(frozen=True)
class RequestSeries:
    """The requests of a row over one kind of connection, in the order of their starts.

    Each failed one has its kind of failure.
    """

    probe: Lane
    samples: Sequence[Sample]


@dataclass(frozen=True)
class MeasuredRow:
    """A row with its evidence.

    Args:
        series: that of new connections, then that of kept ones if there is one.
        usual_latency: the median before the first event, in seconds.
        faults: the time from each fault of the run to its undo.
        api_stalls: as in `Sampling`.
    """

    row: TableRow
    series: Sequence[RequestSeries]
    pods: Sequence[PodLife]
    usual_latency: float
    faults: Sequence[Period] = ()
    api_stalls: Sequence[Window] = ()

    def sent_in(self, *windows: Window) -> list[Sample]:
        """Return the requests that count for some times, in the order of their starts."""
        samples = []
        for series in self.series:
            for window in windows:
                samples += self.select(series, window)
        return sorted(samples, key=lambda sample: sample.start)

    def select(self, series: RequestSeries, window: Window) -> list[Sample]:
        """Return the requests of a series that were sent in a time; of slow ones, all open ones."""
        start, end = window
        if self.row.kind is RowKind.SLOW:
            return [
                sample for sample in series.samples if sample.start < end and start < sample.end
            ]
        return [sample for sample in series.samples if start <= sample.start < end]


def count_failures(samples: Sequence[Sample]) -> dict[str, int]:
    """Return how many requests failed in each way."""
    return dict(Counter(sample.failure for sample in samples if sample.outcome != "ok"))


def measure_rows(
    probes: Sequence[Lane],
    samples: Mapping[str, Sequence[Sample]],
    evidence: Evidence,
    faults: Sequence[Period] = (),
) -> list[MeasuredRow]:
    """Return each row of a run with its evidence. A probe without samples has no requests."""
    by_name = {probe.name: probe for probe in probes}
    starts = [event.window[0] for event in evidence.played.events if event.parts]
    api_stalls = list_api_stalls(samples, evidence.played.conditions.read_load())
    rows = []
    for row in evidence.rows:
        pods = [pod for pod in evidence.played.pods if row.name in pod.rows]
        names = [row.lane]
        if row.kept_lane and evidence.played.conditions.kept_connections:
            names.append(row.kept_lane)
        series = []
        for name in names:
            probe = by_name.get(name) or Lane(name, row.name, 0.1, "service", "new")
            series.append(RequestSeries(probe, _prepare(row, samples.get(name, ()), pods)))
        usual = _find_usual_latency(series[0].samples, min(starts, default=0))
        rows.append(MeasuredRow(row, series, pods, usual, faults, api_stalls))
    return rows


def _prepare(row: TableRow, samples: Sequence[Sample], pods: Sequence[PodLife]) -> list[Sample]:
    prepared = []
    for sample in sorted(samples, key=lambda sample: sample.start):
        if sample.outcome != "ok" and not sample.failure:
            sample = replace(sample, failure=failures.kind_of(sample))
        # A pod that stops should say that it is not ready. That shows nothing about the others.
        says_not_ready = row.kind is RowKind.HEALTH and sample.failure in _NOT_READY
        if not (says_not_ready and any(_is_stopping(pod, sample.end) for pod in pods)):
            prepared.append(sample)
    return prepared


def _is_stopping(pod: PodLife, time: float) -> bool:
    return pod.stopping is not None and pod.stopping[0] - LAG <= time <= pod.stopping[1] + LAG


def _find_usual_latency(samples: Sequence[Sample], until: float) -> float:
    good = [sample for sample in samples if sample.outcome == "ok" and sample.end < until]
    return percentile([sample.end - sample.start for sample in good] or [0], 50)

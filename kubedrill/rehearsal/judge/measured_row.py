"""A row with the evidence about it: its requests, and its pods. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.judge import failures, outages, recoveries
from kubedrill.judge.limits import list_api_stalls
from kubedrill.rehearsal.evidence import Evidence, PodLife, RowKind, TableRow, Window
from kubedrill.results.run import ProbeInfo, Run, Sample

# Seconds by which kubedrill may learn of a pod's deletion later than its kubelet.
LAG = 2.0
_NOT_READY = ("503", failures.NOT_SERVING)


@dataclass(frozen=True)
class RequestSeries:
    """The requests of a row over one kind of connection, in order. Failed ones say how they did."""

    probe: ProbeInfo
    samples: Sequence[Sample]
    is_slow: bool

    def select(self, window: Window) -> list[Sample]:
        """Return the requests that were sent in a time; of slow ones, all that were open."""
        start, end = window
        if self.is_slow:
            return [sample for sample in self.samples if sample.start < end and start < sample.end]
        return outages.select(self.samples, window)


@dataclass(frozen=True)
class MeasuredRow:
    """A row with its evidence.

    Args:
        series: that of new connections, then that of kept ones if there is one.
        usual_latency: the median before the first event, in seconds.
        api_stalls: as in `Sampling`.
    """

    row: TableRow
    series: Sequence[RequestSeries]
    pods: Sequence[PodLife]
    usual_latency: float
    faults: Sequence[recoveries.Period]
    api_stalls: Sequence[Window]

    def sent_in(self, *windows: Window) -> list[Sample]:
        """Return the requests that count for some times, in the order of their starts."""
        parts = [series.select(window) for series in self.series for window in windows]
        return outages.in_order(sample for part in parts for sample in part)


def count_failures(samples: Sequence[Sample]) -> dict[str, int]:
    """Return how many requests failed in each way."""
    return dict(Counter(sample.failure for sample in outages.select_failed(samples)))


def measure_rows(
    run: Run, samples: Mapping[str, Sequence[Sample]], evidence: Evidence
) -> Iterator[MeasuredRow]:
    """Yield each row of a run with its evidence. A probe without samples has no requests."""
    played = evidence.played
    probes = {probe.name: probe for probe in run.lanes}
    first_event_start = min((event.window[0] for event in played.events if event.parts), default=0)
    periods = recoveries.list_periods(run.faults, run.steps, run.phases)
    faults = [period for period in periods if period.after == "fault"]
    api_stalls = list_api_stalls(samples, played.conditions.load)
    for row in evidence.rows:
        pods = [pod for pod in played.pods if row.name in pod.rows]
        has_kept_connections = row.kept_lane and played.conditions.kept_connections
        series = []
        probe_names = [row.lane, row.kept_lane] if has_kept_connections else [row.lane]
        for name in probe_names:
            probe = probes.get(name) or ProbeInfo(name, row.name, 0.1, "service", "new")
            requests = list(_classify_failures(row, samples.get(name, ()), pods))
            series.append(RequestSeries(probe, requests, row.kind is RowKind.SLOW))
        before_events = [sample for sample in series[0].samples if sample.end < first_event_start]
        latencies = outages.list_latencies(before_events)
        usual_latency = outages.percentile(latencies or [0], 50)
        yield MeasuredRow(row, series, pods, usual_latency, faults, api_stalls)


def _classify_failures(
    row: TableRow, samples: Sequence[Sample], pods: Sequence[PodLife]
) -> Iterator[Sample]:
    """Yield the samples that count for a row, in order. Each failed one gets its kind."""
    stopping = [(pod.stopping[0] - LAG, pod.stopping[1] + LAG) for pod in pods if pod.stopping]
    for sample in outages.in_order(samples):
        if sample.outcome != "ok":
            sample = replace(sample, failure=failures.kind_of(sample))
        # A pod that stops should say that it is not ready. That shows nothing about the others.
        says_not_ready = row.kind is RowKind.HEALTH and sample.failure in _NOT_READY
        if not (says_not_ready and outages.is_within(sample.end, stopping)):
            yield sample

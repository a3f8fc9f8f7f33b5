"""Gather the requests and the pods of each row, ready for judging."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from kubedrill.drill.judge import causes, failures, outages, recoveries
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.limits import list_api_stalls
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.measurements import Measurements, ProbeConditions
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.services.record import PodLife, RowKind, ServicesRecord, TableRow
from kubedrill.drill.results.run import ProbeInfo, Run, Sample, Window

# Seconds by which kubedrill may learn of a pod's deletion later than its kubelet.
WATCH_LAG_SECONDS = 2.0
# How an HTTP or a gRPC health check reports that the pod is not ready.
_NOT_READY_FAILURES = ("503", failures.NOT_SERVING)


@dataclass(frozen=True)
class RequestSeries:
    """The samples of one probe, in order. Each failed sample has its kind of failure.

    Args:
        is_slow: whether each request takes seconds on purpose (`--slow`).
        explained: the times in which the cluster's own state made its requests fail.
    """

    probe: ProbeInfo
    samples: Sequence[Sample]
    is_slow: bool
    conditions: ProbeConditions = field(default_factory=ProbeConditions)
    explained: Sequence[Explanation] = ()

    def select(self, window: Window) -> list[Sample]:
        """Return the requests that started in a time span, or the slow ones that overlap it."""
        start, end = window
        if self.is_slow:
            return [sample for sample in self.samples if sample.start < end and start < sample.end]
        return outages.select(self.samples, window)


@dataclass(frozen=True)
class MeasuredRow:
    """A row with its evidence.

    Args:
        series: the requests over new connections, then those over kept ones if they were measured.
        usual_latency: the median before the first event, in seconds.
        faults: the time spans in which the run's faults were in place.
        api_stalls: the time spans in which API requests timed out on an overloaded host.
        lookup_outages: those of DNS, if the row has kept track of its pods.
    """

    row: TableRow
    series: Sequence[RequestSeries]
    pods: Sequence[PodLife]
    usual_latency: float
    faults: Sequence[recoveries.Period]
    api_stalls: Sequence[Window]
    load: HostLoad
    lookup_outages: Sequence[Window] = ()

    def list_requests_in(self, *windows: Window) -> list[Sample]:
        """Return the requests of all series in these time spans, sorted by their start."""
        parts = [series.select(window) for series in self.series for window in windows]
        return outages.sort_by_start(sample for part in parts for sample in part)


def count_failures(samples: Sequence[Sample]) -> dict[str, int]:
    """Return how many requests failed in each way."""
    return dict(Counter(sample.failure for sample in outages.select_failed(samples)))


def measure_rows(run: Run, record: ServicesRecord, measured: Measurements) -> Iterator[MeasuredRow]:
    """Yield each row of a run with its evidence. A probe without samples has no requests."""
    first_event_start = min((event.window[0] for event in record.events if event.parts), default=0)
    periods = recoveries.list_periods(run.faults, run.steps, run.phases)
    faults = [period for period in periods if period.after == "fault"]
    api_stalls = list_api_stalls(measured.samples, measured.load)
    for row in record.rows:
        pods = [pod for pod in record.pods if row.name in pod.rows]
        probes = filter(None, (row.probe_name, row.kept_lane))
        series = [_collect_series(row, probe, pods, record, measured) for probe in probes]
        before_events = [sample for sample in series[0].samples if sample.end < first_event_start]
        usual_latency = outages.percentile(outages.list_latencies(before_events) or [0], 50)
        has_known_pods = any(row.probe_name in pod.probes for pod in measured.history.pods)
        lookup_outages: Sequence[Window] = ()
        if has_known_pods and DNS_PROBE in measured.samples:
            lookup_outages = measured.find_figures(DNS_PROBE).windows
        yield MeasuredRow(
            row, series, pods, usual_latency, faults, api_stalls, measured.load, lookup_outages
        )


def list_times_without_pod(
    row: TableRow, record: ServicesRecord, measured: Measurements
) -> list[Window]:
    """Return the times in which the pods behind a row were all on dead nodes."""
    # The probe of a route calls the ingress controller, so ask those of its Service, too.
    alike = [other for other in record.rows if row.service and other.service == row.service]
    times = []
    for probe in dict.fromkeys(other.probe_name for other in (row, *alike)):
        times += causes.list_times_without_pod(probe, measured.history)
    return times


def _collect_series(
    row: TableRow,
    name: str,
    pods: Sequence[PodLife],
    record: ServicesRecord,
    measured: Measurements,
) -> RequestSeries:
    is_slow = row.kind is RowKind.SLOW
    if name not in measured.samples:
        return RequestSeries(ProbeInfo(name, row.name, 0.1, "service", "new"), (), is_slow)
    conditions = record.conditions.get(name, ProbeConditions())
    explained = measured.list_explanations(name, conditions)
    without_pod = list_times_without_pod(row, record, measured)
    if row.kind is not RowKind.PODS:
        without_pod += causes.list_times_after_last_pod(pods, record.unwatched)
    explained += [Explanation(*window) for window in without_pod]
    requests = list(classify_failures(row, measured.samples[name], pods))
    return RequestSeries(measured.find_probe(name), requests, is_slow, conditions, explained)


def classify_failures(
    row: TableRow, samples: Sequence[Sample], pods: Sequence[PodLife]
) -> Iterator[Sample]:
    """Yield the samples that count for a row, in order. Each failed one gets its kind."""
    stopping_times = []
    for pod in pods:
        if pod.stopping:
            deleted_at, gone_at = pod.stopping
            stopping_times.append((deleted_at - WATCH_LAG_SECONDS, gone_at + WATCH_LAG_SECONDS))
    for sample in outages.sort_by_start(samples):
        if sample.outcome != "ok":
            sample = replace(sample, failure=failures.kind_of(sample))
        # Drop "not ready" responses while a pod is stopping. A stopping pod is right to fail its
        # health check, and that says nothing about the other pods.
        says_not_ready = row.kind is RowKind.HEALTH and sample.failure in _NOT_READY_FAILURES
        if not (says_not_ready and outages.is_within(sample.end, stopping_times)):
            yield sample

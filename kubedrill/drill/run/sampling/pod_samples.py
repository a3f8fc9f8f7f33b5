"""Read the samples of probe pods from the log files on their nodes, which needs no API."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.probes import in_pod
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.sampling import pod_time, service_probes


class PodSampleReader:
    """Reads the logs of one run's probe pods. The arguments are those of `Monitor`."""

    def __init__(
        self, cluster: Cluster, now: Callable[[], float], started: float, clock: RunClock | None
    ) -> None:
        self._cluster = cluster
        self._now = now
        self._started = started
        self._clock = clock

    def read(self, node: str, pod: str) -> list[in_pod.PodSamples]:
        """Return the samples of each process of a pod, timed by its node's clock."""
        return [in_pod.parse(lines, 0.0) for lines in self._read_logs(node, pod)]

    def read_in_run_time(self, node: str, pod: str) -> list[in_pod.PodSamples]:
        """Return the samples of each process of a pod, in seconds of the run."""
        logs = self._read_logs(node, pod)
        shared_clock = self._clock if self._cluster.shares_kernel else None
        fit_clock = pod_time.make_clock_fitter(
            self._cluster.node(node), shared_clock, self._now, self._started
        )
        return [in_pod.convert_times(in_pod.parse(lines, 0.0), fit_clock(lines)) for lines in logs]

    def read_newest(self, node: str, pod: str) -> dict[str, Sequence[Sample]]:
        """Return a pod's last few samples by probe, timed by its node's clock."""
        tail = self._cluster.node(node).run(
            in_pod.tail_command(pod), show=False, timeout=self._cluster.limit(30)
        )
        return dict(in_pod.parse(tail.stdout.splitlines(keepends=True), 0.0).probes)

    def count_seconds(self, node: str, pod: str) -> float:
        """Return for how long a pod has been sampling."""
        times = []
        for lines in self._read_logs(node, pod):
            times += [logged_at for logged_at, _ in in_pod.list_log_times(lines)]
        return max(times, default=0) - min(times, default=0)

    def _read_logs(self, node: str, pod: str) -> list[list[str]]:
        log_files = self._cluster.node(node).read_tree(in_pod.POD_LOGS_DIRECTORY)
        return in_pod.process_logs(log_files, pod)


class PodHandover(NamedTuple):
    """When a second probe pod took over, and what the first had sampled. By default none did."""

    at: float = 0.0
    earlier: Sequence[in_pod.PodSamples] = ()

    def join(self, probe: str, pods: Sequence[in_pod.PodSamples], end: float) -> tuple[Sample, ...]:
        """Return a probe's samples: the first pod's until the handover, then those of `pods`."""
        samples = []
        for pod in self.earlier:
            for sample in service_probes.list_counted_samples(probe, pod):
                if 0 <= sample.start < self.at:
                    samples.append(sample)
        for pod in pods:
            for sample in service_probes.list_counted_samples(probe, pod):
                if self.at <= sample.start <= end:
                    samples.append(sample)
        return tuple(sorted(samples, key=lambda sample: sample.start))

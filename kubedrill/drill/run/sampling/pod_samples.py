"""Read the samples of probe pods from the log files on their nodes, which needs no API."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise

from kubedrill.cluster.host.clock import RunClock
from kubedrill.cluster.nodes import node_clock
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import windows
from kubedrill.drill.probes import in_pod
from kubedrill.drill.results.run import Sample, Window
from kubedrill.drill.run.sampling import service_probes
from kubedrill.drill.run.sampling.rotated_logs import RotatedLogs

# Converts a probe's own time into seconds since the start of the run.
ToRunTime = Callable[[float], float]
# A line of a log may be written this many seconds after its sample ended. A greater difference is a
# step of the clock.
_MAX_LOG_DELAY = 1.0


class PodSampleReader:
    """Reads the logs of one run's probe pods. The arguments are those of `Monitor`."""

    def __init__(
        self, cluster: Cluster, now: Callable[[], float], started: float, clock: RunClock | None
    ) -> None:
        self._cluster = cluster
        self._now = now
        self._started = started
        self._clock = clock
        self.rotated = RotatedLogs()

    def read(self, node: str, pod: str) -> list[in_pod.PodSamples]:
        """Return the samples of each process of a pod, timed by its node's clock."""
        return [in_pod.parse(lines, 0.0) for lines in self._read_logs(node, pod)]

    def read_in_run_time(self, node: str, pod: str) -> list[in_pod.PodSamples]:
        """Return the samples of each process of a pod, in seconds of the run."""
        logs = self._read_logs(node, pod)
        shared_clock = self._clock if self._cluster.shares_kernel else None
        fit_clock = make_clock_fitter(
            self._cluster.node(node), shared_clock, self._now, self._started
        )
        return [in_pod.convert_times(in_pod.parse(lines, 0.0), fit_clock(lines)) for lines in logs]

    def read_newest(self, node: str, pod: str) -> dict[str, Sequence[Sample]]:
        """Return a pod's last few samples by probe, timed by its node's clock."""
        tail = self._cluster.node(node).run(
            in_pod.tail_command(pod), show=False, timeout=self._cluster.limit(30)
        )
        return dict(in_pod.parse(tail.stdout.splitlines(keepends=True), 0.0).probes)

    def read_since(self, node: str, pod: str, start: float) -> dict[str, list[Sample]]:
        """Return a pod's samples by probe, without those of an earlier pod of that name."""
        samples: dict[str, list[Sample]] = {}
        for process in self.read_in_run_time(node, pod):
            for probe, of_probe in process.probes.items():
                samples.setdefault(probe, []).extend(
                    item for item in of_probe if item.start >= start
                )
        return samples

    def _read_logs(self, node: str, pod: str) -> list[list[str]]:
        return in_pod.process_logs(self.rotated.read_all(self._cluster.node(node)), pod)


def list_lost_periods(
    pods: Sequence[in_pod.PodSamples], end: float, longest_pause: float
) -> list[Window]:
    """Return the periods before `end` whose samples a log has lost, and no other pod has.

    Args:
        longest_pause: the seconds without a new request that do not yet show a loss.
    """
    seams = windows.unite(seam for pod in pods for seam in pod.seams)
    lost = []
    for first, last in windows.overlap(seams, [(0.0, end)]):
        if last - first > longest_pause:
            moments = sorted([first, *_list_starts(pods, first, last), last])
            lost += [pause for pause in pairwise(moments) if pause[1] - pause[0] > longest_pause]
    return lost


def _list_starts(pods: Sequence[in_pod.PodSamples], first: float, last: float) -> list[float]:
    starts = []
    for pod in pods:
        for samples in pod.probes.values():
            starts += [sample.start for sample in samples if first < sample.start < last]
    return starts


@dataclass(frozen=True)
class PodHandover:
    """When the present probe pod took over, and what the last one had sampled. By default none did.

    Args:
        previous: the handover to that last pod.
    """

    at: float = 0.0
    earlier: Sequence[in_pod.PodSamples] = ()
    previous: PodHandover | None = None

    def list_all_earlier(self) -> list[in_pod.PodSamples]:
        return [*self.previous.list_all_earlier(), *self.earlier] if self.previous else []

    def join(self, probe: str, pods: Sequence[in_pod.PodSamples], end: float) -> tuple[Sample, ...]:
        """Return a probe's samples: each earlier pod's until its handover, then those of `pods`."""
        before = self.previous.join(probe, self.earlier, self.at) if self.previous else ()
        samples = [sample for sample in before if sample.start < self.at]
        for pod in pods:
            for sample in service_probes.list_counted_samples(probe, pod):
                if self.at <= sample.start <= end:
                    samples.append(sample)
        return tuple(sorted(samples, key=lambda sample: sample.start))


def make_clock_fitter(
    node: Node, shared_clock: RunClock | None, now: Callable[[], float], started: float
) -> Callable[[Sequence[str]], ToRunTime]:
    """Return a function that takes a probe's log, and returns the converter for its times.

    The probe process reads the node's clock once at its start, and then counts on by itself. The
    node's clock may differ from this host's, and may be stepped during the run. So each line of the
    log has two times: when the node logged it, and the probe's own time.

    Args:
        shared_clock: the clock of the run, if the node is a container, which shares this host's
            clocks.
        now: returns the seconds since the start of the run.
        started: start of the run, in seconds since 1970.
    """
    if shared_clock is not None:
        return partial(_fit_shared_clock, shared_clock)

    # The node has its own clock. Measure by how many seconds it is ahead of this host's.
    clock_offset = 0.0
    if node.state() == "running":
        clock_offset = node_clock.measure_seconds_ahead(node, lambda: started + now())
    return partial(_fit_node_clock, started + clock_offset)


def _fit_shared_clock(clock: RunClock, lines: Sequence[str]) -> ToRunTime:
    """Return the converter for the log of a probe that uses this host's clock."""
    # The log's times are needed for the correction only if the host's clock has jumped.
    moments = list(in_pod.list_log_times(lines)) if clock.jumps() else []
    return clock.build_process_converter(moments)


def _fit_node_clock(run_start: float, lines: Sequence[str]) -> ToRunTime:
    """Return the converter for a probe's log. `run_start` is a timestamp of the node's clock."""
    moments = list(in_pod.list_log_times(lines))
    if moments:
        # The two times of the last line show how far the node's clock was stepped since the probe
        # started.
        logged_at, last_probe_time = moments[-1]
        clock_step = logged_at - last_probe_time
        if abs(clock_step) > _MAX_LOG_DELAY:
            run_start -= clock_step
    return lambda probe_time: probe_time - run_start

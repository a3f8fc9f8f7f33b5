"""Collect the logs of probe pods through the API while a drill is running.

A log disappears with its pod, so it is read every few seconds. The node's clock may differ from the
host's, so the offset between them is estimated, too.

The API serves only the newest file of a log, so a rotation takes the lines since the last read.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import NamedTuple

from kubedrill.cluster.host.clock import RunClock
from kubedrill.drill.probes import in_pod
from kubedrill.drill.probes.in_pod import PodSamples
from kubedrill.system.errors import KubedrillError

# Seconds between two reads.
_READ_INTERVAL_SECONDS = 5.0
# A probe pod keeps running for this many seconds after it is told to stop, so that its log is read
# once more.
STOP_DELAY_SECONDS = 6
# How far a log may appear to be behind or ahead of this host's clock. A greater difference means
# that the node's clock is off.
_MAX_BEHIND_SECONDS = 2.0
_MAX_AHEAD_SECONDS = 0.2


@dataclass
class _Log:
    """The lines of one pod in CRI log format, and the last line's timestamp as text and number."""

    node: str
    lines: list[str] = field(default_factory=list)
    newest_timestamp: str = ""
    newest_at: float = 0.0
    # The smallest difference seen between this host's clock and the end of the newest sample, in
    # seconds. Sample times are used because they never jump, unlike the timestamps of log lines.
    lag: float = float("inf")

    @property
    def clock_offset(self) -> float:
        """Seconds by which the node's clock is ahead of this host's; 0 if they seem to agree."""
        do_clocks_agree = -_MAX_AHEAD_SECONDS <= self.lag <= _MAX_BEHIND_SECONDS
        if do_clocks_agree or not self.lines:
            return 0.0
        return -self.lag


class _Progress(NamedTuple):
    """When a probe's last sample ended, and when its last good sample did.

    Without a good sample, `last_good_end` is the start of the first sample.
    """

    last_end: float
    last_good_end: float


def _parse_log(log: _Log, started: float, run: RunClock | None) -> PodSamples:
    """Return the samples of one pod, with their times in seconds of the run."""
    # If this host slept or its clock was set during the run, a constant offset is not enough.
    to_run_time = None
    if run and run.jumps():
        to_run_time = run.build_converter_if_same_host(list(in_pod.list_log_times(log.lines)))
    if to_run_time:
        return in_pod.convert_times(in_pod.parse(log.lines, started_wall=0.0), to_run_time)
    return in_pod.parse(log.lines, started + log.clock_offset)


def _name_origin(pod: PodSamples, node: str) -> PodSamples:
    """Return a pod's samples, the failed ones with its node."""
    probes = {
        probe: tuple(item if item.outcome == "ok" else replace(item, node=node) for item in samples)
        for probe, samples in pod.probes.items()
    }
    return replace(pod, probes=probes)


class PodLogs:
    """A thread that reads the new log lines of all probe pods every few seconds.

    Args:
        pods: returns the node of each pod, by its name.
        read: takes a pod and a timestamp ('' for all lines), and returns the log since then, with a
            timestamp in front of each line.
        clock: returns the current Unix time. It should be the start of the run plus the elapsed
            time, so that setting the wall clock does not shift samples.
    """

    def __init__(
        self,
        pods: Callable[[], Mapping[str, str]],
        read: Callable[[str, str], str],
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._list_pods = pods
        self._read = read
        self._clock = clock
        self._logs: dict[str, _Log] = {}
        self._progress: dict[str, _Progress] = {}  # by probe name
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._run, name="pod-logs", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread. `look` still reads new lines."""
        self._stop.set()
        self._thread.join()

    def look(self) -> None:
        with self._lock:
            for pod, node in self._list_pods().items():
                self._read_new_lines(self._logs.setdefault(pod, _Log(node)), pod)

    def samples(self, started: float, run: RunClock | None = None) -> list[PodSamples]:
        """Return the samples of each pod.

        Args:
            started: start of the run, in seconds since 1970.
            run: the clock of the run. Pods of a cluster on this host sleep when it sleeps.
        """
        with self._lock:
            pods = [(_parse_log(log, started, run), log.node) for log in self._logs.values()]
        has_several_nodes = len({node for _, node in pods}) > 1
        return [_name_origin(pod, node) if has_several_nodes else pod for pod, node in pods]

    def silent_for(self, probe: str) -> float:
        """Return the seconds since a probe's last successful response, as of the last read."""
        with self._lock:
            progress = self._progress.get(probe, _Progress(0.0, 0.0))
        return progress.last_end - progress.last_good_end

    def _run(self) -> None:
        while not self._stop.wait(_READ_INTERVAL_SECONDS):
            try:
                self.look()
            except KubedrillError:
                continue  # the next read takes all lines since the last one

    def _update_progress(self, lines: Sequence[str]) -> None:
        for name, samples in in_pod.parse(lines, 0).probes.items():
            no_progress = _Progress(last_end=0.0, last_good_end=samples[0].start)
            before = self._progress.get(name, no_progress)
            good_ends = [sample.end for sample in samples if sample.outcome == "ok"]
            self._progress[name] = _Progress(
                last_end=max(before.last_end, samples[-1].end),
                last_good_end=max([before.last_good_end, *good_ends]),
            )

    def _read_new_lines(self, log: _Log, pod: str) -> None:
        old_count = len(log.lines)
        # A read repeats the newest known line, unless the log has been rotated since.
        is_continuous = False
        # Drop the last piece, which is empty or an incomplete line. The next read gets it in full.
        *lines, _ = self._read(pod, log.newest_timestamp).split("\n")
        for line in lines:
            timestamp, _, text = line.partition(" ")
            try:
                logged_at = datetime.fromisoformat(timestamp).timestamp()
            except ValueError:
                continue  # not a log line, but the kubelet's message that the log is unreadable
            # The API's `sinceTime` has a resolution of one second, so skip repeated lines.
            if logged_at > log.newest_at:
                if not is_continuous:
                    log.lines.append(in_pod.SEAM)
                log.lines.append(f"{timestamp} stdout F {text}\n")
                log.newest_timestamp = timestamp
                log.newest_at = logged_at
            is_continuous = True
        self._update_progress(log.lines[old_count:])
        # This loop runs once if the newest line is a sample, and otherwise not at all.
        for _, ended in in_pod.list_log_times(log.lines[-1:]):
            log.lag = min(log.lag, self._clock() - ended)

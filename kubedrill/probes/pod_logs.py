"""Read the logs of probe pods through the API during the run: a log vanishes with its pod."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError
from kubedrill.host.clock import RunClock
from kubedrill.probes import in_pod
from kubedrill.probes.in_pod import PodSamples

# Seconds between two reads.
_EVERY = 5.0
# Seconds for which a pod goes on sampling after it is told to end, so that one more read happens.
LINGER = 6
# Seconds by which a log may seem to be behind this host's clock, or ahead of it. A greater
# difference means that the node's clock differs.
_BEHIND = 2.0
_AHEAD = 0.2


@dataclass
class _Log:
    """The lines of a pod in the format of its node's log files, and the time of the newest one."""

    lines: list[str] = field(default_factory=list)
    newest: str = ""
    newest_at: float = 0.0
    # The smallest difference between this host's time and the probe's in a line that had just
    # arrived, in seconds. The probe's time does not jump, unlike the node's wall clock, which gives
    # the lines their times.
    lag: float = float("inf")

    @property
    def ahead(self) -> float:
        """Seconds by which the node's clock is ahead of this host's; 0 if they seem to agree."""
        do_clocks_agree = -_AHEAD <= self.lag <= _BEHIND
        if do_clocks_agree or not self.lines:
            return 0.0
        return -self.lag


def _parse_log(log: _Log, started: float, run: RunClock | None) -> PodSamples:
    """Return the samples of one pod, with their times in seconds of the run."""
    to_run_time = None
    if run and run.jumps():
        to_run_time = run.of_neighbour(list(in_pod.moments(log.lines)))
    if to_run_time:
        return in_pod.convert_times(in_pod.parse(log.lines, 0.0), to_run_time)
    return in_pod.parse(log.lines, started + log.ahead)


class PodLogs:
    """A thread that reads new lines every few seconds.

    Args:
        read: returns the log of a pod, each line with its time in front, from a time on ('' for
            all).
        clock: returns the seconds since 1970 at the start of the run, and those that have passed
            since then. A wall clock that somebody sets during the run would move samples.
    """

    def __init__(
        self,
        pods: Callable[[], Sequence[str]],
        read: Callable[[str, str], str],
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._list_pods = pods
        self._read = read
        self._clock = clock
        self._logs: dict[str, _Log] = {}
        # For each probe: the end of its last sample, and the end of its last good sample. Without a
        # good sample, the second is the start of the first sample.
        self._progress: dict[str, tuple[float, float]] = {}
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._thread = threading.Thread(target=self._run, name="pod-logs", daemon=True)

    def start(self) -> None:
        """Start reading."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread. `look` still reads new lines."""
        self._stop.set()
        self._thread.join()

    def look(self) -> None:
        """Read the new lines of all pods."""
        with self._lock:
            for pod in self._list_pods():
                self._read_new_lines(self._logs.setdefault(pod, _Log()), pod)

    def samples(self, started: float, run: RunClock | None = None) -> list[PodSamples]:
        """Return the samples of each pod.

        Args:
            started: start of the run, in seconds since 1970.
            run: the clock of the run. Pods of a cluster on this host sleep when it sleeps.
        """
        with self._lock:
            return [_parse_log(log, started, run) for log in self._logs.values()]

    @old_parameters(lane="probe")
    def silent_for(self, probe: str) -> float:
        """Return the seconds from the last good answer on a probe to its last sample.

        Both are known a little late.
        """
        with self._lock:
            last_end, last_good_end = self._progress.get(probe, (0.0, 0.0))
        return last_end - last_good_end

    def _run(self) -> None:
        while not self._stop.wait(_EVERY):
            try:
                self.look()
            except KubedrillError:
                continue  # the next read takes all lines since the last one

    def _update_progress(self, lines: Sequence[str]) -> None:
        for name, samples in in_pod.parse(lines, 0).probes.items():
            last_end, last_good_end = self._progress.get(name, (0.0, samples[0].start))
            good_ends = [sample.end for sample in samples if sample.outcome == "ok"]
            self._progress[name] = max(last_end, samples[-1].end), max([last_good_end, *good_ends])

    def _read_new_lines(self, log: _Log, pod: str) -> None:
        old_count = len(log.lines)
        # The last line has no end if the pod is still writing it. The next read has it whole.
        *lines, _ = self._read(pod, log.newest).split("\n")
        for line in lines:
            timestamp, _, text = line.partition(" ")
            try:
                logged_at = datetime.fromisoformat(timestamp).timestamp()
            except ValueError:
                continue  # the kubelet itself says that the log cannot be read
            # The API counts in whole seconds, and gives some lines again.
            if logged_at > log.newest_at:
                log.lines.append(f"{timestamp} stdout F {text}\n")
                log.newest = timestamp
                log.newest_at = logged_at
        self._update_progress(log.lines[old_count:])
        for _, ended in in_pod.moments(log.lines[-1:]):
            log.lag = min(log.lag, self._clock() - ended)

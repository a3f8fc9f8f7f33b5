"""Read the logs of the probe's pods through the API while they run,
since a log vanishes with its pod.
"""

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

# Seconds between two reads. A pod that is told to end goes on sampling for a little longer
# (LINGER).
_EVERY = 5.0
LINGER = 6
# A log is this many seconds behind at most. A greater difference means that the node's clock
# differs from this one.
_BEHIND, _AHEAD = 2.0, 0.2


@dataclass
class _Log:
    """The lines of a pod in the format of its node's log files, and the time of the newest one."""

    lines: list[str] = field(default_factory=list)
    newest: str = ""
    newest_at: float = 0.0
    # The smallest difference between this host's time and the probe's in a line that had just
    # arrived, in seconds.
    # The probe's time does not jump, unlike the node's wall clock, which gives the lines their
    # times.
    lag: float = float("inf")

    @property
    def ahead(self) -> float:
        """How many seconds the node's clock is ahead of this host's; 0 if both agree,
        as far as logs can tell.
        """
        return -self.lag if self.lines and not -_AHEAD <= self.lag <= _BEHIND else 0.0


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
        self._pods, self._read, self._clock = pods, read, clock
        self._logs: dict[str, _Log] = {}
        # For each probe, the end of its last sample, and of its last good one or the start of its
        # first one.
        self._newest: dict[str, tuple[float, float]] = {}
        self._stop = threading.Event()
        self._turn = threading.Lock()
        self._thread = threading.Thread(target=self._run, name="pod-logs", daemon=True)

    def start(self) -> None:
        """Start reading."""
        self._thread.start()

    def stop(self) -> None:
        """Read no more by itself."""
        self._stop.set()
        self._thread.join()

    def look(self) -> None:
        """Read the new lines of all pods."""
        with self._turn:
            for pod in self._pods():
                self._take(self._logs.setdefault(pod, _Log()), pod)

    def samples(self, started: float, run: RunClock | None = None) -> list[PodSamples]:
        """Return the samples of each pod.

        Args:
            started: start of the run, in seconds since 1970.
            run: the clock of the run. Pods of a cluster on this host sleep when it sleeps.
        """
        with self._turn:
            found = []
            for log in self._logs.values():
                place = (
                    run.of_neighbour(list(in_pod.moments(log.lines)))
                    if run and run.jumps()
                    else None
                )
                parsed = in_pod.parse(log.lines, 0.0 if place else started + log.ahead)
                found.append(in_pod.convert_times(parsed, place) if place else parsed)
            return found

    @old_parameters(lane="probe")
    def silent_for(self, probe: str) -> float:
        """Return the seconds from the last good answer on a probe to its last sample.

        Both are known a little late.
        """
        with self._turn:
            last, good = self._newest.get(probe, (0.0, 0.0))
        return last - good

    def _run(self) -> None:
        while not self._stop.wait(_EVERY):
            try:
                self.look()
            except KubedrillError:
                continue  # the next read takes all lines since the last one

    def _note(self, lines: Sequence[str]) -> None:
        for name, samples in in_pod.parse(lines, 0).probes.items():
            last, good = self._newest.get(name, (0.0, samples[0].start))
            ends = [sample.end for sample in samples if sample.outcome == "ok"]
            self._newest[name] = max(last, samples[-1].end), max(good, *ends) if ends else good

    def _take(self, log: _Log, pod: str) -> None:
        known = len(log.lines)
        # The last line has no end if the pod is still writing it. The next read has it whole.
        *lines, _ = self._read(pod, log.newest).split("\n")
        for line in lines:
            written, _, text = line.partition(" ")
            try:
                at = datetime.fromisoformat(written).timestamp()
            except ValueError:
                continue  # the kubelet itself says that the log cannot be read
            # The API counts in whole seconds, and gives some lines again.
            if at > log.newest_at:
                log.lines.append(f"{written} stdout F {text}\n")
                log.newest, log.newest_at = written, at
        self._note(log.lines[known:])
        for _, ended in in_pod.moments(log.lines[-1:]):
            log.lag = min(log.lag, self._clock() - ended)

"""Measure how busy the cores are, and which share of them a hypervisor takes from this host."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from statistics import fmean

from kubedrill.host import facts

# If the cores were busy for a larger share of a run, a late result proves nothing: the cores may be
# the cause.
SATURATED = 0.85
# If the hypervisor or other processes took a larger share of the cores at one moment, a late result
# at that moment proves nothing. Unlike busy cores, hardly any drill can cause this.
TAKEN = 0.25
# If the hypervisor took a larger share during a whole measurement, the measured times say little
# about the program.
DISTURBED = 0.05
# Cores that were busy for at most this share of the last second have room for more work.
CALM = 0.5
# Busier cores are still getting calmer if the last _TREND_SECONDS were less busy than the
# _TREND_SECONDS before, by at least the share _MIN_DROP.
_TREND_SECONDS = 5
_MIN_DROP = 0.05
# Seconds that are added before and after a moment, because CpuLog has one entry a second.
_MARGIN_SECONDS = 1.0
# Every reason that blames busy cores ends with these words.
TOO_BUSY = "too busy for a verdict on this"


@dataclass(frozen=True)
class CpuTime:
    """CPU time of all cores since the boot, in hundredths of a second (/proc/stat, proc(5)).

    Args:
        idle: time without work, waiting for a disk, or running niced processes, which give way to
            all others.
        stolen: time that the hypervisor gave to others, if this host is a VM.
        others: time that other processes of this host took away from the cluster (others.py); 0 if
            unknown.
    """

    total: int
    idle: int
    stolen: int
    others: int = 0


def read(*, proc: Path = Path("/proc")) -> CpuTime | None:
    """Read the CPU time from /proc/stat. None if the file cannot be read."""
    try:
        return parse((proc / "stat").read_text())
    except OSError:
        return None


def parse(text: str) -> CpuTime:
    """Return the CPU time in the text of /proc/stat."""
    first_line = text.splitlines()[0]
    times = [int(word) for word in first_line.split()[1:9]]
    _user, nice, _system, idle, iowait, _irq, _softirq, stolen = times
    return CpuTime(total=sum(times), idle=idle + iowait + nice, stolen=stolen)


def shares(before: CpuTime | None, after: CpuTime | None) -> tuple[float, float] | None:
    """Return the busy and the stolen share (0 to 1) of the CPU time between two readings.

    None if they are unknown.
    """
    if before is None or after is None or after.total <= before.total:
        return None
    total = after.total - before.total
    busy = 1 - (after.idle - before.idle) / total
    stolen = (after.stolen - before.stolen) / total
    return busy, stolen


def between(before: CpuTime | None, after: CpuTime | None) -> str:
    """Describe how busy the cores were between two readings. Empty if that is unknown."""
    load = shares(before, after)
    return Taken(0, *load).words if load else ""


def saturated(before: CpuTime | None, after: CpuTime | None) -> str:
    """Return why busy cores may explain a late result between two readings.

    Empty if the cores had room for more.

    A mean of 85% over a minute or more means that all cores were busy most of the time. Results
    that are in time count nevertheless. Late results do not, because everything waited for a core:
    the same drills on the same host once took two to four times their usual CPU time while its
    hypervisor served others, and missed limits that they otherwise keep.
    """
    load = shares(before, after)
    if load is None:
        return ""
    busy, stolen = load
    if busy < SATURATED:
        return ""
    how_busy = between(before, after) if stolen >= 0.01 else f"{busy:.0%} busy"
    return f"the host's CPU was {how_busy}: {TOO_BUSY}"


def rest(busy: Sequence[float]) -> tuple[bool, float]:
    """Decide whether a wait for calm cores can end.

    Args:
        busy: the busy share (0 to 1) of the cores in each second of the wait so far.

    Returns:
        Whether the cores are calm or get no calmer, and the share of them that is free.
    """
    if not busy:
        return False, 1
    if busy[-1] <= CALM:
        return True, 1 - busy[-1]
    recent = fmean(busy[-_TREND_SECONDS:])
    earlier = busy[-2 * _TREND_SECONDS : -_TREND_SECONDS]
    # A bring-up that is about to end would make the cores calmer.
    is_steady = len(earlier) == _TREND_SECONDS and fmean(earlier) - recent < _MIN_DROP
    return is_steady, 1 - recent


@dataclass(frozen=True)
class Taken:
    """Duration of some work, and how busy this host was meanwhile.

    Args:
        busy: the busy share (0 to 1) of the cores. None if unknown.
        stolen: the share (0 to 1) of the cores that the hypervisor took. None if unknown.
    """

    seconds: float
    busy: float | None = None
    stolen: float | None = None

    @property
    def words(self) -> str:
        """How busy this host was, in words. Empty if unknown."""
        if self.busy is None or self.stolen is None:
            return ""
        return f"{self.busy:.0%} busy, {self.stolen:.0%} taken by the hypervisor"


class Stopwatch:
    """Stopwatch that also measures how busy the cores are. It starts when it is created."""

    def __init__(
        self, clock: Callable[[], float] = time.monotonic, read: Callable[[], CpuTime | None] = read
    ) -> None:
        self._clock = clock
        self._read = read
        self._began = clock()
        self._first_reading = read()

    def taken(self) -> Taken:
        """Return the time and the load of the cores since the start."""
        seconds = self._clock() - self._began
        load = shares(self._first_reading, self._read())
        return Taken(seconds, *load) if load else Taken(seconds)


class CpuLog:
    """Log of the CPU time during a run. While a run is measured, `note` is called each second.

    Args:
        now: returns the seconds since the start of the run.
        cores: the number of cores, if `read` tells of another host than this one.
    """

    def __init__(
        self,
        now: Callable[[], float],
        read: Callable[[], CpuTime | None] = read,
        cores: int | None = None,
    ) -> None:
        self._now = now
        self._read = read
        self.cores = cores or facts.cores()
        self._notes: list[tuple[float, CpuTime]] = []
        self.note()

    @classmethod
    def replay(cls, notes: Sequence[tuple[float, CpuTime]]) -> CpuLog:
        """Return a log that stands still at the last of these saved notes."""
        second, cpu_time = notes[-1] if notes else (0.0, None)
        log = cls(lambda: second, lambda: cpu_time, cores=1)
        log._notes = list(notes)
        return log

    def notes(self) -> tuple[tuple[float, CpuTime], ...]:
        """Return the CPU time at each noted second of the run, up to now."""
        self.note()
        return tuple(self._notes)

    def note(self) -> None:
        """Add the current CPU time to the log."""
        if (reading := self._read()) is not None:
            self._notes.append((self._now(), reading))

    def rest(self, since: float) -> tuple[bool, float]:
        """Decide whether a wait for calm cores can end. See the function `rest`.

        Call this method once a second. If the CPU time cannot be read, all cores count as free.

        Args:
            since: start of the wait, in seconds of the run.
        """
        self.note()
        if not self._notes:
            return True, 1.0
        readings = [reading for second, reading in self._notes if second >= since]
        busy_shares = []
        for before, after in pairwise(readings):
            if load := shares(before, after):
                busy, _ = load
                busy_shares.append(busy)
        return rest(busy_shares)

    def excuse(self, moments: Sequence[tuple[float, float]] = ()) -> str:
        """Return why this host may have caused a late result. Empty if it did not.

        Args:
            moments: (start, end) of each late moment, in seconds of the run. Empty if unknown.
        """
        first_reading = self._notes[0][1] if self._notes else None
        return saturated(first_reading, self._read()) or self.taken(moments)

    def taken(self, moments: Sequence[tuple[float, float]]) -> str:
        """Return why the hypervisor or other processes may have caused a late or missing result.

        Returns:
            The reason. Empty if they left the cluster enough of the cores in at least one of the
            moments.
        """
        self.note()
        taken_shares = [
            self._taken_share(start - _MARGIN_SECONDS, end + _MARGIN_SECONDS)
            for start, end in moments
        ]
        smallest = min(taken_shares, default=0.0)
        if smallest < TAKEN:
            return ""
        _, last_reading = self._notes[-1]
        culprit = "the hypervisor or other processes" if last_reading.others else "the hypervisor"
        return (
            f"just then {smallest:.0%} or more of the host's CPU was taken by {culprit}: {TOO_BUSY}"
        )

    def _taken_share(self, start: float, end: float) -> float:
        """Return the share of the cores that others took, between the notes around a period."""
        if not self._notes:
            return 0.0
        earlier = [reading for second, reading in self._notes if second <= start]
        later = [reading for second, reading in self._notes if second >= end]
        before = earlier[-1] if earlier else self._notes[0][1]
        after = later[0] if later else self._notes[-1][1]
        load = shares(before, after)
        if load is None:
            return 0.0
        _, stolen = load
        taken_by_processes = (after.others - before.others) / (after.total - before.total)
        return stolen + taken_by_processes


# Name of earlier releases.
Diary = CpuLog

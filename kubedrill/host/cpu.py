"""Measure how busy the cores are, and which share of them the hypervisor takes if
this host is a VM.
"""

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
# If the host or other programs took a larger share of the cores at one moment, a late result at
# that moment proves nothing. Unlike busy cores, hardly any drill can cause this.
TAKEN = 0.25
# If the host took a larger share during a whole measurement, the measured times say little about
# the program.
DISTURBED = 0.05
# Cores that were busy for at most this share of the last second have room for more work.
CALM = 0.5
# Busier cores are still getting calmer if the last _STRETCH seconds were less busy than the
# _STRETCH seconds before, by at least the share _CALMER.
_STRETCH = 5
_CALMER = 0.05
# Seconds that are added before and after a moment, because CpuLog has one entry a second.
_AROUND = 1.0
# Every reason that blames busy cores ends with these words.
TOO_BUSY = "too busy for a verdict on this"


@dataclass(frozen=True)
class CpuTime:
    """CPU time of all cores since the boot, in hundredths of a second (/proc/stat, proc(5)).

    Args:
        idle: time without work, waiting for a disk, or running niced processes, which give way to
            all others.
        stolen: time that the host of this VM gave to others.
        others: time that other programs of this host took away from the lab (others.py); 0 if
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
    words = text.splitlines()[0].split()[1:9]
    user, nice, system, idle, wait, irq, softirq, stolen = map(int, words)
    return CpuTime(
        user + nice + system + idle + wait + irq + softirq + stolen, idle + wait + nice, stolen
    )


def shares(before: CpuTime | None, after: CpuTime | None) -> tuple[float, float] | None:
    """Return the busy and the stolen share (0 to 1) of the CPU time between two readings.

    None if they are unknown.
    """
    if before is None or after is None or after.total <= before.total:
        return None
    total = after.total - before.total
    return 1 - (after.idle - before.idle) / total, (after.stolen - before.stolen) / total


def between(before: CpuTime | None, after: CpuTime | None) -> str:
    """Describe how busy the cores were between two readings. Empty if that is unknown."""
    known = shares(before, after)
    return Taken(0, *known).words if known else ""


def saturated(before: CpuTime | None, after: CpuTime | None) -> str:
    """Return why busy cores may explain a late result between two readings.

    Empty if the cores had room for more.

    A mean of 85% over a minute or more means that all cores were busy most of the time. Results
    that are in time count nevertheless. Late results do not, because everything waited for a core:
    the same drills on the same host once took two to four times their usual CPU time while its host
    served others, and missed limits that they otherwise keep.
    """
    known = shares(before, after)
    if known is None or known[0] < SATURATED:
        return ""
    busy, stolen = known
    how_busy = between(before, after) if stolen >= 0.01 else f"{busy:.0%} busy"
    return f"the host's CPU was {how_busy}: {TOO_BUSY}"


def rest(busy: Sequence[float]) -> tuple[bool, float]:
    """Return whether the cores are at rest or get no calmer, and which share of them is free.

    Args:
        busy: the busy share (0 to 1) of the cores in each second of the wait so far.
    """
    if not busy or busy[-1] <= CALM:
        return bool(busy), 1 - sum(busy[-1:])
    now, before = fmean(busy[-_STRETCH:]), busy[-2 * _STRETCH : -_STRETCH]
    # A bring-up that is about to end would make the cores calmer.
    return len(before) == _STRETCH and fmean(before) - now < _CALMER, 1 - now


@dataclass(frozen=True)
class Taken:
    """Duration of some work, and how busy this host was meanwhile.

    Args:
        busy: the busy share (0 to 1) of the cores. None if unknown.
        stolen: the share (0 to 1) of the cores that the host took. None if unknown.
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
        self._clock, self._read = clock, read
        self._began, self._cores = clock(), read()

    def taken(self) -> Taken:
        """Return the time and the load of the cores since the start."""
        seconds, known = self._clock() - self._began, shares(self._cores, self._read())
        return Taken(seconds, *known) if known else Taken(seconds)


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
        self._now, self._read = now, read
        self.cores = cores or facts.cores()
        self._notes: list[tuple[float, CpuTime]] = []
        self.note()

    @classmethod
    def replay(cls, notes: Sequence[tuple[float, CpuTime]]) -> CpuLog:
        """Return a log that stands still at the last of these saved notes."""
        time, cpu_time = notes[-1] if notes else (0.0, None)
        log = cls(lambda: time, lambda: cpu_time, cores=1)
        log._notes = list(notes)
        return log

    def notes(self) -> tuple[tuple[float, CpuTime], ...]:
        """Return the CPU time at each noted second of the run, up to now."""
        self.note()
        return tuple(self._notes)

    def note(self) -> None:
        """Add the current CPU time to the log."""
        if (seen := self._read()) is not None:
            self._notes.append((self._now(), seen))

    def rest(self, since: float) -> tuple[bool, float]:
        """Return the result of the function `rest` for the time since a moment.

        Call this method once a second. If the CPU time cannot be read, all cores count as free.

        Args:
            since: start of the wait, in seconds of the run.
        """
        self.note()
        noted = [seen for at, seen in self._notes if at >= since]
        busy = [known[0] for pair in pairwise(noted) if (known := shares(*pair))]
        return rest(busy) if self._notes else (True, 1.0)

    def excuse(self, moments: Sequence[tuple[float, float]] = ()) -> str:
        """Return why this host may have caused a late result. Empty if it did not.

        Args:
            moments: (start, end) of each late moment, in seconds of the run. Empty if unknown.
        """
        first = self._notes[0][1] if self._notes else None
        return saturated(first, self._read()) or self.taken(moments)

    def taken(self, moments: Sequence[tuple[float, float]]) -> str:
        """Return why this host's hypervisor or other programs may have caused a late or
        missing result.

        Returns:
            The reason. Empty if they left the lab enough of the cores in at least one of the
            moments.
        """
        self.note()
        shares = [self._share(start - _AROUND, end + _AROUND) for start, end in moments]
        if not shares or min(shares) < TAKEN:
            return ""
        by = "the hypervisor or other processes" if self._notes[-1][1].others else "the hypervisor"
        return (
            f"just then {min(shares):.0%} or more of the host's CPU was taken by {by}: {TOO_BUSY}"
        )

    def _share(self, start: float, end: float) -> float:
        """Return the share of the cores that others took in a period that covers at
        least start to end.
        """
        if not self._notes:
            return 0.0
        earlier = [seen for at, seen in self._notes if at <= start] or [self._notes[0][1]]
        later = [seen for at, seen in self._notes if at >= end] or [self._notes[-1][1]]
        before, after = earlier[-1], later[0]
        known = shares(before, after)
        if known is None:
            return 0.0
        return known[1] + (after.others - before.others) / (after.total - before.total)


# Name of earlier releases.
Diary = CpuLog

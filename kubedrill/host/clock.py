"""One clock for all times of a run, even if this host sleeps or somebody sets its wall clock."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from statistics import median
from typing import NamedTuple

# macOS lacks this clock of Linux. Its CLOCK_MONOTONIC counts the time asleep, too, which
# time.monotonic() leaves out.
_SINCE_BOOT = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
# Seconds. Clocks that differ by less were read by a busy host. A shorter sleep or step changes no
# verdict.
_JUMP = 0.25
_TRIES = 5
# A process on a busy host writes a line this many seconds late, at most.
_LATE = 1.0


class ClockReading(NamedTuple):
    """This host's clocks at one moment, in seconds.

    Args:
        boot: since the boot, with the time asleep (CLOCK_BOOTTIME). Nobody can set it.
        awake: the same without the time asleep (CLOCK_MONOTONIC).
        wall: since 1970.
    """

    boot: float
    awake: float
    wall: float


def read() -> ClockReading:
    """Read all clocks."""
    return ClockReading(time.clock_gettime(_SINCE_BOOT), time.monotonic(), time.time())


@dataclass(frozen=True)
class Stretch:
    """A part of a run in which the host was awake and nobody set its wall clock.

    Args:
        since: start, in seconds of the run.
        until: end, in seconds of the run.
        asleep: seconds of the run before this part in which the host slept.
        zero: what this wall clock would have shown at second 0 of the run.
    """

    since: float
    until: float
    asleep: float
    zero: float


class Jump(NamedTuple):
    """A sleep of this host, or a step of its wall clock.

    Args:
        at: when it was over, in seconds of the run.
        slept: seconds asleep; 0 if there was only a step.
        stepped: seconds by which the wall clock was set forward; negative if it was set back.
    """

    at: float
    slept: float
    stepped: float


class RunClock:
    """The clock of a run. It begins when it is created, and runs on while the host sleeps."""

    def __init__(self, read: Callable[[], ClockReading] = read) -> None:
        self._read, self._lock = read, threading.Lock()
        self._first = read()
        self._stretches = [Stretch(0.0, 0.0, 0.0, self._first.wall)]

    @property
    def started(self) -> float:
        """When the run began, in seconds since 1970."""
        return self._first.wall

    def zero(self) -> float:
        """Return when the run began by the present wall clock, in seconds since 1970."""
        return self._stretches[-1].zero

    def now(self) -> float:
        """Return the seconds since the start of the run,
        and notice sleeps and steps since the last call.
        """
        with self._lock:
            known = self._stretches[-1]
            for _ in range(_TRIES):
                seen = self._read()
                since = seen.boot - self._first.boot
                asleep = since - (seen.awake - self._first.awake)
                zero = seen.wall - since
                if abs(asleep - known.asleep) < _JUMP and abs(zero - known.zero) < _JUMP:
                    self._stretches[-1] = replace(known, until=max(since, known.until))
                    return since
                # The process may have waited for a core between two clocks. Then the next reading
                # is as usual.
            self._stretches.append(Stretch(since, since, asleep, zero))
            return since

    def jumps(self) -> list[Jump]:
        """Return all sleeps and steps of the wall clock so far."""
        pairs = zip(self._stretches, self._stretches[1:], strict=False)
        found = [
            Jump(new.since, new.asleep - old.asleep, new.zero - old.zero) for old, new in pairs
        ]
        return [
            Jump(at, *(seconds if abs(seconds) >= _JUMP else 0.0 for seconds in jump))
            for at, *jump in found
        ]

    def of_wall(self, wall: float) -> float:
        """Return the second of the run at which the wall clock showed a time.

        If it showed this time twice, the later one counts.
        """

        def outside(stretch: Stretch) -> float:
            return max(
                stretch.since - (wall - stretch.zero), wall - stretch.zero - stretch.until, 0.0
            )

        return wall - min(reversed(self._stretches), key=outside).zero

    def of_process(self, lines: Sequence[tuple[float, float]]) -> Callable[[float], float]:
        """Return a function that turns times of another process on this host into
        seconds of the run.

        Such a process reads the wall clock once, when it begins, and counts the seconds awake from
        there.

        Args:
            lines: (what the wall clock showed when a line was written, what the process took for
                the time).
        """
        began = self._stretches[0]
        if len(self._stretches) > 1 and lines:
            began = min(
                self._stretches,
                key=lambda stretch: median(
                    abs(self._wall(self._since(told, stretch)) - shown) for shown, told in lines
                ),
            )
        return lambda told: self._since(told, began)

    def of_neighbour(self, lines: Sequence[tuple[float, float]]) -> Callable[[float], float] | None:
        """Return `of_process` for a process that may run elsewhere.

        Return None if this host's clocks have not jumped, or if those of the process did not jump
        with them.
        """
        if len(self._stretches) == 1 or not lines:
            return None
        place = self.of_process(lines)
        here = all(
            abs(self._wall(place(told)) - shown) < _LATE for shown, told in (lines[0], lines[-1])
        )
        return place if here else None

    def _since(self, told: float, began: Stretch) -> float:
        """Return the second of the run for a time of a process that began in a stretch."""
        awake = told - began.zero - began.asleep
        slept = [
            stretch.asleep for stretch in self._stretches if stretch.since - stretch.asleep <= awake
        ]
        return awake + (slept[-1] if slept else 0.0)

    def _wall(self, since: float) -> float:
        """Return what the wall clock showed at a second of the run; infinite before the run,
        when no process began.
        """
        zeros = [stretch.zero for stretch in self._stretches if stretch.since <= since]
        return since + zeros[-1] if zeros else math.inf


# Name of earlier releases.
Reading = ClockReading

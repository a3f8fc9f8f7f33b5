"""One clock for all times of a run, even if this host sleeps or somebody sets its wall clock."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from statistics import median
from typing import NamedTuple

# macOS lacks this clock of Linux. Its CLOCK_MONOTONIC counts the time asleep, too, which
# time.monotonic() leaves out.
_SINCE_BOOT = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
# Seconds. Clocks that differ by less were read by a busy host. A shorter sleep or step changes no
# verdict.
_MIN_JUMP = 0.25
_TRIES = 5
# A process on a busy host writes a line this many seconds late, at most.
_MAX_DELAY = 1.0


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
    """The clock of a run. It begins when it is created, and runs on while the host sleeps.

    A "second of the run" is a time on this clock. Each sleep of the host, and each step of its wall
    clock, begins a new `Stretch`, so that times of other clocks can be converted later.
    """

    def __init__(self, read: Callable[[], ClockReading] = read) -> None:
        self._read = read
        self._lock = threading.Lock()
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
        """Return the seconds since the start of the run. Also record any new sleep or step."""
        with self._lock:
            current = self._stretches[-1]
            for _ in range(_TRIES):
                reading = self._read()
                elapsed = reading.boot - self._first.boot
                asleep = elapsed - (reading.awake - self._first.awake)
                zero = reading.wall - elapsed
                has_slept = abs(asleep - current.asleep) >= _MIN_JUMP
                has_stepped = abs(zero - current.zero) >= _MIN_JUMP
                if not has_slept and not has_stepped:
                    self._stretches[-1] = replace(current, until=max(elapsed, current.until))
                    return elapsed
                # The process may have waited for a core between two clocks. Then the next reading
                # is as usual.
            self._stretches.append(Stretch(elapsed, elapsed, asleep, zero))
            return elapsed

    def jumps(self) -> list[Jump]:
        """Return all sleeps and steps of the wall clock so far."""
        jumps = []
        for before, after in pairwise(self._stretches):
            slept = _ignore_noise(after.asleep - before.asleep)
            stepped = _ignore_noise(after.zero - before.zero)
            jumps.append(Jump(after.since, slept, stepped))
        return jumps

    def of_wall(self, wall: float) -> float:
        """Return the second of the run at which the wall clock showed a time.

        If it showed this time twice, the later one counts.
        """

        def distance_from(stretch: Stretch) -> float:
            second = wall - stretch.zero
            return max(stretch.since - second, second - stretch.until, 0.0)

        nearest = min(reversed(self._stretches), key=distance_from)
        return wall - nearest.zero

    def of_process(self, lines: Sequence[tuple[float, float]]) -> Callable[[float], float]:
        """Return a function that turns times of another local process into seconds of the run.

        Such a process reads the wall clock once, when it begins, and counts the seconds awake from
        there. So the conversion depends on the stretch in which the process began. The stretch
        that explains its output best is chosen.

        Args:
            lines: for each line of its output, the wall clock's time and the process's own time.
        """

        def mismatch_if_begun_in(stretch: Stretch) -> float:
            errors = []
            for wall_time, process_time in lines:
                second = self._process_time_to_second(process_time, stretch)
                errors.append(abs(self._wall_clock_at(second) - wall_time))
            return median(errors)

        began = self._stretches[0]
        if len(self._stretches) > 1 and lines:
            began = min(self._stretches, key=mismatch_if_begun_in)
        return lambda process_time: self._process_time_to_second(process_time, began)

    def of_neighbour(self, lines: Sequence[tuple[float, float]]) -> Callable[[float], float] | None:
        """Return the result of `of_process` for a process that may run on another host.

        Return None if this host's clocks have not jumped, or if those of the process did not jump
        with them.
        """
        if len(self._stretches) == 1 or not lines:
            return None
        to_second = self.of_process(lines)
        for wall_time, process_time in (lines[0], lines[-1]):
            expected_wall_time = self._wall_clock_at(to_second(process_time))
            if abs(expected_wall_time - wall_time) >= _MAX_DELAY:
                return None
        return to_second

    def _process_time_to_second(self, process_time: float, began: Stretch) -> float:
        """Return the second of the run for a time of a process that began in a stretch."""
        awake = process_time - began.zero - began.asleep
        asleep = 0.0
        for stretch in self._stretches:
            awake_at_start = stretch.since - stretch.asleep
            if awake_at_start <= awake:
                asleep = stretch.asleep
        return awake + asleep

    def _wall_clock_at(self, second: float) -> float:
        """Return what the wall clock showed at a second of the run.

        The result is infinite before the run, when no process of the run can have begun.
        """
        for stretch in reversed(self._stretches):
            if stretch.since <= second:
                return second + stretch.zero
        return math.inf


def _ignore_noise(seconds: float) -> float:
    return seconds if abs(seconds) >= _MIN_JUMP else 0.0


# Name of earlier releases.
Reading = ClockReading

"""Decide whether an overloaded host may have caused a delay, and what used its CPUs.

All nodes of a cluster share one host, so a request can time out merely because a node waited for a
CPU core.
"""

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from kubedrill.cluster.host import cpu
from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.drill.results.doubts import Doubt, DoubtKind, Overload, Wait
from kubedrill.drill.results.run import Window

# Waiting for a core explains a timeout if the wait took this share of the time. A response that
# needs more than the remainder on an idle host is nearly too slow anyway.
_EXPLAINING_SHARE = 0.5
# A CPU limit or other programs are named as the cause if they took more than this share of the
# time. If more than this share was idle, nobody has used all cores.
_BLAMED_SHARE = 0.25
_OVERLOAD_WORDS: dict[Overload, str] = {
    "limit": "a CPU limit held the nodes back",
    "others": "other programs or the hypervisor took the cores",
    "nodes": "the nodes themselves used all cores",
    "bursts": "the nodes waited for a core at times, although the cores were not always full",
}
ADVICE: dict[Overload, str] = {
    "limit": "raise the CPU limit of containers or of the CI job, and run the same command again",
    "others": "close other programs, and run the same command again",
    "nodes": "stop your other clusters, or use a machine with more cores",
    "bursts": "run the same command again; if this recurs, use a machine with more cores",
    "": "run the same command again on an idle machine",
}
# A cumulative counter: pairs of a time in the run, and the total seconds counted up to that time.
Totals = Sequence[tuple[float, float]]


@dataclass(frozen=True)
class LoadLog:
    """The host's load, as recorded during a run.

    Args:
        cpu: the host's CPU counters, read once a second.
        waits: how long the most starved node waited for a core. Empty if the kernel does not report
            it.
        throttled: how long a CPU limit throttled the nodes or kubedrill.
    """

    cpu: Sequence[tuple[float, CpuTime]] = ()
    waits: Totals = ()
    throttled: Totals = ()
    slowdown: float = 1


class HostLoad:
    """The waits for a core during one run."""

    def __init__(self, log: LoadLog | None = None) -> None:
        self.log = log or LoadLog()
        # Each counter starts with 0 at the first reading of the CPUs, if there is one.
        origin = [(time, 0.0) for time, _ in self.log.cpu[:1]]
        # Cumulative counters: time stolen by the hypervisor, time taken by the hypervisor or by
        # other programs, idle time, and time with all cores busy.
        self._stolen = list(origin)
        self._taken_by_others = list(origin)
        self._idle = list(origin)
        saturated = list(origin)
        for (start, before), (end, after) in pairwise(self.log.cpu):
            busy, stolen = cpu.compute_shares(before, after) or (0, 0)
            others = (after.others - before.others) / max(after.total - before.total, 1)
            seconds = end - start
            _append_reading(self._stolen, end, stolen * seconds)
            _append_reading(self._taken_by_others, end, (stolen + others) * seconds)
            _append_reading(self._idle, end, (1 - busy) * seconds)
            _append_reading(saturated, end, seconds if busy >= cpu.SATURATED_SHARE else 0)
        # Without figures from the kernel, assume that nodes waited whenever all cores were busy.
        self._waits = self.log.waits or saturated

    def measure_wait(self, window: Window) -> float:
        """Return for how many seconds of a window a node waited for a core."""
        start, end = window
        waited = max(
            _measure_growth(self._waits, window), _measure_growth(self.log.throttled, window)
        )
        # The kernel's figures do not include the time that the hypervisor stole.
        return min(waited + _measure_growth(self._stolen, window), end - start)

    def explains(self, window: Window) -> bool:
        """Return whether the nodes waited for so long that something may have timed out."""
        start, end = window
        return end > start and self.measure_wait(window) >= _EXPLAINING_SHARE * (end - start)

    def excuse(self, wait: Wait) -> Doubt | None:
        """Return why the host may have delayed an awaited state; None if it cannot have."""
        slow_nodes_excuse = self.excuse_slow_nodes()
        if slow_nodes_excuse:
            return slow_nodes_excuse
        window = (wait.start, wait.end)
        if wait.limit:
            late_by = wait.end - wait.start - wait.limit
            is_explained = self.measure_wait(window) >= late_by > 0
            return self.blame(DoubtKind.DELAYED, [window]) if is_explained else None
        return self.blame(DoubtKind.STARVED, [window]) if self.explains(window) else None

    def excuse_slow_nodes(self) -> Doubt | None:
        """Return the excuse of nodes that are slower than real hardware; None if they are not."""
        if self.log.slowdown == 1:
            return None
        slower = f"nodes are {self.log.slowdown:g} times slower than real hardware"
        return Doubt(DoubtKind.SLOW_NODES, f"{slower}, too slow for a verdict on this")

    def blame(self, kind: DoubtKind, windows: Sequence[Window]) -> Doubt:
        """Return an excuse that names what used the cores during these windows."""
        overload: Overload = "nodes"
        seconds = sum(end - start for start, end in windows)
        throttled_seconds = sum(_measure_growth(self.log.throttled, window) for window in windows)
        taken_seconds = sum(_measure_growth(self._taken_by_others, window) for window in windows)
        idle_seconds = sum(_measure_growth(self._idle, window) for window in windows)
        if throttled_seconds > _BLAMED_SHARE * seconds:
            overload = "limit"
        elif taken_seconds > _BLAMED_SHARE * seconds:
            overload = "others"
        elif idle_seconds > _BLAMED_SHARE * seconds:
            overload = "bursts"
        return Doubt(kind, f"{_OVERLOAD_WORDS[overload]}: {cpu.TOO_BUSY}", overload=overload)


def _append_reading(totals: list[tuple[float, float]], time: float, seconds: float) -> None:
    _, total = totals[-1]
    totals.append((time, total + seconds))


def _measure_growth(totals: Totals, window: Window) -> float:
    """Return by how much a running total grew in a window."""
    if not totals:
        return 0.0
    start, end = window
    return _interpolate(totals, end) - _interpolate(totals, start)


def _interpolate(totals: Totals, time: float) -> float:
    """Return a counter's value at any time, by linear interpolation between its readings."""
    after = bisect_right(totals, time, key=lambda total: total[0])
    # Before the first reading or after the last, use the nearest reading.
    if after == 0:
        _, first_total = totals[0]
        return first_total
    if after == len(totals):
        _, last_total = totals[-1]
        return last_total
    start, start_total = totals[after - 1]
    end, end_total = totals[after]
    return start_total + (end_total - start_total) * (time - start) / (end - start)

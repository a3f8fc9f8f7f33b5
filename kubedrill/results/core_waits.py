"""Tell for how long the cluster's containers waited for a core. Pure."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import pairwise

from kubedrill.host import cpu
from kubedrill.results.availability import Window

# A wait for a core explains a timeout if it took this share of the time. A response that takes
# more than the rest on free cores is nearly too slow anyway.
_EXPLAINS = 0.5

_Totals = Sequence[tuple[float, float]]


class CoreWaits:
    """The waits of one run. The kernel does not count a wait for the hypervisor, so it is added.

    Args:
        notes: the host's CPU time, each second.
        waits: times, each with the seconds that nodes had waited until then. Empty if the kernel
            does not tell.
    """

    def __init__(self, notes: Sequence[tuple[float, cpu.CpuTime]] = (), waits: _Totals = ()) -> None:
        self._stolen = [(notes[0][0], 0.0)] if notes else []
        full = list(self._stolen)
        for (start, before), (end, after) in pairwise(notes):
            busy, stolen = cpu.shares(before, after) or (0, 0)
            self._stolen.append((end, self._stolen[-1][1] + stolen * (end - start)))
            full.append((end, full[-1][1] + (end - start if busy >= cpu.SATURATED else 0)))
        # If the kernel does not tell, containers may have waited whenever all cores were in use.
        self._waits = waits or full

    def seconds_in(self, window: Window) -> float:
        """Return the seconds of a time in which a container waited."""
        start, end = window
        seconds = 0.0
        for totals in (self._waits, self._stolen):
            seconds += _total_at(totals, end) - _total_at(totals, start)
        return min(seconds, end - start)

    def explains(self, window: Window) -> bool:
        """Return whether containers waited for so long that something may have timed out."""
        start, end = window
        return end > start and self.seconds_in(window) >= _EXPLAINS * (end - start)


def _total_at(totals: _Totals, time: float) -> float:
    after = bisect_right(totals, time, key=lambda total: total[0])
    if after in (0, len(totals)):
        return totals[max(after - 1, 0)][1] if totals else 0.0
    (start, first), (end, last) = totals[after - 1 : after + 1]
    return first + (last - first) * (time - start) / (end - start)

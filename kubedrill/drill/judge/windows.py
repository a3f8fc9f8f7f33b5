"""Intersection, union and difference of lists of time intervals."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate

from kubedrill.drill.results.run import Window


class WindowIndex:
    """Some windows, in any order, that are searched many times without a scan of them all."""

    def __init__(self, windows: Iterable[Window]) -> None:
        self._numbered = sorted(enumerate(windows), key=lambda item: item[1][0])
        self._starts = [start for _, (start, _) in self._numbered]
        # For each window, the latest end among it and those that begin before it.
        self._latest_ends = list(accumulate((end for _, (_, end) in self._numbered), max))

    def touches(self, window: Window) -> bool:
        """Return whether one of the windows shares a moment with this one, ends included."""
        start, end = window
        return self._has_window(begun_by=end, lasting_until=start)

    def covers(self, window: Window) -> bool:
        """Return whether this window lies wholly within one of the windows."""
        start, end = window
        return self._has_window(begun_by=start, lasting_until=end)

    def clip(self, window: Window) -> list[Window]:
        """Return the parts of the windows that lie within this one, in their original order."""
        start, end = window
        first = bisect_right(self._latest_ends, start)
        candidates = sorted(self._numbered[first : bisect_left(self._starts, end)])
        parts = [(max(start, since), min(end, until)) for _, (since, until) in candidates]
        return [(since, until) for since, until in parts if since < until]

    def _has_window(self, *, begun_by: float, lasting_until: float) -> bool:
        count = bisect_right(self._starts, begun_by)
        return count > 0 and self._latest_ends[count - 1] >= lasting_until


def overlap(first: Sequence[Window], second: Sequence[Window]) -> list[Window]:
    """Return the times that two lists have in common."""
    index = WindowIndex(second)
    return [part for window in first for part in index.clip(window)]


def unite(windows: Iterable[Window]) -> list[Window]:
    """Return the windows in chronological order, merging those that overlap or touch."""
    united: list[Window] = []
    # A stored window is a list, which cannot be compared with a tuple.
    for start, end in sorted(windows, key=tuple):
        if united:
            previous_start, previous_end = united[-1]
            if start <= previous_end:
                united[-1] = (previous_start, max(previous_end, end))
                continue
        united.append((start, end))
    return united


def subtract(windows: Iterable[Window], removed: Iterable[Window]) -> list[Window]:
    """Return the parts of `windows` that lie outside all windows in `removed`."""
    holes = WindowIndex(unite(removed))
    rest = []
    for start, end in unite(windows):
        for hole_start, hole_end in holes.clip((start, end)):
            rest.append((start, hole_start))
            start = hole_end
        rest.append((start, end))
    return [(start, end) for start, end in rest if start < end]

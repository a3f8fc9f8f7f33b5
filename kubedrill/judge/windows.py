"""Arithmetic on lists of times, each (start, end)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import product

from kubedrill.results.run import Window


def overlap(first: Sequence[Window], second: Sequence[Window]) -> list[Window]:
    """Return the times that two lists have in common."""
    common = []
    for left, right in product(first, second):
        start = max(left[0], right[0])
        end = min(left[1], right[1])
        if start < end:
            common.append((start, end))
    return common


def unite(windows: Iterable[Window]) -> list[Window]:
    """Return the same times in order, with those that touch as one."""
    united: list[Window] = []
    for start, end in sorted(windows):
        if united and start <= united[-1][1]:
            united[-1] = (united[-1][0], max(united[-1][1], end))
        else:
            united.append((start, end))
    return united


def subtract(windows: Iterable[Window], removed: Iterable[Window]) -> list[Window]:
    """Return the parts of some times that lie outside others."""
    holes = unite(removed)
    rest = []
    for start, end in unite(windows):
        for hole_start, hole_end in overlap(holes, [(start, end)]):
            rest.append((start, hole_start))
            start = hole_end
        rest.append((start, end))
    return [(start, end) for start, end in rest if start < end]

"""Detect timings that have changed across runs, by the rule of kubedrill's first release."""

from __future__ import annotations

import statistics
from collections.abc import Iterable
from dataclasses import dataclass

from kubedrill._compat import chance
from kubedrill.report.changes import SECONDS, SHARE, Key, Series, going_on, series
from kubedrill.results.history import Record

# A value is not a change if more than this many earlier values are closer to it than to the median.
AS_FAR = 1
# Lower bound of the assumed spread, as a fraction of the smallest difference that is reported.
LEAST = 1 / 3


@dataclass(frozen=True)
class NoisyChange:
    """Newest value that is beyond the noise of the earlier ones. Times are in seconds."""

    key: Key
    now: float
    median: float
    spread: float
    runs: int

    def __str__(self) -> str:
        word = "slower" if self.now > self.median else "faster"
        return (
            f"{self.key.name} on {self.key.cluster}, Kubernetes {self.key.minor}: "
            f"{self.key.figure}: {self.now:.1f} s, {word} than {self.median:.1f} s "
            f"(median of {self.runs} earlier runs, spread {self.spread:.1f} s)"
        )


def chance_of(one: Series) -> float | None:
    """Return the p-value of a series' newest value; None if the series cannot be judged."""
    if one.disturbed or one.short:
        return None
    newest = one.points[-1].value
    median = statistics.median(one.earlier)
    # A change must exceed both a fraction of the median (SHARE) and an absolute time (SECONDS).
    threshold = max(SHARE * median, SECONDS)
    if abs(newest - median) <= threshold:
        return 1.0
    resembles_newest = [abs(value - newest) < abs(value - median) for value in one.earlier]
    # Do not count similar values directly before the newest one: they may be the same change.
    while resembles_newest and resembles_newest[-1]:
        resembles_newest.pop()
    if sum(resembles_newest) > AS_FAR:
        return 1.0
    return chance.of_value(newest, one.earlier, LEAST * threshold)


def changes(records: Iterable[Record]) -> list[NoisyChange]:
    """Return the significant changes in a history of runs, largest relative change first."""
    trends_with_chance = []
    for trend in going_on(series(records)):
        likelihood = chance_of(trend)
        if likelihood is not None:
            trends_with_chance.append((trend, likelihood))
    limit = chance.largest_that_counts([likelihood for _, likelihood in trends_with_chance])
    significant = [
        _describe(trend) for trend, likelihood in trends_with_chance if likelihood <= limit
    ]
    return sorted(significant, key=_relative_size, reverse=True)


def _describe(trend: Series) -> NoisyChange:
    median = statistics.median(trend.earlier)
    spread = chance.spread_of(trend.earlier)
    return NoisyChange(trend.key, trend.points[-1].value, median, spread, len(trend.earlier))


def _relative_size(change: NoisyChange) -> float:
    return abs(change.now - change.median) / max(change.median, SECONDS)


Change = NoisyChange

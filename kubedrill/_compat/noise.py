"""The first release's rule for changed figures, which compares the newest value with a spread."""

from __future__ import annotations

import statistics
from collections.abc import Iterable
from dataclasses import dataclass

from kubedrill._compat import chance
from kubedrill.report.changes import SECONDS, SHARE, Key, Series, going_on, series
from kubedrill.results.history import Record

# The number of earlier values that may be as far off as the newest one.
AS_FAR = 1
# The smallest assumed spread, as a share of the smallest difference that is reported.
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
    """Return the chance that the newest value differs so much; None if it cannot be judged."""
    if one.disturbed or one.short:
        return None
    newest = one.points[-1].value
    median = statistics.median(one.earlier)
    threshold = max(SHARE * median, SECONDS)
    if abs(newest - median) <= threshold:
        return 1.0
    are_as_far = [abs(value - newest) < abs(value - median) for value in one.earlier]
    # The newest value may continue those just before it.
    while are_as_far and are_as_far[-1]:
        are_as_far.pop()
    if sum(are_as_far) > AS_FAR:
        return 1.0
    return chance.of_value(newest, one.earlier, LEAST * threshold)


def changes(records: Iterable[Record]) -> list[NoisyChange]:
    """Return all changes that chance does not explain, the relatively largest first."""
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

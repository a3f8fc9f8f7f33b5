"""Decide which figures changed beyond their noise. Pure functions.

A series holds the values of one figure on one kind of machine, one kind of cluster and one
Kubernetes minor. A figure has changed if its two newest values are both above, or both below, all
of up to 30 earlier values, and if the newest value differs from their median by more than a tenth
and by more than half a second. At least 10 earlier values are needed.

Inconclusive runs never count, and neither do runs during which the host took more than a twentieth
of the cores. Of the earlier runs, only those that passed count.

A series that has ended has no newest value. A series has ended if the last run of its kind did not
measure the figure, or if that run is more than a week older than the newest one on that kind of
machine.
"""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from kubedrill.config.versions import minor_of
from kubedrill.host.cpu import DISTURBED
from kubedrill.results import stored_words
from kubedrill.results.history import Record

EARLIER, FEWEST = 30, 10
LATELY = timedelta(days=7)
SHARE, SECONDS = 0.10, 0.5


@dataclass(frozen=True)
class Key:
    """Identity of a series. Figures with the same key can be compared."""

    machine: str
    name: str
    cluster: str
    figure: str
    minor: str


@dataclass(frozen=True)
class Point:
    """Value of a series in seconds, with start, verdict and version of its run,
    and the host's share of the cores.
    """

    at: str
    value: float
    verdict: str
    version: str
    stolen: float | None = None

    @property
    def disturbed(self) -> bool:
        """Return whether the host took so much of the cores that the value says little."""
        return self.stolen is not None and self.stolen > DISTURBED


@dataclass
class Series:
    """Values of one figure over time, the oldest first."""

    key: Key
    points: list[Point] = field(default_factory=list)

    @property
    def newest(self) -> list[float]:
        """Return the two newest values that the host did not disturb."""
        return [point.value for point in self.points if not point.disturbed][-2:]

    @property
    def earlier(self) -> list[float]:
        """Return the values that the two newest ones are compared with."""
        before = [point for point in self.points if not point.disturbed][:-2]
        return [point.value for point in before if point.verdict == "passed"][-EARLIER:]

    @property
    def disturbed(self) -> bool:
        """Return whether the newest value says little,
        because the host took too much of the cores meanwhile.
        """
        return self.points[-1].disturbed

    @property
    def short(self) -> bool:
        """Return whether an undisturbed newest value has too few earlier values to be
        compared with.
        """
        return not self.disturbed and len(self.earlier) < FEWEST


@dataclass(frozen=True)
class Counted:
    """Number of series, and of those whose newest value is not judged.

    Args:
        series: all series that have not ended.
        disturbed: those of them whose newest value the host disturbed.
        short: those of the others that have too few earlier runs.
    """

    series: int
    disturbed: int
    short: int

    @property
    def judged(self) -> int:
        """Return the number of series that are judged.

        Only these can be said to have changed or not.
        """
        return self.series - self.disturbed - self.short


@dataclass(frozen=True)
class Change:
    """Figure whose newest values are beyond all earlier ones. Times are in seconds."""

    key: Key
    now: float
    median: float
    lowest: float
    highest: float
    runs: int

    def __str__(self) -> str:
        word = "slower" if self.now > self.median else "faster"
        return (
            f"{self.key.name} on {self.key.cluster}, Kubernetes {self.key.minor}: "
            f"{self.key.figure}: {self.now:.1f} s, "
            f"{word} than {self.median:.1f} s (median of {self.runs} earlier runs: "
            f"{self.lowest:.1f} to "
            f"{self.highest:.1f} s)"
        )


def series(records: Iterable[Record]) -> list[Series]:
    """Return all figures as series, in the order in which the series first appear."""
    found: dict[Key, Series] = {}
    for record in records:
        if record.verdict == "inconclusive":
            continue
        for figure, value in record.trend_figures.items():
            name = stored_words.current(figure)
            key = Key(
                record.machine, record.name, record.cluster, name, minor_of(record.kubernetes)
            )
            trend = found.setdefault(key, Series(key))
            trend.points.append(
                Point(record.at, value, record.verdict, record.kubernetes, record.stolen)
            )
    return list(found.values())


def change_of(one: Series) -> Change | None:
    """Return the change of a series, or None if it has none or cannot be judged."""
    if one.disturbed or one.short:
        return None
    earlier, newest = one.earlier, one.newest
    median, lowest, highest = statistics.median(earlier), min(earlier), max(earlier)
    beyond = min(newest) > highest or max(newest) < lowest
    if not beyond or abs(newest[-1] - median) <= max(SHARE * median, SECONDS):
        return None
    return Change(one.key, newest[-1], median, lowest, highest, len(earlier))


def going_on(found: Sequence[Series]) -> list[Series]:
    """Return the series that have not ended: the last run of their kind measured them,
    and was not long ago.
    """
    runs: dict[Key, str] = {}
    machines: dict[str, str] = {}
    for series in found:
        last, kind = series.points[-1].at, replace(series.key, figure="")
        runs[kind] = max(runs.get(kind, ""), last)
        machines[series.key.machine] = max(machines.get(series.key.machine, ""), last)
    return [
        series
        for series in found
        if series.points[-1].at == runs[replace(series.key, figure="")]
        and _days(machines[series.key.machine]) - _days(series.points[-1].at) <= LATELY
    ]


def _days(at: str) -> datetime:
    return datetime.fromisoformat(at[:10])


def changes(records: Iterable[Record]) -> list[Change]:
    """Return all changes beyond the noise, the relatively largest first."""
    found = [
        change for trend in going_on(series(records)) if (change := change_of(trend)) is not None
    ]
    return sorted(
        found, key=lambda change: -abs(change.now - change.median) / max(change.median, SECONDS)
    )


def counted(records: Iterable[Record]) -> Counted:
    """Count the newest values, and those that are not judged, by reason."""
    found = going_on(series(records))
    return Counted(
        len(found), sum(series.disturbed for series in found), sum(series.short for series in found)
    )

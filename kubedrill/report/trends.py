"""Write the page that shows figures over many runs."""

from __future__ import annotations

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from kubedrill.host.cpu import DISTURBED
from kubedrill.report import changes as noise
from kubedrill.report import formatting
from kubedrill.report.changes import Change, Key, Point, Series
from kubedrill.report.page import write_static
from kubedrill.results.history import Record

# Size of a chart in the units of its viewBox. Lines differ in colour and dash: the classes line-0
# to line-3 of trends.html.
WIDTH, HEIGHT, EDGE = 320, 72, 6
STYLES = 4


@dataclass(frozen=True)
class ChartLine:
    """Line of a chart: one Kubernetes minor.

    Args:
        minor: '1.37'.
        style: the number of the line's style, from 0.
        path: the points of an SVG polyline.
        dots: each value's position, text, and whether the run failed: (x, y, text, failed).
        newest: the newest value as text.
        usual: the median of the earlier runs and their range, as text.
        runs: the number of values.
        change: what the newest value is: 'slower' or 'faster' (beyond the noise), 'disturbed' (by
            the host), or ''.
    """

    minor: str
    style: int
    path: str
    dots: tuple[tuple[float, float, str, bool], ...]
    newest: str
    usual: str
    runs: int
    change: str


@dataclass(frozen=True)
class Chart:
    """Chart of one figure over time."""

    figure: str
    top: str
    first: str
    last: str
    lines: tuple[ChartLine, ...]


@dataclass(frozen=True)
class ChartGroup:
    """All charts of a drill (or of bring-ups) on one kind of cluster and machine."""

    title: str
    charts: tuple[Chart, ...]
    name: str = ""
    cluster: str = ""
    machine: str = ""


def write(records: Sequence[Record], file: Path) -> list[Change]:
    """Write the page, and return the changes that it names."""
    found = noise.changes(records)
    file.parent.mkdir(parents=True, exist_ok=True)
    write_static(
        "trends.html",
        file,
        blocks=blocks(records, found),
        changes=[str(change) for change in found],
        runs=len(records),
        nothing=formatting.NOTHING,
        width=WIDTH,
        height=HEIGHT,
        count=noise.counted(records),
        fewest=noise.FEWEST,
        most=round(100 * DISTURBED),
    )
    return found


def blocks(records: Sequence[Record], changes: Sequence[Change] = ()) -> list[ChartGroup]:
    """Return the content of the page.

    For each machine, bring-ups come first, then drills by name.
    """
    named = {change.key: change for change in changes}
    grouped: dict[tuple[str, str, str], dict[str, list[Series]]] = {}
    for series in noise.series(records):
        where = (series.key.machine, series.key.name, series.key.cluster)
        grouped.setdefault(where, {}).setdefault(series.key.figure, []).append(series)
    order = sorted(
        grouped, key=lambda where: (where[0], where[1] != "bring-up", where[1], where[2])
    )
    return [
        ChartGroup(
            f"{name}, {cluster} ({machine})",
            tuple(
                _chart(figure, series, named)
                for figure, series in grouped[machine, name, cluster].items()
            ),
            name,
            cluster,
            machine,
        )
        for machine, name, cluster in order
    ]


def _chart(figure: str, series: Sequence[Series], named: Mapping[Key, Change]) -> Chart:
    moments = [_moment(point) for trend in series for point in trend.points]
    first, last = min(moments), max(moments)
    top = max(point.value for trend in series for point in trend.points)
    ordered = sorted(series, key=lambda trend: [int(part) for part in trend.key.minor.split(".")])
    return Chart(
        figure,
        formatting.seconds(top),
        f"{datetime.fromtimestamp(first, UTC):%Y-%m-%d}",
        f"{datetime.fromtimestamp(last, UTC):%Y-%m-%d}",
        tuple(
            _line(trend, number % STYLES, first, last, top, named.get(trend.key))
            for number, trend in enumerate(ordered)
        ),
    )


def _line(
    series: Series, style: int, first: float, last: float, top: float, beyond: Change | None
) -> ChartLine:
    def place(point: Point) -> tuple[float, float]:
        across = (_moment(point) - first) / (last - first) if last > first else 0.5
        up = point.value / top if top else 0.0
        return round(EDGE + across * (WIDTH - 2 * EDGE), 1), round(
            HEIGHT - EDGE - up * (HEIGHT - 2 * EDGE), 1
        )

    dots = tuple(
        (
            *place(point),
            f"{formatting.calendar(point.at)}, {point.version}: "
            f"{formatting.seconds(point.value)}{_stolen(point)}",
            point.verdict == "failed",
        )
        for point in series.points
    )
    earlier = series.earlier
    usual = ""
    if earlier:
        lowest, highest = formatting.seconds(min(earlier)), formatting.seconds(max(earlier))
        usual = f"{formatting.seconds(statistics.median(earlier))}, {lowest} to {highest}"
    change = "disturbed" if series.disturbed else ""
    if beyond is not None:
        change = "slower" if beyond.now > beyond.median else "faster"
    return ChartLine(
        minor=series.key.minor,
        style=style,
        path=" ".join(f"{x},{y}" for x, y, _, _ in dots),
        dots=dots,
        newest=formatting.seconds(series.points[-1].value),
        usual=usual or formatting.NOTHING,
        runs=len(dots),
        change=change,
    )


def _stolen(point: Point) -> str:
    return (
        f", {formatting.percent(point.stolen)} of the cores taken by the host"
        if point.stolen is not None
        else ""
    )


def _moment(point: Point) -> float:
    when = formatting.parsed(point.at)
    return when.timestamp() if when else 0.0


# Names of earlier releases.
Block = ChartGroup
Line = ChartLine

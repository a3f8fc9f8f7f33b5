"""Write the page and the JSON of a series."""

from __future__ import annotations

import json
import math
from pathlib import Path
from typing import Any

from markupsafe import Markup

from kubedrill.comparison import wording
from kubedrill.comparison.series import RunSeries
from kubedrill.judge.ranking import Quantity, Ranking
from kubedrill.report.page import asset, policy, template
from kubedrill.system import paths

SCHEMA = 1
PAGE, JSON = "index.html", "comparison.json"
# Percent of a strip's width: 0, the largest finite value of a row, and 'never'.
_ZERO, _LARGEST, _NEVER = 3, 85, 97


def write(drill: str, series: RunSeries, ranking: Ranking, directory: Path) -> None:
    """Write both files into a directory beside those of the runs."""

    def place(quantity: Quantity, value: float) -> float:
        figures = [run.figures[quantity] for run in ranking.attempts if quantity in run.figures]
        largest = max([1, *(figure.value for figure in figures if math.isfinite(figure.value))])
        return round(min(_ZERO + (_LARGEST - _ZERO) * value / largest, _NEVER), 1)

    values = {
        "drill": drill,
        "series": series,
        "ranking": ranking,
        "wording": wording,
        "place": place,
        "json": JSON,
    }
    html = template("comparison.html").render(
        values, style=Markup(asset("style.css")), policy=policy([])
    )
    paths.write_whole(directory / PAGE, html.encode("ascii", "xmlcharrefreplace").decode())
    content = {
        "schema": SCHEMA,
        "drill": drill,
        "key": series.key,
        "repeat": series.repeat,
        **_as_data(ranking),
    }
    paths.write_whole(directory / JSON, json.dumps(content, indent=1, allow_nan=False) + "\n")


def _as_data(ranking: Ranking) -> dict[str, Any]:
    runs, figures, winners = [], [], []
    for attempt in ranking.attempts:
        values = {name: _round(figure.value) for (name, _), figure in attempt.figures.items()}
        bounds = {
            name: _select(figure, "at_least", "at_most")
            for (name, _), figure in attempt.figures.items()
        }
        runs.append({**vars(attempt), "figures": values, "bounds": bounds})
    for quantity, row in ranking.figures.items():
        for variant, spread in row.items():
            numbers = _select(spread, "median", "low", "high", "at_least", "at_most")
            figures.append({**quantity._asdict(), "variant": variant, **numbers})
    for lead in ranking.leads if ranking.is_decided else ():
        winners.append({"figure": lead.quantity.name, "better": lead.better, "worse": lead.worse})
    result = {"figures": figures, "winners": winners, "runs_that_decide": ranking.runs_that_decide}
    return {"variants": ranking.variants, "runs": runs, **result}


def _select(figure: object, *keys: str) -> dict[str, float | None]:
    return {key: _round(getattr(figure, key)) for key in keys}


def _round(value: float) -> float | None:
    return round(value, 3) if math.isfinite(value) else None

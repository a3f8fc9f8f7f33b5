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
PAGE = "index.html"
JSON = "comparison.json"
# Positions on a row's strip, in percent of its width: of 0, the largest finite value, and 'never'.
_ZERO = 3
_LARGEST = 85
_NEVER = 97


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
    style = Markup(asset("style.css"))
    html = template("comparison.html").render(values, style=style, policy=policy([]))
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
    runs = []
    for attempt in ranking.attempts:
        values = {}
        bounds = {}
        for quantity, figure in attempt.figures.items():
            values[quantity.name] = _round(figure.value)
            bounds[quantity.name] = _select(figure, "at_least", "at_most")
        runs.append({**vars(attempt), "figures": values, "bounds": bounds})
    figures = []
    for quantity, row in ranking.figures.items():
        for variant, spread in row.items():
            numbers = _select(spread, "median", "low", "high", "at_least", "at_most")
            figures.append({**quantity._asdict(), "variant": variant, **numbers})
    leads = ranking.leads if ranking.is_decided else ()
    winners = [
        {"figure": lead.quantity.name, "better": lead.better, "worse": lead.worse} for lead in leads
    ]
    return {
        "variants": ranking.variants,
        "runs": runs,
        "figures": figures,
        "winners": winners,
        "runs_that_decide": ranking.runs_that_decide,
    }


def _select(figure: object, *keys: str) -> dict[str, float | None]:
    return {key: _round(getattr(figure, key)) for key in keys}


def _round(value: float) -> float | None:
    return round(value, 3) if math.isfinite(value) else None

"""The table and the sentences of a series, for the screen and the page. Pure."""

from __future__ import annotations

import math
from collections import Counter

from kubedrill.comparison.attempts import Quantity
from kubedrill.comparison.ranking import Ranking
from kubedrill.judge.words import readings
from kubedrill.report.formatting import count

_LEGEND = (
    "median (range); never: requests failed until the fault was undone; figures that were 0 in every run are left out"
)


def list_shown(ranking: Ranking) -> list[Quantity]:
    """Return the quantities that were not 0 in every run."""
    rows = ranking.figures.items()
    return [quantity for quantity, row in rows if any(figure.high for figure in row.values())]


def explain_table(ranking: Ranking) -> str:
    """Return how to read the figures, or why there are none."""
    if list_shown(ranking):
        return _LEGEND
    return "each figure was 0 in every run" if ranking.figures else "no run has measured anything"


def tabulate(ranking: Ranking) -> tuple[list[str], list[list[str]]]:
    """Return the columns and rows: the verdicts, then each figure."""
    rows = [["runs", *(count_verdicts(ranking, variant) for variant in ranking.variants), ""]]
    for quantity in list_shown(ranking):
        cells = [describe_cell(ranking, quantity, variant) for variant in ranking.variants]
        rows.append([quantity.name, *cells, name_better(ranking, quantity)])
    columns = ["figure", *ranking.variants, *(["better"] if ranking.is_decided else [])]
    return columns, [row[: len(columns)] for row in rows]


def count_verdicts(ranking: Ranking, variant: str) -> str:
    """Return '4 passed, 1 failed'."""
    verdicts = Counter(run.verdict for run in ranking.attempts if run.variant == variant)
    return ", ".join(f"{number} {verdict}" for verdict, number in verdicts.items()) or "none"


def describe_value(value: float, unit: str) -> str:
    """Return '4.7 s', '3' or 'never'."""
    return readings.describe(value, unit) if math.isfinite(value) else "never"


def describe_cell(ranking: Ranking, quantity: Quantity, variant: str) -> str:
    """Return '4.7 s (3.9 to 5.2)', and how many runs have the figure if not all do."""
    figure = ranking.figures[quantity].get(variant)
    if figure is None:
        return "-"
    text = describe_value(figure.median, figure.unit)
    low, high = (describe_value(end, figure.unit).split()[0] for end in (figure.low, figure.high))
    if low != high:
        text += f" ({low} to {high})"
    runs = sum(run.variant == variant for run in ranking.attempts)
    return text if len(figure.values) == runs else f"{text}, {len(figure.values)} of {runs} runs"


def name_better(ranking: Ranking, quantity: Quantity) -> str:
    """Return the variants that beat another in a figure, and that none beats."""
    leads = [lead for lead in ranking.leads if lead.quantity == quantity and ranking.is_decided]
    best = {lead.better for lead in leads} - {lead.worse for lead in leads}
    return ", ".join(variant for variant in ranking.variants if variant in best)


def conclude(ranking: Ranking) -> list[str]:
    """Return which variant is better, or how many runs would tell. One variant has no conclusion."""
    if len(ranking.variants) == 1:
        return []
    pairs = Counter((lead.better, lead.worse) for lead in ranking.leads)
    if ranking.is_decided:
        return [
            f"{better} is better than {worse} in {count(figures, 'figure')}"
            for (better, worse), figures in pairs.most_common()
        ]
    measured = Counter(run.variant for run in ranking.attempts if run.figures)
    needed = ranking.runs_that_decide
    if min(measured[variant] for variant in ranking.variants) < needed:
        advice = f"{needed} runs of each variant can tell: --repeat {needed}"
        return [f"no winner: with so few runs, chance can explain any difference; {advice}"]
    if pairs:
        return [f"no winner: some runs lack figures; {needed} complete runs of each can tell"]
    return ["no winner: in each figure, the variants differ no more than their own runs do"]

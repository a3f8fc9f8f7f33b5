"""Decide in which figures one variant of a series is better than another.

A lead needs a step between the upper bounds of one variant and the lower bounds of the other.
Each further figure gives chance another try, but not every figure is a try. Sort the runs of two
variants by a figure, and cut the list in two: the figure can only have a winner if the cut falls
into a step, and if one variant has all runs below. So the chance of any false winner is that of
one cut, times the number of different cuts. A figure without a step has no cut, and figures that
move together have the same.
"""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import NamedTuple

from kubedrill.judge.measurement import Measurement

# Bounds must be so far apart. Probes cannot tell fewer seconds, and counts differ by 1.
STEP = 0.5
# The share of comparisons that may name a winner although the variants do not differ.
_FALSE_WINNERS = 0.05


class Quantity(NamedTuple):
    """The name of a figure, which is the same in each run. A count has no unit."""

    name: str
    unit: str = "s"


@dataclass(frozen=True)
class Attempt:
    """A run of a variant.

    `report` names its directory, if any, and `seconds` include creating a cluster.
    """

    variant: str
    verdict: str
    reason: str = ""
    report: str = ""
    seed: int = 0
    seconds: float = 0.0
    figures: Mapping[Quantity, Measurement] = field(default_factory=dict)
    placement: Mapping[str, Mapping[str, int]] = field(default_factory=dict)


class Spread(NamedTuple):
    """One figure over the runs of a variant that have it, with the widest of their bounds."""

    runs: int
    median: float
    low: float
    high: float
    at_least: float
    at_most: float


class Lead(NamedTuple):
    """Each run of one variant had a lower figure than each run of another."""

    quantity: Quantity
    better: str
    worse: str


@dataclass(frozen=True)
class Ranking:
    """The result of a series.

    Args:
        figures: by quantity and variant. A variant is missing if none of its runs has the figure.
        chance: the probability of any lead if the variants did not differ.
        runs_that_decide: for each variant, if the ranges stay apart.
    """

    variants: tuple[str, ...]
    attempts: tuple[Attempt, ...]
    figures: Mapping[Quantity, Mapping[str, Spread]]
    leads: tuple[Lead, ...]
    chance: float
    runs_that_decide: int

    @property
    def is_decided(self) -> bool:
        """Whether there are leads that chance cannot explain."""
        return bool(self.leads) and self.chance <= _FALSE_WINNERS

    def count_runs(self, variant: str) -> int:
        """Return the number of a variant's runs, with or without figures."""
        return sum(attempt.variant == variant for attempt in self.attempts)


def rank(variants: Sequence[str], attempts: Sequence[Attempt]) -> Ranking:
    """Compare each figure between each two variants."""
    measured: dict[Quantity, dict[str, list[Measurement]]] = {}
    for attempt in attempts:
        for quantity, figure in attempt.figures.items():
            measured.setdefault(quantity, {}).setdefault(attempt.variant, []).append(figure)
    figures = {}
    leads = []
    chance_by_cut = {}
    for quantity, by_variant in measured.items():
        figures[quantity] = {variant: _summarize(by_variant[variant]) for variant in by_variant}
        for better, worse in permutations(by_variant, 2):
            below, above = _cut(attempts, quantity, better, worse)
            if below:
                arrangements = math.comb(len(below | above), len(below))
                chance_by_cut[better, worse, below, above] = 1 / arrangements
                if all(attempts[number].variant == better for number in below):
                    leads.append(Lead(quantity, better, worse))
    runs_needed = 1
    while max(2, len(chance_by_cut)) / math.comb(2 * runs_needed, runs_needed) > _FALSE_WINNERS:
        runs_needed += 1
    chance = min(1.0, sum(chance_by_cut.values()))
    return Ranking(tuple(variants), tuple(attempts), figures, tuple(leads), chance, runs_needed)


def _summarize(figures: Sequence[Measurement]) -> Spread:
    values = [figure.value for figure in figures]
    return Spread(
        runs=len(values),
        median=statistics.median(values),
        low=min(values),
        high=max(values),
        at_least=min(figure.at_least for figure in figures),
        at_most=max(figure.at_most for figure in figures),
    )


def _cut(
    attempts: Sequence[Attempt], quantity: Quantity, better: str, worse: str
) -> tuple[frozenset[int], frozenset[int]]:
    """Return the runs that `better` would need for a lead, and the others; none if no lead can be.

    A variant cannot lead if one of its runs lacks the figure: that run may have been the worst.
    """
    runs_of_better = [attempt for attempt in attempts if attempt.variant == better]
    if all(quantity in attempt.figures for attempt in runs_of_better):
        figures = {}
        for number, attempt in enumerate(attempts):
            if attempt.variant in (better, worse) and quantity in attempt.figures:
                figures[number] = attempt.figures[quantity]
        ordered = sorted(figures, key=lambda number: figures[number].at_most)
        below = ordered[: len(runs_of_better)]
        above = ordered[len(runs_of_better) :]
        at_least = min(figures[number].at_least for number in above)
        if at_least - figures[below[-1]].at_most >= STEP:
            return frozenset(below), frozenset(above)
    return frozenset(), frozenset()

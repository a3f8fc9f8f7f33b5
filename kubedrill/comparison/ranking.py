"""Decide where one variant is better than another. Pure.

As in `bench`, the ranges must not touch, and each further figure gives chance another try. But not
every figure is a try. Sort the runs of two variants by a figure, and cut the list in two: the
figure can only have a winner if the cut falls into a step, and if one variant has all runs below.
So the chance of any false winner is that of one cut, times the number of different cuts. A figure
without a step has no cut, and figures that move together have the same.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations
from typing import NamedTuple

from kubedrill.bench import compare
from kubedrill.bench.figures import Figure
from kubedrill.comparison.attempts import Attempt, Quantity

# Ranges must be so far apart. Probes cannot tell fewer seconds, and counts differ by 1.
STEP = 0.5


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
    figures: Mapping[Quantity, Mapping[str, Figure]]
    leads: tuple[Lead, ...]
    chance: float
    runs_that_decide: int

    @property
    def is_decided(self) -> bool:
        """Whether there are leads that chance cannot explain."""
        return bool(self.leads) and self.chance <= compare.FALSE


def rank(variants: Sequence[str], attempts: Sequence[Attempt]) -> Ranking:
    """Compare each figure between each two variants."""
    figures: dict[Quantity, dict[str, Figure]] = {}
    for attempt in attempts:
        for quantity, value in attempt.figures.items():
            earlier = figures.setdefault(quantity, {}).get(attempt.variant)
            values = (*earlier.values, value) if earlier else (value,)
            figures[quantity][attempt.variant] = Figure(*quantity, values, "")
    leads = []
    cuts: dict[tuple[str, str, frozenset[int], frozenset[int]], float] = {}
    for quantity, by_variant in figures.items():
        for better, worse in permutations(by_variant, 2):
            own = {number for number, run in enumerate(attempts) if run.variant == better}
            below, above = _cut(attempts, quantity, better, worse)
            if below:  # the other order of the pair adds the other half
                cuts[better, worse, below, above] = compare.chance(len(below), len(above)) / 2
            if below == own:
                leads.append(Lead(quantity, better, worse))
    needed = compare.runs_that_decide(max(1, (len(cuts) + 1) // 2))
    chance = min(1.0, sum(cuts.values()))
    return Ranking(tuple(variants), tuple(attempts), figures, tuple(leads), chance, needed)


def _cut(
    attempts: Sequence[Attempt], quantity: Quantity, better: str, worse: str
) -> tuple[frozenset[int], frozenset[int]]:
    """Return the runs that `better` would need for a lead, and the others; none if no lead can be.

    A variant cannot lead if one of its runs lacks the figure: that run may have been the worst.
    """
    own = [attempt for attempt in attempts if attempt.variant == better]
    if all(quantity in attempt.figures for attempt in own):
        values = {}
        for number, attempt in enumerate(attempts):
            if attempt.variant in (better, worse) and quantity in attempt.figures:
                values[number] = attempt.figures[quantity]
        ordered = sorted(values, key=values.__getitem__)
        below, above = ordered[: len(own)], ordered[len(own) :]
        if values[above[0]] - values[below[-1]] >= STEP:
            return frozenset(below), frozenset(above)
    return frozenset(), frozenset()

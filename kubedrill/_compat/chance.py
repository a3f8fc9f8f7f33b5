"""Test whether a new value differs significantly from earlier, normally distributed ones."""

from __future__ import annotations

import itertools
import math
import statistics
from collections.abc import Sequence

# Accepted false discovery rate.
FALSE = 0.05
# Factor from the estimator Qn to a standard deviation, and its small-sample corrections, indexed by
# the number of values. Source: Rousseeuw and Croux, Alternatives to the Median Absolute Deviation,
# 1993.
_NORMAL = 2.2219
_FEW = (0.0, 0.0, 0.399, 0.994, 0.512, 0.844, 0.611, 0.857, 0.669, 0.872)


def spread_of(values: Sequence[float]) -> float:
    """Estimate the standard deviation with the estimator Qn, which is robust against outliers."""
    count = len(values)
    if count < 2:
        return 0.0
    # Qn is roughly the first quartile of all pairwise distances.
    distances = sorted(abs(first - second) for first, second in itertools.combinations(values, 2))
    half = count // 2 + 1
    offset = 1.4 if count % 2 else 3.8
    correction = _FEW[count] if count < len(_FEW) else count / (count + offset)
    spread = _NORMAL * correction * distances[half * (half - 1) // 2 - 1]
    # Qn is 0 if many values are equal.
    return spread or statistics.stdev(values)


def of_value(value: float, earlier: Sequence[float], least: float) -> float:
    """Return the p-value of `value`'s distance from the median of `earlier`.

    Args:
        earlier: at least 10 values.
        least: the smallest spread that is assumed; more than 0.
    """
    count = len(earlier)
    spread = max(spread_of(earlier), least)
    distance = abs(value - statistics.median(earlier))
    # The median has a variance, too: pi / 2n times that of a value.
    error = spread * math.sqrt(1 + math.pi / 2 / count)
    # Simulated series of 10 to 30 values gave these degrees of freedom.
    return tail(distance / error, int(0.7 * count - 1))


def tail(t: float, degrees: int) -> float:
    """Return the two-sided p-value of `t` in Student's t distribution.

    The formulas are 26.7.3 and 26.7.4 of Abramowitz and Stegun.
    """
    angle = math.atan(t / math.sqrt(degrees))
    is_odd = degrees % 2
    term = math.cos(angle) if is_odd else 1.0
    total = 0.0
    for number in range(degrees // 2):
        total += term
        factor = 2 * number + 1 + is_odd
        term *= math.cos(angle) ** 2 * factor / (factor + 1)
    inside = math.sin(angle) * total
    if is_odd:
        inside = 2 / math.pi * (angle + inside)
    return max(0.0, 1 - inside)


def largest_that_counts(chances: Sequence[float]) -> float:
    """Return the largest p-value that is significant by Benjamini-Hochberg; -1 if there is none."""
    largest = -1.0
    for rank, chance in enumerate(sorted(chances), 1):
        if chance <= FALSE * rank / len(chances):
            largest = chance
    return largest

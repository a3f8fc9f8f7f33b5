"""One run of a series, reduced to the figures that can be compared. Less is always better. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from kubedrill.judge import failovers
from kubedrill.judge.words import requirement_sentences as words
from kubedrill.results.run import LaneFigures, Run


class Quantity(NamedTuple):
    """The name of a figure, which is the same in each run. A count has no unit."""

    name: str
    unit: str = "s"


@dataclass(frozen=True)
class Attempt:
    """A run of a variant, whatever its verdict.

    Args:
        report: the name of the run's directory; '' if the run left no report.
        seconds: with the creation of a cluster, and the clean-up.
        figures: infinite for what had not recovered when its fault was undone.
    """

    variant: str
    verdict: str
    reason: str = ""
    report: str = ""
    seed: int = 0
    seconds: float = 0.0
    figures: Mapping[Quantity, float] = field(default_factory=dict)


def list_figures(run: Run) -> dict[Quantity, float]:
    """Return the figures of the table that the drill itself prints."""
    found = {Quantity(f"{figure.fault}: {figure.name}", figure.unit): figure.value for figure in run.readings}
    title = ""
    for failover in run.failovers:
        title = f"{title}, undone" if failover.is_return else failover.title
        for probe, seconds in zip(failovers.PROBES.values(), failover.recoveries, strict=True):
            found[Quantity(f"{title}: {probe}")] = math.inf if seconds is None else seconds
    has_table = bool(found)
    for figures in run.figures:
        # The probe of one API server shows only which node the drill has hit.
        is_shown = not has_table and not figures.lane.startswith("cp-")
        if figures.samples and (is_shown or words.is_users(run, figures.lane)):
            for name, value in _of_probe(figures):
                found[Quantity(f"{words.subject(run, figures.lane)}: {name}")] = value
    return {quantity: round(value, 2) for quantity, value in found.items()}


def _of_probe(figures: LaneFigures) -> Iterator[tuple[str, float]]:
    for recovery in figures.recoveries:
        if recovery.after == "fault" and recovery.samples:
            seconds = math.inf if recovery.seconds is None else recovery.seconds
            yield f"recovery from fault {recovery.fault}", seconds
    is_open = any(figures.is_unfinished(end) for _, end in figures.windows)
    yield "longest outage", math.inf if is_open else figures.longest

"""Reduce one run of a series to the figures that can be compared. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace

from kubedrill.judge import outages, recoveries
from kubedrill.judge.findings import failovers
from kubedrill.judge.measurement import Measurement
from kubedrill.judge.ranking import Quantity
from kubedrill.judge.words import requirement_sentences as words
from kubedrill.results.run import ProbeFigures, Run, Window


def list_figures(run: Run) -> dict[Quantity, Measurement]:
    """Return the figures of the table that the drill itself prints."""
    table = {}
    for reading in run.readings:
        quantity = Quantity(f"{reading.fault}: {reading.name}", reading.unit)
        table[quantity] = Measurement.exact(reading.value)
    title = ""
    for failover in run.failovers:
        title = f"{title}, undone" if failover.is_return else failover.title
        for probe, figure in failovers.read_recoveries(failover).items():
            table[Quantity(f"{title}: {probe}")] = figure
    has_table = bool(table)
    for figures in run.figures:
        # The probe of one API server shows only which node the drill has hit.
        is_shown = not has_table and not figures.lane.startswith("cp-")
        if figures.samples and (is_shown or words.is_users(run, figures.lane)):
            for name, figure in _measure_probe(figures):
                table[Quantity(f"{words.subject(run, figures.lane)}: {name}")] = figure
    if run.ended:  # the worst may have been still to come
        return {quantity: replace(figure, at_most=math.inf) for quantity, figure in table.items()}
    return table


def _measure_probe(figures: ProbeFigures) -> Iterator[tuple[str, Measurement]]:
    """Yield the recovery from each fault, and the longest outage from its start to the next."""
    faults = [recovery for recovery in figures.recoveries if recovery.after == "fault"]
    if not faults:
        yield "longest outage", _measure_outage(figures, None, 0)
    ends = [later.start for later in faults[1:]] + [math.inf]
    for recovery, end in zip(faults, ends, strict=False):
        if recovery.samples:
            outage = _measure_outage(figures, (recovery.start, end), recovery.fault)
            yield f"recovery from fault {recovery.fault}", recoveries.as_measurement(recovery)
            yield f"longest outage after fault {recovery.fault}", outage


def _measure_outage(figures: ProbeFigures, window: Window | None, fault: int) -> Measurement:
    gaps = outages.counted(figures, window)
    longest = outages.measure_longest(gaps, fault)
    if any(gap.bad and figures.is_unfinished(gap.end) for gap in gaps):
        return replace(longest, value=math.inf, at_most=math.inf)
    return longest

"""List the figures on which a run was judged, so that the page of trends can follow them.

A drill has a row in its table of limits for each such figure. A rehearsal has a cell instead.
"""

from __future__ import annotations

import math

from kubedrill.drill.report.summary import limit_table
from kubedrill.drill.results.run import Run


def list_figures(run: Run) -> dict[str, float]:
    """Return seconds, keyed by labels that are stable across runs. Duplicates keep the worst."""
    # Take only results with a definite verdict.
    figures = [
        (f"{cell.service}: longest outage, {cell.event}", cell.downtime)
        for cell in run.rehearsal.cells
        if cell.requests and cell.state in ("ok", "failed", "known")
    ]
    for row in limit_table.list_all_rows(run):
        if row.figure and row.mark in ("PASS", "FAIL"):
            figures.append((row.label, row.figure.value))
    worst: dict[str, float] = {}
    for label, seconds in figures:
        rounded = round(seconds, 2) if math.isfinite(seconds) else seconds
        worst[label] = max(rounded, worst.get(label, 0))
    # An infinite figure, such as a recovery that never came, cannot be plotted.
    return {label: seconds for label, seconds in worst.items() if math.isfinite(seconds)}

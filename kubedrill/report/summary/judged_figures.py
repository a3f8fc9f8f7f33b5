"""List the figures by which a run was judged, for its trends. Pure."""

from __future__ import annotations

import math

from kubedrill.report.summary import limit_table
from kubedrill.results.run import Run


def list_figures(run: Run) -> dict[str, float]:
    """Return seconds by labels that are the same in each run. Of equal labels, the worst counts."""
    figures = [
        (f"{cell.service}: longest outage, {cell.event}", cell.downtime)
        for cell in run.cells
        if cell.requests and cell.state in ("ok", "failed", "known")
    ]
    for row in limit_table.list_all_rows(run):
        if row.figure and row.mark in ("PASS", "FAIL"):
            figures.append((row.label, row.figure.value))
    worst: dict[str, float] = {}
    for label, seconds in figures:
        rounded = round(seconds, 2) if math.isfinite(seconds) else seconds
        worst[label] = max(rounded, worst.get(label, 0))
    return {label: seconds for label, seconds in worst.items() if math.isfinite(seconds)}

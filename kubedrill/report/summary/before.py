"""Set the figures of the previous run beside those of this one. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.judge.ranking import STEP
from kubedrill.report.summary.model import Grid, LimitGroup, LimitRow

# The name of a row with the values of the previous run.
ROW_NAME = "  before"


def add_to_groups(groups: Sequence[LimitGroup], earlier: Sequence[LimitRow]) -> list[LimitGroup]:
    """Return the table of limits with the earlier value of each row that has one."""
    by_label = {row.label: row for row in earlier}
    compared = []
    for group in groups:
        rows = [replace(row, before=_compare(row, by_label.get(row.label))) for row in group.rows]
        compared.append(replace(group, rows=tuple(rows)))
    return compared


def add_to_grids(grids: Sequence[Grid], earlier: Sequence[Grid]) -> list[Grid]:
    """Return tables in which each row that has changed is followed by its earlier values."""
    compared = []
    for grid in grids:
        matching_grids = [
            old for old in earlier if (old.title, old.columns) == (grid.title, grid.columns)
        ]
        old_rows = matching_grids[0].rows if matching_grids else ()
        rows = []
        for number, row in enumerate(grid.rows):
            rows.append(row)
            old_row = _find_namesake(grid.rows, number, old_rows)
            if old_row and old_row != row:
                rows.append((ROW_NAME, *old_row[1:]))
        compared.append(replace(grid, rows=tuple(rows)))
    return compared


def _find_namesake(
    rows: Sequence[tuple[str, ...]],
    number: int,
    old_rows: Sequence[tuple[str, ...]],
) -> tuple[str, ...] | None:
    """Return the old row for one of the rows. Rows of the same name are matched in their order."""
    name = rows[number][0]
    earlier_namesakes = sum(row[0] == name for row in rows[:number])
    namesakes = [row for row in old_rows if row[0] == name]
    return namesakes[earlier_namesakes] if earlier_namesakes < len(namesakes) else None


def _compare(row: LimitRow, earlier: LimitRow | None) -> str:
    """Return the earlier value, with 'better' or 'worse' if the bounds are at least STEP apart."""
    if earlier is None or not earlier.measured:
        return ""
    if row.figure and earlier.figure:
        if earlier.figure.at_least - row.figure.at_most >= STEP:
            return f"{earlier.measured}, now better"
        if row.figure.at_least - earlier.figure.at_most >= STEP:
            return f"{earlier.measured}, now worse"
    return earlier.measured

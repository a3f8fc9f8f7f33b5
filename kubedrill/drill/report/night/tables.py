"""Arrange the cells of a night in tables of drills by variants."""

import re
from collections.abc import Mapping, Sequence

from kubedrill.drill.report.night.model import NightTable, ShownCell
from kubedrill.drill.results.nights import CellKey, NightCell

# The heading of a table without variants.
ONLY_COLUMN = "Result"
# More columns do not fit into a page or a terminal.
_MAX_COLUMNS = 6
_MAX_AXES_IN_HEADING = 2


def list_varying_axes(cells: Sequence[NightCell]) -> list[str]:
    axes = dict.fromkeys(axis for cell in cells for axis in cell.variant)
    return [axis for axis in axes if len({cell.variant.get(axis) for cell in cells}) > 1]


def describe_variant(variant: Mapping[str, str], axes: Sequence[str]) -> str:
    return ", ".join(f"{axis} {variant[axis]}" for axis in axes if axis in variant)


def arrange(cells: Sequence[NightCell], shown: Mapping[CellKey, ShownCell]) -> list[NightTable]:
    """Return one table if the variants are few. Otherwise only the first axis makes columns."""
    axes = list_varying_axes(cells)
    variants = {describe_variant(cell.variant, axes) for cell in cells}
    fits_one_table = len(variants) <= _MAX_COLUMNS and len(axes) <= _MAX_AXES_IN_HEADING
    column_axes = axes if fits_one_table else axes[:1]
    columns_by_title: dict[str, dict[str, dict[str, ShownCell]]] = {}
    for cell in cells:
        other_axes = [axis for axis in cell.variant if axis not in column_axes]
        columns = columns_by_title.setdefault(describe_variant(cell.variant, other_axes), {})
        column = describe_variant(cell.variant, column_axes) or ONLY_COLUMN
        columns.setdefault(column, {})[cell.row] = shown[cell.key]

    row_order = list(dict.fromkeys(cell.row for cell in cells))
    tables = []
    for title, columns in columns_by_title.items():
        # Not the order of the cells: the first row may lack the first version.
        names = sorted(columns, key=_pad_numbers)
        for start in range(0, len(names), _MAX_COLUMNS):
            some_columns = {name: columns[name] for name in names[start : start + _MAX_COLUMNS]}
            tables.append(_build_table(title, some_columns, row_order))
    return tables


def _pad_numbers(text: str) -> str:
    """Return a text that sorts 9 before 10."""
    return re.sub(r"[0-9]+", lambda number: number[0].zfill(9), text)


def _build_table(
    title: str, columns: Mapping[str, Mapping[str, ShownCell]], row_order: Sequence[str]
) -> NightTable:
    rows = []
    for row in row_order:
        cells = tuple(column.get(row) for column in columns.values())
        if any(cells):
            rows.append((row, cells))
    return NightTable(title, tuple(columns), tuple(rows))

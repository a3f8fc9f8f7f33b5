"""Print the result of the `rehearse` command in the terminal."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.apps.rehearsal.report import result_files
from kubedrill.drill.report import cells, publish
from kubedrill.drill.report.summary import compose, stored
from kubedrill.drill.report.summary.model import NextStep
from kubedrill.drill.results.run import Cell, Run
from kubedrill.drill.run.output import summary_screen
from kubedrill.system.terminal.console import Console
from kubedrill.system.terminal.terminal_text import printable


def show(run: Run, directory: Path, console: Console, out: Path | None = None) -> None:
    """Print the result of a rehearsal. `out` holds the copy of its report, if there is one."""
    summary = compose.summarize(run, stored.read(run, directory))
    console.line()
    if console.verbose:
        _show_table_and_causes(run.table.cells, console)
        _show_table_and_causes(run.table.with_fixes, console)
        for line in [*cells.build_legend(run.table.all_cells), *run.background]:
            console.line(printable(line))
        console.line()
    summary_screen.show_tables(summary, console)
    published = out or directory
    if (published / result_files.FIXES_DIRECTORY).exists():
        console.line(f"fixes, as a kustomize component: {published / result_files.FIXES_DIRECTORY}")
    if published != directory and summary.next_steps == (compose.READ_THE_LOGS,):
        step = NextStep(f"{publish.FIND_THE_LOGS}: {directory}")
        summary = replace(summary, next_steps=(step,))
    summary_screen.show_verdict(summary, published / "index.html", console)


def _show_table_and_causes(table_cells: Sequence[Cell], console: Console) -> None:
    if not table_cells:
        return
    table = cells.CellTable.of(table_cells)
    rows = [[printable(text) for text in row] for row in table.texts()]
    console.table(("row", "request", *table.events), rows)
    console.line()
    for cause, affected_cells in cells.locate_notes(table_cells).items():
        console.line(printable(cause))
        console.line(f"  {printable(affected_cells)}")
    console.line()

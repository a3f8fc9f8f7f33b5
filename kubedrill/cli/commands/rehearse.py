"""The command `rehearse`: play failures on the user's manifests, and print the table."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from kubedrill.cli.commands import drills
from kubedrill.cli.commands.remote import STATUS
from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec
from kubedrill.rehearsal import reporting, steps
from kubedrill.rehearsal.events import EVENTS
from kubedrill.rehearsal.settings import Settings
from kubedrill.report import cells
from kubedrill.results import notes
from kubedrill.results.run import Cell
from kubedrill.scenario import Scenario, discovery
from kubedrill.terminal.console import Console
from kubedrill.terminal.terminal_text import printable


def rehearse(console: Console, settings: Settings, *, name: str, keep: bool, out: str) -> int:
    """Rehearse, and return the exit status for the manifests as they are.

    Raises:
        KubedrillError: the input is not valid, or there is no usable cluster.
    """
    if keep and name:
        what = "--keep is for a new cluster, and the one of --name stays anyway"
        raise InvalidSpec(what, todo=["leave one out"])
    further = _drills(settings.event)
    directory = Path(out) if out else None
    result = steps.rehearse(settings, further, console, name=name, keep=keep, out=directory)
    run = result.run
    _print(console, run.cells)
    if run.with_fixes:
        console.line(f"{cells.change(run)}:")
        _print(console, run.with_fixes)
    if run.cells:
        console.line(f"({cells.LEGEND})")
    for note in run.notes:
        console.line(printable(note))
    console.line(printable(f"rehearse: {run.verdict.upper()}: {notes.bare(run)}"))
    fixes = result.directory / reporting.FIXES
    if fixes.exists():
        console.line(f"fixes, as a kustomize component: {fixes}")
    console.line(f"report: {result.directory / 'index.html'}")
    return STATUS[run.verdict]


def _drills(events: Sequence[str]) -> list[Scenario]:
    """Return the drills that `--event` names besides the events of a rehearsal."""
    wanted = [name for name in dict.fromkeys(events) if name not in EVENTS]
    if not wanted:
        return []
    known = {drill.name: drill for drill in drills.found_in(discovery.folders())}
    for name in wanted:
        if name not in known:
            guess = nearest(name, [*EVENTS, *known]).partition("; known")[0]
            raise InvalidSpec(
                f"there is no event or drill '{name}'{guess}",
                todo=[f"events: {', '.join(EVENTS)}", "see all drills: invoke scenario --list"],
            )
    return [known[name] for name in wanted]


def _print(console: Console, found: Sequence[Cell]) -> None:
    if not found:
        return
    table = cells.Table.of(found)
    console.line()
    console.table(("Service", *table.events), table.texts())
    console.line()
    for name, lines in cells.explained(found).items():
        console.line(printable(name))
        for line in lines:
            console.line(f"  {printable(line)}")
    console.line()

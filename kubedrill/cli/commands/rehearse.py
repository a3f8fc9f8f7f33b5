"""The task `rehearse`: play failures on the user's manifests, and print the table."""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Sequence
from pathlib import Path

from kubedrill import locks
from kubedrill.cli.commands import drills
from kubedrill.cli.commands.remote import STATUS
from kubedrill.console import Console
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.rehearsal.events import EVENTS
from kubedrill.rehearsal.runs import Rehearsal, Result
from kubedrill.rehearsal.settings import Settings
from kubedrill.report import cells
from kubedrill.results import notes
from kubedrill.results.run import Cell
from kubedrill.scenario import Scenario, discovery
from kubedrill.spec import nearest
from kubedrill.terminal_text import printable

# What `--out` gets of a run. Logs and commands stay behind, since CI may publish the directory.
_SHOWN = ("index.html", "report.json", "junit.xml", "summary.md")


def rehearse(console: Console, settings: Settings, *, name: str, keep: bool, out: str) -> int:
    """Rehearse, and return the exit status for the manifests as they are.

    Raises:
        KubedrillError: the input is not valid, or there is no usable cluster.
    """
    if keep and name:
        raise InvalidSpec("--keep is for a new cluster, and the one of --name stays anyway", todo=["leave one out"])
    rehearsal = Rehearsal(settings, _drills(settings.event), console)
    with locks.directory(Path(out)) if out else contextlib.nullcontext():
        if out:
            _require_free(Path(out))
        result = rehearsal.run(name, keep=keep)
        folder = _copied(result, Path(out)) if out else result.folder
    _print(console, result.run.cells)
    if result.run.with_fixes:
        console.line(f"{cells.change(result.run)}:")
        _print(console, result.run.with_fixes)
    if result.run.cells:
        console.line(f"({cells.LEGEND})")
    for note in result.run.notes:
        console.line(printable(note))
    console.line(printable(f"rehearse: {result.run.verdict.upper()}: {notes.bare(result.run)}"))
    if (folder / "fixes").exists():
        console.line(f"fixes, as a kustomize component: {folder / 'fixes'}")
    console.line(f"report: {folder / 'index.html'}")
    return STATUS[result.run.verdict]


def _drills(events: Sequence[str]) -> list[Scenario]:
    """Return the drills that `--event` names besides the events of a rehearsal."""
    wanted = [name for name in dict.fromkeys(events) if name not in EVENTS]
    known = {one.name: one for one in drills.found_in(discovery.folders())} if wanted else {}
    for name in wanted:
        if name not in known:
            raise InvalidSpec(
                f"there is no event or drill '{name}'{nearest(name, [*EVENTS, *known]).partition('; known')[0]}",
                todo=[f"events: {', '.join(EVENTS)}", "see all drills: invoke scenario --list"],
            )
    return [known[name] for name in wanted]


def _require_free(out: Path) -> None:
    """Create the directory now, so that a rehearsal is not lost at its end. Nothing in it is ever replaced."""
    try:
        out.mkdir(parents=True, exist_ok=True)
        taken = [name for name in (*_SHOWN, "fixes", "with-fixes", "drill-*.html") if any(out.glob(name))]
    except OSError as error:
        raise KubedrillError(f"--out: {out} cannot be created: {error.strerror}") from error
    if taken:
        raise InvalidSpec(f"--out: {out} has {taken[0]} already; nothing was changed", todo=["name a new directory"])


def _copied(result: Result, out: Path) -> Path:
    for source, target in ((result.folder, out), (result.fixed_folder, out / "with-fixes")):
        if source:
            target.mkdir(exist_ok=True)
            for name in (*_SHOWN, *(one.name for one in source.glob("drill-*.html"))):
                shutil.copyfile(source / name, target / name)
    if (result.folder / "fixes").exists():
        shutil.copytree(result.folder / "fixes", out / "fixes", dirs_exist_ok=True)
    return out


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

"""Check the value of `scenario --runbook` before anything starts, and show it for `--dry`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from kubedrill.config import spec
from kubedrill.errors import InvalidSpec
from kubedrill.runbooks import files, playbooks, preparation
from kubedrill.runbooks.runbook import Runbook
from kubedrill.scenario import Scenario
from kubedrill.scenario import settings as cluster_settings
from kubedrill.terminal.console import several
from kubedrill.terminal.terminal_text import printable


def check(runbook: Runbook, drills: Sequence[Scenario], settings: Sequence[str], config: str) -> None:
    """Raise if the runbook cannot run, or does not go with the drills or the settings."""
    if not drills or not all(drill.runbook for drill in drills):
        raise InvalidSpec("--runbook works only with maintenance", todo=["name that drill alone"])
    playbooks.require_runnable(runbook, files.collect(runbook))
    chosen = cluster_settings.parse(settings)
    of_file = cluster_settings.read_file(Path(config).expanduser(), drills[0].needs, chosen=chosen) if config else {}
    wanted = cluster_settings.merge(of_file, chosen)
    preparation.require_possible(spec.load(None, drills[0].within(wanted).needs))


def describe(runbook: Runbook) -> list[str]:
    """Return what would go along with the runbook, and what would not."""
    found = files.collect(runbook)
    lines = [f"the runbook would get {several(len(found.contents), 'file')} of {found.directory}"]
    lines += [f"  left out: {path} ({reason})" for path, reason in found.left_out.items()]
    return [printable(line) for line in lines]

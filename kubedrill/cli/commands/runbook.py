"""Check the value of `scenario --runbook` before anything starts, and show it for `--dry`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.config import spec
from kubedrill.errors import InvalidSpec
from kubedrill.runbooks import files, playbooks, preparation
from kubedrill.runbooks.runbook import Runbook, from_flags
from kubedrill.scenario import Scenario
from kubedrill.scenario import settings as cluster_settings
from kubedrill.terminal.console import Console, several
from kubedrill.terminal.terminal_text import printable

_ONLY_THERE = "--runbook works only with maintenance"


def check(runbook: Runbook, drills: Sequence[Scenario], settings: Sequence[str], config: str) -> None:
    """Raise if the runbook cannot run, or does not go with the drills or the settings."""
    if not drills or not all(drill.runbook for drill in drills):
        raise InvalidSpec(_ONLY_THERE, todo=["name that drill alone"])
    playbooks.require_runnable(runbook, files.collect(runbook))
    of_file = cluster_settings.read_file(Path(config).expanduser(), drills[0].needs) if config else {}
    wanted = cluster_settings.merge(of_file, cluster_settings.parse(settings))
    preparation.require_possible(spec.load(None, drills[0].within(wanted).needs))


def show(console: Console, flags: Mapping[str, Any]) -> None:
    """Print what would go along with the runbook, and what would not."""
    if flags["drill"] != ["maintenance"] or flags["context"]:
        raise InvalidSpec(_ONLY_THERE, todo=["name that drill alone, and leave out --context"])
    variables, groups = flags["variable"] or (), flags["group"] or ()
    runbook = from_flags(flags["runbook"], flags["arguments"], variables, groups, flags["on_control_planes"], False)
    assert runbook
    found = files.collect(runbook)
    playbooks.require_runnable(runbook, found)
    console.line(printable(f"the runbook would get {several(len(found.contents), 'file')} of {found.directory}"))
    for path, reason in found.left_out.items():
        console.line(printable(f"  left out: {path} ({reason})"))

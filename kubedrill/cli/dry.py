"""Run a command up to its first change, and print its plan: `--dry`. Imports nothing slow."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubedrill.cli.declaration import READS_ONLY, ByFlag, Declaration
from kubedrill.cli.exit_status import friendly
from kubedrill.system import dry_run
from kubedrill.terminal.program_name import CLUSTER_VARIABLE, DEFAULT_CLUSTER


def run(
    command: Callable[[], object], declaration: Declaration, flags: Mapping[str, Any]
) -> object:
    """Run a command until it calls `dry_run.stop_before_change`, and print what it would change."""
    declared_change = describe_change(declaration.effect, flags)
    if not declared_change:
        return command()
    if declaration.group is None:  # a user's own task does not stop by itself
        print_plan(declared_change, ())
        return None
    try:
        with dry_run.enabled():
            return command()
    except dry_run.Stopped as stop:
        print_plan(stop.change or declared_change, stop.details)
        return None


@friendly
def print_plan(change: str, details: Sequence[str]) -> None:
    """Print what a command would change."""
    from kubedrill.terminal.console import Console

    console = Console()
    console.line(f"dry run, nothing was changed: this would {change}")
    for line in details:
        console.line(line)


def describe_change(effect: ByFlag[str], flags: Mapping[str, Any]) -> str:
    """Return the end of 'this would ...' for one call of a command; '' if the call only reads."""
    template = effect.choose(flags)
    if template == READS_ONLY:
        return ""
    return template.format_map({**flags, "cluster": _describe_cluster(flags)})


def _describe_cluster(flags: Mapping[str, Any]) -> str:
    """Return the text for `{cluster}` in an effect: what the flags make the command work on."""
    has_files = flags.get("filename") or flags.get("chart")
    if has_files and "patch" in flags:  # `checkup` on files needs no cluster
        sources = [flags["chart"], *(flags["filename"] or ())]
        return ", ".join(source for source in sources if source)
    if flags.get("context") and not flags.get("provider"):
        return f"the cluster of the context '{flags['context']}'"
    if flags.get("kubeconfig"):
        return f"the current cluster of {flags['kubeconfig']}"
    if flags.get("config") and not flags.get("name"):
        return f"the cluster of {flags['config']}"
    name = flags.get("name")
    if name is None:
        name = os.environ.get(CLUSTER_VARIABLE) or DEFAULT_CLUSTER
    return f"cluster '{name}'"

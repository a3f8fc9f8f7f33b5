"""Invoke's own flags: each one does what its help says, is refused,
or is reported as having no effect.
"""

from __future__ import annotations

import itertools
from pathlib import Path
from typing import Any

from invoke.config import Config
from invoke.exceptions import Exit, ParseError
from invoke.program import Program
from invoke.tasks import Task
from invoke.util import enable_logging

from kubedrill.cli import default_cluster
from kubedrill.cli.declaration import DefaultCluster
from kubedrill.cli.task import CommandTask, MayNameCluster

# These flags only change how Invoke itself runs shell commands, and kubedrill runs none through
# Invoke.
_NO_EFFECT = {
    "command-timeout": "; to limit the time, put `timeout SECONDS` in front",
    "hide": "",
    "prompt-for-sudo-password": "; kubedrill never calls sudo",
    "pty": "",
    "warn-only": "; to ignore a failure, append `|| true`",
}
# After a command, these flags would swallow a word that was meant for it: `down -c shop` would
# remove another cluster.
_SWALLOWING = ("collection", "search-root", "list-format", "hide", "print-completion-script")


def check(program: Program) -> None:
    """Act on Invoke's flags on a parsed line that has a command of kubedrill's,
    wherever they stand.

    Raises:
        Exit: the line asks for the version, which is printed.
        ParseError: the line would do something else than it seems to.
    """
    late = program.core_via_tasks.args
    if late["version"].value:
        program.print_version()
        raise Exit
    for name in _SWALLOWING:
        if name in late and late[name].got_value and not program.args["list"].value:
            flags = ", ".join(
                f"{'-' if len(item) == 1 else '--'}{item}" for item in late[name].names
            )
            raise refusal(
                f"{flags} is a flag of Invoke, and belongs before the command",
                "name a cluster: --name NAME",
            )
    if (file := program.args["config"].value) and not _configures_invoke(Path(file)):
        raise refusal(
            f"-f and --config name a file with Invoke's own settings here, and {file} is none",
            "create a cluster from a file: invoke up --config FILE",
            "other commands take the cluster's name: --name NAME",
        )
    _require_no_cluster_as_command(program)
    if late["debug"].value:
        enable_logging()
    for name, advice in _NO_EFFECT.items():
        if program.args[name].value:
            from kubedrill.terminal.console import note

            note(f"Invoke's flag --{name} has no effect on kubedrill's commands{advice}")
    program.args["prompt-for-sudo-password"].value = False


def refusal(what: str, *todo: str) -> ParseError:
    """Return the error for a command line that is not run."""
    from kubedrill.errors import InvalidSpec
    from kubedrill.terminal.program_name import hinted

    return ParseError(
        hinted(f"kubedrill: {InvalidSpec(f'{what}; nothing was changed', todo=todo)}")
    )


def _configures_invoke(file: Path) -> bool:
    import yaml

    if file.suffix not in (".yaml", ".yml", ".json"):
        return file.suffix == ".py" and file.is_file()
    try:
        settings = yaml.safe_load(file.read_bytes()) or {}
    except (OSError, yaml.YAMLError):
        return False
    return isinstance(settings, dict) and settings.keys() <= Config.global_defaults().keys()


def _require_no_cluster_as_command(program: Program) -> None:
    """Raise for `down test` if a cluster is named test: the line would remove the cluster lab,
    and run the tests.
    """
    for first, second in itertools.pairwise(program.tasks):
        named = any(first.args[flag].got_value for flag in ("name", "all") if flag in first.args)
        ambiguous = _may_be_followed_by_cluster(program.collection[first.name])
        if ambiguous and not named and second.name in default_cluster.existing():
            raise refusal(
                f"'{second.name}' is both a cluster and a command",
                f"say which cluster {first.name} is meant for: --name {second.name}",
            )
        # `down logs` would delete the cluster lab, and then fail to collect its logs.
        same = "name" in second.args and not second.args["name"].got_value
        same = same and _needs_cluster(program.collection[second.name])
        if first.name == "down" and not named and same:
            raise refusal(
                f"'{second.name}' is a command, which cannot follow down",
                f"to delete a cluster of that name: invoke down --name {second.name}",
            )


def _may_be_followed_by_cluster(task: Task[Any]) -> bool:
    """Return whether users may mean the word after a command as the name of its cluster."""
    if not isinstance(task, CommandTask) or task.declaration.command_may_follow:
        return False
    return (
        isinstance(task, MayNameCluster)
        or task.declaration.cluster.otherwise is DefaultCluster.NAMED
    )


def _needs_cluster(task: Task[Any]) -> bool:
    """Return whether a task with --name fails without that cluster. A user's task may."""
    return not isinstance(task, CommandTask) or task.declaration.needs_cluster

"""Collect the declared commands at start-up, and check that hints know all of them."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Collection, Iterable

from invoke.parser.context import to_flag

from kubedrill.cli.declaration import DefaultCluster, InvalidDeclaration
from kubedrill.cli.task import CommandTask
from kubedrill.terminal import program_name

_FILE_WITH_LISTS = "kubedrill/terminal/program_name.py"


def collect(package: str, path: Iterable[str]) -> dict[str, CommandTask]:
    """Import all modules of a package, and return their commands by the names of the functions."""
    commands: dict[str, CommandTask] = {}
    for entry in pkgutil.iter_modules(path):
        module = importlib.import_module(f"{package}.{entry.name}")
        for attribute, command in vars(module).items():
            # Skip commands that the module has merely imported.
            if not isinstance(command, CommandTask) or command.__module__ != module.__name__:
                continue
            if any(command.typed_name == other.typed_name for other in commands.values()):
                raise InvalidDeclaration(command.typed_name, "is declared twice")
            commands[attribute] = command
    return commands


def require_known_to_hints(commands: Collection[CommandTask]) -> None:
    """Raise unless the two lists in `program_name` agree with the declared commands.

    `program_name` cannot derive the lists from the commands, because hints are also printed by
    processes that do not import the commands, such as pytest.
    """
    cluster_commands: set[str] = set()
    other_commands: set[str] = set()
    for command in commands:
        prefixes = _list_prefixes_needing_name(command)
        cluster_commands.update(prefixes)
        if not prefixes:
            other_commands.add(command.typed_name)
    _require_listed(cluster_commands, program_name.ON_ONE_CLUSTER, "ON_ONE_CLUSTER")
    _require_listed(other_commands, program_name.OTHER_TASKS, "OTHER_TASKS")


def _list_prefixes_needing_name(command: CommandTask) -> list[str]:
    """Return the prefixes of the command lines to which a hint must add `--name CLUSTER`.

    That is the command's name if it always needs a cluster. If only some flags need a cluster, it
    is the name with each of those flags, such as `course --check`.
    """
    cluster = command.declaration.cluster
    if command.declaration.needs_cluster:
        return [command.typed_name]
    if cluster.otherwise is DefaultCluster.OPTIONAL:
        return [f"{command.typed_name} {to_flag(flag)}" for flag in cluster.by_flag]
    return []


def _require_listed(declared: set[str], listed: Collection[str], title: str) -> None:
    """Raise unless the list named `title` holds exactly the declared commands."""
    missing = declared.difference(listed)
    if missing:
        raise InvalidDeclaration(min(missing), f"must be added to {title} in {_FILE_WITH_LISTS}")
    surplus = set(listed) - declared
    if surplus:
        raise InvalidDeclaration(
            min(surplus), f"must be removed from {title} in {_FILE_WITH_LISTS}"
        )

"""Collect the declared commands, and compare them with the lists of `program_name`."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Collection, Iterable

from invoke.parser.context import to_flag

from kubedrill.cli.declaration import DefaultCluster, InvalidDeclaration
from kubedrill.cli.task import CommandTask
from kubedrill.terminal import program_name

_LISTS = "kubedrill/terminal/program_name.py"


def collect(package: str, path: Iterable[str]) -> dict[str, CommandTask]:
    """Import all modules of a package, and return their commands by the names of the functions."""
    commands: dict[str, CommandTask] = {}
    for entry in pkgutil.iter_modules(path):
        module = importlib.import_module(f"{package}.{entry.name}")
        for attribute, command in vars(module).items():
            if not isinstance(command, CommandTask) or command.__module__ != module.__name__:
                continue
            if any(command.typed_name == other.typed_name for other in commands.values()):
                raise InvalidDeclaration(command.typed_name, "is declared twice")
            commands[attribute] = command
    return commands


def require_known_to_hints(commands: Collection[CommandTask]) -> None:
    """Raise unless the lists of `program_name` agree with the commands.

    Hints are also printed where no command is imported, as in pytest. So they need their own lists.
    """
    on_one_cluster: set[str] = set()
    other_commands: set[str] = set()
    for command in commands:
        forms = _list_forms_on_one_cluster(command)
        on_one_cluster.update(forms)
        if not forms:
            other_commands.add(command.typed_name)
    _require_listed(on_one_cluster, program_name.ON_ONE_CLUSTER, "ON_ONE_CLUSTER")
    _require_listed(other_commands, program_name.OTHER_TASKS, "OTHER_TASKS")


def _list_forms_on_one_cluster(command: CommandTask) -> list[str]:
    """Return the beginnings of the command lines to which hints must add a cluster's name."""
    cluster = command.declaration.cluster
    if command.declaration.needs_cluster:
        return [command.typed_name]
    if cluster.otherwise is DefaultCluster.OPTIONAL:
        return [f"{command.typed_name} {to_flag(flag)}" for flag in cluster.by_flag]
    return []


def _require_listed(declared: set[str], listed: Collection[str], title: str) -> None:
    missing = declared.difference(listed)
    if missing:
        raise InvalidDeclaration(min(missing), f"must be added to {title} in {_LISTS}")
    surplus = set(listed) - declared
    if surplus:
        raise InvalidDeclaration(min(surplus), f"must be removed from {title} in {_LISTS}")

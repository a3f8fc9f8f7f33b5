"""The texts of `kubedrill --help` and `kubedrill COMMAND --help`. Imports nothing slow."""

from __future__ import annotations

import inspect
import shutil
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any

from invoke.parser.argument import Argument
from invoke.parser.context import to_flag
from invoke.tasks import Task

from kubedrill.program_name import CLUSTER_VARIABLE, hinted, program

DAILY = ("up", "status", "load", "shell", "scenario", "report", "course", "down")
GROUPS = {
    "Clusters": ("stop", "start", "pause", "resume", "checkpoint", "restore", "upgrade"),
    "Nodes": ("exec", "add-node", "remove-node", "logs", "components"),
    "Applications": ("kubeconfig", "registry", "addons", "checkup", "rehearse"),
    "Drills": ("measure", "dashboard", "heal"),
    "Your machine": ("doctor", "setup", "build", "prune"),
    "Contributors": ("test", "bench", "matrix"),
}
# What a flag takes, if that is not its own name in capitals. 'COMMAND --flag' goes before '--flag'.
_VALUES = {
    "N": "--control-planes --workers --hollow --zones --runs --slice",
    "FILE": "--config --kubeconfig --patch --plan --json --compare --baseline",
    "VERSION": "--kubernetes --to",
    "NAME": "--as --pull-secret --host --job --component --drill",
    "DIRECTORY": "--out",
    "DURATION": "--for --timeout",
    "URL": "--upstream",
    "REGISTRY": "--of",
    "CHECKPOINT": "--from-checkpoint --remove",
    "TARGET": "--save --load --pod-image build:--image",
    "KEY=VALUE": "--setting",
    "LIMIT": "--within --stop-when",
    "CODES": "--good",
    "NAMESPACE/NAME": "--prove",
    "api|nodes": "--allow",
    "en|zh": "--language",
    "stacked|external": "--etcd",
    "ipv4|dual|ipv6": "--ip-family",
    "PATH": "up:--apply --filename checkup:--patch",
    "text|json|sarif|markdown": "--format",
    "RULE:WORKLOAD": "--accept",
    "SEVERITY": "--fail-on",
    "COMMAND": "--verify",
    "ZONE|LABEL": "--target",
    "K/N": "--shard",
    "GROUP": "--only",
    "kind": "--peer",
    "[amd64|arm64]": "test:--host",
}


def overview(tasks: Mapping[str, Task[Any]]) -> str:
    """Return what kubedrill is, and all its commands, on one screen of 80 by 24."""
    lines = [
        "kubedrill creates real Kubernetes clusters, breaks them, and measures downtime.",
        "",
        f"Usage: {program()} COMMAND [FLAGS]",
        "",
        *(f"  {name:<14}{summary(tasks[name])}" for name in DAILY),
        "",
        *(f"  {group + ':':<14}{', '.join(names)}" for group, names in GROUPS.items()),
        "",
        f"Without --name, commands use ${CLUSTER_VARIABLE}, else 'lab', else the only cluster.",
        f"Flags and examples: {program()} COMMAND --help. All commands: {program()} --list",
    ]
    return "\n".join(lines) + "\n"


def summary(task: Task[Any]) -> str:
    """Return the first line of a command's help."""
    return inspect.cleandoc(task.__doc__ or "").partition("\n")[0].removesuffix(".")


def example(task: Task[Any]) -> str:
    """Return the first example of a command, without its comment."""
    return (task.__doc__ or "").partition("Examples:")[2].strip().partition("\n")[0].partition("  #")[0].strip()


def usage(name: str, task: Task[Any], arguments: Sequence[Argument]) -> str:
    """Return how a command is called: 'kubedrill shell NODE [FLAGS]'."""
    words = [value(name, one) for one in arguments if one.positional and one.kind is not list]
    if word := getattr(task, "word", ""):
        many = any(one.name == word and one.kind is list for one in arguments)
        words.append(f"[{word.upper()}{'...' if many else ''}]")
    # What follows the command of `exec` belongs to that command.
    return " ".join([program(), name, *(["[FLAGS]", *words] if name == "exec" else [*words, "[FLAGS]"])])


def value(command: str, argument: Argument) -> str:
    """Return the word for what a flag takes: N, FILE."""
    flag = _flag(argument)
    for key in (f"{command}:{flag}", flag):
        for word, flags in _VALUES.items():
            if key in flags.split():
                return word
    return flag[2:].upper()


def of_command(name: str, task: Task[Any], arguments: Sequence[Argument]) -> str:
    """Return the help of a command: usage, description, flags with their values and defaults, and examples."""
    width = min(shutil.get_terminal_size((100, 24)).columns, 120) - 1
    text, _, examples = inspect.cleandoc(task.__doc__ or "").partition("\n\nExamples:\n")
    words, flags = [], []
    for one in arguments:
        said = one.help or ""
        if one.default and one.kind is not bool and "default" not in said:
            said += f" (default: {one.default})"
        if one.name == getattr(task, "word", "") != "name" or (one.positional and one.kind is not list):
            words.append(
                (
                    value(name, one) if one.positional and one.kind is not list else str(one.name).upper(),
                    f"{said} (also: {_flag(one)})",
                )
            )
            continue
        short = next((f"-{other}, " for other in one.names if len(other) == 1), "    ")
        flag = _flag(one).replace("--", "--no-", 1) if one.default is True else _flag(one)
        flags.append(
            (f"{'    ' if one.default is True else short}{flag}{f' {value(name, one)}' * one.takes_value}", said)
        )
    flags.append(("    --dry", "change nothing; say what the command would do"))
    lines = [f"Usage: {usage(name, task, arguments)}", ""]
    for paragraph in text.split("\n\n"):
        lines += [*_wrapped(paragraph, width), ""]
    column = 4 + max(len(left) for left, _ in [*words, *flags] if len(left) < 30)
    for title, rows in (("Arguments:", words), ("Flags:", flags)):
        lines += [title, *(line for row in rows for line in _row(*row, column, width)), ""] if rows else []
    lines += ["Examples:", *(f"  {hinted(line.strip())}" for line in examples.splitlines())]
    return "\n".join(lines) + "\n"


def _flag(argument: Argument) -> str:
    return str(to_flag(argument.names[0]))


def _row(left: str, text: str, column: int, width: int) -> list[str]:
    lines = [" " * column + line for line in _wrapped(text, max(width - column, 30))] or [""]
    if len(left) + 4 > column:
        return [f"  {left}", *lines]
    return [f"  {left}".ljust(column) + lines[0].lstrip(), *lines[1:]]


def _wrapped(text: str, width: int) -> list[str]:
    return textwrap.wrap(hinted(" ".join(text.split())), width, break_on_hyphens=False, break_long_words=False)

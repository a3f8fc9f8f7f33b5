"""Invoke's own flags: each one does what its help says, is refused, or is reported as having no effect."""

from __future__ import annotations

import contextlib
import itertools
from pathlib import Path

from invoke.config import Config
from invoke.exceptions import Exit, ParseError
from invoke.parser.context import ParserContext
from invoke.program import Program
from invoke.util import enable_logging

# These flags only change how Invoke itself runs shell commands, and kubedrill runs none through Invoke.
_NO_EFFECT = {
    "command-timeout": "; to limit the time, put `timeout SECONDS` in front",
    "hide": "",
    "prompt-for-sudo-password": "; kubedrill never calls sudo",
    "pty": "",
    "warn-only": "; to ignore a failure, append `|| true`",
}
# After a command, these flags would swallow a word that was meant for it: `down -c shop` would remove another cluster.
_SWALLOWING = ("collection", "search-root", "list-format", "hide", "print-completion-script")
_HELP = {
    "--dry": "Change nothing: say what the command would do.",
    "--echo": "The same as --show-commands, for commands that have it.",
}
_DESTROYING = ("down", "remove-node", "restore")


def shown(core: ParserContext) -> list[tuple[str, str | None]]:
    """Return the rows of help for the flags that have an effect."""
    rows = []
    for flags, text in core.help_tuples():
        name = "--" + flags.rpartition("--")[2].partition("=")[0]
        if name[2:] not in (*_NO_EFFECT, "config"):
            rows.append((flags, _HELP.get(name, text)))
    return rows


def check(program: Program) -> None:
    """Act on Invoke's flags on a parsed line that has a command of kubedrill's, wherever they stand.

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
            flags = ", ".join(f"{'-' if len(one) == 1 else '--'}{one}" for one in late[name].names)
            raise _refusal(
                f"{flags} is a flag of Invoke, and belongs before the command", "name a cluster: --name NAME"
            )
    if (file := program.args["config"].value) and not _configures_invoke(Path(file)):
        raise _refusal(
            f"-f and --config name a file with Invoke's own settings here, and {file} is none",
            "create a cluster from a file: invoke up --config FILE",
            "other commands take the cluster's name: --name NAME",
        )
    _require_no_cluster_as_command(program)
    if late["debug"].value:
        enable_logging()
    for name, advice in _NO_EFFECT.items():
        if program.args[name].value:
            from kubedrill.console import note

            note(f"Invoke's flag --{name} has no effect on kubedrill's commands{advice}")
    program.args["prompt-for-sudo-password"].value = False


def _refusal(what: str, *todo: str) -> ParseError:
    from kubedrill.errors import InvalidSpec
    from kubedrill.program_name import hinted

    return ParseError(hinted(f"kubedrill: {InvalidSpec(f'{what}; nothing was changed', todo=todo)}"))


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
    """Raise for `down test` if a cluster is named test: the line would remove the cluster lab, and run the tests."""
    for first, second in itertools.pairwise(program.tasks):
        named = any(first.args[flag].got_value for flag in ("name", "all") if flag in first.args)
        if first.name in _DESTROYING and not named and second.name in _clusters():
            raise _refusal(
                f"'{second.name}' is both a cluster and a command",
                f"say which cluster {first.name} is meant for: --name {second.name}",
            )


def _clusters() -> list[str]:
    from kubedrill.clusters import cluster
    from kubedrill.console import Console
    from kubedrill.errors import KubedrillError

    # The command itself reports why it cannot see the clusters.
    with contextlib.suppress(KubedrillError):
        return list(cluster.lab(Console()).provider.clusters())
    return []

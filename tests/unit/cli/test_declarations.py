"""A command is declared in one place, and an omission fails at import."""

import importlib
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from invoke.collection import Collection
from invoke.context import Context

from kubedrill.cli import catalogue, tasks
from kubedrill.cli import help as help_texts
from kubedrill.cli.declaration import (
    READS_ONLY,
    ByFlag,
    DefaultCluster,
    HelpGroup,
    InvalidDeclaration,
)
from kubedrill.cli.task import UNNAMED, CommandTask, task

COMMANDS = dict(Collection.from_module(tasks).tasks)
COMPLETE: dict[str, Any] = {
    "group": HelpGroup.NODES,
    "rank": 2,
    "cluster": DefaultCluster.ONLY_ONE,
    "effect": "reboot {cluster}",
    "help": {"name": "which cluster", "hard": "cut the power"},
}


def reboot(_: Context, name: str = UNNAMED, hard: bool = False) -> None:
    """Reboot all nodes.

    Examples:
        kubedrill reboot
    """


def declare(**changes: Any) -> CommandTask:
    return task(**(COMPLETE | changes))(reboot)


@pytest.mark.parametrize("option", COMPLETE)
def test_no_fact_has_a_default(option: str) -> None:
    options = {name: value for name, value in COMPLETE.items() if name != option}
    with pytest.raises(TypeError, match=option):
        task(**options)


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({"effect": ""}, "empty effect"),
        ({"effect": ByFlag(READS_ONLY, hard="")}, "empty effect"),
        ({"effect": "reboot {node}"}, "no parameter 'node', which effect= names"),
        ({"effect": ByFlag("reboot", soft="ask")}, "no parameter 'soft', which effect= names"),
        ({"help": {"name": "which cluster"}}, "no help for 'hard'"),
        ({"help": {"name": "which cluster", "hard": ""}}, "no help for 'hard'"),
        ({"help": COMPLETE["help"] | {"soft": "ask"}}, "no parameter 'soft', which help= names"),
        ({"values": {"wait": "DURATION"}}, "no parameter 'wait', which values= names"),
        ({"values": {"hard": "HOW"}}, "names a value for 'hard', which takes none"),
        ({"sections": {"How": ["name", "hard", "soft"]}}, "'soft', which sections= names"),
        ({"sections": {"How": ["hard"]}}, "must name 'name' once in sections=, not 0 times"),
        ({"sections": {"How": ["name", "hard"], "Power": ["hard"]}}, "'hard' once .* not 2 times"),
        ({"iterable": ["node"]}, "no parameter 'node', which iterable= names"),
        ({"optional": ["node"]}, "no parameter 'node', which optional= names"),
        ({"word": "node"}, "no parameter 'node', which word= names"),
        (
            {"cluster": ByFlag(DefaultCluster.NAMED, all=DefaultCluster.NAMED)},
            "'all', which cluster= names",
        ),
        (
            {"cluster": DefaultCluster.NONE},
            "has the parameter 'name', but declares DefaultCluster.NONE",
        ),
        ({"cluster": DefaultCluster.OWN_CHOICE}, "must not be UNNAMED"),
    ],
)
def test_a_wrong_declaration_is_refused(changes: dict[str, Any], problem: str) -> None:
    with pytest.raises(InvalidDeclaration, match=f"^the command 'reboot' .*{problem}"):
        declare(**changes)


def test_a_function_needs_examples_and_the_name_of_its_cluster() -> None:
    def reboot_all(_: Context) -> None:
        """Reboot all nodes."""

    with pytest.raises(InvalidDeclaration, match=r"no parameter 'name'; .*'Examples:'"):
        task(**(COMPLETE | {"help": {}}))(reboot_all)


def test_a_new_command_appears_in_its_group() -> None:
    overview = help_texts.format_overview(COMMANDS | {"reboot": declare()})
    assert "Nodes:        exec, add-node, reboot, remove-node," in overview


MODULE = '''
from kubedrill.cli.declaration import READS_ONLY, DefaultCluster, HelpGroup
from kubedrill.cli.task import task
from kubedrill.cli.tasks import up

@task(group=HelpGroup.NODES, rank=1, cluster=DefaultCluster.NONE, effect=READS_ONLY, help={})
def greet(_):
    """Examples:"""
'''


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Return the directory of the empty package `more_tasks`."""
    directory = tmp_path / "more_tasks"
    directory.mkdir()
    monkeypatch.syspath_prepend(tmp_path)
    importlib.invalidate_caches()
    yield directory
    for name in [name for name in sys.modules if name.startswith("more_tasks")]:
        del sys.modules[name]


def test_the_commands_of_a_new_module_are_offered(package: Path) -> None:
    (package / "first.py").write_text(MODULE)
    assert list(catalogue.collect(package.name, [str(package)])) == ["greet"]


def test_two_commands_of_one_name_are_refused(package: Path) -> None:
    (package / "first.py").write_text(MODULE)
    (package / "second.py").write_text(MODULE)
    with pytest.raises(InvalidDeclaration, match="'greet' is declared twice"):
        catalogue.collect(package.name, [str(package)])


# The commands that may take the user's only cluster, each with the flags that keep it from that.
# Before you add one: it must delete nothing of the user's, or refuse to without --delete-data.
GUESSING_COMMANDS = {
    "add-node": set(),
    "addons": set(),
    "checkpoint": {"remove", "delete_data"},
    "checkup": {"delete_emptydir_data"},
    "components": set(),
    "course": {"break_", "undo", "exam"},
    "dashboard": set(),
    "exec": set(),
    "kubeconfig": set(),
    "load": set(),
    "logs": set(),
    "measure": set(),
    "pause": set(),
    "registry": set(),
    "resume": set(),
    "shell": set(),
    "start": set(),
    "stop": {"delete_data"},
    "upgrade": {"delete_data"},
}


def choose_rule(command: CommandTask, *given: str) -> DefaultCluster:
    flags = {flag: flag in given for flag in command.help}
    return command.declaration.choose_cluster_rule(flags)


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_no_command_that_deletes_data_guesses_its_cluster(command: CommandTask) -> None:
    guessing_flags = [
        flag for flag in command.help if choose_rule(command, flag) is DefaultCluster.ONLY_ONE
    ]
    assert bool(guessing_flags) == (command.typed_name in GUESSING_COMMANDS)
    deleting_flags = GUESSING_COMMANDS.get(command.typed_name, set())
    assert deleting_flags <= command.help.keys()
    for flag in deleting_flags | {flag for flag in command.help if "delete" in flag}:
        for other_flag in command.help:
            assert choose_rule(command, flag, other_flag) is not DefaultCluster.ONLY_ONE


def test_a_new_flag_of_consent_needs_no_declaration_against_guessing() -> None:
    rule = declare().declaration.choose_cluster_rule({"delete_volumes": True})
    assert rule is DefaultCluster.NAMED

"""An empty value, as from an unset shell variable, is an error for every flag of every command."""

import dataclasses
import json
from pathlib import Path
from typing import Any

import pytest
from invoke.collection import Collection
from invoke.parser.context import to_flag

from kubedrill.apps.rehearsal.plan import settings
from kubedrill.cli import main, tasks
from kubedrill.cli.own_night import flags as night_flags
from kubedrill.cli.own_night import jobs
from kubedrill.cli.task import CommandTask
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.terminal.console import Console

Capture = pytest.CaptureFixture[str]
COMMANDS = Collection.from_module(tasks).tasks
WITH_MEANING = [("scenario", "--answer")]
FLAGS = [
    (name, to_flag(argument.names[0]))
    for name, command in COMMANDS.items()
    for argument in command.get_arguments()
    if argument.takes_value
]


@pytest.fixture(autouse=True)
def ran(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    """The flags of the commands that ran. None does anything."""
    calls: list[dict[str, Any]] = []
    monkeypatch.setattr(CommandTask, "__call__", lambda *_, **flags: calls.append(flags))
    return calls


def run(*words: str) -> int:
    try:
        main.program().run(["kubedrill", *words])
    except SystemExit as ended:
        return int(ended.code or 0)
    return 0


def list_other_required(name: str, flag: str) -> list[str]:
    required = [argument for argument in COMMANDS[name].get_arguments() if argument.positional]
    flags = [to_flag(argument.names[0]) for argument in required if argument.kind is not list]
    return [f"{other}=x" for other in flags if other != flag]


def test_every_flag_refuses_it(ran: list[object], capsys: Capture) -> None:
    for name, flag in FLAGS:
        if (name, flag) not in WITH_MEANING:
            assert run(name, *list_other_required(name, flag), flag, "") == 2, (name, flag)
            error = capsys.readouterr().err
            assert f"{flag} is empty" in error or f"{name} got an empty" in error, error
    assert ran == []


@pytest.mark.parametrize(
    "words",
    [
        ("down", "--name="),
        ("down", "--name", " "),
        ("down", "-n", ""),
        ("down", "-n="),
        ("down", ""),
        ("scenario", "drain", ""),
        ("checkpoint", ""),
        ("restore", ""),
        ("shell", ""),
        ("exec", "worker-1", ""),
        ("rehearse", "--values", "a.yaml", "--values", ""),
        ("up", "scenario", "drain", "--config", ""),
        ("status", "--config", ""),
        ("--config", "", "scenario", "drain"),
    ],
    ids=" ".join,
)
def test_in_any_spelling_and_place(words: tuple[str, ...], ran: list[object]) -> None:
    assert run(*words) != 0
    assert ran == []


def test_the_refusal_is_a_document_with_json(capsys: Capture) -> None:
    assert run("scenario", "drain", "--config", "", "--json") == 2
    assert "--config is empty" in json.dumps(json.loads(capsys.readouterr().out))


def test_a_command_for_a_node_may_have_empty_words(ran: list[dict[str, Any]]) -> None:
    assert run("exec", "worker-1", "echo", "") == 0
    assert ran[0]["command"] == "echo ''"


@pytest.mark.parametrize(("name", "flag"), WITH_MEANING)
def test_the_manual_gives_each_exception_a_meaning(
    name: str, flag: str, ran: list[dict[str, Any]]
) -> None:
    assert run(name, flag, "") == 0
    assert ran[0][flag.removeprefix("--")] == ""
    assert f'`{flag} ""`' in (paths.repository() / "docs/reference/commands.md").read_text()


@pytest.mark.parametrize(
    "key",
    [
        flag.key
        for flag in night_flags.list_flags(COMMANDS["scenario"])
        if not (flag.refusal or flag.is_switch or ("scenario", f"--{flag.key}") in WITH_MEANING)
    ],
)
def test_every_key_of_a_night_refuses_it(key: str, tmp_path: Path) -> None:
    file = tmp_path / "drills.yaml"
    file.write_text(f"drills:\n  maintenance:\n    {key}: ''")
    with pytest.raises(InvalidSpec, match=f"line 3: {key} has no value"):
        jobs.preview_plan(Console(), file, COMMANDS["scenario"])


@pytest.mark.parametrize(
    "key",
    [
        to_flag(field.name).removeprefix("--")
        for field in dataclasses.fields(settings.Settings)
        if ("rehearse", to_flag(field.name)) in FLAGS
    ],
)
def test_every_key_of_a_rehearsal_refuses_it(key: str, tmp_path: Path) -> None:
    file = tmp_path / "rehearse.yaml"
    for value in ("''", "", "[a, '']"):
        file.write_text(f"{key}: {value}")
        with pytest.raises(InvalidSpec, match=f"line 1: {key} has no value"):
            settings.load(str(file), {})

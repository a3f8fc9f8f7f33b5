"""Short flags come from one table, and the help shows them."""

import inspect
import re
from typing import Any

import invoke
import pytest
from command_lines import COMMANDS, Ran, record_commands, status_of

from kubedrill.cli import default_cluster, short_flags
from kubedrill.cli import help as help_texts

Capture = pytest.CaptureFixture[str]


@pytest.fixture
def ran(monkeypatch: pytest.MonkeyPatch) -> Ran:
    monkeypatch.setattr(default_cluster, "list_existing", lambda: ["lab", "shop", "worker-2"])
    return record_commands(monkeypatch)


def letters_of(task: invoke.Task[Any]) -> dict[str, str]:
    letters = {}
    for argument in task.get_arguments():
        for letter in argument.names[1:]:
            letters[letter] = argument.name
    return letters


def add_switch(command: str, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give a command a switch, ahead of its other flags, unless it has that switch."""
    task = COMMANDS[command]
    signature = inspect.signature(task.body)
    if name in signature.parameters:
        return
    parameters = list(signature.parameters.values())
    required = [parameter for parameter in parameters if parameter.default is parameter.empty]
    switch = inspect.Parameter(name, inspect.Parameter.POSITIONAL_OR_KEYWORD, default=False)
    parameters.insert(len(required), switch)
    changed = signature.replace(parameters=parameters)
    monkeypatch.setattr(task.body, "__signature__", changed, raising=False)


@pytest.mark.parametrize("command", short_flags.LETTERS)
@pytest.mark.usefixtures("ran")
def test_a_new_flag_takes_no_letter(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    add_switch(command, "nice", monkeypatch)
    assert letters_of(COMMANDS[command]) == short_flags.LETTERS[command]


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("scenario", ["-n, --name", "-v, --verbose"]),
        ("checkup", ["-f, --filename", "-o, --format"]),
        ("rehearse", ["-f, --filename"]),
        ("exec", []),
    ],
)
def test_the_help_shows_the_letters(command: str, shown: list[str]) -> None:
    task = COMMANDS[command]
    text = help_texts.describe_command(command, task, task.get_arguments())
    assert re.findall(r"-\w, --[-\w]+", text) == shown


@pytest.mark.parametrize(
    ("line", "flags"),
    [
        ("scenario hello -o json", {"json": True, "slow": False, "drill": ["hello"]}),
        ("measure -o json", {"json": True, "host": ""}),
        ("rehearse -ojson", {"json": True, "out": ""}),
        ("rehearse --output json", {"json": True, "out": ""}),
        ("matrix -o json", {"json": True, "job": ""}),
        ("doctor -o json", {"json": True, "context": ""}),
        ("components -o json", {"json": True, "node": None}),
    ],
)
def test_what_o_json_means(
    line: str,
    flags: dict[str, Any],
    ran: Ran,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    add_switch(line.split()[0], "json", monkeypatch)
    assert status_of(line) == 0
    ((_, given),) = ran
    assert {flag: given[flag] for flag in flags} == flags


@pytest.mark.parametrize(
    ("line", "cluster"),
    [
        ("exec -n lab worker-1 true", "lab"),
        ("exec --dry -n missing worker-1 true", "missing"),
        ("exec shop worker-1 true", "shop"),
        ("shell -n shop worker-1", "shop"),
        ("shell -nshop", "shop"),
        ("shell --node=shop", "shop"),
        ("remove-node -n shop worker-2", "shop"),
        ("components shop", "shop"),
    ],
)
def test_a_cluster_in_place_of_a_node_is_refused(
    line: str,
    cluster: str,
    ran: Ran,
    capsys: Capture,
) -> None:
    assert (status_of(line), ran) == (2, [])
    assert f"write: --name {cluster}\n" in capsys.readouterr().err


@pytest.mark.parametrize("node", ["worker-2", "lab-control-plane-1", "etcd-3", "load-balancer"])
def test_n_still_names_a_node(node: str, ran: Ran) -> None:
    assert status_of(f"exec -n {node} true") == 0
    assert ran[0][1]["node"] == node


@pytest.mark.parametrize(
    "line",
    ["prune -d", "up -w 3", "up -e", "checkpoint -l", "setup -p", "down -a", "checkup -n shop"],
)
def test_another_letter_is_refused_even_if_invoke_has_it(
    line: str, ran: Ran, capsys: Capture
) -> None:
    command, letter, *_ = line.split()
    assert (status_of(line), ran) == (2, [])
    assert f"{command} has no flag {letter}" in capsys.readouterr().err

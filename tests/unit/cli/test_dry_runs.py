"""`--dry` changes nothing, and refuses what the real run refuses before its first change."""

import random
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from command_lines import COMMANDS
from command_world import CHECKPOINT, NEXT, STATES, CommandMachine
from seeds import seeds

PLAN = "dry run, nothing was changed: this would "
# These never change anything, or list what they would change.
READ_ONLY = ("components", "prune", "status")


class Row(NamedTuple):
    """The command lines of one command.

    Args:
        changing: lines that change something in the state `state`.
        others: further lines, valid or not.
        flags: each is added to some of the lines. Its alternatives are separated by '|'.
    """

    changing: tuple[str, ...]
    others: tuple[str, ...] = ()
    flags: tuple[str, ...] = ()
    state: str = "running"


NAME = "--name lab|--name other|--name No_Name"
NODES = ("worker-1", "worker-9", "control-plane-1")
VERSION = "--kubernetes 1.37|--kubernetes 1.36|--kubernetes x"
ROWS = {
    "add-node": Row(("", "--control-plane"), flags=(NAME,)),
    "addons": Row(("", "--remove"), flags=(NAME,)),
    "bench": Row(
        ("",),
        flags=("--runs 0|--runs 1", "--only small|--only x", "--peer x", "--json a/b"),
    ),
    "build": Row(
        ("--extras", "--save new.tar", "--pod-image new.tar"),
        ("", "--save web.tar", "--save a/b.tar", "--load web.tar", "--load x", "--pod-image X"),
        (VERSION,),
    ),
    "checkpoint": Row(
        ("new", f"--remove {CHECKPOINT}"),
        ("", CHECKPOINT, "No_Name", "--remove x", "--remove No_Name", "--list"),
        (NAME,),
    ),
    "checkup": Row(
        ("--filename shop.yaml --patch fixes",),
        tuple(f"--filename shop.yaml --patch {path}" for path in (".", "web.tar", "a.yaml")),
        ("--format x|--format json",),
    ),
    "course": Row(
        ("--hint", "--check", "--solution", "--undo", "--break no-room"),
        ("--break", "--break x", "--exam", "--exam --check", "--hint --undo"),
        (NAME, "--language x|--language zh"),
        state="lab",
    ),
    "dashboard": Row(("--no-open",), flags=(NAME, "--port x")),
    "doctor": Row(("",), flags=("--workers x|--workers 1", "--control-planes 2", VERSION)),
    "down": Row(("", "--all"), flags=(NAME, "--ignore-not-found")),
    "exec": Row(("worker-2 true",), tuple(f"{node} true" for node in NODES)),
    "heal": Row(("",), ("--drop 1", "--drop x"), (NAME,), state="fault"),
    "kubeconfig": Row(("--merge",), flags=(NAME,)),
    "load": Row(
        ("web.tar", "web.tar --registry"),
        ("x", "a/b.tar", "wrong.yaml"),
        (NAME, "--as A:|--as a:1"),
    ),
    "logs": Row(("", "--out new"), ("--out web.tar", "--out web.tar/x"), (NAME,)),
    "matrix": Row(
        ("--run --shard 1/9", "--run --shard 2/9 --out new"),
        ("--run", "--run --out web.tar", "--join new"),
        flags=("--shard x|--shard 1/9", "--job x", "--night x|--night 1", "--plan x"),
    ),
    "measure": Row(("",), flags=(NAME, "--for x|--for 1s")),
    "pause": Row(("",), flags=(NAME,)),
    "registry": Row(("", "--of docker.io"), ("--of X_", "--of docker.io --upstream x"), (NAME,)),
    "rehearse": Row(
        ("--filename shop.yaml",),
        flags=(NAME, "--event x|--event drain", "--out new|--out web.tar", "--workers x", "--keep"),
    ),
    "remove-node": Row(("worker-2",), NODES, (NAME, "--delete-data")),
    "report": Row(("", "--list"), ("--drill x", "--trends")),
    "restore": Row((CHECKPOINT,), ("x", "No_Name"), (NAME,)),
    "resume": Row(("",), flags=(NAME,), state="paused"),
    "scenario": Row(
        (
            "ha-failover",
            "hello",
            "drain --fresh",
            f"hello --name lab --from-checkpoint {CHECKPOINT}",
        ),
        (
            "ha-failovr",
            "",
            "hello --from-checkpoint x",
            "drain --runbook x",
            "hello --like x",
            "drain --fault power",
        ),
        (
            NAME,
            "--setting workers=x|--setting workers=0|--setting workers=3",
            "--provider vm|--provider docker",
            "--repeat 0|--repeat 2",
            "--config kind.yaml|--config wrong.yaml",
        ),
    ),
    "setup": Row(("",), ("--provider x",)),
    "shell": Row(("worker-2",), NODES, (NAME,)),
    "start": Row(("",), flags=(NAME,), state="stopped"),
    "stop": Row(("",), flags=(NAME,)),
    "test": Row(("", "--unit", "--more", "--host=amd64"), ("--host=x",), ("--slice x|--slice 1",)),
    "up": Row(
        ("", "--bare", "--config kind.yaml"),
        (
            "--config wrong.yaml",
            "--config x",
            "--like x",
            "--save x",
            "--apply x",
            "--apply shop.yaml --bare",
        ),
        (
            NAME,
            VERSION,
            "--workers 2|--workers 1|--workers x|--workers 100",
            "--control-planes 3|--control-planes 2",
            "--provider docker|--provider vm",
            "--source modules|--source x",
        ),
        state="missing",
    ),
    "upgrade": Row((NEXT,), ("1.37", "1.36", "1.40", "x"), (NAME, "--delete-data")),
}


@pytest.fixture
def machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[CommandMachine]:
    made = CommandMachine(tmp_path, monkeypatch, capsys)
    yield made
    made.release_locks()


def test_each_command_has_a_row() -> None:
    assert sorted([*ROWS, *READ_ONLY]) == sorted(COMMANDS)


@pytest.mark.parametrize("command", ROWS)
def test_a_dry_run_prints_a_plan_where_the_real_run_changes_something(
    command: str,
    machine: CommandMachine,
) -> None:
    row = ROWS[command]
    for line in row.changing:
        machine.reset(row.state)
        dry = machine.run([command, "--dry", *shlex.split(line)])
        assert not dry.changes, line
        assert (dry.status, dry.error) == (0, ""), line
        assert PLAN in dry.output, line
        assert "FAILED" not in dry.output, line
        assert machine.run([command, *shlex.split(line)]).changes, line


def choose_line(chance: random.Random, command: str) -> list[str]:
    row = ROWS[command]
    words = shlex.split(chance.choice([*row.changing, *row.others]))
    for alternatives in row.flags:
        if chance.random() < 0.3:
            words += shlex.split(chance.choice(alternatives.split("|")))
    return words


def without_times(text: str) -> str:
    return re.sub(r"\d+\.\d+ ?s", "", text)


@seeds(400)
def test_dry_and_real_runs_refuse_the_same_lines(seed: int, machine: CommandMachine) -> None:
    chance = random.Random(seed)
    command = [*ROWS][seed % len(ROWS)]
    words = choose_line(chance, command)
    state = chance.choice([*STATES, ROWS[command].state])
    case = f"{command} {shlex.join(words)}, in the state '{state}'"

    machine.reset(state)
    dry = machine.run([command, "--dry", *words])
    real = machine.run([command, *words])

    assert not dry.changes, case
    if real.changes:
        assert dry.status == 0, f"{case}: only the dry run refuses: {dry.error}"
        assert PLAN in dry.output, case
    else:
        assert dry.status == real.status, f"{case}: {dry.error}{real.error}"
        assert without_times(dry.error) == without_times(real.error), case


def test_the_plan_of_up_follows_the_lines_about_its_file(machine: CommandMachine) -> None:
    machine.reset("missing")
    output = machine.run(["up", "--dry", "--config", "kind.yaml"]).output
    assert output.index("apiServerPort") < output.index(f"{PLAN}create the cluster")


@pytest.mark.parametrize(
    ("state", "line", "status", "printed"),
    [
        ("missing", "down", 1, ""),
        ("missing", "down --ignore-not-found", 0, "no cluster 'lab'; nothing was removed\n"),
        ("running", "down --ignore-not-found --name No_Name", 1, ""),
        ("busy", "down --ignore-not-found", 1, ""),
    ],
)
def test_down_can_ignore_a_missing_cluster(
    state: str, line: str, status: int, printed: str, machine: CommandMachine
) -> None:
    machine.reset(state)
    outcome = machine.run(line.split())
    assert (outcome.status, outcome.changes) == (status, [])
    assert outcome.output.endswith(printed)

"""Words without a flag: names anywhere between flags, and the command of `kubedrill exec`."""

import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from invoke.collection import Collection
from invoke.program import Program

from kubedrill.cli import main, tasks
from kubedrill.cli.commands import access, inspect, operations, scenario, status
from kubedrill.system import paths, shell


@pytest.fixture(autouse=True)
def handler(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    """Each task says what SIGTERM does; not beyond its test.

    A task that runs by mistake finds no Docker.
    """
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    before = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, before)


@pytest.fixture(params=["invoke", "kubedrill"])
def program(request: pytest.FixtureRequest) -> Program:
    """Either program that has the tasks."""
    return (
        main.program()
        if request.param == "kubedrill"
        else Program(namespace=Collection.from_module(tasks))
    )


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[tuple[Any, ...]]:
    """What the tasks were asked to do: the function's name and its arguments
    without the console.
    """
    asked: list[tuple[Any, ...]] = []
    for module, names in (
        (access, ("execute", "open_shell")),
        (status, ("status",)),
        (operations, ("load", "remove_node")),
        (inspect, ("components",)),
    ):
        for name in names:
            monkeypatch.setattr(
                module, name, lambda _, *words, of=name, **flags: asked.append((of, *words))
            )
    monkeypatch.setattr(
        scenario, "run", lambda _, request, *__, **___: asked.append(("scenario", [*request.names]))
    )
    return asked


@pytest.mark.parametrize(
    ("typed", "cluster", "command"),
    [
        (["worker-1", "ls", "-la"], "lab", "ls -la"),
        (["worker-1", "--", "ls", "-la"], "lab", "ls -la"),
        (["worker-1", "ip", "-n", "pods", "--json", "addr"], "lab", "ip -n pods --json addr"),
        (
            ["--name", "other", "worker-1", "etcdctl", "--command=x", "-c", "1"],
            "other",
            "etcdctl --command=x -c 1",
        ),
        (["worker-1", "--name=other", "ctr", "version"], "other", "ctr version"),
        (["worker-1", "--name", "other", "--", "ctr", "--name", "x"], "other", "ctr --name x"),
        (["worker-1", "crictl", "--help"], "lab", "crictl --help"),
        (
            ["worker-1", "kubectl", "exec", "web", "--", "ls", "--", "/"],
            "lab",
            "kubectl exec web -- ls -- /",
        ),
        (
            ["worker-1", "echo", "a  b", "$HOME", "x;y", "it's", ""],
            "lab",
            "echo 'a  b' '$HOME' 'x;y' 'it'\"'\"'s' ''",
        ),
        (["worker-1", "systemctl", "status"], "lab", "systemctl status"),
        # In quotes: a line for bash, and flags of the task may follow.
        (["worker-1", "df -h | tail -n 1"], "lab", "df -h | tail -n 1"),
        (["worker-1", "echo $HOME; ls", "--name", "other"], "other", "echo $HOME; ls"),
        (["worker-1", "echo $HOME", "--name=other"], "other", "echo $HOME"),
        (["worker-1", "--", "echo $HOME"], "lab", "echo $HOME"),
        (["worker-1", "hostname"], "lab", "hostname"),
        (["worker-1", "hostname", "--name", "other"], "other", "hostname"),
        (["worker-1", "hostname", "--name=other"], "other", "hostname"),
        (["--command", "ls -l", "--node", "worker-1"], "lab", "ls -l"),
        (["--command", "ls -l", "worker-1"], "lab", "ls -l"),
    ],
    ids=str,
)
def test_the_rest_of_the_line_is_the_command(
    program: Program, calls: list[tuple[Any, ...]], typed: list[str], cluster: str, command: str
) -> None:
    program.run(["invoke", "exec", *typed])
    assert calls == [("execute", cluster, "worker-1", command)]


@pytest.mark.parametrize(
    ("typed", "asked"),
    [
        (["shell", "worker-2", "--name", "x"], [("open_shell", "x", "worker-2")]),
        (["shell", "--name", "x", "worker-2"], [("open_shell", "x", "worker-2")]),
        (["remove-node", "worker-2", "--name", "x"], [("remove_node", "worker-2", "x")]),
        (["load", "--registry", "app:1", "--name=x"], [("load", "x", "app:1")]),
        (["load", "status"], [("load", "lab", "status")]),
        (["load", "-"], [("load", "lab", "-")]),
        (["components"], [("components", "lab", None, "")]),
        (
            ["components", "--explain", "--name", "x", "worker-1"],
            [("components", "x", "worker-1", "")],
        ),
        (
            ["components", "worker-1", "--component=etcd"],
            [("components", "lab", "worker-1", "etcd")],
        ),
        # Several tasks in one line.
        (
            ["load", "a", "load", "b", "status"],
            [("load", "lab", "a"), ("load", "lab", "b"), ("status", None)],
        ),
        (["exec", "w", "ls -l", "status"], [("execute", "lab", "w", "ls -l"), ("status", None)]),
        (["scenario", "--all", "status"], [("scenario", []), ("status", None)]),
        (["scenario", "a", "--keep", "b", "status"], [("scenario", ["a", "b"]), ("status", None)]),
        (
            ["status", "--name", "exec", "shell", "w"],
            [("status", "exec"), ("open_shell", "lab", "w")],
        ),
    ],
    ids=str,
)
def test_names_stand_before_or_after_flags(
    program: Program, calls: list[tuple[Any, ...]], typed: list[str], asked: list[tuple[Any, ...]]
) -> None:
    program.run(["invoke", *typed])
    assert calls == asked


@pytest.mark.parametrize(
    "typed", [["exec"], ["exec", "w"], ["exec", "w", "--"], ["load", "--registry"], ["", "x"]]
)
def test_a_missing_word_is_asked_for(
    program: Program,
    calls: list[tuple[Any, ...]],
    typed: list[str],
    capsys: pytest.CaptureFixture[str],
) -> None:
    with pytest.raises(SystemExit) as ended:
        program.run(["invoke", *typed])
    assert ended.value.code == 2
    assert capsys.readouterr().err.startswith(
        f"kubedrill: {typed[0]} needs " if typed[0] else "kubedrill: there is no"
    )
    assert calls == []


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["invoke", "kubedrill"])
def test_in_both_programs(name: str, tmp_path: Path) -> None:
    """`invoke` has read the command line when it loads tasks.py."""
    done = shell.run(
        [sys.executable, "-m", name, "exec", "worker-1", "ls", "-la", "--name", "x"],
        cwd=paths.repository(),
        env={"DOCKER_HOST": f"unix://{tmp_path}/none", "HOME": str(tmp_path)},
        check=False,
        timeout=60,
    )
    assert done.status == 1
    assert "has no flag" not in done.stderr
    assert "docker" in done.stderr.lower(), "Docker is asked, whose socket is missing"

"""`kubedrill scenario`: names between flags, and a name that is mistyped."""

import errno
import importlib.util
import json
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from drill_child import run_drills
from invoke.collection import Collection
from invoke.context import Context
from invoke.program import Program

from kubedrill.cli import invoke, main
from kubedrill.cli.commands import scenario
from kubedrill.cli.drill_runs.request import DrillRequest
from kubedrill.system import paths
from kubedrill.system.errors import InvalidSpec


@pytest.fixture(scope="module")
def tasks() -> ModuleType:
    """tasks.py, as invoke imports it."""
    spec = importlib.util.spec_from_file_location("tasks", paths.repository() / "tasks.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture(autouse=True)
def handler(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    """Each task says what SIGTERM does; not beyond its test.

    A task that runs by mistake finds no Docker.
    """
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    before = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, before)


class TestDrills:
    @pytest.mark.parametrize(
        ("typed", "names", "everything", "name", "flags"),
        [
            (["a", "b", "--keep"], ["a", "b"], False, "", {"keep": True}),
            (["b", "a"], ["b", "a"], False, "", {}),
            (
                ["ha-failover", "--name", "mine", "--slow"],
                ["ha-failover"],
                False,
                "mine",
                {"slow": True},
            ),
            (["--all", "--fresh"], [], True, "", {"fresh": True}),
            (
                ["a", "--name", "mine", "--from-checkpoint", "clean", "--fresh"],
                ["a"],
                False,
                "mine",
                {"fresh": True},
            ),
            (["--drill", "a", "--drill", "b"], ["a", "b"], False, "", {}),
            (
                ["a", "--drill", "b", "--show-commands"],
                ["a", "b"],
                False,
                "",
                {"show_commands": True},
            ),
            (["--keep", "a", "--name", "mine", "b"], ["a", "b"], False, "mine", {"keep": True}),
            (["upgrade", "status"], ["upgrade", "status"], False, "", {}),
            (["--fresh", "upgrade"], ["upgrade"], False, "", {"fresh": True}),
            (["-vn", "mine", "a"], ["a"], False, "mine", {"verbose": True}),
            ([], [], False, "", {}),
        ],
    )
    def test_what_the_command_gets(
        self,
        tasks: ModuleType,
        monkeypatch: pytest.MonkeyPatch,
        typed: list[str],
        names: list[str],
        everything: bool,
        name: str,
        flags: dict[str, bool],
    ) -> None:
        got: list[tuple[DrillRequest, bool]] = []
        checkpoint = "clean" if "--from-checkpoint" in typed else ""
        argv = ["invoke", "scenario", *typed]
        monkeypatch.setattr(sys, "argv", argv)
        monkeypatch.setattr(
            scenario,
            "run",
            lambda _, request, __, everything, like: got.append((request, everything)),
        )
        Program(namespace=Collection.from_module(tasks)).run(argv, exit=False)
        assert got == [
            (DrillRequest(tuple(names), cluster=name, checkpoint=checkpoint, **flags), everything)
        ]


class TestMistyped:
    @pytest.mark.parametrize(
        ("typed", "expected"),
        [
            (["helo"], ["'helo'; did you mean 'hello'?"]),
            (
                ["hello", "ha-failovr", "qqq"],
                ["'ha-failovr'; did you mean 'ha-failover'?", "'qqq'; known: access"],
            ),
            ([], ["none was named", "kubedrill scenario --list"]),
        ],
        ids=["one", "two", "none"],
    )
    def test_the_nearest_name(
        self,
        tasks: ModuleType,
        monkeypatch: pytest.MonkeyPatch,
        capsys: pytest.CaptureFixture[str],
        typed: list[str],
        expected: list[str],
    ) -> None:
        argv = ["invoke", "scenario", *typed]
        monkeypatch.setattr(sys, "argv", argv)
        monkeypatch.chdir(paths.repository())
        with pytest.raises(SystemExit) as ended:
            Program(namespace=Collection.from_module(tasks)).run(argv)
        printed = capsys.readouterr()
        assert ended.value.code == 2, printed
        assert not [line for line in expected if line not in printed.err], printed.err
        assert "Traceback" not in printed.out + printed.err


def test_who_is_signalled_to_end_twice_removes_what_it_removes() -> None:
    """As `timeout` does: it tells the process, and then its group."""
    done: list[str] = []

    @invoke.handle_errors
    def body() -> None:
        try:
            signal.raise_signal(signal.SIGTERM)
        finally:
            signal.raise_signal(signal.SIGTERM)
            done.append("removed")

    with pytest.raises(SystemExit) as ended:
        body()
    assert (done, ended.value.code) == (["removed"], 128 + signal.SIGTERM)


def test_a_file_of_root_is_no_traceback(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    @invoke.handle_errors
    def body() -> None:
        raise PermissionError(errno.EACCES, "Permission denied", "/home/me/lab.lock")

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "my state"))
    with pytest.raises(SystemExit) as ended:
        body()
    assert ended.value.code == 1
    output = capsys.readouterr().err
    assert "/home/me/lab.lock" in output
    assert f"'{tmp_path}/my state/kubedrill'" in output
    assert not (tmp_path / "my state").exists()


@pytest.mark.parametrize("flags", [{"plan": "FILE"}, {"plan": "FILE", "json": True}])
def test_flags_of_the_matrix_that_do_not_belong_together(
    tasks: ModuleType, flags: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        tasks.matrix(Context(), **flags)
    assert ended.value.code == 2
    assert "kubedrill matrix --json >FILE" in capsys.readouterr().err


@pytest.mark.parametrize(
    "flag", ["--stop-when=service 10s", "--allow=nodes", "--image=x/hello:1", "--pull-secret=x"]
)
def test_flags_for_other_clusters_need_the_name_of_one(
    tasks: ModuleType, capsys: pytest.CaptureFixture[str], flag: str
) -> None:
    """Without a context the drill would run on a cluster of kubedrill's own,
    and the flag would do nothing.
    """
    program = Program(namespace=Collection.from_module(tasks), version="0")
    with pytest.raises(SystemExit) as ended:
        program.run(["invoke", "scenario", "drain", flag], exit=True)
    assert ended.value.code == 2
    assert f"{flag.partition('=')[0]} needs --context" in capsys.readouterr().err


def test_a_new_cluster_is_not_the_named_one() -> None:
    with pytest.raises(InvalidSpec, match="would break the existing cluster 'mine'"):
        run_drills("hello", cluster="mine", fresh=True)


@pytest.mark.parametrize(
    ("line", "status"),
    [("scenario drain", 2), ("rehearse", 2), ("measure", 2), ("matrix --run", 2)],
)
def test_a_wrong_flag_gives_a_document(
    line: str, status: int, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        main.program().run(["kubedrill", *line.split(), "--json", "--wrokers"])
    document = json.loads(capsys.readouterr().out)
    assert (ended.value.code, document["result"]) == (status, "error")
    assert "has no flag --wrokers" in document["error"]["message"]

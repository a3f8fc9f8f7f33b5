"""`kubedrill scenario` with its real child process: each drill that was asked for has a result."""

import json
import os
import re
import signal
import subprocess  # noqa: TID251 - the tests send signals to the command
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from kubedrill.cli.drill_runs.ledger import Ledger
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.outcomes import DrillOutcome
from kubedrill.system import locks
from kubedrill.system.wait import until

# A drill ends as its name says. Files in the current directory show what has happened.
FAKES = """
import os
import time
from dataclasses import replace
from pathlib import Path

from kubedrill.drill.run.output import repeat_command
from kubedrill.system.terminal import command_line
from kubedrill.system.errors import MissingPrerequisite
from kubedrill.drill.results import run as runs
from kubedrill.drill.results import run_files
from kubedrill.drill.run import pool, runner
from kubedrill.system.terminal.console import Console

class Pool:
    def __init__(self, **_):
        self.console = Console()

    def cluster(self, drill):
        if drill.name == "homeless":
            raise MissingPrerequisite("mine cannot be used")

    def has_created(self, cluster):
        return True

    def prepare(self, cluster, extensions):
        return ()

    def will_remove(self, cluster):
        return True

    def close(self):
        Path("removed").touch()

def run(drill, cluster, console, **_):
    console.say("some progress")
    Path(f"{drill.name}.began").touch()
    if drill.name == "crashing":
        raise KeyError("a key")
    if drill.name in ("hanging", "deaf"):
        try:
            Path("pid.new").write_text(str(os.getpid()))
            Path("pid.new").rename("pid")
            time.sleep(60)
        except KeyboardInterrupt:
            time.sleep(0.5)  # a second signal would end this undo
            Path("undone").touch()
            if drill.name == "hanging":
                raise
    verdict = "failed" if drill.name == "failing" else "passed"
    finished = runs.Run(drill.name, "", verdict, "why", "", 1, {}, "", "")
    if drill.name == "maintenance":
        return run_runbook(finished)
    Path(drill.name).mkdir(exist_ok=True)
    run_files.save(finished, Path(drill.name))
    if drill.name == "tidying":
        raise runner.InterruptedAfterReport(finished, Path(drill.name).absolute())
    return finished, Path(drill.name).absolute()

def run_runbook(run):
    cut = command_line.recall().flags["interrupt"]
    if cut == os.environ.get("KILL_AT"):
        os.kill(os.getpid(), 9)
    cuts = runs.CutRecord(possible=("s.sh:1", "s.sh:2@worker-1", "s.sh:3"))
    run = replace(run, recorded=runs.DrillRecord(cuts=cuts))
    if cut == os.environ.get("FAIL_AT"):
        run = replace(run, verdict="failed", bare_reason="worker-1 is still cordoned")
    Path(cut).mkdir()
    run = repeat_command.add_to_run(run, Path(cut))
    run_files.save(run, Path(cut))
    Path(cut, "index.html").touch()
    return run, Path(cut).absolute()

pool.Pool, runner.run, runner.build = Pool, run, lambda *_: None
"""
DRILLS = ("passing", "failing", "homeless", "crashing", "hanging", "deaf", "tidying", "waiting")


class Command:
    """`kubedrill scenario --json` in a directory with drills of its own."""

    def __init__(self, directory: Path, *words: str, **variables: str) -> None:
        self.directory = directory
        environment = {**os.environ, "XDG_STATE_HOME": str(directory), **variables}
        self.process = subprocess.Popen(
            [sys.executable, "-m", "kubedrill", "scenario", *words, "--json"],
            cwd=directory,
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def await_fault(self) -> int:
        """Return the number of the child process."""
        until((self.directory / "pid").exists, bool, within=60, what="the fault", every=0.05)
        return int((self.directory / "pid").read_text())

    def finish(self) -> tuple[int, Any]:
        """Wait until the child has closed its output, too.

        Return the exit status and the document.
        """
        output, self.progress = self.process.communicate(timeout=50)
        assert "Traceback" not in self.progress
        return self.process.returncode, json.loads(output) if output else None

    def read_junit(self) -> dict[str, str]:
        """Return the errors of the drills without a report."""
        errors = {}
        for file in self.directory.glob("kubedrill/runs/*-unfinished/junit.xml"):
            for case in ElementTree.parse(file).iter("testcase"):
                errors[case.get("name")] = case.find("error").get("message")
        return errors

    def has(self, name: str) -> bool:
        return (self.directory / name).exists()


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "scenarios").mkdir()
    (tmp_path / "scenarios" / "conftest.py").write_text(FAKES)
    drills = "".join(f"@scenario()\ndef {name}(lab):\n    'A drill.'\n" for name in DRILLS)
    (tmp_path / "scenarios" / "mine.py").write_text(f"from kubedrill.api import scenario\n{drills}")
    yield tmp_path
    pid_file = tmp_path / "pid"
    if (
        pid_file.exists()
        and not (tmp_path / "undone").exists()
        and locks.is_running(int(pid_file.read_text()))
    ):
        os.kill(int(pid_file.read_text()), signal.SIGKILL)


def list_verdicts(document: Any) -> dict[str, str]:
    return {entry["drill"]: entry["verdict"] for entry in document["drills"]}


@pytest.mark.thorough
@pytest.mark.signals
class TestEnding:
    @pytest.mark.parametrize(
        ("send", "number"),
        [(os.kill, signal.SIGINT), (os.kill, signal.SIGTERM), (os.killpg, signal.SIGINT)],
    )
    def test_a_signal_ends_the_drill_once(self, directory: Path, send: Any, number: int) -> None:
        command = Command(directory, "passing", "hanging", "waiting")
        command.await_fault()
        send(command.process.pid, number)
        status, document = command.finish()
        assert (status, document["result"]) == (128 + number, "interrupted")
        assert list_verdicts(document) == {
            "passing": "passed",
            "hanging": "interrupted",
            "waiting": "not run",
        }
        assert command.read_junit() == {"hanging": "interrupted", "waiting": "not run"}
        assert (command.has("undone"), command.has("removed")) == (True, True)

    @pytest.mark.parametrize(
        "words", [["hanging", "waiting"], ["deaf", "waiting"], ["hanging", "--repeat", "2"]]
    )
    def test_the_drill_ends_with_a_killed_command(self, directory: Path, words: list[str]) -> None:
        command = Command(directory, *words)
        command.await_fault()
        command.process.kill()
        command.finish()
        assert (command.has("undone"), command.has("removed"), command.has("waiting.began")) == (
            True,
            True,
            False,
        )
        assert sorted(command.read_junit().values()) == ["interrupted", "not run"]

    def test_a_drill_that_has_its_report_keeps_its_verdict(self, directory: Path) -> None:
        command = Command(directory, "tidying", "waiting")
        status, document = command.finish()
        assert (status, list_verdicts(document)) == (
            130,
            {"tidying": "passed", "waiting": "not run"},
        )
        assert command.read_junit() == {"waiting": "not run"}

    def test_a_killed_drill_is_an_error(self, directory: Path) -> None:
        command = Command(directory, "hanging", "waiting")
        os.kill(command.await_fault(), signal.SIGKILL)
        status, document = command.finish()
        assert (status, document["result"]) == (2, "error")
        assert "kubedrill heal" in command.progress
        assert set(command.read_junit().values()) == {"error: signal 9 ended the drills"}


@pytest.mark.thorough
class TestDocument:
    def test_settings_for_the_users_tests_steer_nothing(self, directory: Path) -> None:
        (directory / "scenarios" / "pytest.ini").write_text("[pytest]\naddopts = --cov=app\n")
        (directory / "scenarios" / "test_mine.py").write_text(
            "def test_it():\n    open('tested', 'w')\n"
        )
        command = Command(directory, "passing", PYTEST_ADDOPTS="--collect-only")
        status, document = command.finish()
        assert (status, document["result"], document["error"]) == (0, "passed", None)
        assert document["drills"][0]["report"]["verdict"] == "passed"
        assert "some progress" in command.progress
        assert not command.has("tested")
        assert list(directory.glob("kubedrill/runs/*")) == []

    @pytest.mark.parametrize(
        ("drill", "status", "result", "junit"),
        [
            ("failing", 1, "failed", {}),
            ("crashing", 2, "error", {"crashing": "error: KeyError: 'a key'"}),
            (
                "homeless",
                2,
                "error",
                {"homeless": "inconclusive: no usable cluster: mine cannot be used"},
            ),
            ("misspelt", 2, "error", {}),
        ],
    )
    def test_it_tells_an_error_from_a_failed_drill(
        self, directory: Path, drill: str, status: int, result: str, junit: dict[str, str]
    ) -> None:
        command = Command(directory, drill)
        actual_status, document = command.finish()
        assert (actual_status, document["result"], command.read_junit()) == (status, result, junit)
        assert (document["error"] is None) == (result == "failed")


@pytest.mark.parametrize(
    ("verdicts", "status"),
    [
        (["passed", "skipped"], 0),
        (["skipped"], 3),
        (["not run"], 2),
        (["passed", "not run"], 2),
        (["inconclusive", "not run"], 2),
        (["inconclusive", "error"], 2),
        (["failed", "error"], 1),
        (["failed", "interrupted"], 1),
        (["inconclusive", "interrupted"], 2),
        ([], 3),
    ],
)
def test_only_a_drill_that_ran_gives_status_0(verdicts: list[str], status: int) -> None:
    ledger = Ledger()
    ledger.outcomes = [
        DrillOutcome("a", verdict, report=Path("index.html")) for verdict in verdicts
    ]
    assert outcomes.EXIT_STATUS[ledger.verdict] == status


def cut_each(directory: Path, **variables: str) -> tuple[Command, int, list[tuple[str, str]]]:
    (directory / "ops").mkdir()
    (directory / "ops" / "s.sh").write_text("reboot\n")
    words = ("maintenance", "--runbook", "ops/s.sh", "--interrupt", "each")
    command = Command(directory, *words, **variables)
    status, document = command.finish()
    return command, status, [(run.get("cut", ""), run["verdict"]) for run in document["drills"]]


@pytest.mark.thorough
def test_each_cut_gets_a_row_and_a_failed_one_its_command(directory: Path) -> None:
    command, status, runs = cut_each(directory, FAIL_AT="s.sh:2@worker-1")
    assert status == 1
    assert [verdict for _, verdict in runs] == ["passed", "passed", "failed", "passed"]
    assert re.search(r"s.sh:2@worker-1 +failed +worker-1 is still cordoned", command.progress)
    assert "--runbook ops/s.sh --interrupt s.sh:2@worker-1\n" in command.progress
    assert "FAILED: of 3 cuts, 1 failed, 2 passed" in command.progress


@pytest.mark.thorough
def test_a_runbook_that_fails_whole_is_not_cut(directory: Path) -> None:
    _, status, runs = cut_each(directory, FAIL_AT="each")
    assert (status, runs) == (1, [("", "failed")])


@pytest.mark.thorough
def test_cuts_that_never_ran_are_no_pass(directory: Path) -> None:
    _, status, runs = cut_each(directory, KILL_AT="s.sh:1")
    assert status == 2
    assert runs[1:] == [("s.sh:1", "error"), ("s.sh:2@worker-1", "error"), ("s.sh:3", "error")]

"""A run pauses at its failure, keeps what failed, and answers each Ctrl-C."""

import io
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest
import run_world
from fake_node import Call
from run_world import KUBELET, World, good

from kubedrill.drill.faults.undo import interruptions
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.results import history
from kubedrill.drill.results.run import Run
from kubedrill.drill.run import Scenario, runner
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.running.pause import OnFailure
from kubedrill.system import endings
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import masks
from kubedrill.system.shell import Result
from kubedrill.system.terminal import command_log
from kubedrill.system.terminal.console import Console

world = run_world.world  # a fixture


def play(
    world: World, body: Callable[[Lab], None], *, is_temporary: bool = False, **flags: bool
) -> Run:
    run, _ = runner.run(
        Scenario("a-drill", "A title.", "", body),
        world.cluster,
        Console(),
        parts=world.parts,
        is_cluster_temporary=is_temporary,
        on_failure=OnFailure(**flags),
    )
    return run


def miss_an_expectation(lab: Lab) -> None:
    lab.baseline(0)
    with lab.fault(KUBELET):
        lab.expect("it recovers", lambda: 0, bool, within=0)


def miss_two_requirements(lab: Lab) -> None:
    lab.baseline(0)
    with lab.fault(KUBELET):
        lab.require("the balance is right", False, "99")
        lab.require("the sum is right", False, "98")
    lab.verify()


class TestPause:
    @pytest.fixture(autouse=True)
    def press_enter(self, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
        keyboard = io.StringIO()
        monkeypatch.setattr(keyboard, "readline", lambda: world.did.append("enter"))
        monkeypatch.setattr(sys, "stdin", keyboard)

    @pytest.mark.parametrize("body", [miss_an_expectation, miss_two_requirements])
    def test_it_comes_once_and_before_the_undo(
        self, world: World, body: Callable[[Lab], None], capsys: pytest.CaptureFixture[str]
    ) -> None:
        run = play(world, body, pauses=True)
        acts = [act for act in world.did if act in ("stop", "enter", "start")]
        assert (run.verdict, acts) == ("failed", ["stop", "enter", "start"])
        assert "which its figures include" in run.reason
        output = capsys.readouterr().out
        assert "still in place: stop kubelet" in output
        assert "kubedrill kubeconfig --merge --name lab" in output

    @pytest.mark.parametrize("body", [miss_an_expectation, miss_two_requirements])
    def test_ctrl_c_at_the_pause_leaves_the_failure(
        self, world: World, body: Callable[[Lab], None], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(sys.stdin, "readline", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(runner.InterruptedAfterReport) as raised:
            play(world, body, pauses=True)
        run = raised.value.run
        assert (run.verdict, [item.state for item in run.requirements]) == ("failed", ["not met"])
        assert world.did.count("start") == 1

    def test_a_pass_has_none(self, world: World) -> None:
        assert play(world, good, pauses=True).verdict == "passed"
        assert "enter" not in world.did

    def test_it_needs_a_terminal(self) -> None:
        with pytest.raises(InvalidSpec, match="no terminal"):
            OnFailure(pauses=True).require_terminal()


@pytest.mark.parametrize(
    ("body", "is_temporary", "is_cleared"),
    [(good, True, True), (miss_an_expectation, True, False), (miss_an_expectation, False, True)],
)
def test_the_drills_pods_stay_only_in_a_temporary_cluster_that_is_kept(
    world: World, body: Callable[[Lab], None], is_temporary: bool, is_cleared: bool
) -> None:
    play(world, body, is_temporary=is_temporary, keeps=True)
    assert (world.did[-1] == "clear") == is_cleared


@pytest.mark.signals
class TestCtrlC:
    def interrupt(self, world: World, *, is_temporary: bool) -> Run:
        def body(lab: Lab) -> None:
            lab.baseline(0)
            with lab.fault(KUBELET):
                signal.raise_signal(signal.SIGINT)

        with endings.raising_interrupts(), pytest.raises(runner.InterruptedAfterReport) as raised:
            play(world, body, is_temporary=is_temporary)
        assert raised.value.run.invocation.is_cut_short
        assert (len(world.reports()), list(history.read())) == (1, [])
        assert "logs" in world.did
        return raised.value.run

    def test_a_temporary_cluster_gets_no_undo(self, world: World) -> None:
        self.interrupt(world, is_temporary=True)
        assert "start" not in world.did

    def test_the_users_cluster_gets_its_undo(
        self, world: World, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(interruptions, "_last_answer", "")
        self.interrupt(world, is_temporary=False)
        assert Journal.of("lab").is_empty()
        assert "press Ctrl-C again" in capsys.readouterr().err

    def test_a_second_one_ends_a_hopeless_undo(self, world: World) -> None:
        tries = []

        def refuse(call: Call) -> Result | None:
            if call.line != "systemctl start kubelet":
                return None
            tries.append(call)
            signal.raise_signal(signal.SIGINT)
            return Result(1, "", "it is masked")

        world.broken = refuse
        run = self.interrupt(world, is_temporary=False)
        assert len(tries) == 1
        assert not Journal.of("lab").is_empty()
        assert run.notes[0].startswith("not undone yet: stop kubelet")
        assert run.notes[1] == "to undo that: kubedrill heal --name lab"


def test_a_command_is_logged_with_time_status_and_errors_but_no_output(tmp_path: Path) -> None:
    masks.register("opensesame", "password")
    results = [Result(0, "KEY", "a warning"), *[Result(1, "KEY", "opensesame is wrong")] * 2]
    clock = iter([1.0, 2.5, 3.0])
    with command_log.keeping(tmp_path / "commands.txt", lambda: next(clock)):
        for result in results:
            command_log.record("worker-1", lambda: "login", lambda result=result: result)
        with command_log.keeping_nothing():
            command_log.record("worker-1", lambda: "private", lambda: results[0])
    assert (tmp_path / "commands.txt").read_text().splitlines() == [
        "    1.0 s  worker-1  status 0  # login",
        "    2.5 s  worker-1  status 1  # login",
        "           ! <secret> is wrong",
    ]

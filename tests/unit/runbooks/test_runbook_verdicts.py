"""The verdict of `maintenance`, from what the nodes and the runbook have logged."""

from __future__ import annotations

import math
from collections.abc import Callable
from itertools import zip_longest

import pytest
import run_world
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_provider import FakeProvider
from run_world import World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, RunbookCheck
from kubedrill.results.run import Phase, Run
from kubedrill.runbooks import preparation
from kubedrill.runbooks.evidence import NodeHistory, TaskFailure, TaskLog
from kubedrill.runbooks.jump_host import JumpHost
from kubedrill.scenario.caretaker import Caretaker
from kubedrill.scenario.checks import recovery, wholeness

world = run_world.world  # a fixture

TASKS = [Phase("Drain", 0, 10), Phase("Reboot", 10, 100)]
Play = Callable[..., Run]


def rebooting(start: float, end: float) -> NodeHistory:
    return NodeHistory([(start, end)], [(start, end + 3)])


@pytest.fixture
def play(world: World, monkeypatch: pytest.MonkeyPatch) -> Play:
    """Judge a runbook that has ended, and whose cluster has three members of etcd."""
    world.provider = FakeProvider(script=world.answer)
    world.cluster = world.provider.lab(3, 1)
    FakeKubernetes.put(world.provider.node("lab-control-plane-1"), "/etc/kubernetes/admin.conf", ADMIN)
    monkeypatch.setattr(Caretaker, "keep_logs", lambda *_: None)
    monkeypatch.setattr(preparation, "list_leftovers", lambda _: [])
    monkeypatch.setattr(JumpHost, "list_leftovers", lambda _: [])
    monkeypatch.setattr(preparation, "list_blocked", lambda _: [])
    monkeypatch.setattr(recovery, "await_requests", lambda _: None)
    for name in ("require_writes", "await_watched"):
        monkeypatch.setattr(Lab, name, lambda _: None)
    monkeypatch.setattr(RunbookCheck, "_read_histories", lambda _: None)
    monkeypatch.setattr(RunbookCheck, "_list_pods", lambda _: set())
    monkeypatch.setattr(Lab, "figures", lambda *_: run_world.FIGURES)

    def run(*histories: NodeHistory, log: TaskLog | None = None, problem: str = "", **state: object) -> Run:
        monkeypatch.setattr(wholeness, "list_cordoned", lambda _: state.get("cordoned", {}))
        monkeypatch.setattr(wholeness, "check_health", lambda *_: state.get("health", (True, "")))
        monkeypatch.setattr(wholeness, "list_renewed", lambda *_: set())

        def body(lab: Lab) -> None:
            check = RunbookCheck(lab, EXAMPLE_RUNBOOK)
            lab.baseline(0, inside=None)
            check._log, check._problem = log or TaskLog(TASKS), problem
            check._certificates = {node.name: set() for node in lab.cluster.nodes}
            servers = [node.name for node in preparation.list_servers(lab.cluster)]
            check._histories = dict(zip_longest(servers, histories, fillvalue=NodeHistory()))
            check.await_whole_cluster()
            lab.verify()
            check.require_quorum()
            check.require_evidence()
            check.sum_up()

        return world.run(body)[0]

    return run


def test_reboots_in_turn_pass(play: Play) -> None:
    run = play(rebooting(11, 31), rebooting(35, 55))
    assert run.verdict == "passed"
    assert run.summary.startswith("patch-nodes.yml rebooted 2 nodes; ")
    assert [(fault.injected, fault.healed) for fault in run.faults] == [(11, 34), (35, 58)]


def test_a_reboot_before_the_last_etcd_is_back_fails(play: Play) -> None:
    run = play(rebooting(11, 31), rebooting(32, 55))
    assert run.verdict == "failed"
    assert "etcd had no quorum while control-plane-1 and control-plane-2 were down" in run.reason
    together = "lab-control-plane-1, lab-control-plane-2"
    assert f'the harm began during the task "Reboot"; down together: {together}' in run.notes


def test_a_cordoned_node_fails_even_if_nothing_else_happened(play: Play) -> None:
    log = TaskLog(TASKS, [TaskFailure("Reboot", "worker-1", "s3same", is_ignored=True)])
    run = play(log=log, cordoned={"worker-1": 5.0})
    assert run.verdict == "failed"
    assert "worker-1 is still cordoned" in run.reason
    assert 'the harm began during the task "Drain"' in run.notes
    assert 'the task "Reboot" failed on worker-1, and the runbook went on' in run.notes
    assert "s3same" not in repr(run)


@pytest.mark.parametrize(
    ("history", "health", "seen"),
    [
        (NodeHistory(restarted={"kubelet"}), (False, "worker-1 is not Ready"), "worker-1 is not Ready"),
        (rebooting(11, math.inf), (True, ""), "not booted again: lab-control-plane-1"),
    ],
)
def test_a_cluster_that_stays_broken_is_the_result_and_no_doubt(
    play: Play, world: World, history: NodeHistory, health: tuple[bool, str], seen: str
) -> None:
    world.healthy, world.doubts = False, ["the writes could not be read back"]
    run = play(history, health=health)
    assert run.verdict == "failed"
    assert f"{seen}, even 180 s later" in run.reason


def test_a_runbook_that_broke_off_is_blamed_only_for_outages(play: Play) -> None:
    assert play(rebooting(11, 31), problem="it failed", cordoned={"worker-1": 5.0}).verdict == "inconclusive"
    assert play(rebooting(11, 31), problem="it failed").verdict == "inconclusive"
    assert play(rebooting(11, 31), rebooting(11, 31), problem="it failed").verdict == "failed"


def test_no_pass_without_a_change_or_with_an_unknown_group(play: Play) -> None:
    run = play(log=TaskLog(plays_without_hosts=["Patch"]))
    assert run.verdict == "inconclusive"
    assert "nothing was rebooted, restarted, drained or renewed" in run.reason
    assert 'the play "Patch" had no hosts' in run.notes

    run = play(rebooting(11, 31), log=TaskLog(plays=[("Patch", "planes:workers")]))
    assert run.verdict == "inconclusive"
    assert "no node is in planes" in run.reason


def test_no_pass_while_the_runbook_still_runs_in_the_background(play: Play, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preparation, "list_leftovers", lambda _: ["sleep"])
    run = play(rebooting(11, 31))
    assert run.verdict == "inconclusive"
    assert "it left sleep on lab-control-plane-1" in run.reason

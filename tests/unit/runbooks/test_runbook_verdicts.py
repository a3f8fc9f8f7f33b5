"""The verdict of `maintenance`, from what the nodes and the runbook have logged."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from itertools import zip_longest
from unittest.mock import Mock

import pytest
import run_world
from fake_kubernetes import ADMIN, FakeKubernetes
from fake_provider import FakeProvider
from run_world import World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, RunbookCheck, SettingsCheck, names
from kubedrill.endpoints.running import ApiEndpoint
from kubedrill.judge.words import sentences
from kubedrill.results.run import Phase, Run
from kubedrill.runbooks import preparation
from kubedrill.runbooks.evidence import NodeHistory, ProgramRun, TaskFailure, TaskLog
from kubedrill.runbooks.inventory import InventoryMap, UserInventory
from kubedrill.runbooks.jump_host import JumpHost
from kubedrill.runbooks.upgrades import node_packages, repository
from kubedrill.runbooks.upgrades.node_packages import NodePackages
from kubedrill.scenario.caretaker import Caretaker
from kubedrill.scenario.checks import recovery, wholeness
from kubedrill.scenario.checks.runbook_session import RunbookSession
from kubedrill.scenario.checks.upgrade_check import UpgradeCheck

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
    FakeKubernetes.put(
        world.provider.node("lab-control-plane-1"), "/etc/kubernetes/admin.conf", ADMIN
    )
    monkeypatch.setattr(Caretaker, "keep_logs", lambda *_: None)
    monkeypatch.setattr(preparation, "list_leftovers", lambda _: [])
    monkeypatch.setattr(JumpHost, "list_leftovers", lambda _: [])
    monkeypatch.setattr(preparation, "list_blocked", lambda _: [])
    monkeypatch.setattr(recovery, "await_requests", lambda _: None)
    for name in ("require_writes", "await_watched"):
        monkeypatch.setattr(Lab, name, lambda _: None)
    monkeypatch.setattr(RunbookSession, "read_histories", lambda _: None)
    monkeypatch.setattr(SettingsCheck, "_read_nodes", lambda _: {})
    monkeypatch.setattr(RunbookCheck, "_list_pods", lambda _: set())
    monkeypatch.setattr(Lab, "figures", lambda *_: run_world.FIGURES)

    def run(
        *histories: NodeHistory, log: TaskLog | None = None, problem: str = "", **state: object
    ) -> Run:
        monkeypatch.setattr(wholeness, "list_cordoned", lambda _: state.get("cordoned", {}))
        monkeypatch.setattr(wholeness, "check_health", lambda *_: state.get("health", (True, "")))
        monkeypatch.setattr(wholeness, "list_renewed", lambda *_: set())
        monkeypatch.setattr(preparation, "read_commands", lambda _: state.get("commands", ""))
        monkeypatch.setattr(node_packages, "read", lambda *_: state.get("packages", NodePackages()))
        monkeypatch.setattr(ApiEndpoint, "list_stopped", lambda _: state.get("stopped", []))

        def body(lab: Lab) -> None:
            check = RunbookCheck(
                lab, replace(EXAMPLE_RUNBOOK, upgrade_to="1.34" if "output" in state else "")
            )
            session = check._session
            lab.baseline(0, inside=None)
            session.log, session.problem = log or TaskLog(TASKS), problem
            session._loaded = Mock(inventory=InventoryMap(UserInventory(), [], {}), made_groups=())
            check._certificates = {node.name: set() for node in lab.cluster.nodes}
            session.histories = dict(
                zip_longest(names(session.servers), histories, fillvalue=NodeHistory())
            )
            if "stopped" in state:
                lab.endpoint.swapped = Mock(floating=())
                lab.endpoint.swapped.name = "keepalived"
            if "output" in state:
                session.output, session.offer = state["output"], Mock(old="1.33.4", new="1.34.3")
                check._upgrade = UpgradeCheck(lab, session, session.offer)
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
        (
            NodeHistory(restarted={"kubelet"}),
            (False, "worker-1 is not Ready"),
            "worker-1 is not Ready",
        ),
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
    assert (
        play(rebooting(11, 31), problem="it failed", cordoned={"worker-1": 5.0}).verdict
        == "inconclusive"
    )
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


def test_no_pass_while_the_runbook_still_runs_in_the_background(
    play: Play, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(preparation, "list_leftovers", lambda _: ["sleep"])
    run = play(rebooting(11, 31))
    assert run.verdict == "inconclusive"
    assert "it left sleep on lab-control-plane-1" in run.reason


@pytest.mark.parametrize(
    "commands", ["kubeadm upgrade apply v1.34.3", "apt-get install kubelet=1.34.3-1.1"]
)
def test_no_pass_for_an_upgrade_that_nobody_has_checked(play: Play, commands: str) -> None:
    run = play(NodeHistory(restarted={"kubelet"}), commands=commands)
    assert run.verdict == "inconclusive"
    assert "--upgrade-to" in run.reason


@pytest.mark.parametrize(
    "histories", [[NodeHistory(restarted={"kubelet"})], [rebooting(11, 31)] * 3]
)
def test_a_restore_gets_no_verdict(play: Play, histories: list[NodeHistory]) -> None:
    run = play(*histories, commands="etcdutl snapshot restore a.db")
    assert run.verdict == "inconclusive"
    assert "etcd-disaster --runbook" in run.reason


def test_a_load_balancer_that_stays_stopped_fails(play: Play) -> None:
    run = play(rebooting(11, 31), stopped=[(Mock(node="control-plane-2"), "keepalived")])
    assert run.verdict == "failed"
    assert "keepalived is stopped on control-plane-2" in run.reason


def running(version: str) -> list[NodeHistory]:
    programs = (
        "kubelet",
        "kube-proxy",
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
    )
    return [NodeHistory(runs=[ProgramRun(program, version, 0) for program in programs])] * 4


def test_an_upgrade_passes_with_a_warning_about_holds(play: Play) -> None:
    run = play(
        *running("1.34.3"),
        output="",
        commands="kubeadm upgrade node",
        packages=NodePackages(unheld=["kubelet"]),
    )
    assert run.verdict == "passed"
    assert "upgraded 4 nodes from 1.33.4 to 1.34.3" in run.summary
    assert any("without a hold: kubelet on lab-control-plane-1" in note for note in run.notes)


@pytest.mark.parametrize(
    ("output", "verdict"), [("", "failed"), ("Could not resolve host: a", "inconclusive")]
)
def test_an_upgrade_of_nothing_never_passes(play: Play, output: str, verdict: str) -> None:
    run = play(*running("1.33.4"), output=output)
    assert run.verdict == verdict
    assert "kubelet runs 1.33.4 on lab-control-plane-1" in run.reason


@pytest.mark.parametrize(("source", "verdict"), [("1.33.4", "failed"), ("1.34.3", "inconclusive")])
def test_an_upgrade_that_broke_off_fails_only_as_in_production(
    play: Play, source: str, verdict: str
) -> None:
    log = TaskLog(TASKS, [TaskFailure("Install", "lab-control-plane-1", "", is_ignored=False)])
    output = "s3same: no available installation candidate for kubeadm=1.34.1-1.1"
    packages = NodePackages(sources=[repository.url_for_version(source)])
    run = play(*running("1.33.4"), log=log, problem="it failed", output=output, packages=packages)
    assert run.verdict == verdict
    assert "s3same" not in repr(run)
    if verdict == "failed":
        assert sentences.describe_verdict(run).startswith(
            'the task "Install" failed on lab-control-plane-1: apt\'s source'
        )

"""The verdict of `etcd-disaster --runbook`, from what etcd and the API servers show."""

from __future__ import annotations

from collections.abc import Callable
from unittest.mock import Mock

import pytest
import run_world
from run_world import World

from kubedrill.api import EXAMPLE_RUNBOOK, Lab, RestoreCheck
from kubedrill.report.summary import compose
from kubedrill.report.summary.stored import RunContext
from kubedrill.results.run import Run
from kubedrill.runbooks import preparation
from kubedrill.runbooks.restores import members
from kubedrill.runbooks.restores.members import MemberView, Peer
from kubedrill.runbooks.restores.problems import AFTER_SNAPSHOT, IN_SNAPSHOT
from kubedrill.scenario.caretaker import Caretaker
from kubedrill.scenario.checks import recovery, restore_check
from kubedrill.scenario.checks.runbook_session import RunbookSession

world = run_world.world  # a fixture
Play = Callable[..., Run]
URL = "https://172.28.0.11:2380"
NODES = ("lab-control-plane-1", "lab-worker-1")


@pytest.fixture
def play(world: World, monkeypatch: pytest.MonkeyPatch) -> Play:
    """Judge a runbook that has ended, on one control plane."""
    monkeypatch.setattr(Caretaker, "keep_logs", lambda *_: None)
    monkeypatch.setattr(RunbookSession, "record_histories", lambda _: None)
    monkeypatch.setattr(recovery, "await_answer", lambda *_, **__: None)
    monkeypatch.setattr(recovery, "await_requests", lambda _: None)

    def run(
        *,
        in_etcd: str = IN_SNAPSHOT,
        in_cache: str = IN_SNAPSHOT,
        running_on: tuple[str, ...] = NODES,
        is_raised: bool = True,
        commands: str = "",
        output: str = "",
    ) -> Run:
        member = MemberView(
            NODES[0], URL, frozenset([in_etcd]), 7, "3.5.30", (Peer(URL),), "/var/lib/etcd"
        )
        shown = [{in_etcd, "after-the-restore"}, {in_cache, "after-the-restore"}]
        pods = [Mock(node=node, ready=node in running_on) for node in NODES]
        monkeypatch.setattr(members, "read", lambda *_: member)
        monkeypatch.setattr(members, "is_compacted", lambda *_: is_raised)
        monkeypatch.setattr(restore_check, "_list_names", lambda *_: shown)
        monkeypatch.setattr(preparation, "read_commands", lambda _: commands)

        def body(lab: Lab) -> None:
            check = RestoreCheck(lab, EXAMPLE_RUNBOOK)
            lab.baseline(0, inside=None)
            check._session.output = output
            with monkeypatch.context() as patch:
                patch.setattr(lab, "kubectl", Mock())
                patch.setattr(lab, "api", Mock(pods=lambda *_: pods))
                check.require_working_cluster()
            lab.verify()

        return world.run(body)[0]

    return run


def test_a_sound_restore_passes(play: Play) -> None:
    run = play()
    assert (run.verdict, run.notes) == ("passed", ())
    assert "the cluster worked again after" in run.summary


def test_a_lower_revision_and_an_old_command_get_warnings(play: Play) -> None:
    run = play(is_raised=False, commands="etcdctl snapshot restore a.db")
    assert run.verdict == "passed"
    revision, command = run.notes
    assert "lowered etcd's revision" in revision
    assert "write `etcdutl snapshot restore`" in command


def test_a_restore_of_nothing_fails_with_its_cure(play: Play) -> None:
    run = play(
        in_etcd=AFTER_SNAPSHOT, commands="etcdutl snapshot restore at 5.0 into /srv/new/member/snap"
    )
    summary = compose.summarize(run, RunContext())
    assert run.verdict == "failed"
    assert summary.sentence.startswith("nothing was restored: /srv/new on control-plane-1")
    assert summary.next_steps[0].advice.startswith("stop etcd, and restore into /var/lib/etcd")


def test_a_restore_that_our_nodes_prevented_has_no_verdict(play: Play) -> None:
    run = play(in_etcd=AFTER_SNAPSHOT, output="restore.sh: line 3: podman: command not found")
    assert run.verdict == "inconclusive"
    assert "nothing was restored, but a command is missing here" in run.reason


def test_a_stale_cache_fails(play: Play) -> None:
    run = play(in_cache=AFTER_SNAPSHOT)
    assert run.verdict == "failed"
    assert "still shows data of after the snapshot" in run.reason


def test_a_kubelet_that_does_not_act_fails(play: Play) -> None:
    run = play(running_on=NODES[:1])
    assert run.verdict == "failed"
    assert "the kubelet on lab-worker-1 does not start a new pod" in run.reason

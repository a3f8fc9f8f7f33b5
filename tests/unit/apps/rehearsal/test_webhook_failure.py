"""The event `webhook-failure`: when it is played, its verdict, and its undo."""

import os
from pathlib import Path

import pytest
from scripted_cluster import ScriptedCluster, application, move_paths, webhook

from kubedrill.apps.rehearsal.report.result_files import RehearsalResult
from kubedrill.system import shell

EVENT = "webhook-failure"
SERVER = application("guard", 2)
HOOK = webhook("guard")


def states(result: RehearsalResult) -> dict[str, str]:
    return {cell.service: cell.state for cell in result.run.table.cells if cell.event == EVENT}


def test_all_pods_are_frozen_before_any_is_deleted(cluster: ScriptedCluster) -> None:
    result = cluster.rehearse(*SERVER, HOOK, event=(EVENT,), within=("shop/guard 0s",))
    assert (result.run.verdict, states(result)) == ("passed", {"shop/guard": "no limit"})
    verbs = [line.split()[0] for line in cluster.did]
    assert verbs == ["FreezePod", "FreezePod", "delete", "delete", "create", "delete"]


def test_a_deadlock_fails_with_its_fix(cluster: ScriptedCluster) -> None:
    cluster.is_deadlocked = True
    result = cluster.rehearse(*SERVER, HOOK, event=(EVENT,), timeout="5s")
    check = result.run.table.cells[-1]
    assert (result.run.verdict, check.problem) == ("failed", "deadlock")
    assert "it blocks its own pods; fix: add" in check.causes[0]


@pytest.mark.parametrize(
    ("reason", "verdict"), [("CrashLoopBackOff", "failed"), ("ErrImagePull", "inconclusive")]
)
def test_no_pass_without_a_new_pod(cluster: ScriptedCluster, reason: str, verdict: str) -> None:
    sidecar = {"name": "injected", "state": {"waiting": {"reason": reason, "message": "no"}}}
    cluster.statuses["created"] = {"containerStatuses": [sidecar]}
    run = cluster.rehearse(*SERVER, HOOK, event=(EVENT,), timeout="5s").run
    assert run.verdict == verdict
    assert any("webhooks are deleted" in note for note in run.notes)


def test_a_webhook_that_is_registered_at_run_time_is_found(cluster: ScriptedCluster) -> None:
    assert states(cluster.rehearse(*SERVER)) == {}
    cluster.operator = lambda item: [dict(HOOK)] if item["kind"] == "Service" else []
    assert list(states(cluster.rehearse(*SERVER))) == ["shop/guard"]


def test_a_named_cluster_needs_the_flag(cluster: ScriptedCluster) -> None:
    result = cluster.rehearse(*SERVER, HOOK, name="mine")
    assert states(result) == {}
    assert (result.run.verdict, f"--event {EVENT}" in result.run.reason) == ("inconclusive", True)
    assert states(cluster.rehearse(*SERVER, HOOK, name="mine", event=(EVENT,)))


def test_it_cannot_pass_without_a_webhook(cluster: ScriptedCluster) -> None:
    result = cluster.rehearse(*SERVER, event=(EVENT,))
    assert (result.run.verdict, states(result)) == ("inconclusive", {"shop/guard": "not played"})


def run_script(script: str, directory: Path, calls: str = "") -> list[str]:
    """Return the deletions of a script, whose kubectl lists these calls of webhooks."""
    log = directory / "deletions"
    log.write_text("")
    kubectl = directory / "kubectl"
    kubectl.write_text(f"#!/bin/sh\n[ $1 = get ] && echo '{calls}' || echo \"$*\" >>{log}\n")
    kubectl.chmod(0o755)
    shell.run(["sh", "-c", script], env={"PATH": f"{directory}:{os.environ['PATH']}"})
    return [line.split()[-1] for line in log.read_text().splitlines()]


def test_the_undo_deletes_only_webhooks_that_are_not_back(
    cluster: ScriptedCluster, tmp_path: Path
) -> None:
    cluster.rehearse(*SERVER, HOOK, event=(EVENT,))
    change, undo = (move_paths(script, tmp_path) for script in cluster.scripts[-1])
    assert run_script(undo, tmp_path) == []
    assert run_script(f"{change}; {undo}; {undo}", tmp_path) == [f"{HOOK['kind']}/guard"]


@pytest.mark.parametrize("is_deadlocked", [False, True])
def test_the_undo_is_disarmed_once_the_webhooks_are_back(
    cluster: ScriptedCluster, is_deadlocked: bool
) -> None:
    cluster.is_deadlocked = is_deadlocked
    cluster.rehearse(*SERVER, HOOK, event=(EVENT,), timeout="5s")
    marker = cluster.scripts[-1][0].removeprefix("touch ")
    assert (marker in cluster.removed_files) != is_deadlocked


def test_only_new_webhooks_of_the_application_are_deleted_with_it(
    cluster: ScriptedCluster, tmp_path: Path
) -> None:
    cluster.system = [{**HOOK, "metadata": {"uid": "old"}}]
    cluster.rehearse(*SERVER, event=("rollout",), name="mine")
    (unhook,) = {script for script, _ in cluster.undo_scripts if "webhook" in script}
    calls = "old shop/guard a\n1 shop/guard b\n2 shop/other c\n3 shopping/guard d"
    assert run_script(unhook, tmp_path, calls) == ["b", "c"]
    removed_by_then = [count for script, count in cluster.undo_scripts if script == unhook]
    assert removed_by_then[-2:] == [0, len(cluster.removed)], "before and after the objects"


def test_a_pod_that_the_event_kills_gets_no_advice_on_sigterm(cluster: ScriptedCluster) -> None:
    cluster.exit_codes["guard"] = 137
    run = cluster.rehearse(*SERVER, HOOK, event=(EVENT,)).run
    assert "SIGTERM" not in str((run.table.cells, run.notes))

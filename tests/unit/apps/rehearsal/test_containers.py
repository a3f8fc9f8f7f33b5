"""Evidence from the server's side: what the API tells of pods, and what the judge makes of it."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from rehearsed import CART, HIT, Conditions, cell, event, judge, requests

from kubedrill.apps.rehearsal.play.pod_history import PodHistory
from kubedrill.drill.judge.services.record import ContainerEnd, PodLife, RowKind
from kubedrill.drill.judge.words import sentences
from kubedrill.drill.report import cells
from kubedrill.drill.run.sampling import wait_log

KILL = ContainerEnd(30, "main", "killed", 137)
KILLED = PodLife("shop/cart-1", "worker-1", (CART,), ((0, 15),), (15, 30), grace=15, ends=(KILL,))
CRASHED = replace(KILLED, ends=(ContainerEnd(30, "main", "crashed", 137, "OOMKilled"),))
BOOKMARK = {"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "5"}}}


def change(
    kind: str = "MODIFIED", *, ready: bool = False, deleting: bool = False, **state: Any
) -> dict[str, Any]:
    metadata = {"name": "cart-1", "namespace": "shop", "uid": "1", "resourceVersion": "9"}
    if deleting:
        metadata["deletionTimestamp"] = "now"
    hook = {"preStop": {"exec": {"command": ["sh", "-c", "sleep 4"]}}}
    spec = {"nodeName": "worker-1", "containers": [{"name": "main", "lifecycle": hook}]}
    status = {
        "conditions": [{"type": "Ready", "status": str(ready)}],
        "containerStatuses": [{"name": "main", **state}],
    }
    return {"type": kind, "object": {"metadata": metadata, "spec": spec, "status": status}}


def ended(status: int, reason: str = "Error") -> dict[str, Any]:
    return {"terminated": {"exitCode": status, "reason": reason, "containerID": "a"}}


def life_of(*changes: dict[str, Any]) -> PodLife:
    history = PodHistory()
    for second, item in enumerate(changes):
        history.process_event(item, second)
    (life,) = history.list_pod_histories(lambda _: True, lambda _: [CART], 60)
    return life


class TestHistory:
    def test_a_pod_serves_until_it_is_deleted(self) -> None:
        stopping = change(ready=True, deleting=True)
        changes = [change(), change(ready=True), change(), change(ready=True), stopping]
        life = life_of(*changes, change("DELETED", deleting=True))
        assert life == PodLife(
            "shop/cart-1", "worker-1", (CART,), ((1, 2), (3, 4)), (4, 5), sleeps={"main": 4}
        )
        assert (life_of(*changes).stopping, life_of(*changes).is_gone) == ((4, 60), False)

    @pytest.mark.parametrize(
        ("deleting", "state", "failures"),
        [
            (True, ended(137), ["killed"]),
            (True, ended(137, "OOMKilled"), ["crashed"]),
            (True, ended(139), ["crashed"]),
            (True, ended(143), []),
            (True, ended(1), []),
            (True, ended(137, "ContainerStatusUnknown"), []),
            (False, ended(1), ["crashed"]),
            (False, ended(0, "Completed"), []),
            (False, ended(255, "Unknown"), []),
        ],
    )
    def test_how_a_container_ends(self, deleting: bool, state: dict, failures: list) -> None:
        life = life_of(
            change(deleting=deleting, state=state), change(deleting=True, lastState=state)
        )
        assert [end.failure for end in life.ends] == failures

    def test_a_pod_has_ended_before_the_api_drops_it(self) -> None:
        last = change(deleting=True)
        last["object"]["status"]["phase"] = "Succeeded"
        life = life_of(change(), change(deleting=True), last)
        assert (life.stopping, life.is_gone) == ((1, 2), True)

    def test_expired_changes_are_a_time_without_a_watch(self) -> None:
        history = PodHistory()
        for second, item in enumerate([change("ADDED"), BOOKMARK, change(), {"type": "ERROR"}], 1):
            history.process_event(item, second)
        assert (history.version, history.list_unwatched(7)) == ("", [(0, 2), (3, 7)])
        history.process_event(change("ADDED"), 8)
        history.process_event(BOOKMARK, 9)
        assert (history.version, history.list_unwatched(20)) == ("5", [(0, 2), (3, 9)])


class TestWorker:
    def test_a_killed_container_fails_the_event(self) -> None:
        run = judge(requests(), event("rollout"), kind=RowKind.PODS, pods=[KILLED, KILLED])
        (found,) = run.table.cells
        assert (cells.format_short(found), found.failures) == ("FAIL killed", {"killed": 2})
        assert "of shop/cart-1 was killed at the end of its grace period of 15 s" in found.causes[0]
        assert sentences.describe_verdict(run).startswith(
            "a container of shop/cart was killed at the end"
        )

    @pytest.mark.parametrize(("pod", "state"), [(KILLED, "ok"), (CRASHED, "failed")])
    def test_the_user_accepts_one_kind_of_end(self, pod: PodLife, state: str) -> None:
        accepted = [("killed", CART)]
        found = cell(requests(), "rollout", kind=RowKind.PODS, pods=[pod], accepted=accepted)
        assert (found.state, len(found.warnings)) == (state, int(state == "ok"))

    @pytest.mark.parametrize(("pod", "state"), [(KILLED, "known"), (CRASHED, "failed")])
    def test_a_baseline_excuses_the_same_end(self, pod: PodLife, state: str) -> None:
        baseline = [cell(requests(), "rollout", kind=RowKind.PODS, pods=[KILLED])]
        found = cell(requests(), "rollout", kind=RowKind.PODS, pods=[pod], baseline=baseline)
        assert found.state == state

    @pytest.mark.parametrize(("node", "state"), [("worker-1", "ok"), ("worker-2", "failed")])
    def test_a_container_may_end_with_its_node(self, node: str, state: str) -> None:
        crash = event("node-failure", replace(HIT, lost_nodes=(node,)))
        assert cell(requests(), crash, kind=RowKind.PODS, pods=[KILLED]).state == state

    def test_an_end_that_nobody_saw_is_no_clean_one(self) -> None:
        stopping = replace(KILLED, stopping=(15, 60), is_gone=False, ends=())
        assert (
            "still stopping" in cell(requests(), "drain", kind=RowKind.PODS, pods=[stopping]).doubt
        )
        for unwatched, state in (((0, 9), "ok"), ((20, 21), "undecided")):
            conditions = Conditions(unwatched=(unwatched,))
            assert (
                cell(requests(), "drain", kind=RowKind.PODS, conditions=conditions).state == state
            )


def test_if_requests_show_no_harm_a_failed_container_is_a_warning() -> None:
    found = cell(requests(), "rollout", pods=[CRASHED])
    warning = "the container main of shop/cart-1 crashed with status 137, OOMKilled"
    assert (found.state, found.warnings) == ("ok", (warning,))
    run = judge(requests(), event("rollout"), pods=[replace(CRASHED, rows=())])
    assert (run.verdict, run.notes) == ("passed", (f"during rollout, {warning}",))


@pytest.mark.parametrize(
    ("failed", "failure", "kind", "state"),
    [
        pytest.param(range(150, 300, 2), "503", RowKind.HEALTH, "ok", id="a pod is stopping"),
        pytest.param(range(150, 300, 2), "not-serving", RowKind.HEALTH, "ok", id="gRPC"),
        pytest.param(range(150, 300), "503", RowKind.HEALTH, "undecided", id="no other responds"),
        pytest.param([400], "503", RowKind.HEALTH, "failed", id="none is stopping"),
        pytest.param([200], "500", RowKind.HEALTH, "failed", id="another status"),
        pytest.param([200], "503", RowKind.REQUEST, "failed", id="a real request"),
    ],
)
def test_a_stopping_pod_may_say_that_it_is_not_ready(
    failed: range, failure: str, kind: RowKind, state: str
) -> None:
    samples = requests(failed, failure=failure)
    assert cell(samples, "rollout", kind=kind, pods=[KILLED]).state == state


def test_the_most_starved_node_counts_and_may_restart(tmp_path: Path) -> None:
    files = [tmp_path / place / "cpu.pressure" for place in ("unified/docker/a", "docker/b")]
    log = wait_log.WaitLog(files, lambda: len(log.totals))
    for seconds in ((1, 5), (1.25, 5.5), (2, 0)):
        for file, total in zip(files, seconds, strict=True):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(f"some avg10=9.00 total={total * 1e6:.0f}\nfull avg10=0.00 total=7\n")
        log.note()
    assert log.totals == [(0, 0), (1, 0.5), (2, 1.25)]
    assert wait_log.find_files(["a", "b", "c"], tmp_path) == files

"""The history of a run has what was seen of nodes, of etcd and of pods,
whoever has changed them.
"""

import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_provider import FakeProvider

from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.drill.run.recording import node_watch, object_watch
from kubedrill.drill.run.recording.pod_watch import PodWatch
from kubedrill.drill.run.recording.recorder import HistoryRecorder, ServiceSelector
from kubedrill.system.shell import Result
from kubedrill.system.wait import until

PLANE = "control-plane-1"


def start_clock() -> Callable[[], float]:
    zero = time.monotonic()
    return lambda: time.monotonic() - zero


def pod(name: str, node: str, *, app: str = "cart") -> dict[str, Any]:
    metadata = {
        "uid": name,
        "name": name,
        "namespace": "shop",
        "labels": {"app": app},
        "resourceVersion": "1",
    }
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    return {"metadata": metadata, "spec": {"nodeName": node}, "status": ready}


def test_nodes_and_members_are_down_only_if_they_are_seen_down(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in ("_IDLE_INTERVAL", "_STEADY_ETCD_INTERVAL"):
        monkeypatch.setattr(node_watch, name, 0.02)
    monkeypatch.setattr(node_watch, "_CHANGING_ETCD_INTERVAL", 0.2)
    monkeypatch.setattr(node_watch, "_SHARE_OF_CORE", 1000)
    pidof = [Result(0, "7\n", "")]
    cluster = FakeProvider(script=lambda _node, _call: pidof[0]).lab(1, 1)
    recorder = HistoryRecorder(cluster, start_clock())

    def await_states(kind: str, name: str, *wanted: str) -> None:
        def read() -> list[str]:
            return [
                item.state
                for item in getattr(recorder.read(), kind)[name]
                if item.state != "unknown"
            ]

        until(
            read,
            lambda states: states[-len(wanted) :] == [*wanted],
            within=20,
            every=0.02,
            what=name,
        )

    recorder.start()
    try:
        await_states("members", PLANE, "up")
        await_states("nodes", "worker-1", "up")
        cluster.node("worker-1").kill()
        pidof[0] = Result(1, "", "")
        await_states("nodes", "worker-1", "up", "down")
        await_states("members", PLANE, "up", "down")
    finally:
        recorder.stop()
    assert recorder.read().list_node_downtimes(PLANE) == []
    assert list(recorder.read().members) == [PLANE]


def test_a_run_that_never_looked_knows_nothing() -> None:
    history = HistoryRecorder(FakeProvider().lab(1, 1), lambda: 9.0).read()
    assert {
        item.state for node in (*history.nodes.values(), *history.members.values()) for item in node
    } == {"unknown"}


def test_only_the_pods_of_watched_services_are_recorded() -> None:
    recorder, watch = HistoryRecorder(FakeProvider().lab(1, 2), lambda: 9.0), PodWatch()
    recorder.services = [ServiceSelector("own-cart", "shop", {"app": "cart"})]
    recorder.watches["pods"] = [watch]
    watch.process_event({"type": "ADDED", "object": pod("a", "lab-worker-1")}, 1)
    watch.process_event({"type": "ADDED", "object": pod("other", "lab-worker-1", app="mail")}, 1)
    watch.process_event({"type": "BOOKMARK", "object": pod("", "")}, 1)
    watch.process_event({"type": "DELETED", "object": pod("a", "lab-worker-1")}, 4)
    watch.process_event({"type": "ADDED", "object": pod("b", "lab-worker-2")}, 6)
    history = recorder.read()
    assert [(item.name, item.node, item.ready) for item in history.pods] == [
        ("shop/a", "worker-1", ((1, 4),)),
        ("shop/b", "worker-2", ((6, 9),)),
    ]
    assert history.pods_unknown == ((0, 1),)


def test_a_time_without_the_api_is_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(object_watch, "_RETRY_PAUSE", 0)
    watch, stop, clock = PodWatch(), threading.Event(), [0.0]
    has_resumed = threading.Event()

    def read_changes(version: str) -> Iterator[dict[str, Any]]:
        if not version:
            yield {"type": "BOOKMARK", "object": pod("", "")}
            clock[0] = 5
        elif clock[0] == 5:
            clock[0] = 12
            raise ApiUnavailable("it is down")
        else:
            has_resumed.set()
            stop.wait(20)

    watch.follow(read_changes, lambda: "999", lambda: clock[0], stop)
    assert has_resumed.wait(20)
    stop.set()
    for thread in [thread for thread in threading.enumerate() if thread.name == "object-watch"]:
        thread.join(1)
    assert (watch.list_unknown(20), watch.list_unwatched(20)) == ([(0, 0), (5, 12)], [(0, 0)])

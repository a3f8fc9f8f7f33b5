"""The record has each change of the API's objects, and nothing that a pod keeps secret."""

from collections.abc import Iterator
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest
from watched_objects import Item, event, item, modify, start

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.report.explanation.words import WORDS
from kubedrill.drill.results.observed import LogLine
from kubedrill.drill.run.recording import comparisons, component_logs, object_watch
from kubedrill.drill.run.recording.object_watch import ObjectWatch
from kubedrill.drill.run.recording.pod_watch import PodWatch
from kubedrill.drill.run.recording.recorder import HistoryRecorder, ServiceSelector
from kubedrill.drill.run.recording.watches import EndpointWatch, EventWatch, LeaseWatch
from kubedrill.system.masking import masks


def list_kinds(watch: ObjectWatch, now: float = 100) -> list[tuple[float, str]]:
    changes = watch.list_changes(now)
    assert {change.kind for change in changes} <= WORDS.keys()
    return sorted((change.time, change.kind) for change in changes)


def conditions(**statuses: str) -> list[Item]:
    return [{"type": name, "status": status} for name, status in statuses.items()]


def pod(ready: str = "True", state: Item | None = None, **metadata: Any) -> Item:
    container = {"name": "web", "args": ["--key=ARGUMENT"], "env": [{"value": "VARIABLE"}]}
    statuses = [{"name": "web", "state": state or {"running": {}}}]
    return item(
        "shop/web-1",
        metadata={"annotations": {"applied": "ANNOTATION"}, **metadata},
        spec={"nodeName": "worker-1", "containers": [container]},
        status={"conditions": conditions(Ready=ready), "containerStatuses": statuses},
    )


def test_a_pods_life_is_recorded_without_its_variables_or_last_words() -> None:
    watch = PodWatch()
    start(watch, pod())
    crash = {"terminated": {"exitCode": 1, "reason": "Error", "message": "LAST WORDS"}}
    modify(watch, 1, pod("False", crash))
    modify(watch, 2, pod("False", crash))
    modify(watch, 3, pod("False", {"waiting": {"reason": "CrashLoopBackOff", "message": "WHY"}}))
    modify(watch, 4, pod())
    modify(watch, 5, pod(deletionTimestamp="now"))
    watch.process_event({"type": "DELETED", "object": pod(deletionTimestamp="now")}, 6)
    assert list_kinds(watch) == [
        (1, "container-failed"),
        (1, "pod-not-ready"),
        (3, "container-stuck"),
        (4, "pod-ready-unprobed"),
        (5, "pod-deleted"),
        (6, "pod-gone"),
    ]
    saved = repr(watch.list_changes(9))
    assert "web: Error, exit status 1" in saved
    assert not any(word in saved for word in ("ARGUMENT", "VARIABLE", "ANNOTATION", "LAST", "WHY"))


def test_after_a_gap_a_new_list_shows_what_has_changed_and_gone() -> None:
    watch = ObjectWatch(comparisons.compare_nodes)
    ready = {"conditions": conditions(Ready="True")}
    start(watch, item("a", status=ready), item("b", status=ready), item("c", status=ready))
    watch.process_event({"type": "ERROR"}, 10)
    sick = {"conditions": conditions(Ready="Unknown", DiskPressure="True")}
    cordoned = item("a", status=sick, spec={"unschedulable": True})
    start(watch, cordoned, item("b", status=ready), at=30)
    kinds = ["node-cordoned", "node-not-ready", "node-problem", "node-removed"]
    assert list_kinds(watch) == [(30, kind) for kind in kinds]
    assert watch.list_gaps(40) == [(0, 30)]


def test_a_full_record_ends_in_a_gap(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(object_watch, "MAX_CHANGES", 2)
    watch = ObjectWatch(comparisons.compare_budgets)
    start(watch, item("shop/web", status={"disruptionsAllowed": 1}))
    for second in (1, 2, 3):
        modify(watch, second, item("shop/web", status={"disruptionsAllowed": 1 - second % 2}))
    assert list_kinds(watch) == [(1, "budget-closed"), (2, "budget-open")]
    assert watch.list_gaps(9)[-1] == (2, 9)


def test_an_endpoint_is_the_last_one_only_if_no_slice_has_another() -> None:
    def endpoints(name: str, *, is_ready: bool) -> Item:
        endpoint = {"targetRef": {"name": name}, "conditions": {"ready": is_ready}}
        labels = {"kubernetes.io/service-name": "web"}
        return item(f"shop/{name}", metadata={"labels": labels}, endpoints=[endpoint])

    watch = EndpointWatch()
    start(watch, endpoints("a", is_ready=True), endpoints("b", is_ready=True))
    modify(watch, 1, endpoints("a", is_ready=False))
    modify(watch, 2, endpoints("b", is_ready=False))
    modify(watch, 3, endpoints("a", is_ready=True))
    kinds = ["endpoint-removed", "last-endpoint-removed", "endpoint-added"]
    assert list_kinds(watch) == list(enumerate(kinds, 1))


def test_new_ports_of_a_service_are_a_change() -> None:
    watch = EndpointWatch()
    start(watch, item("shop/web", ports=[{"port": 8080}]))
    modify(watch, 1, item("shop/web", ports=[{"port": 8000}]))
    modify(watch, 2, item("shop/web", ports=None))  # as in a slice without endpoints
    assert [change.detail for change in watch.list_changes(3)] == ["8000 in place of 8080"]


class TestLeases:
    def heartbeat(self, second: float) -> Item:
        spec = {"renewTime": str(second), "leaseDurationSeconds": 40}
        return item("kube-node-lease/worker-1", spec=spec)

    def test_a_node_falls_silent_when_its_heartbeat_is_due(self) -> None:
        watch = LeaseWatch()
        start(watch, self.heartbeat(0))
        for second in (10, 22, 70):
            modify(watch, second, self.heartbeat(second))
        assert list_kinds(watch, 75) == [(32, "node-silent"), (70, "node-heard")]
        assert list_kinds(watch, 90)[-1] == (80, "node-silent")

    def test_no_node_is_silent_while_the_api_is(self) -> None:
        watch = LeaseWatch()
        start(watch, self.heartbeat(0))
        watch.process_event({"type": "ERROR"}, 5)
        start(watch, self.heartbeat(0), at=60)
        modify(watch, 68, self.heartbeat(68))
        assert list_kinds(watch, 70) == []

    def test_only_a_new_holder_is_a_change(self) -> None:
        def lease(holder: str) -> Item:
            return item("kube-system/kube-scheduler", spec={"holderIdentity": holder})

        watch = LeaseWatch()
        start(watch, lease("one_1"))
        for second, holder in enumerate(["one_1", "two_2"]):
            modify(watch, second, lease(holder))
        assert [change.node for change in watch.list_changes(9)] == ["two"]


def test_an_event_that_arrives_late_keeps_its_own_time() -> None:
    watch = EventWatch(lambda timestamp: timestamp - 60)
    start(watch, event("Pod old", "Killing", "before the run", "1970-01-01T00:00:30Z"))
    modify(watch, 10.4, event("Pod web", "Unhealthy", "at once", "1970-01-01T00:01:10Z"))
    for _ in range(2):  # a new list repeats it
        modify(watch, 50, event("Pod web", "Unhealthy", "late", "1970-01-01T00:01:20Z", count=2))
    assert [(seen.time, seen.message) for seen in watch.events] == [(10.4, "at once"), (21, "late")]


def test_of_a_shared_cluster_only_the_watched_services_are_recorded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    requests = []

    def watch(path: str, _fields: str, _version: str, **options: Any) -> Iterator[Item]:
        requests.append((path.partition("/namespaces/")[2], options["labels"]))
        yield from ()

    api = SimpleNamespace(changes=watch, read_version=str)
    cluster = SimpleNamespace(is_shared=True, nodes=(), open_api=lambda timeout: api)
    recorder = HistoryRecorder(cast(Cluster, cluster), float)
    recorder.services = [ServiceSelector("own-web", "default", {"app": "web"}, "web")]
    monkeypatch.setattr(ObjectWatch, "follow", lambda _, read, *__: list(read("")))
    with recorder.watching_api(lambda _: 5):
        recorder.start()
    assert {request for request in requests if not request[0].startswith("kubedrill/")} == {
        ("default/pods", "app=web"),
        ("default/endpointslices", "kubernetes.io/service-name=web"),
        ("default/events", ""),
    }
    start(recorder.watches["pods"][-1], item("default/web-1", spec={}))
    events = [
        event(f"Pod {name}", "Killing", "", "1970-01-01T00:00:01Z") for name in ("web-1", "x")
    ]
    start(recorder.watches["events"][-1], *events)
    assert [seen.subject for seen in recorder.list_events()] == ["Pod web-1"]


def test_log_lines_get_the_runs_clock_and_lose_secrets_and_variables() -> None:
    masks.register("opensesame", "password")
    output = (
        "1000.5 kubelet[7]: E0106 05:44:32.123456   7 manager.go:12] bad "
        "&Container{Name:web,Env:[]EnvVar{EnvVar{Value:VARIABLE,},},} start failed: opensesame\n"
        "/var/log/pods/kube-system_etcd-a_1/etcd 1970-01-01T00:16:42.5Z stderr F "
        '{"level":"warn","ts":"1970","msg":"alarm raised"}\n'
        "1010.0\n"
    )
    line = LogLine(20.5, "worker-1", "kubelet", "bad  start failed: <secret>")
    assert component_logs.parse(output, "worker-1", now=30) == [
        line,
        replace(line, time=22.5, source="etcd", text='{"level":"warn","msg":"alarm raised"}'),
    ]

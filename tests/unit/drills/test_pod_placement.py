"""Drills put their pods on workers that take pods, and hit no control plane by accident."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import loading
import pytest

from kubedrill.api import workload

PLANE = SimpleNamespace(name="plane", role="control-plane")
WORKERS = [SimpleNamespace(name=f"worker-{number}", role="worker") for number in (1, 2, 3)]


class BaselineReached(Exception):
    """Ends a drill that has made its choices."""


def create_lab(*, tainted: str = "worker-1", plane_takes_pods: bool = True) -> MagicMock:
    lab = MagicMock(shared=False, read=lambda read: read(), target=lambda target: target)
    lab.workers.return_value = WORKERS
    lab.control_planes.return_value = [PLANE]
    lab.pod_nodes.return_value = [worker for worker in WORKERS if worker.name != tainted]
    if plane_takes_pods:
        lab.pod_nodes.return_value.append(PLANE)
    lab.cluster.nodes = [PLANE, *WORKERS]
    lab.find_watched_node.return_value = None
    lab.baseline.side_effect = BaselineReached
    pod = MagicMock(node="worker-2", ip="10.244.0.2")
    lab.expect.return_value = (pod, pod)
    lab.assume.return_value = ()
    return lab


def load(name: str, monkeypatch: pytest.MonkeyPatch) -> Any:
    drill = loading.drill(name)
    for module in ("bystanders", "recovery", "require_no_clash"):
        monkeypatch.setattr(drill, module, MagicMock(), raising=False)
    return drill


def list_applied_pods(lab: MagicMock) -> list[dict[str, Any]]:
    objects = [item for call in lab.apply.call_args_list for item in call.args]
    return [item["spec"]["template"]["spec"] for item in objects if "template" in item["spec"]]


def test_the_sick_node_is_a_worker_that_takes_pods(monkeypatch: pytest.MonkeyPatch) -> None:
    lab = create_lab()
    with pytest.raises(BaselineReached):
        load("sick_node", monkeypatch).sick_node.body(lab)
    lab.find_watched_node.assert_called_once_with(["worker-2", "worker-3"])
    assert lab.baseline.call_args.kwargs["inside"] == "worker-3"


def test_memory_fills_on_a_worker_that_takes_pods(monkeypatch: pytest.MonkeyPatch) -> None:
    lab = create_lab()
    with pytest.raises(BaselineReached):
        load("memory_pressure", monkeypatch).memory_pressure.body(lab)
    lab.find_watched_node.assert_called_once_with(["worker-2", "worker-3"])
    assert lab.baseline.call_args.kwargs["inside"] == "worker-2"


def test_the_lost_zone_has_a_worker_that_takes_pods(monkeypatch: pytest.MonkeyPatch) -> None:
    lab = create_lab(tainted="worker-3")
    lab.api.nodes.return_value = [
        SimpleNamespace(name=node.name, zone=f"zone of {node.name}") for node in lab.cluster.nodes
    ]
    assert load("zone_failure", monkeypatch).choose_zone(lab).nodes == ["worker-2"]


def test_the_database_is_probed_from_a_node_that_takes_pods(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    lab = create_lab()
    lab.expect.return_value = (MagicMock(node="worker-2"),)
    with pytest.raises(BaselineReached):
        load("database_node", monkeypatch).database_node.body(lab)
    assert lab.baseline.call_args.kwargs["inside"] == "worker-3"


def test_the_static_pod_goes_to_a_worker_that_takes_pods() -> None:
    assert loading.drill("static_pods").choose_worker(create_lab()).name == "worker-2"


@pytest.mark.parametrize("name", ["database_node", "lost_heartbeats", "pod_network"])
@pytest.mark.parametrize("plane_takes_pods", [False, True])
def test_pods_that_must_be_hit_stay_off_the_control_plane(
    monkeypatch: pytest.MonkeyPatch, name: str, *, plane_takes_pods: bool
) -> None:
    lab = create_lab(plane_takes_pods=plane_takes_pods)
    if name == "database_node":
        lab.expect.return_value = (MagicMock(node="worker-2"),)
    with pytest.raises(BaselineReached):
        getattr(load(name, monkeypatch), name).body(lab)
    only_on = [worker.name for worker in WORKERS] if plane_takes_pods else []
    wanted = workload.deployment("hello", 1, only_on=only_on)["spec"]["template"]["spec"]
    (pod,) = list_applied_pods(lab)
    assert pod.get("affinity") == wanted.get("affinity")


def test_hello_borrows_the_control_plane_if_only_one_worker_takes_pods() -> None:
    lab = create_lab()
    lab.pod_nodes.return_value = WORKERS[-1:]
    with pytest.raises(BaselineReached):
        loading.drill("hello").hello.body(lab)
    (pod,) = list_applied_pods(lab)
    assert pod["tolerations"][0]["key"] == "node-role.kubernetes.io/control-plane"


def test_a_number_of_workers_that_is_only_preferred_need_not_take_pods() -> None:
    drill = loading.drill("zone_failure").zone_failure
    assert drill.explain_too_few_nodes([])
    assert not drill.without_preferred_settings().explain_too_few_nodes([])

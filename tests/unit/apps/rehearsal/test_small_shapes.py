"""Rehearsals on clusters whose control planes take pods, or that have only one node for pods."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest
import yaml
from rehearsed import CART, HIT, cell, event, requests
from scripted_cluster import WORKERS, ScriptedCluster, application

from kubedrill.api import Drain
from kubedrill.apps.rehearsal.install import fitting
from kubedrill.apps.rehearsal.play import clients
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.services.events import Eviction
from kubedrill.drill.judge.services.record import ContainerEnd, PodLife, RowKind
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.probes.in_pod import PodSamples
from kubedrill.drill.results.run import Sample
from kubedrill.drill.run.checks import baseline, recovery
from kubedrill.drill.run.sampling.pod_samples import PodHandover

WEB = application("web", 3)
FIRST = application("first", 1, nodeSelector={"node": "worker-1"})
LAST = application("last", 1, nodeSelector={"node": "worker-3"})


@pytest.fixture
def planes(cluster: ScriptedCluster, monkeypatch: pytest.MonkeyPatch) -> ScriptedCluster:
    """Turn the three workers into the only control planes. They keep their names."""
    nodes = cluster.cluster.nodes = cluster.workers()
    for node in nodes:
        node.role = "control-plane"
    for method, result in (("control_planes", nodes), ("pod_nodes", nodes), ("workers", [])):
        monkeypatch.setattr(cluster, method, lambda result=result: result)

    def move_pod(node: str, working: object) -> None:
        cluster.did.append(f"probe to {node}")

    def add_probe_pod() -> None:
        cluster.monitor.pod_node, cluster.monitor.move_pod = "worker-1", move_pod

    cluster.meanwhile = add_probe_pod
    monkeypatch.setattr(baseline, "await_cluster", MagicMock())
    monkeypatch.setattr(recovery, "await_balancer", MagicMock())
    monkeypatch.setattr(
        recovery, "await_members", lambda *_, **__: cluster.did.append("etcd whole")
    )
    return cluster


def list_steps(cluster: ScriptedCluster) -> list[str]:
    return [line for line in cluster.did if line.startswith(("probe", "Kill", "Drain", "etcd"))]


def test_a_sound_application_passes_on_three_control_planes(planes: ScriptedCluster) -> None:
    run = planes.rehearse(*WEB).run
    states = {item.event: item.state for item in run.table.cells}
    assert [states[name] for name in ("drain", "node-failure", "zone-failure")] == 3 * ["ok"]
    assert run.verdict == "passed"
    assert list_steps(planes)[:3] == [f"Drain {node}" for node in WORKERS]


def test_the_probe_pod_leaves_each_node_before_it_dies(planes: ScriptedCluster) -> None:
    assert planes.rehearse(*FIRST, *LAST, event=("node-failure",)).run.verdict == "failed"
    assert list_steps(planes) == [
        *("probe to worker-3", "KillNode worker-1", "etcd whole"),
        *("probe to worker-2", "KillNode worker-3", "etcd whole"),
    ]


def test_an_etcd_that_stays_broken_is_not_the_applications_fault(
    planes: ScriptedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recovery, "await_members", MagicMock(side_effect=Unmet("2 of 3")))
    assert planes.rehearse(*WEB, event=("node-failure",)).run.verdict == "inconclusive"


def test_a_zone_with_the_quorum_is_spared_and_named(planes: ScriptedCluster) -> None:
    planes.zones = {"worker-1": "a", "worker-2": "a", "worker-3": "b"}
    run = planes.rehearse(*WEB, event=("zone-failure",)).run
    assert [line for line in planes.did if line.startswith("Partition")] == ["Partition worker-3"]
    assert run.verdict == "inconclusive"
    assert omissions.list_open(run.requirements) == ["event:zone-failure"]


def test_the_node_of_prerequisites_is_spared(planes: ScriptedCluster, tmp_path: Path) -> None:
    needs = tmp_path / "needs.yaml"
    needs.write_text(yaml.safe_dump_all(application("operator", 1)))
    run = planes.rehearse(*WEB, needs=(str(needs),), event=("node-failure",)).run
    assert (run.verdict, list_steps(planes)) == ("passed", ["KillNode worker-2", "etcd whole"])
    (operator,) = [item for item in planes.applied[0] if item["kind"] == "Deployment"]
    template = operator["spec"]["template"]
    assert template["spec"]["nodeSelector"]["kubernetes.io/hostname"] == "worker-1"
    assert fitting.SPARED_LABEL in template["metadata"]["labels"]


def test_a_drain_leaves_spared_pods() -> None:
    (evictions,) = Drain("a", spares=(("k8s-app", "kube-dns"),)).plan("a").inject
    assert evictions.flags[-1] == "--pod-selector=app!=kubedrill-probe,k8s-app!=kube-dns"


def test_one_node_for_pods_is_no_pass_for_its_loss(
    cluster: ScriptedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster, "pod_nodes", lambda: cluster.workers()[:1])
    cluster.places = {"web": ["worker-1"]}
    run = cluster.rehearse(*WEB).run
    assert (run.verdict, list_steps(cluster)) == ("inconclusive", [])
    assert omissions.list_open(run.requirements) == ["event:drain", "event:node-failure"]
    accepted = cluster.rehearse(*WEB, accept=("event:drain", "event:node-failure"))
    assert accepted.run.verdict == "passed"


@pytest.mark.parametrize(
    ("lost_control_plane", "until", "state"),
    [(False, 350, "failed"), (True, 350, "undecided"), (True, 600, "failed"), (True, 150, "ok")],
)
def test_a_lost_api_server_explains_only_a_recovery_within_its_timeout(
    lost_control_plane: bool, until: int, state: str
) -> None:
    eviction = Eviction(17, 60, {CART: 340}, not_ready=15)
    part = replace(HIT, start=1, end=60, eviction=eviction, lost_control_plane=lost_control_plane)
    assert cell(requests(range(20, until, 3)), event("node-failure", part)).state == state


@pytest.mark.parametrize(
    ("time", "reason", "state"),
    [(20, "Error", "undecided"), (55, "Error", "failed"), (20, "OOMKilled", "failed")],
)
def test_a_controller_may_exit_when_it_loses_the_api(time: int, reason: str, state: str) -> None:
    end = ContainerEnd(time, "main", "crashed", 1, reason)
    pods = [PodLife("shop/cart-1", "plane-2", (CART,), ends=(end,))]
    played = event("node-failure", replace(HIT, start=1, end=60, lost_control_plane=True))
    assert cell(requests(), played, kind=RowKind.PODS, pods=pods).state == state


def samples(first: int, last: int) -> list[Sample]:
    return [Sample(second, second + 1, "ok") for second in range(first, last)]


def test_three_probe_pods_give_one_series() -> None:
    first, second, third = (
        [PodSamples({"a": tuple(samples(*span))}, 0, ())] for span in ((0, 6), (2, 12), (8, 20))
    )
    handover = PodHandover(10, second, PodHandover(4, first, PodHandover()))
    assert list(handover.join("a", third, end=20)) == samples(0, 20)


def test_a_client_that_moves_gives_one_series() -> None:
    old: Any = MagicMock(collect=lambda: samples(0, 6))
    new: Any = SimpleNamespace(collect=lambda: samples(3, 9))
    source = clients._ClientSource(lambda _: new, old)
    source.move("plane-3")
    assert source.collect() == samples(0, 9)
    old.delete.assert_called_once()


def test_a_control_plane_has_less_room_than_a_worker() -> None:
    labels = {"plane": {fitting.CONTROL_PLANE: ""}, "worker": {}}
    capacity = {"cpu": 2, "memory": 2.0**32}
    assert fitting.describe_nodes(labels, {"worker": capacity}).room["cpu"] == 2
    assert fitting.describe_nodes(labels, {"plane": capacity}).room["cpu"] == pytest.approx(0.65)

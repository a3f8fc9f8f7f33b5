"""A rehearsal counts and labels only the nodes that take pods."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
import yaml
from rehearsed import manifests
from scripted_cluster import application

from kubedrill.apps.rehearsal.install import adjustments, fitting
from kubedrill.apps.rehearsal.plan import cluster_needs, rehearsal_plan
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.apps.rehearsal.play import events
from kubedrill.cluster.kube.snapshots import NodeSnapshot

TAINT = "pool=gpu:NoSchedule"
GENERAL_WORKERS = [SimpleNamespace(name=f"worker-{number}", role="worker") for number in (1, 2)]


@pytest.fixture
def lab() -> MagicMock:
    """A cluster whose last worker is small, tainted and labelled."""

    def describe(name: str, cores: str, **labels: str) -> object:
        allocatable = {"cpu": cores, "memory": "1Gi"}
        return {
            "metadata": {"name": name, "labels": labels},
            "status": {"allocatable": allocatable},
        }

    nodes = [describe(name, "4") for name in ("plane", "worker-1", "worker-2")]
    nodes.append(describe("worker-3", "1", pool="gpu"))
    plane = SimpleNamespace(name="plane", role="control-plane", run=MagicMock())
    lab = MagicMock(read=lambda read: read())
    lab.api.items = lambda path: nodes if path == "/api/v1/nodes" else []
    lab.workers.return_value = [*GENERAL_WORKERS, SimpleNamespace(name="worker-3", role="worker")]
    lab.control_planes.return_value = [plane]
    lab.pod_nodes.return_value = GENERAL_WORKERS
    return lab


def test_a_drain_needs_two_nodes_that_take_pods(tmp_path: Path) -> None:
    file = tmp_path / "web.yaml"
    file.write_text(yaml.safe_dump_all(application("web", 1)))
    plan = rehearsal_plan.read(Settings(filename=(str(file),), event=("drain",)), [])
    needs = cluster_needs.merge(plan, is_borrowed=True, kept=False)
    tainted = NodeSnapshot("worker-1", True, "", False, False, (TAINT,), "", "")
    general = NodeSnapshot("worker-2", True, "", False, False, (), "", "")
    assert f"worker-1 has the taint {TAINT}" in needs.explain_too_few_nodes([tainted, general])
    assert not needs.explain_too_few_nodes([tainted, general, general])


def test_a_tainted_worker_is_no_room(lab: MagicMock) -> None:
    resources = adjustments.read_cluster_resources(lab)
    assert len(resources.workers) == 2
    assert resources.room["cpu"] == 4


@pytest.mark.parametrize(("pool", "labels"), [("gpu", {}), ("web", {"pool": "web"})])
def test_only_pods_that_ask_for_a_tainted_worker_go_there(
    lab: MagicMock, pool: str, labels: dict[str, str]
) -> None:
    files = manifests(*application("web", 2, nodeSelector={"pool": pool}))
    resources = adjustments.read_cluster_resources(lab)
    fitted = fitting.fit(files.namespaced_objects, files.inventory, resources)
    assert fitted.labels == labels
    assert not fitted.aliases


def test_a_tainted_worker_gets_no_label(lab: MagicMock) -> None:
    with adjustments.label_workers(lab, {"pool": "web"}, leave_in_place=True):
        command = ["kubectl", "label", "nodes", "--", "worker-1", "worker-2", "pool=web"]
        lab.control_planes()[0].run.assert_called_once_with(command)


def test_a_tainted_worker_gets_no_helper_pod(lab: MagicMock) -> None:
    lab.controllers.is_audited = True
    assert adjustments.find_undisturbed_node(lab).name == "worker-2"


def test_a_zone_with_only_an_idle_tainted_worker_is_no_second_zone(lab: MagicMock) -> None:
    zones = {"worker-1": "a", "worker-2": "a", "worker-3": "b"}
    lab.api.nodes = lambda: [SimpleNamespace(name=name, zone=zones[name]) for name in zones]
    app = MagicMock(pods_on=lambda _: [])
    with pytest.raises(events.EventNotPlayable, match="not in several zones"):
        list(events.zone_failure(lab, app))

"""A twin has one size, however it is made, and says how that differs from its source."""

from pathlib import Path

import pytest
import yaml
from planned_clusters import create_for, find_drill
from source_cluster import SourceCluster

from kubedrill.cluster.config import stored_settings
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube import scheduling
from kubedrill.drill.run import discovery, scenario
from kubedrill.drill.run.fitting.pod_nodes import predict_nodes
from kubedrill.drill.run.twins import shape as twin_shape

MAIN_DRILLS = ("drain", "node-failure", "ha-failover")


def shape(source: SourceCluster, *, general: int, tainted: int = 0, is_open: bool = False) -> None:
    """Give the source so many workers. With `is_open`, its control planes take pods."""
    source.nodes.pop()
    if is_open:
        for node in source.nodes:
            node["spec"]["taints"] = []
    for number in range(general):
        source.add_node(f"general-{number}")
    for number in range(tainted):
        source.add_node(f"database-{number}", taint="dedicated")


def list_pod_nodes(spec: ClusterSpec) -> list[str]:
    return [node.name for node in predict_nodes(spec) if scheduling.takes_pods(node)]


def list_size_changes(spec: ClusterSpec) -> list[str]:
    return [line for line in spec.imported.changes if line.startswith(("workers:", "control pl"))]


@pytest.mark.parametrize(
    ("general", "tainted", "is_open", "workers"),
    [(2, 0, False, 2), (30, 0, False, 2), (2, 4, False, 3), (0, 0, True, 0), (1, 1, True, 2)],
)
def test_a_drill_creates_the_twin_that_up_keeps(
    source: SourceCluster, tmp_path: Path, general: int, tainted: int, is_open: bool, workers: int
) -> None:
    shape(source, general=general, tainted=tainted, is_open=is_open)
    kept = source.twin(tmp_path)
    assert (kept.control_planes, kept.workers) == (3, workers)
    for drill in MAIN_DRILLS:
        assert create_for(drill, tmp_path).model_dump() == kept.model_dump(), drill
        assert find_drill(drill).explain_too_few_nodes(predict_nodes(kept)) == "", drill


def test_two_general_kinds_get_one_worker_each(source: SourceCluster, tmp_path: Path) -> None:
    shape(source, general=4)
    source.add_node("large", maxPods=200)
    assert list_pod_nodes(source.twin(tmp_path)) == ["worker-1", "worker-2"]


def test_a_taint_that_only_prefers_leaves_a_worker_general(
    source: SourceCluster, tmp_path: Path
) -> None:
    shape(source, general=0, tainted=3)
    for node in source.nodes[3:]:
        node["spec"]["taints"][0]["effect"] = "PreferNoSchedule"
    assert list_pod_nodes(source.twin(tmp_path)) == ["worker-1", "worker-2"]
    assert create_for("drain", tmp_path).workers == 2


def test_a_smaller_twin_says_so(source: SourceCluster, tmp_path: Path) -> None:
    shape(source, general=30)
    assert list_size_changes(source.twin(tmp_path)) == ["workers: the twin has 2 instead of 30"]


def list_conflicts(name: str, directory: Path, *pairs: str) -> list[str]:
    drill = find_drill(name)
    return drill.for_config(directory).conflicts(drill.read_settings(directory, pairs))


def list_additions(spec: ClusterSpec) -> list[str]:
    return [omission.name for omission in twin_shape.list_additions(spec)]


@pytest.mark.parametrize(("general", "is_open"), [(0, True), (1, False)])
def test_maintenance_runs_on_the_nodes_of_the_source(
    source: SourceCluster, tmp_path: Path, general: int, is_open: bool
) -> None:
    shape(source, general=general, is_open=is_open)
    assert create_for("maintenance", source.save(tmp_path)).workers == general


@pytest.mark.parametrize("general", [1, 30])
def test_a_twin_that_is_too_small_is_refused_and_not_enlarged(
    source: SourceCluster, tmp_path: Path, general: int
) -> None:
    shape(source, general=general)
    drill = scenario(pod_nodes=3)(lambda _lab: None)
    (conflict,) = drill.conflicts(drill.read_settings(source.save(tmp_path), ()))
    assert conflict.endswith("to test a larger cluster, add --setting workers=3")


def test_a_drill_gets_further_workers_of_a_large_source(
    source: SourceCluster, tmp_path: Path
) -> None:
    shape(source, general=30)
    spec = create_for("drain", source.save(tmp_path), "workers=5")
    assert (spec.workers, list_additions(spec)) == (5, [])


def test_workers_that_the_user_adds_are_an_omission(source: SourceCluster, tmp_path: Path) -> None:
    shape(source, general=0, is_open=True)
    spec = create_for("maintenance", source.save(tmp_path), "workers=2")
    assert list_size_changes(spec) == [
        "workers: the twin has 2 instead of 0",
        "workers: the twin adds worker-1, worker-2 for ordinary pods",
    ]
    assert list_additions(spec) == twin_shape.list_requested(["workers"], has_endpoint=False)
    assert list_additions(ClusterSpec.model_validate(spec.as_settings())) == ["added-workers"]


def test_one_control_plane_cannot_survive(source: SourceCluster, tmp_path: Path) -> None:
    directory = source.save(tmp_path)
    twin = yaml.safe_load((directory / "twin.yaml").read_text())
    twin["controlPlanes"] = twin["controlPlanes"][:1]
    (directory / "twin.yaml").write_text(yaml.safe_dump(twin))
    (conflict,) = list_conflicts("ha-failover", directory)
    assert "the API cannot survive" in conflict
    assert "the twin of production has 1" in conflict
    spec = create_for("ha-failover", directory, "controlPlanes=3")
    assert list_additions(spec) == ["added-control-planes"]


@pytest.mark.parametrize(
    ("change", "name"),
    [
        ("workers: the twin has 2 instead of 0", "added-workers"),
        ("control planes: the twin has 3 instead of 1", "added-control-planes"),
        (
            "load balancer: the twin has one, but your nodes reach the API at one control plane",
            "load-balancer",
        ),
    ],
)
def test_a_kept_twin_of_0_10_knows_what_it_has_added(change: str, name: str) -> None:
    stored = {"controlPlanes": 3, "imported": {"like": "production", "changes": [change]}}
    stored_settings.migrate(stored)
    assert list_additions(ClusterSpec.model_validate(stored)) == [name]


@pytest.mark.parametrize("is_twin", [True, False])
def test_each_drill_reads_a_twin_and_a_file_of_kubeadm(
    source: SourceCluster, tmp_path: Path, is_twin: bool
) -> None:
    directory = source.save(tmp_path)
    config = directory if is_twin else directory / "kubeadm.yaml"
    for drill in discovery.drills(discovery.built_in_directory()):
        settings = drill.read_settings(config, ())
        adapted = drill.for_config(config)
        # This source's subnet has no room for a thousand nodes.
        if not adapted.conflicts(settings) and drill.needs.keys().isdisjoint(
            {"provider", "hollow"}
        ):
            spec = adapted.within(settings).spec("lab")
            assert list_additions(spec) == [], drill.name
            assert is_twin or spec.zones == drill.needs.get("zones", 0)


def test_a_twin_without_workers_says_that_it_loses_the_taint(
    source: SourceCluster, tmp_path: Path
) -> None:
    line = "control planes: those of the twin take pods, since it has no workers"
    assert line in source.twin(tmp_path, workers=0).imported.changes


@pytest.mark.parametrize("obstacle", ["", "forbidden", "silent"])
def test_another_version_of_a_kubelet_needs_only_the_list_of_nodes(
    source: SourceCluster, tmp_path: Path, obstacle: str
) -> None:
    source.nodes[-1]["status"]["nodeInfo"]["kubeletVersion"] = "v1.33.4"
    if obstacle == "forbidden":
        source.forbidden.append("/proxy/configz")
    if obstacle == "silent":
        del source.kubelets["w"]
    line = "all kubelets of the twin have one version; yours: 1 with v1.33.4"
    assert line in source.twin(tmp_path).imported.changes


def test_an_endpoint_at_one_control_plane_needs_only_its_pods(
    source: SourceCluster, tmp_path: Path
) -> None:
    source.forbidden.append("/nodes")
    source.pod("b", "kube-apiserver")["status"] = {"hostIP": "192.0.2.12"}
    with source.config_map("kubeadm-config") as config:
        config["controlPlaneEndpoint"] = "192.0.2.12:6443"
    line = "load balancer: the twin has one, but your nodes reach the API at one control plane"
    assert line in source.twin(tmp_path).imported.changes

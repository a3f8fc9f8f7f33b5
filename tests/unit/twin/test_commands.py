"""`--save` writes what was read, and `up` gives a twin's nodes their edits once."""

from __future__ import annotations

import re
from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest
import yaml
from source_cluster import SourceCluster

from kubedrill.cli.commands import clusters
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec
from kubedrill.loading.spec_loader import load
from kubedrill.terminal.console import Console
from kubedrill.twin.running import hand_edits
from kubedrill.twin.source import saving

KUBELET_FILE = "/var/lib/kubelet/config.yaml"


def test_save_writes_a_directory_that_config_takes(
    production: SourceCluster, tmp_path: Path
) -> None:
    production.kubelets["w"]["maxPods"] = 50
    clusters.save_twin(Console(), "production", str(tmp_path / "twin"), has_other_flags=False)
    (edit,) = load(tmp_path / "twin", {}).imported.edits["worker-1"]
    assert edit.describe() == "kubelet maxPods=50"


@pytest.fixture
def production(source: SourceCluster, monkeypatch: pytest.MonkeyPatch) -> SourceCluster:
    """The source, behind the context 'production'."""
    monkeypatch.setattr(saving, "Login", Mock())
    monkeypatch.setattr(saving, "Kube", Mock(return_value=source))
    return source


def load_temporary_twin(**flags: object) -> ClusterSpec:
    with saving.save_temporarily("production", lambda _: None) as directory:
        return load(directory, flags)


@pytest.mark.parametrize("flags", [{}, {"workers": -1}])
def test_no_error_points_into_a_temporary_twin(
    production: SourceCluster, flags: dict[str, object]
) -> None:
    with production.config_map("kubeadm-config") as config:
        config["apiServer"]["extraVolumes"] = [{"name": "a", "hostPath": "a", "mountPath": "/a"}]
    with pytest.raises(InvalidSpec) as raised:
        load_temporary_twin(**flags)
    assert "the twin of production" in raised.value.what
    assert not re.search(r"kubedrill-twin-|\bline \d|correct the", str(raised.value))
    assert raised.value.todo[-1].endswith("invoke up --like production --save DIRECTORY")


def test_a_wrong_flag_is_not_the_fault_of_the_twin(production: SourceCluster) -> None:
    with pytest.raises(InvalidSpec, match="workers") as raised:
        load_temporary_twin(workers=-1)
    assert not re.search("kubedrill-twin-|fault of kubedrill|--save", str(raised.value))


def test_a_field_of_a_temporary_twin_has_no_line(production: SourceCluster) -> None:
    with production.config_map("kubelet-config") as config:
        config["maxPods"] = 50
    assert load_temporary_twin().imported.lines["maxPods"] == "the twin of production"


def test_a_twin_that_cannot_start_is_saved_for_correction(
    production: SourceCluster, tmp_path: Path
) -> None:
    with production.config_map("kubeadm-config") as config:
        config["apiServer"]["extraVolumes"] = [{"name": "a", "hostPath": "a", "mountPath": "/a"}]
    with pytest.raises(InvalidSpec, match="by a fault of kubedrill") as raised:
        clusters.save_twin(Console(), "production", str(tmp_path), has_other_flags=False)
    file = tmp_path / "kubeadm.yaml"
    assert str(file) in raised.value.evidence[0]
    file.write_text(file.read_text().replace("hostPath: a", "hostPath: /a"))
    assert load(tmp_path, {}).imported.like == "production"


@pytest.mark.parametrize(
    ("is_marked", "written"), [(False, [{"maxPods": 50, "port": 1}]), (True, [])]
)
def test_a_node_gets_its_edits_only_once(
    source: SourceCluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    is_marked: bool,
    written: list[object],
) -> None:
    source.kubelets["w"]["maxPods"] = 50
    worker = Mock(role="worker")
    worker.name = "lab-worker-1"
    cluster = Mock(nodes=[worker])
    cluster.spec = source.twin(tmp_path)
    files = Mock()
    files.read.return_value = {KUBELET_FILE: b"port: 1"}
    monkeypatch.setattr(hand_edits, "text_files", files)
    monkeypatch.setattr(hand_edits, "has_file", Mock(return_value=is_marked))
    for name in ("_replace_corefile", "_await_edits"):
        monkeypatch.setattr(hand_edits, name, Mock())

    hand_edits.apply(cluster, MagicMock(), await_health=Mock())
    assert [yaml.safe_load(call.args[2]) for call in files.write.call_args_list] == written
    assert worker.run.called == worker.write.called == (not is_marked)

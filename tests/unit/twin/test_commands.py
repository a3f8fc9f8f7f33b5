"""`--save` writes what was read, and `up` gives a twin's nodes their edits once."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import MagicMock, Mock

import pytest
import yaml
from source_cluster import SourceCluster

from kubedrill.cli.commands import clusters
from kubedrill.clusters import hand_edits
from kubedrill.config.spec_loader import load
from kubedrill.terminal.console import Console
from kubedrill.twin import saving

KUBELET_FILE = "/var/lib/kubelet/config.yaml"


def test_save_writes_a_directory_that_config_takes(
    source: SourceCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source.kubelets["w"]["maxPods"] = 50
    monkeypatch.setattr(saving, "Login", Mock())
    monkeypatch.setattr(saving, "Kube", Mock(return_value=source))
    clusters.save_twin(Console(), "production", str(tmp_path / "twin"), has_other_flags=False)
    (edit,) = load(tmp_path / "twin", {}).imported.edits["worker-1"]
    assert edit.describe() == "kubelet maxPods=50"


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
    for name in ("_replace_corefile", "_await_edits", "lifecycle"):
        monkeypatch.setattr(hand_edits, name, Mock())

    hand_edits.apply(cluster, MagicMock())
    assert [yaml.safe_load(call.args[2]) for call in files.write.call_args_list] == written
    assert worker.run.called == worker.write.called == (not is_marked)

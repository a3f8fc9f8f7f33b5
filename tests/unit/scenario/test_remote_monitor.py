"""Samplers in pods of a cluster that others use, too."""

from __future__ import annotations

from pathlib import Path

import pytest
from lab_world import FakeKube
from remote_world import FakeLogin, foreign

from kubedrill.kube.client import EventSnapshot
from kubedrill.scenario.other_clusters import remote_monitor
from kubedrill.scenario.other_clusters.remote_monitor import RemoteMonitor


def test_refused_pods_are_explained(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_monitor, "Kube", FakeKube)
    said = (
        "Error creating: pods is forbidden: "
        "unable to validate against any security context constraint"
    )
    event = EventSnapshot(1, "ReplicaSet probe-7d4", "FailedCreate", said)
    monkeypatch.setattr(FakeKube, "events", lambda *_: (event,))
    monitor = RemoteMonitor(
        foreign(FakeLogin()), "run", lambda: 0.0, 0.0, tmp_path, lambda *_, **__: None
    )
    assert monitor._explain_no_pod().endswith(
        "unable to validate against any security context constraint"
    )


def test_its_nodes_are_not_looked_up_in_docker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote_monitor, "Kube", FakeKube)
    cluster = foreign(FakeLogin())
    assert cluster.nodes
    assert (
        RemoteMonitor(
            cluster, "run", lambda: 0.0, 0.0, tmp_path, lambda *_, **__: None
        )._list_containers()
        == []
    )

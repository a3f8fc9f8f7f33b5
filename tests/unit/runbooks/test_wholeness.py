"""After a runbook, a cluster is healthy only if every check says so."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from fake_provider import FakeProvider

from kubedrill.scenario.checks import wholeness


@pytest.mark.parametrize("broken", ["nothing", "cluster", "lab-control-plane-1", "lab-worker-1"])
def test_one_failed_check_is_enough(broken: str, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = FakeProvider().lab(1, 1)
    plane, worker = cluster.nodes
    lab: Any = SimpleNamespace(
        cluster=cluster,
        api=None,
        control_planes=lambda: [plane],
        workers=lambda: [worker],
    )

    def check(_seen: object, _nodes: object, booted: list[str], *_: object, **__: object) -> Any:
        subject = booted[0] if booted else "cluster"
        return subject != broken, subject

    monkeypatch.setattr(wholeness.etcd, "healthy", lambda _: [f"https://{plane.address}:2379"])
    monkeypatch.setattr(wholeness.baseline, "create_api_clients", lambda *_: {})
    monkeypatch.setattr(wholeness.lifecycle, "read_health", lambda _: None)
    monkeypatch.setattr(wholeness.lifecycle, "check_healthy", check)

    is_healthy, reason = wholeness.check_health(lab, {plane.name: 5, worker.name: 9}, 20)

    assert is_healthy == (broken == "nothing")
    assert is_healthy or reason == broken

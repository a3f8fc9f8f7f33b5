"""flannel that gave up is restarted, and only there."""

from __future__ import annotations

import time
from dataclasses import dataclass, field
from types import SimpleNamespace

import pytest

from kubedrill.bootstrap.repair.flannel_restarts import FlannelRestarts


@dataclass
class Leader:
    ran: list[str] = field(default_factory=list)

    def run(self, argv: list[str]) -> None:
        self.ran.append(argv[-1].rpartition("=")[2])


def nodes(**routed: bool | None) -> list[SimpleNamespace]:
    """Nodes by name, and whether they have a pod network; None: not even Ready."""
    return [
        SimpleNamespace(name=name, ready=has is not None, routed=bool(has))
        for name, has in routed.items()
    ]


def test_only_where_it_is_stuck(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 100.0
    monkeypatch.setattr(time, "monotonic", lambda: now)
    leader = Leader()
    restarts = FlannelRestarts(leader)  # type: ignore[arg-type]
    restarts.restart_where_stuck(nodes(a=False, b=True, c=False, d=None))  # type: ignore[arg-type]
    now = 125.0
    restarts.restart_where_stuck(nodes(a=False, b=True, c=True, d=False))  # type: ignore[arg-type]
    assert leader.ran == []
    now = 131.0
    restarts.restart_where_stuck(nodes(a=False, b=True, c=False, d=False))  # type: ignore[arg-type]
    assert leader.ran == ["a"]
    now = 140.0
    restarts.restart_where_stuck(nodes(a=False, b=True, c=False, d=False))  # type: ignore[arg-type]
    assert leader.ran == ["a"]
    now = 160.0
    restarts.restart_where_stuck(nodes(a=False, b=True, c=True, d=False))  # type: ignore[arg-type]
    assert leader.ran == ["a", "d"]


def test_a_pod_that_stays_unready_on_a_node_with_a_network(monkeypatch: pytest.MonkeyPatch) -> None:
    leader = Leader()
    restarts = FlannelRestarts(leader)  # type: ignore[arg-type]
    pods = [SimpleNamespace(node=name, ready=name == "b") for name in "abc"]
    for now, restarted in ((100, []), (129, []), (131, ["a"]), (190, ["a"]), (192, ["a", "a"])):
        monkeypatch.setattr(time, "monotonic", lambda now=now: now)
        restarts.restart_where_stuck(nodes(a=True, b=True, c=None), pods)  # type: ignore[arg-type]
        assert leader.ran == restarted

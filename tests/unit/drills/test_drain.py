"""The drill of a drain beside the user's pods: which node it takes,
and that all its changes are faults.
"""

from __future__ import annotations

import contextlib
from types import SimpleNamespace
from typing import Any

import loading
import pytest
from drill_lab import DrillLab
from fake_provider import FakeProvider

from kubedrill.faults import user_data
from kubedrill.faults.model import Target
from kubedrill.judge.verdict import Inconclusive
from kubedrill.kube.client import NodeSnapshot, PodSnapshot
from kubedrill.system.shell import Result

ONE, TWO = "lab-worker-1", "lab-worker-2"
DATA = "emptyDir 'data' of pod shop/redis-0"


class FakeLab(DrillLab):
    """Two workers with a pod of each workload of the drill."""

    shared = False

    def __init__(self, aimed: str = "", tolerations: list[dict[str, Any]] | None = None) -> None:
        super().__init__(FakeProvider().lab(planes=1, workers=2))
        redis = {
            "metadata": {"namespace": "shop", "name": "redis-0"},
            "spec": {"tolerations": tolerations},
        }
        nodes = [NodeSnapshot(name, True, "", False, False, (), "", "") for name in (ONE, TWO)]
        self.api = SimpleNamespace(
            nodes=lambda: nodes, items=lambda *_, **__: [] if tolerations is None else [redis]
        )
        self.aimed = aimed
        self.monitor = SimpleNamespace(own_services=["shop/till"] if aimed else [])
        self.lines: list[str] = []
        self.notes: list[str] = []

    def aim(self, _nodes: list[str]) -> Target | None:
        return Target(self.aimed, "runs a pod of shop/till", "") if self.aimed else None

    def target(self, found: Target) -> Target:
        return found

    def note(self, text: str) -> None:
        self.notes.append(text)

    def pods(self, name: str) -> list[PodSnapshot]:
        return [
            PodSnapshot("drill", name, node, "", "Running", True, 0, False, {})
            for node in (ONE, TWO)
        ]

    def kubectl(self, *arguments: str, **_: Any) -> Result:
        self.lines.append(" ".join(arguments))
        return Result(1, "", "")

    def fault(self, fault: Any, role: str = "") -> contextlib.AbstractContextManager[None]:
        self.faults.append(str(fault))
        return contextlib.nullcontext()


@pytest.fixture(autouse=True)
def data_on(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The nodes on which a pod of the user has files in an emptyDir."""
    nodes: list[str] = []

    def find_losses(_cluster: object, node: str, _pods: object) -> tuple[list[str], list[str]]:
        return [DATA] if node in nodes else [], []

    monkeypatch.setattr(user_data, "_find_losses", find_losses)
    return nodes


def drained(lab: FakeLab) -> FakeLab:
    loading.drill("drain").drain.body(lab)
    return lab


def test_each_change_of_a_node_is_a_fault_that_heal_can_undo() -> None:
    lab = drained(FakeLab())
    taints = [
        f"taint {ONE} with drill=yes:{effect}"
        for effect in ("NoSchedule", "NoExecute", "PreferNoSchedule")
    ]
    assert lab.faults == [f"drain {ONE}", f"cordon {ONE}", *taints]
    (line,) = lab.lines
    assert "--pod-selector=app=hello,app.kubernetes.io/managed-by=kubedrill" in line, (
        "users name pods hello, too"
    )


def test_with_a_watched_service_it_only_drains_the_node_of_its_pods() -> None:
    assert drained(FakeLab(aimed=TWO)).faults == [f"drain {TWO}"]


def test_it_avoids_a_node_with_data(data_on: list[str]) -> None:
    data_on.append(ONE)
    assert drained(FakeLab()).faults[0] == f"drain {TWO}"


@pytest.mark.parametrize(("aimed", "nodes"), [(ONE, [ONE]), ("", [ONE, TWO])])
def test_it_names_the_data_that_it_cannot_avoid(
    data_on: list[str], aimed: str, nodes: list[str]
) -> None:
    data_on += nodes
    lab = FakeLab(aimed)
    with pytest.raises(Inconclusive, match=DATA):
        drained(lab)
    assert lab.faults == []


@pytest.mark.parametrize(
    ("aimed", "nodes", "victim"),
    [(ONE, [ONE], ONE), ("", [ONE, TWO], ONE), ("", [ONE], TWO)],
)
def test_with_consent_it_deletes_the_data_that_it_cannot_avoid(
    data_on: list[str], aimed: str, nodes: list[str], victim: str
) -> None:
    data_on += nodes
    with user_data.applying(user_data.DataPolicy(allows_empty_dirs=True)):
        assert drained(FakeLab(aimed)).faults[0] == f"drain {victim}"


def test_no_taint_evicts_a_pod_that_the_drain_has_left() -> None:
    lab = drained(FakeLab(tolerations=[]))
    assert not [fault for fault in lab.faults if "NoExecute" in fault]
    assert lab.notes == ["the taint NoExecute is left out: it would evict shop/redis-0"]

"""The drill of a dead worker, on clusters with and without a load balancer for Services."""

from __future__ import annotations

import contextlib
from types import ModuleType, SimpleNamespace
from typing import Any

import loading
import pytest
from drill_lab import DrillLab
from fake_provider import FakeProvider

from kubedrill.config.spec_loader import load
from kubedrill.faults.model import Target
from kubedrill.faults.node.nodes import KillNode
from kubedrill.kube.client import NodeSnapshot, PodSnapshot
from kubedrill.scenario.checks import recovery

ADDRESS = "172.28.0.200"


class FakeLab(DrillLab):
    """Two workers with a pod of hello each.

    MetalLB, if there, lets the second one announce the address.
    """

    shared, namespace = False, "drill"

    def __init__(self, *, metallb: bool, aimed: str = "") -> None:
        super().__init__(FakeProvider().lab(planes=1, workers=2))
        self.api = SimpleNamespace(
            nodes=self._nodes, has_namespace=lambda _: metallb, items=self._items
        )
        self.monitor = SimpleNamespace(address="", names=lambda: ["service"])
        self.monitor.find_probe = lambda _: SimpleNamespace(interval=0.1)
        self.recoveries: dict[str, float] = {}
        self.applied: list[dict[str, Any]] = []
        self.aimed = aimed
        self.notes: list[str] = []
        self.note = self.notes.append
        self.downtimes: dict[str, float] = {}

    def _nodes(self) -> list[NodeSnapshot]:
        return [
            NodeSnapshot(one.name, True, "", False, False, (), one.address, "")
            for one in self.cluster.nodes
        ]

    def _items(self, path: str, **query: str) -> list[dict[str, Any]]:
        if path.endswith(("pods", "leases")):
            manager = {"command": ["kube-controller-manager", "--node-monitor-grace-period=20s"]}
            return [{"spec": {"containers": [manager]}}] * ("tier" in str(query))
        if path.endswith("/services"):
            assert query == {"fieldSelector": "metadata.name=hello-address"}
            return [{"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}}]
        assert query == {
            "labelSelector": "metallb.io/service-namespace=drill,metallb.io/service-name=hello-address"  # noqa: E501
        }
        return [{"metadata": {"labels": {"metallb.io/node": "lab-worker-2"}}}]

    def apply(self, *objects: dict[str, Any]) -> None:
        self.applied += objects

    def pods(self, name: str) -> list[PodSnapshot]:
        return [
            PodSnapshot("drill", name, one.name, "", "Running", True, 0, False, {})
            for one in self.workers()
        ]

    def aim(self, nodes: list[str]) -> Target | None:
        return Target(self.aimed, "runs a pod of shop/till", "") if self.aimed in nodes else None

    def target(self, found: Target) -> Target:
        return found

    def fault(self, fault: KillNode, *, role: str) -> contextlib.AbstractContextManager[None]:
        self.faults.append((fault.subject, role))
        return contextlib.nullcontext()

    def require_downtime(self, lane: str, at_most: float, **_: Any) -> None:
        self.downtimes[lane] = at_most

    def require_recovery(self, lane: str, at_most: float, **_: Any) -> float:
        self.recoveries[lane] = at_most
        return 17.2

    def has_probe(self, _name: str) -> bool:
        return True

    def span(self) -> tuple[float, float]:
        return 0, 25

    def figures(self, _probe: str) -> SimpleNamespace:
        return SimpleNamespace(recoveries=[SimpleNamespace(seconds=None, failed=184, samples=322)])

    def require_within(self, text: str, began: float, ended: float, at_most: float) -> None:
        """No time passes."""


@pytest.fixture
def drill() -> ModuleType:
    return loading.drill("node_failure")


def test_the_node_that_announces_the_address_is_the_one_that_dies(drill: ModuleType) -> None:
    lab = FakeLab(metallb=True)
    drill.node_failure.body(lab)
    assert lab.faults == [
        ("lab-worker-2", f"announces the address {ADDRESS}, and runs a pod of hello")
    ]
    assert lab.monitor.address == ADDRESS, "the address is sampled"
    announced = lab.applied[-1]["spec"]
    assert (announced["type"], announced["externalTrafficPolicy"]) == ("LoadBalancer", "Local")
    assert lab.downtimes == {"service": 5, "address": 10}


@pytest.mark.parametrize("metallb", [False, True])
def test_the_node_of_a_watched_service_is_the_one_that_dies(
    drill: ModuleType, metallb: bool
) -> None:
    lab = FakeLab(metallb=metallb, aimed="lab-worker-2")
    drill.node_failure.body(lab)
    assert lab.faults == [("lab-worker-2", "runs a pod of shop/till")]
    assert "lab-worker-2" in str(lab.applied[0]["spec"]["template"]["spec"]["affinity"]), (
        "hello has a pod there, too"
    )


def test_a_plain_cluster_fits_if_it_is_the_users_and_a_new_one_is_tuned(drill: ModuleType) -> None:
    plain = load(None, {})
    assert drill.node_failure.misfits(plain)
    assert not drill.node_failure.without_preferred_settings().misfits(plain)
    assert drill.node_failure.without_preferred_settings().misfits(load(None, {"workers": 1})) == [
        "workers: 1, at least 2 needed"
    ]


@pytest.mark.parametrize(("flag", "seconds"), [("", 50), ("20s", 20), ("1m30s", 90)])
def test_the_grace_period_is_that_of_the_cluster(flag: str, seconds: int) -> None:
    lab: Any = FakeLab(metallb=False)
    command = [
        "kube-controller-manager",
        *([f"--node-monitor-grace-period={flag}"] if flag else []),
    ]
    lab.api.items = lambda path, **_: (
        [{"spec": {"containers": [{"command": command}]}}] * path.endswith("pods")
    )
    assert recovery.node_grace(lab) == seconds


def test_the_drill_says_that_its_pods_leave_sooner_than_others(drill: ModuleType) -> None:
    for scenario, notes in ((drill.node_failure, 1), (drill.node_failure_default, 0)):
        lab = FakeLab(metallb=False)
        scenario.body(lab)
        assert (
            len([note for note in lab.notes if "for 5 s; other pods stay for 300 s" in note])
            == notes
        )
    assert "tolerations" not in lab.applied[0]["spec"]["template"]["spec"]


def test_a_cluster_without_load_balancer_has_no_such_lane(drill: ModuleType) -> None:
    lab = FakeLab(metallb=False)
    drill.node_failure.body(lab)
    assert lab.faults == [("lab-worker-1", "runs a pod of hello")]
    assert [one["kind"] for one in lab.applied] == ["Deployment", "Service"]
    assert lab.monitor.address == ""
    assert lab.downtimes == {"service": 5}


def test_the_recovery_is_limited_by_the_grace_period_and_the_summary_hides_no_failure(
    drill: ModuleType,
) -> None:
    lab = FakeLab(metallb=False)
    drill.run(lab, tolerate=5)
    assert lab.recoveries == {"pod-service": 30}
    assert lab.summary == (
        "a worker died; the drill's Service recovered in 17.2 s, and its pods were replaced in 0 s"
    )
    assert (
        lab.notes[-1]
        == "the dead worker's node port failed until the undo (184 of 322 requests to all workers)"
    )

"""A runbook's drain that a PodDisruptionBudget never lets finish."""

from types import SimpleNamespace
from typing import Any, cast

import pytest

from kubedrill.cluster.manifests.budgets import Budget
from kubedrill.production.runbook.checks.hopeless_drains import HopelessDrains
from kubedrill.production.runbook.stops.model import FailedStep, StopSide
from kubedrill.system.shell import Result

DRAIN = "7 12 /usr/bin/kubectl drain worker-1 --timeout=5m"
REFUSED = FailedStep("", "Cannot evict pod as it would violate the pod's disruption budget.")
OPERATOR = [{"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster"}]


class BlockedNode:
    """A node with a pod whose budget needs all pods, and the host that drains it."""

    def __init__(self, processes: str = DRAIN) -> None:
        self.pods: list[dict[str, Any]] = [
            {"metadata": {"namespace": "shop", "name": "db-0"}, "status": {"phase": "Running"}}
        ]
        self.budget: dict[str, Any] = {
            "metadata": {"namespace": "shop", "name": "db"},
            "spec": {"selector": {}},
            "status": {"observedGeneration": 1, "expectedPods": 3, "desiredHealthy": 3},
        }
        self.scripts: list[str] = []
        self.requirements: list[Any] = []
        self._processes = f"1 99 sleep 5\n{processes}\n"
        lab = SimpleNamespace(
            api=SimpleNamespace(items=lambda *_, **__: self.pods),
            monitor=SimpleNamespace(recorder=SimpleNamespace(shorten_node_name=str)),
            note=lambda _: None,
            record=SimpleNamespace(add_requirement=self.requirements.append),
        )
        host = SimpleNamespace(state=lambda: "running", run=self._run)
        self.drains = HopelessDrains(cast(Any, lab), [cast(Any, host)])

    def _run(self, command: list[str], **_: object) -> Result:
        if command[0] == "sh":
            self.scripts.append(command[-1])
        return Result(0, self._processes, "")

    def poll(self) -> list[str]:
        self.drains.end("worker-1", {"shop/db-0": [Budget(self.budget)]})
        self.drains.require_none_endless()
        return self.scripts


def test_it_is_ended_and_explains_only_a_step_that_failed_at_the_budget() -> None:
    node = BlockedNode()
    assert node.drains.explain(REFUSED) is None
    assert node.poll() == ["kill 7"]
    assert not node.requirements
    cause = node.drains.explain(REFUSED)
    assert cause
    assert cause.side is StopSide.PRODUCTION
    assert "PodDisruptionBudget shop/db allows no eviction" in cause.problem
    assert node.drains.explain(FailedStep("", "no such file")) is None


@pytest.mark.parametrize("timeout", ["", "--timeout=0s", "--timeout 0"])
def test_without_a_timeout_it_fails_whatever_follows(timeout: str) -> None:
    node = BlockedNode(f"7 12 kubectl drain node/worker-1 {timeout}")
    node.poll()
    assert [requirement.state for requirement in node.requirements] == ["not met"]


@pytest.mark.parametrize(
    "process",
    [
        "7 3 kubectl drain worker-1",
        "7 12 kubectl drain worker-10",
        "7 12 kubectl drain worker-1 --disable-eviction",
        "7 12 kubectl drain worker-1 --pod-selector=app!=db",
        "7 12 kubectl wait node/worker-1",
        "7 12 sh -c kubectl drain worker-1 || true",
    ],
)
def test_other_processes_go_on(process: str) -> None:
    assert not BlockedNode(process).poll()


@pytest.mark.parametrize("hope", ["pod's operator", "budget's operator", "spare pod", "ending pod"])
def test_it_goes_on_while_waiting_may_change_something(hope: str) -> None:
    node = BlockedNode()
    if hope == "pod's operator":
        node.pods[0]["metadata"]["ownerReferences"] = OPERATOR
    elif hope == "budget's operator":
        node.budget["metadata"]["ownerReferences"] = OPERATOR
    elif hope == "spare pod":
        node.budget["status"]["desiredHealthy"] = 2
    else:
        node.pods.append({"metadata": {"namespace": "a", "name": "b", "deletionTimestamp": "now"}})
    assert not node.poll()

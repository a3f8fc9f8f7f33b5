"""Suggest why a background worker was down during a rehearsal.

A worker here is a workload without a Service for clients, such as a queue consumer. A checkup does
not report its single replica or missing readiness probe, because the manifests do not show whether
anybody waits for it. A rehearsal can measure that.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from kubedrill.apps.checkup import rules, teams
from kubedrill.apps.checkup.fixes import hazards
from kubedrill.apps.rehearsal.evidence import Advice
from kubedrill.cluster.manifests.objects import Located
from kubedrill.cluster.manifests.workloads import Inventory, Workload


class _Weakness(NamedTuple):
    """A possible cause of downtime. `rule` names the `checkup` rule that describes it."""

    rule: str
    problem: str
    fix: str


def list_advice(inventory: Inventory) -> Iterator[Advice]:
    """Yield the weaknesses of the workloads that have no Service for clients."""
    for workload in inventory.workloads:
        item = workload.item
        if teams.has_clients(workload) or not isinstance(item, Located):
            continue
        for rule, problem, fix in _list_weaknesses(workload):
            text = f"{workload}: {problem} ({rule}, {item.place()}); fix: {fix}"
            # Reuse the kinds of disruption that the `checkup` rule of the same name explains.
            explains = tuple(sorted(rules.RULES[rule].explains))
            yield Advice(rule, text, (str(workload),), explains, is_for_outages=True)


def _list_weaknesses(workload: Workload) -> Iterator[_Weakness]:
    condition = "but only if two pods may work at the same time"
    if workload.kind == "Deployment" and hazards.may_end_all_pods(workload):
        strategy = workload.item["spec"].get("strategy", {}).get("type", "RollingUpdate")
        problem = f"its strategy {strategy} ends all pods before new ones work"
        yield _Weakness(
            "all-at-once", problem, f"a rolling update with maxUnavailable: 0, {condition}"
        )
    elif workload.min_replicas == 1:
        yield _Weakness("one-replica", "it has only one pod", f"a second pod, {condition}")
    containers = workload.template["containers"]
    if all({"readinessProbe", "startupProbe"}.isdisjoint(container) for container in containers):
        problem = "it has no readiness probe, so old pods leave before new ones work"
        yield _Weakness(
            "no-readiness", problem, "a readiness probe that fails until the program takes work"
        )

"""What hurts the users of a workload while its pods move: all rules of a check-up, worst first. Pure.

A rule first asks why a workload is as it is (hazards.py, state.py). If a change might hurt, the finding has no patch.
Each rule with a patch has a test in which a workload fails the drill, gets the patch, and passes
(tests/cluster/test_checkup.py).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.checkup import patch_file
from kubedrill.checkup import rules_of_budgets as budgets
from kubedrill.checkup import rules_of_pods as pods
from kubedrill.checkup import rules_of_references as references
from kubedrill.checkup.findings import Finding
from kubedrill.checkup.findings import named as named
from kubedrill.checkup.hazards import takes_pods
from kubedrill.checkup.workloads import Inventory, Workload
from kubedrill.kube.objects import Object

__all__ = ["RULES", "Finding", "changed", "examine", "findings_of", "takes_pods"]
_Rule = Callable[[Inventory], Iterator[Finding]]


def _each(rule: Callable[[Workload, Inventory], Iterator[Finding]], *, metrics_too: bool = False) -> _Rule:
    """Apply a rule to each workload that has clients."""
    return lambda there: (
        found for one in there.serving if metrics_too or not one.ports[0].for_metrics for found in rule(one, there)
    )


RULES: Mapping[str, _Rule] = {
    "no-endpoints": references.no_endpoints,
    "not-ready": _each(pods.not_ready, metrics_too=True),
    "split-store": _each(pods.split_store),
    "one-replica": _each(pods.one_replica, metrics_too=True),
    "shared-volume": _each(pods.shared_volume, metrics_too=True),
    "two-budgets": budgets.two_budgets,
    "never-evicted": budgets.never_evicted,
    "no-budget": budgets.no_budget,
    "all-at-once": _each(pods.all_at_once),
    "one-node": _each(pods.one_node),
    "one-zone": _each(pods.one_zone),
    "no-readiness": _each(pods.no_readiness),
    "abrupt-end": _each(pods.abrupt_end),
    "no-target": references.no_target,
    "fixed-replicas": references.fixed_replicas,
    "same-probes": _each(pods.same_probes),
}


def findings_of(there: Inventory) -> list[Finding]:
    """Return what would hurt users, worst first and notes last, with the findings that the user has accepted."""
    return sorted((found for rule in RULES.values() for found in rule(there)), key=lambda one: one.note)


def examine(workloads: Sequence[Workload], nodes: int) -> list[Finding]:
    """Return what would hurt the users of these workloads, worst first. `findings_of` knows more of the cluster.

    Args:
        nodes: number of nodes that take pods. With one, pods cannot be spread.
    """
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    blank: list[Object] = [{"metadata": {"name": str(number)}, "status": ready} for number in range(nodes)]
    there = replace(_around(workloads), nodes=tuple(blank))
    return [one for one in findings_of(there) if not one.accepted]


def changed(findings: Sequence[Finding], workloads: Sequence[Workload]) -> str:
    """Return the patches of findings as YAML for `kubectl apply`."""
    return patch_file.text(findings, _around(workloads))


def _around(workloads: Sequence[Workload]) -> Inventory:
    near = {str(budget): budget for one in workloads for budget in (*one.budgets, *one.other_budgets)}
    return Inventory(tuple(workloads), budgets=tuple(near.values()))

"""Predict what a fault would do to a cluster's workloads, from the rules that explain that fault.

A prediction holds only names and sentences, and no object of the cluster.
"""

import enum
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.apps.checkup.findings import ALLOW_ANNOTATION, Finding
from kubedrill.apps.checkup.rules import RULES
from kubedrill.cluster.manifests.metadata import annotations_of
from kubedrill.cluster.manifests.workloads import AUTOSCALERS, Inventory
from kubedrill.drill.results.disruption import Disruption
from kubedrill.system.terminal.console import several

_MAX_WORKLOADS_SHOWN = 5
# The other optional kinds bear only on patches, and on rules that explain no fault.
_RELEVANT_KINDS = ("daemonsets", AUTOSCALERS, "nodes")
# The faults that can be predicted, in words.
_FAULT_WORDS = {
    Disruption.DRAIN: "if its nodes are drained",
    Disruption.NODE_LOSS: "if one of its nodes fails",
}


class WorkloadHarm(enum.IntEnum):
    """What a fault does to a workload, worst first."""

    BLOCKS = enum.auto()
    DOWN = enum.auto()
    AT_RISK = enum.auto()


_HARM_WORDS = {
    WorkloadHarm.BLOCKS: "would block the drain",
    WorkloadHarm.DOWN: "would be down",
    WorkloadHarm.AT_RISK: "may be down or lose requests",
}


@dataclass(frozen=True)
class HarmedWorkload:
    """A workload, by NAMESPACE/NAME, with its worst finding for a fault."""

    name: str
    harm: WorkloadHarm
    cause: str


@dataclass(frozen=True)
class WorkloadPrediction:
    """What some faults would do to the workloads of a cluster.

    Args:
        harmed: for each fault, the workloads that it would harm, worst first.
        accepted_count: how many findings about these faults the user has silenced.
        unread: the relevant kinds that the user has no permission to read.
    """

    harmed: Mapping[Disruption, Sequence[HarmedWorkload]]
    accepted_count: int
    unread: Sequence[str]


def predict(inventory: Inventory, faults: Sequence[Disruption]) -> WorkloadPrediction:
    """Return the prediction for DRAIN, NODE_LOSS or both. This changes the inventory's objects."""
    # Rules keep quiet about a problem that an allowed patch would fix, but nothing is patched here.
    for workload in inventory.workloads:
        annotations = dict(annotations_of(workload.item))
        if annotations.pop(ALLOW_ANNOTATION, None):
            workload.item["metadata"]["annotations"] = annotations

    disruptions = set(faults)
    if Disruption.DRAIN in faults:
        disruptions.add(Disruption.BLOCKED_DRAIN)
    findings = []
    for rule in RULES.values():
        if rule.explains & disruptions:
            findings += [found for found in rule.list_findings(inventory) if not found.is_note]
    open_findings = [finding for finding in findings if not finding.accepted]
    return WorkloadPrediction(
        harmed={fault: _list_harmed(open_findings, fault) for fault in faults},
        accepted_count=len(findings) - len(open_findings),
        unread=[kind for kind in inventory.unread if kind in _RELEVANT_KINDS],
    )


def _list_harmed(findings: Iterable[Finding], fault: Disruption) -> list[HarmedWorkload]:
    candidates = []
    for finding in findings:
        harm = _find_harm(finding, fault)
        if harm:
            candidates.append(HarmedWorkload(finding.workload, harm, finding.what))
    worst_by_name: dict[str, HarmedWorkload] = {}
    # The sort is stable, so the rank of the rules decides among equals.
    for candidate in sorted(candidates, key=lambda candidate: candidate.harm):
        worst_by_name.setdefault(candidate.name, candidate)
    return list(worst_by_name.values())


def _find_harm(finding: Finding, fault: Disruption) -> WorkloadHarm | None:
    if fault is Disruption.DRAIN and finding.explains(Disruption.BLOCKED_DRAIN):
        return WorkloadHarm.BLOCKS
    if not finding.explains(fault):
        return None
    return WorkloadHarm.DOWN if finding.severity == "error" else WorkloadHarm.AT_RISK


def describe_fault(prediction: WorkloadPrediction, fault: Disruption) -> list[str]:
    """Return a line that counts the workloads that a fault harms, and lines for the worst."""
    harmed = prediction.harmed[fault]
    counts = Counter(workload.harm for workload in harmed)
    totals = [f"{several(count, 'workload')} {_HARM_WORDS[harm]}" for harm, count in counts.items()]
    lines = [f"{_FAULT_WORDS[fault]}: {'; '.join(totals) or 'checkup finds no problem'}"]
    for workload in harmed[:_MAX_WORKLOADS_SHOWN]:
        lines.append(f"  {workload.name} {_HARM_WORDS[workload.harm]}: {workload.cause}")
    if len(harmed) > _MAX_WORKLOADS_SHOWN:
        lines.append(f"  and {len(harmed) - _MAX_WORKLOADS_SHOWN} more")
    return lines


def describe_left_out(prediction: WorkloadPrediction) -> str:
    parts = [
        "system namespaces, but for DNS",
        "pods of no Deployment, StatefulSet or DaemonSet",
        "downtime of workloads without a Service",
    ]
    if Disruption.DRAIN in prediction.harmed:
        parts.append("drains that are blocked only while pods are unhealthy")
    if prediction.accepted_count:
        parts.append(several(prediction.accepted_count, "accepted finding"))
    if prediction.unread:
        parts.append(f"{', '.join(prediction.unread)}, which you may not list")
    return f"left out: {'; '.join(parts)}"

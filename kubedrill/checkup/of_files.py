"""Make of the objects in files what the API and its controllers would, so that the same rules apply. Pure."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from kubedrill.checkup import shapes, workloads
from kubedrill.checkup.workloads import Inventory
from kubedrill.clusters.drain import Budget
from kubedrill.errors import InvalidSpec
from kubedrill.manifest_objects import Located

# Kinds that no rule reads, and that may be large.
SKIPPED = ("CustomResourceDefinition", "ConfigMap", "Secret")
# Of each kind in one namespace. Rules compare each with all others there.
MAX_OBJECTS = 1000
# The pods of a DaemonSet, in a cluster that nobody has seen.
_NODES = 3


def inventory(found: Sequence[Located], namespace: str = "") -> Inventory:
    """Return what a cluster would have after `kubectl apply`, but for pods and nodes.

    Args:
        namespace: that of objects without one, and the only one to examine; '' for `default`, and all.

    Raises:
        InvalidSpec: the API would refuse an object, or there are too many.
    """
    unique: dict[tuple[str, str], dict[str, Located]] = {}
    for item in filter(None, (_as_stored(one, namespace or "default") for one in found)):
        about = item["metadata"]
        if namespace in ("", about["namespace"]):
            unique.setdefault((item["kind"], about["namespace"]), {})[about["name"]] = item  # the last one counts
    for (kind, space), named in unique.items():
        if len(named) > MAX_OBJECTS:
            raise InvalidSpec(
                f"a namespace may have {MAX_OBJECTS} objects of a kind, but {space} has {len(named)} of {kind}",
                todo=["examine one application at a time"],
            )
    there = workloads.inventory(item for named in unique.values() for item in named.values())
    pods = {id(one.item): sum(map(one.selects, there.pods)) for one in there.budgets}
    for workload in there.workloads:
        for budget in workload.budgets:
            pods[id(budget.item)] += workload.fewest
    for budget in there.budgets:
        _count(budget, pods[id(budget.item)])
    return replace(there, of_files=True)


def _as_stored(item: Located, namespace: str) -> Located | None:
    """Return an object with its defaults; for another kind with a pod template, such a pod; else None."""
    kind, shape = item["kind"], shapes.SPECS.get((item["apiVersion"].rpartition("/")[0], item["kind"]))
    name = item["metadata"].get("name") or item["metadata"]["generateName"]
    try:
        about = {**shapes.checked(item["metadata"], shapes.METADATA, "metadata"), "name": name}
        spec = shapes.checked(item.get("spec") or {}, shape, "spec") if shape else {}
    except shapes.Misshapen as error:
        raise item.invalid(f"the {kind} {name}: {error}") from None
    about["namespace"] = about.get("namespace") or namespace
    about.pop("generation", None)
    status: dict[str, Any] = {"desiredNumberScheduled": _NODES} if kind == "DaemonSet" else {}
    if not shape:
        labels = _template_labels(item.get("spec"))
        return item.like({"kind": "Pod", "metadata": {**about, "labels": labels}, "spec": {}}) if labels else None
    if kind == "ScaledObject":  # KEDA creates an autoscaler
        about["ownerReferences"] = [{"kind": kind, "name": name}]
        target = {"kind": "Deployment", **spec["scaleTargetRef"]}
        spec = {"scaleTargetRef": target, "minReplicas": spec.get("minReplicaCount", 0), "maxReplicas": 100}
        kind = "HorizontalPodAutoscaler"
    if kind in workloads.CONTROLLERS:
        spec.setdefault("selector", {"matchLabels": spec["template"]["metadata"].get("labels", {})})
    return item.like(
        {"apiVersion": item["apiVersion"], "kind": kind, "metadata": about, "spec": spec, "status": status}
    )


def _template_labels(found: object) -> dict[str, str]:
    """Return the labels of the pods of a Job, an Argo Rollout or a like object, given its spec."""
    for key in ("template", "metadata", "labels"):
        found = found.get(key) if isinstance(found, dict) else None
    return {key: str(value) for key, value in found.items()} if isinstance(found, dict) else {}


def _count(budget: Budget, pods: int) -> None:
    """Fill in the status that a budget has while all its pods are healthy (pkg/controller/disruption)."""
    spec = budget.item["spec"]

    def number(key: str) -> int:
        text = str(spec[key])
        return math.ceil(pods * int(text[:-1]) / 100) if text.endswith("%") else int(text)

    if "maxUnavailable" in spec:
        desired = max(0, pods - number("maxUnavailable"))
    else:
        desired = number("minAvailable") if "minAvailable" in spec else pods
    allowed = max(0, pods - desired)
    budget.item["status"].update(expectedPods=pods, desiredHealthy=desired, disruptionsAllowed=allowed)
    budget.item["status"].update(observedGeneration=1)

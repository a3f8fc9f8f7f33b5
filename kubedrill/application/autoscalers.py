"""HorizontalPodAutoscalers and KEDA's ScaledObjects, in the words of the user's object. Pure."""

from __future__ import annotations

from kubedrill.kube.objects import Object

HPA = "HorizontalPodAutoscaler"
KEDA = "ScaledObject"
# The fields for the fewest and the most pods.
FIELDS = {HPA: ("minReplicas", "maxReplicas"), KEDA: ("minReplicaCount", "maxReplicaCount")}


def read_minimum(autoscaler: Object) -> int:
    """Return the fewest pods that an autoscaler leaves."""
    if autoscaler["kind"] == KEDA:
        return int(autoscaler["spec"].get("minReplicaCount", 0))
    return int(autoscaler["spec"].get("minReplicas", 1))


def allows_only_one(autoscaler: Object) -> bool:
    """Return whether an autoscaler never adds a second pod."""
    _, maximum_field = FIELDS[autoscaler["kind"]]
    return bool(autoscaler["spec"].get(maximum_field) == 1)


def describe_minimum(autoscaler: Object) -> str:
    """Say which field lets an autoscaler leave a single pod."""
    match autoscaler["metadata"]:
        case {"ownerReferences": [{"kind": "ScaledObject", "name": name}]}:  # KEDA's own
            return f"its ScaledObject {name} has a minReplicaCount below 2"
    minimum_field, maximum_field = FIELDS[autoscaler["kind"]]
    noun = KEDA if autoscaler["kind"] == KEDA else "autoscaler"
    name = autoscaler["metadata"]["name"]
    text = f"its {noun} {name} has {minimum_field} {read_minimum(autoscaler)}"
    return f"{text} and {maximum_field} 1" if allows_only_one(autoscaler) else text

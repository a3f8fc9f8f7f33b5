"""Protect the user's pods on a node that a drill is about to drain, taint or kill."""

import math

from kubedrill.cluster.kube import namespaces
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.faults import user_data
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run.lab import Lab

_UNREACHABLE = "node.kubernetes.io/unreachable"


def tainted_off(lab: Lab, node: str, key: str, within: float = math.inf) -> list[str]:
    """Return the user's pods that a NoExecute taint on a node evicts, as NAMESPACE/NAME.

    Args:
        key: the key of the taint.
        within: seconds for which the node has the taint.
    """
    pods = lab.read(lambda: lab.api.items("/api/v1/pods", fieldSelector=f"spec.nodeName={node}"))
    evicted_pods = []
    for pod in pods:
        namespace = pod["metadata"]["namespace"]
        if namespace in namespaces.EXPENDABLE_IN_DRILLS:
            continue
        if _find_toleration_seconds(pod, key) < within:
            evicted_pods.append(f"{namespace}/{pod['metadata']['name']}")
    return evicted_pods


def lost_by_drain(lab: Lab, node: str) -> list[str]:
    """Return what a drain of a node deletes: files in emptyDirs, and pods without a controller."""
    return user_data.evicted(lab.cluster, node)


def may_drain(lab: Lab, node: str) -> bool:
    """Return whether a drain of a node deletes only what the user has allowed."""
    return _is_expendable(lab, node) or user_data.find_refusal(lab.cluster, node) is None


def assume_drainable(lab: Lab, node: str) -> None:
    """End the drill if a drain of a node would delete something without the user's consent.

    Raises:
        Inconclusive: names what would be lost.
    """
    if not _is_expendable(lab, node):
        _assume_no_loss(f"a drain of {node}", user_data.find_refusal(lab.cluster, node))


def assume_no_cordons(lab: Lab) -> None:
    """End a drill that drains every node if one is cordoned: the drill would uncordon it.

    Raises:
        Inconclusive: names the node.
    """
    for node in lab.read(lab.api.nodes):
        if node.unschedulable:
            advice = f"to change that: kubectl uncordon {node.name}"
            raise Inconclusive(f"{node.name} takes no new pods; {advice}")


def assume_killable(lab: Lab, node: str, seconds: float) -> None:
    """End the drill if a node that is NotReady for `seconds` would lose the user's data.

    Kubernetes evicts the pods of such a node. On a shared cluster, the check is skipped: its disks
    cannot be searched, and the user has allowed the fault by a flag.

    Raises:
        Inconclusive: names what would be lost.
    """
    if lab.shared or _is_expendable(lab, node):
        return
    evicted_pods = tainted_off(lab, node, _UNREACHABLE, seconds)
    if evicted_pods:
        refusal = user_data.find_refusal(lab.cluster, node, evicted_pods)
        _assume_no_loss(f"the loss of {node}", refusal)


def _is_expendable(lab: Lab, node: str) -> bool:
    """Return whether a node's data may be lost: the run itself has installed its pods."""
    return lab.services.is_data_expendable and lab.cluster.node(node).role == "worker"


def _assume_no_loss(fault: str, refusal: user_data.Refusal | None) -> None:
    if refusal:
        raise Inconclusive(f"{fault} would delete data of other pods: {refusal}")


def unreachable_for(pod: Object) -> float:
    """Return the seconds for which a pod stays on an unreachable node; infinite if for ever."""
    return _find_toleration_seconds(pod, _UNREACHABLE)


def _find_toleration_seconds(pod: Object, key: str) -> float:
    """Return the seconds for which a pod stays on a node with a NoExecute taint.

    Its shortest toleration counts.
    """
    durations = []
    for toleration in pod["spec"].get("tolerations") or ():
        # An empty key or effect matches every taint.
        matches_key = toleration.get("key", "") in ("", key)
        matches_effect = toleration.get("effect", "") in ("", "NoExecute")
        if matches_key and matches_effect:
            durations.append(toleration.get("tolerationSeconds", math.inf))
    # A pod without a matching toleration is evicted immediately.
    return float(min(durations, default=0))

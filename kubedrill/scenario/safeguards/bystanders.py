"""The user's pods on a node that a drill is about to drain, taint or kill: which would go,
and what would be lost.
"""

from __future__ import annotations

import math

from kubedrill.faults import user_data
from kubedrill.judge.verdict import Inconclusive
from kubedrill.kube import namespaces
from kubedrill.kube.objects import Object
from kubedrill.scenario.lab import Lab

_UNREACHABLE = "node.kubernetes.io/unreachable"


def tainted_off(lab: Lab, node: str, key: str, within: float = math.inf) -> list[str]:
    """Return the user's pods that a NoExecute taint on a node evicts, as NAMESPACE/NAME.

    Args:
        key: the key of the taint.
        within: seconds for which the node has the taint.
    """
    pods = lab.read(lambda: lab.api.items("/api/v1/pods", fieldSelector=f"spec.nodeName={node}"))
    return [
        f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
        for pod in pods
        if pod["metadata"]["namespace"] not in namespaces.EXPENDABLE_IN_DRILLS
        and _tolerated(pod, key) < within
    ]


def lost_by_drain(lab: Lab, node: str) -> list[str]:
    """Return what the user loses if a node is drained: files in emptyDir volumes,
    and pods without a controller.
    """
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
        _assume_nothing(f"a drain of {node}", user_data.find_refusal(lab.cluster, node))


def assume_killable(lab: Lab, node: str, seconds: float) -> None:
    """End the drill if Kubernetes would evict pods with the user's data while their node is
    NotReady for so long.

    In a cluster that others use, too, no disk can be searched; the user has allowed the fault there
    by a flag.

    Raises:
        Inconclusive: names what would be lost.
    """
    if (
        lab.shared
        or _is_expendable(lab, node)
        or not (going := tainted_off(lab, node, _UNREACHABLE, seconds))
    ):
        return
    _assume_nothing(f"the loss of {node}", user_data.find_refusal(lab.cluster, node, going))


def _is_expendable(lab: Lab, node: str) -> bool:
    return lab.services.is_rehearsal and lab.cluster.node(node).role == "worker"


def _assume_nothing(fault: str, refusal: user_data.Refusal | None) -> None:
    if refusal:
        raise Inconclusive(f"{fault} would delete data of other pods: {refusal}")


def unreachable_for(pod: Object) -> float:
    """Return the seconds for which a pod stays on a node that is unreachable;
    infinite if it is never evicted.
    """
    return _tolerated(pod, _UNREACHABLE)


def _tolerated(pod: Object, key: str) -> float:
    """Return the seconds for which a pod stays on a node with a NoExecute taint.

    Its shortest toleration counts.
    """
    found = [
        toleration.get("tolerationSeconds", math.inf)
        for toleration in pod["spec"].get("tolerations") or ()
        if toleration.get("key", "") in ("", key)
        and toleration.get("effect", "") in ("", "NoExecute")
    ]
    return float(min(found, default=0))

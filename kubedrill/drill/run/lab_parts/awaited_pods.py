"""Explain why the pods that a drill is waiting for have not started."""

from __future__ import annotations

import math
import re
from collections.abc import Collection

from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.diagnosis.missing_pods import MissingPods
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.system.errors import KubedrillError

# On a shared cluster, an unschedulable pod is not hopeless for this long, since the cluster
# autoscaler may add a node. The wait itself tolerates a hopeless cause for a while longer.
# Together, that is two rounds of the autoscaler, enough for it to announce a new node.
_AUTOSCALER_GRACE_SECONDS = 9
# How the scheduler and the API server say that a pod does not fit.
_NO_ROOM = re.compile(r"\d Insufficient |\d Too many pods|exceeded quota")


def explain(
    api: Kube,
    cluster: Cluster,
    namespace: str,
    workloads: Collection[str],
    *,
    waited: float,
    is_shared: bool,
) -> KubedrillError | None:
    """Return an error that says why pods of some workloads are missing; None if unknown.

    An error of the class `Hopeless` ends the wait early.

    Args:
        waited: seconds for which the drill has waited so far.
    """
    if not workloads:
        return None
    nodes = [node.name for node in cluster.nodes if node.role in KUBERNETES_ROLES]
    may_get_new_node = is_shared and waited < _AUTOSCALER_GRACE_SECONDS
    # The seconds for which an unscheduled pod does not count as hopeless.
    scheduling_grace = math.inf if may_get_new_node else 0
    name = cluster.spec.name
    # With `since=0`, events of any age count.
    missing_pods = MissingPods(
        api, name, nodes, [namespace], since=0, starting=scheduling_grace, foreign=is_shared
    )
    return missing_pods.why(workloads)


def lacks_room(explanation: str) -> bool:
    """Return whether Kubernetes has no room for a pod. That says nothing about a fault."""
    return bool(_NO_ROOM.search(explanation))

"""Explain why the pods for which a drill waits are missing."""

from __future__ import annotations

import math
from collections.abc import Collection

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError
from kubedrill.kube.client import Kube
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.providers.base import KUBERNETES

# Seconds after which a pod without a node begins to count as hopeless on another cluster. Together
# with the time for which `until` lets a reason stand, that is two rounds of the cluster autoscaler,
# which announces a new node.
_AUTOSCALER = 9


def explain(
    api: Kube,
    cluster: Cluster,
    namespace: str,
    workloads: Collection[str],
    *,
    waited: float,
    is_shared: bool,
) -> KubedrillError | None:
    """Return why pods of some workloads are missing after `waited` seconds; None if unknown."""
    if not workloads:
        return None
    nodes = [node.name for node in cluster.nodes if node.role in KUBERNETES]
    starting = math.inf if is_shared and waited < _AUTOSCALER else 0
    name = cluster.spec.name
    pods = MissingPods(api, name, nodes, [namespace], since=0, starting=starting, foreign=is_shared)
    return pods.why(workloads)

"""Keep drills from deleting the data of other pods. A drill may run on any cluster that fits."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.data import node_data
from kubedrill.clusters.data.node_data import NoSurvey, Survey
from kubedrill.faults.errors import FaultRefused
from kubedrill.kube import namespaces
from kubedrill.providers.base import ClusterNodes

# The namespaces of drills and of their probes.
OWN = (namespaces.DRILLS, namespaces.PROBES)
_FRESH = "run the drill on a new cluster: invoke scenario NAME --fresh"


def evicted(cluster: ClusterNodes, node: str, pods: Collection[str] | None = None) -> list[str]:
    """Return what users lose if all pods of a node are evicted: files in emptyDir volumes, pods without a controller.

    Args:
        pods: NAMESPACE/NAME of each pod that is evicted, if not all are.
    """
    survey = Survey.of(cluster.nodes, cluster.slow)
    found = node_data.existing(cluster.node(node), list(survey.empty_dirs(node, OWN)))
    found += survey.lone_pods(node, OWN)
    return [data.what for data in found if pods is None or data.pod in pods]


def stored(cluster: Cluster) -> list[str]:
    """Return the data of users that a restored checkpoint would roll back. Without the API, disks are searched."""
    try:
        survey = Survey.of(cluster.nodes, cluster.slow)
    except NoSurvey:
        survey = None
    return [
        f"{node.name}: {data}"
        for node in cluster.nodes
        for data in node_data.on_disk(cluster.spec, node, survey, OWN)
        if data.stops and not (data.volume and data.volume.claim.partition("/")[0] in OWN)
    ]


def summary(found: Sequence[str]) -> str:
    """Return one line about the result of `evicted` or `stored`, with a way out."""
    return f"{'; '.join(found)}; {_FRESH}" if found else "none"


def require_evictable(cluster: ClusterNodes, node: str, fault: str) -> None:
    """Raise if users lose something when all pods of a node are evicted."""
    if lost := evicted(cluster, node):
        raise FaultRefused(
            f"this fault would delete data of other pods: {fault}",
            evidence=lost,
            todo=[_FRESH, "or allow it in a drill of your own: give the fault delete_data=True"],
        )

"""Tell which nodes a cluster can do without for a while, and which take the pods of drills.

Pure.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.config.node_settings import CONTROL_PLANE_TAINT
from kubedrill.host import facts
from kubedrill.kube import snapshots
from kubedrill.kube.objects import Object
from kubedrill.kube.snapshots import CONTROL_PLANE, NodeSnapshot
from kubedrill.remote.platform import platforms


def refusals(nodes: Sequence[Object]) -> Mapping[str, str]:
    """Return for each node why no fault may be injected there; '' if the cluster can bear one."""
    kinds, known = platforms(nodes), [snapshots.node(node) for node in nodes]
    planes = [name_of(node) for node in nodes if is_control_plane(node)]
    machines = {node.name: node.machine for node in known}

    def reason(name: str) -> str:
        if kinds[name].refuses:
            return f"{kinds[name].name}: {kinds[name].refuses}"
        if not runs_image(machines[name]):
            return (
                f"it is {machines[name]}, and the image of drills is for "
                f"linux/{facts.architecture()}"
            )
        if name in planes and 2 * (len(planes) - 1) <= len(planes):
            return "etcd would lose its quorum"
        return needed(known, name)

    return {name_of(node): reason(name_of(node)) for node in nodes}


def needed(nodes: Sequence[NodeSnapshot], victim: str) -> str:
    """Return why pods need a node now; '' if the others can take them."""
    if broken := unready(nodes):
        return f"the cluster is not healthy: {', '.join(broken)} not Ready"
    return "" if any(node.name != victim for node in hosts(nodes)) else "no other node takes pods"


def hosts(nodes: Sequence[NodeSnapshot], *, control_planes: bool = False) -> list[NodeSnapshot]:
    """Return the nodes that take the pods of drills.

    These pods tolerate no taints, since others want them respected.

    Args:
        control_planes: whether the pods tolerate the usual taint of control planes.
    """
    tolerated = CONTROL_PLANE_TAINT if control_planes else ""

    def open_(node: NodeSnapshot) -> bool:
        return all(
            taint == tolerated or taint.endswith(":PreferNoSchedule") for taint in node.taints
        )

    return [
        node
        for node in nodes
        if not node.unschedulable and runs_image(node.machine) and open_(node)
    ]


def runs_image(machine: str) -> bool:
    """Return whether a machine runs kubedrill's image,
    which was built for this host's processor.
    """
    return machine in ("", f"linux/{facts.architecture()}")


def unready(nodes: Sequence[NodeSnapshot]) -> list[str]:
    """Return the names of the nodes that are not Ready."""
    return [node.name for node in nodes if not node.ready]


def is_control_plane(node: Object) -> bool:
    """Return whether a node is labelled as a control plane."""
    return CONTROL_PLANE in (node["metadata"].get("labels") or {})


def name_of(node: Object) -> str:
    """Return the name of a node."""
    return str(node["metadata"]["name"])

"""Refuse a cluster that the firewall cannot confine, and the user's application in one."""

from collections.abc import Collection, Sequence

from kubedrill.cluster.config import reach
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube import ebpf
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.nodes.base import Node
from kubedrill.system.errors import InvalidSpec


def find_gap(
    spec: ClusterSpec, nodes: Sequence[Node] = (), plugin_objects: Sequence[Object] = ()
) -> str:
    """Return why a firewall would not hold; '' if it would.

    A network plugin is recognized by its objects, or by its devices in running nodes.
    """
    if not spec.kind.has_firewall:
        return f"nodes that are {spec.kind.plural} have no firewall"
    if spec.has_flannel:
        return ""
    plugin = ebpf.predict_plugin(plugin_objects) or ebpf.detect_plugin(ebpf.list_devices(nodes))
    return f"{plugin} can forward the packets of pods past the firewall" if plugin else ""


def require_confinable(
    spec: ClusterSpec, nodes: Sequence[Node] = (), plugin_objects: Sequence[Object] = ()
) -> None:
    """Raise if a twin, or another cluster that must be confined, could reach any server."""
    gap = find_gap(spec, nodes, plugin_objects) if spec.needs_confinement else ""
    if gap:
        subject = "the twin" if spec.imported.like else "the cluster"
        raise InvalidSpec(
            f"{subject} could reach any server, since {gap}",
            todo=[f"if nothing in it will name a server of production, add --reach {reach.ALL}"],
        )


def require_none(spec: ClusterSpec, nodes: Sequence[Node], opened: Collection[str]) -> None:
    """Raise if an application could leave the cluster, unless the user has opened everything."""
    gap = "" if reach.ALL in opened else find_gap(spec, nodes)
    if gap:
        raise InvalidSpec(
            f"your application could reach any server, since {gap}; it was not installed",
            todo=[f"if its settings name no server of production, add --reach {reach.ALL}"],
        )

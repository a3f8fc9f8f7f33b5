"""Work out from a fault's type which nodes and which of the user's Services it affects.

This module knows only what a fault is meant to do, and refuses one that could not do it. The
package `recording` observes what was really down.
"""

from collections.abc import Collection, Iterable, Sequence
from types import UnionType

from kubedrill.cluster.kube import ebpf
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.control_plane.addons import ManageAddOns
from kubedrill.drill.faults.control_plane.etcd import LoseQuorum, RestoreSnapshot
from kubedrill.drill.faults.delay import SlowNetwork, SlowService
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.model import Fault, NotUndone, OnNode, OnNodes, join_names
from kubedrill.drill.faults.network import DropForward, PacketLoss, Partition
from kubedrill.drill.faults.node.nodes import (
    KillNode,
    PauseNode,
    PowerOff,
    StopDocker,
    StopNode,
    list_affected_nodes,
)
from kubedrill.drill.faults.node.processes import FreezeProcess
from kubedrill.drill.faults.node.scheduling import Cordon, Drain, Taint
from kubedrill.drill.faults.node.vms import KernelPanic, PowerCut
from kubedrill.drill.faults.pods import RemoveStaticPod
from kubedrill.drill.faults.service_down import ServiceDown
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.run.user_services.watched import WatchedServices

# Faults that stop all pods of their nodes.
_STOPS_NODE = KillNode | StopNode | PauseNode | PowerOff | PowerCut | KernelPanic | StopDocker
# Faults that an operator causes on purpose, to empty a node.
_PLANNED = Drain | Cordon | Taint
# Faults that let the pods run, but drop or delay their packets.
_CUTS_NETWORK = Partition | PacketLoss | DropForward | SlowNetwork
_TUNNEL_DEVICES = {"cilium_vxlan", "cilium_geneve"}
# The rules that delay a headless Service recognize pod traffic by this bridge.
_BRIDGE = "cni0"
# Faults that match packets by node address, and faults that match the pods' own packets.
_NODE_TRAFFIC_FAULTS = (Partition, PacketLoss, SlowNetwork)
_POD_TRAFFIC_FAULTS = (DropForward, SlowService)


def list_stopped_nodes(faults: Iterable[Fault], cluster: Cluster) -> list[str]:
    """Return the nodes that faults may stop, or whose member of etcd they may stop."""
    return _list_nodes(faults, _STOPS_NODE | RemoveStaticPod, cluster)


def list_emptied_nodes(faults: Iterable[Fault], cluster: Cluster) -> list[str]:
    """Return the nodes whose pods faults stop or evict."""
    # A drain with `only` evicts just some pods, so it does not empty its node.
    whole_nodes = [fault for fault in faults if not (isinstance(fault, Drain) and fault.only)]
    return _list_nodes(whole_nodes, _STOPS_NODE | Drain, cluster)


def list_drained_nodes(faults: Iterable[Fault], cluster: Cluster) -> list[str]:
    """Return the nodes from which faults evict all pods."""
    drains = [fault for fault in faults if isinstance(fault, Drain) and not fault.only]
    return _list_nodes(drains, Drain, cluster)


def list_target_nodes(fault: Fault, cluster: Cluster) -> tuple[str, ...]:
    """Return the host names of the nodes that a fault's `subject` names, in the same order."""
    match fault := _unwrap(fault):
        case OnNode() | OnNodes() | PowerOff():
            names = list_affected_nodes(fault)
        case RestoreSnapshot():
            names = list(map(join_names, (fault.survivor, *fault.lost)))
        case LoseQuorum():
            names = list(map(join_names, fault.lost))
        case ManageAddOns():
            names = list(map(join_names, fault.control_planes))
        case _:
            names = []
    prefix = f"{cluster.spec.name}-"
    host_names = {node.name.removeprefix(prefix): node.name for node in cluster.nodes}
    return tuple(host_names.get(name, name) for name in names)


def are_planned(faults: Iterable[Fault]) -> bool:
    return all(isinstance(_unwrap(fault), _PLANNED) for fault in faults)


def aim_at_service(faults: Iterable[Fault]) -> bool:
    return any(isinstance(_unwrap(fault), SlowService | ServiceDown) for fault in faults)


def list_claims(faults: Sequence[Fault], cluster: Cluster) -> set[DrillClaim]:
    """Return what a run that passes with these faults says of production."""
    claims = set()
    unwrapped = [_unwrap(fault) for fault in faults]
    beyond_pods = [fault for fault in unwrapped if not isinstance(fault, _PLANNED)]
    nodes = _list_nodes(beyond_pods, object, cluster)
    if any(node.name in nodes and node.role == "control-plane" for node in cluster.nodes):
        claims.add(DrillClaim.CONTROL_PLANE)
    if any(isinstance(fault, DropForward) for fault in unwrapped):
        claims.add(DrillClaim.POD_NETWORK)
    return claims


def record_hits(fault: Fault, cluster: Cluster, watched: WatchedServices) -> None:
    """Mark the user's Services that a fault has affected."""
    fault = _unwrap(fault)
    nodes = _list_nodes([fault], _STOPS_NODE | _CUTS_NETWORK, cluster)
    if nodes:
        watched.mark_nodes_hit(nodes)
    # With a frozen kubelet, the node's pods keep running, but Kubernetes marks them as not ready.
    if isinstance(fault, FreezeProcess) and fault.program == "kubelet":
        watched.mark_nodes_hit([cluster.node(fault.subject).name])
    if isinstance(fault, SlowService | ServiceDown):
        watched.mark_service_hit(fault.service)
    if isinstance(fault, Drain):
        watched.has_drained = True


def _list_nodes(faults: Iterable[Fault], kinds: UnionType | type, cluster: Cluster) -> list[str]:
    """Return the host names of the nodes at which the faults of these types are aimed.

    Names of nodes that do not exist are skipped here: the fault itself refuses them.
    """
    names: list[str] = []
    for fault in map(_unwrap, faults):
        if isinstance(fault, kinds) and isinstance(fault, OnNode | OnNodes | PowerOff):
            names += list_affected_nodes(fault)
    # A fault may name a node with or without the cluster's prefix.
    prefix = f"{cluster.spec.name}-"
    host_names = [node.name for node in cluster.nodes]
    return [name for name in host_names if name in names or name.removeprefix(prefix) in names]


def _unwrap(fault: Fault) -> Fault:
    """Return the fault inside a `NotUndone`, or else the fault itself."""
    return fault.fault if isinstance(fault, NotUndone) else fault


def explain_bypass(fault: Fault, devices: Collection[str]) -> str:
    """Return why a fault would not affect pod traffic, or '' if it would.

    Args:
        devices: the names of the nodes' network devices.
    """
    plugin = ebpf.detect_plugin(devices)
    if plugin and isinstance(fault, _POD_TRAFFIC_FAULTS):
        return f"{plugin} forwards the packets of pods with eBPF, past the rules of this fault"
    if plugin and isinstance(fault, _NODE_TRAFFIC_FAULTS) and _TUNNEL_DEVICES.isdisjoint(devices):
        return f"{plugin} routes pods with eBPF and without a tunnel, past the rules of this fault"
    delays_headless_service = isinstance(fault, SlowService) and bool(fault.pods)
    if delays_headless_service and _BRIDGE not in devices:
        return (
            f"the network plugin has no bridge {_BRIDGE}, "
            "at which this fault delays a headless Service"
        )
    return ""


def require_effect(fault: Fault, cluster: Cluster) -> None:
    """Raise FaultRefused if the plugin of a cluster would bypass a fault.

    Network faults are netfilter rules. Cilium, and Calico in eBPF mode, forward pod traffic without
    netfilter, so a drill would pass although nothing was broken. With these plugins, pod traffic
    passes netfilter only inside a tunnel between nodes.
    """
    fault = _unwrap(fault)
    is_network_fault = isinstance(fault, (*_NODE_TRAFFIC_FAULTS, *_POD_TRAFFIC_FAULTS))
    # kubedrill's own flannel bypasses no fault, but an eBPF plugin may.
    if cluster.spec.has_flannel or not is_network_fault:
        return
    reason = explain_bypass(fault, ebpf.list_devices(cluster.nodes))
    if reason:
        todo = ["choose a drill that kills, freezes or drains nodes"]
        raise FaultRefused(f"{reason} ({fault.name})", todo=todo)

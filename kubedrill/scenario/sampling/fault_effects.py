"""Tell the probes and the watched Services which nodes and Services a fault has hit."""

from __future__ import annotations

from kubedrill.clusters.cluster import Cluster
from kubedrill.faults.delay import SlowNetwork, SlowService
from kubedrill.faults.model import Fault, NotUndone
from kubedrill.faults.network import DropForward, PacketLoss, Partition
from kubedrill.faults.node.nodes import KillNode, PauseNode, PowerOff, StopDocker, StopNode, nodes_of
from kubedrill.faults.node.processes import FreezeProcess
from kubedrill.faults.node.vms import KernelPanic, PowerCut
from kubedrill.faults.pods import RemoveStaticPod
from kubedrill.faults.service_down import ServiceDown
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.scenario.user_services.watched import Watched

# Faults that stop all pods of their nodes, and those that let them run, but keep packets from them.
_STOPS_NODE = KillNode | StopNode | PauseNode | PowerOff | PowerCut | KernelPanic | StopDocker
_CUTS_NETWORK = Partition | PacketLoss | DropForward | SlowNetwork


def stops_worker(fault: Fault, cluster: Cluster) -> bool:
    """Return whether a fault stops all pods of a worker."""
    fault = _unwrap(fault)
    names = nodes_of(fault) if isinstance(fault, _STOPS_NODE) else ()
    return any(cluster.node(name).role == "worker" for name in names)


def list_without_etcd(fault: Fault, cluster: Cluster) -> list[str]:
    """Return the nodes on which a fault stops etcd, if they have a member."""
    fault = _unwrap(fault)
    if isinstance(fault, _STOPS_NODE) or (isinstance(fault, RemoveStaticPod) and fault.component == "etcd"):
        return [cluster.node(name).name for name in nodes_of(fault)]
    return []


def record(
    fault: Fault,
    window: tuple[float, float],
    cluster: Cluster,
    monitor: Monitor,
    watched: Watched,
) -> None:
    """Tell the monitor and the watched Services what a fault has hit. `window` is endless without an undo."""
    fault = _unwrap(fault)
    if isinstance(fault, _STOPS_NODE):
        for name in nodes_of(fault):
            monitor.was_down(name, *window)
    if isinstance(fault, _STOPS_NODE | _CUTS_NETWORK):
        nodes = [cluster.node(name).name for name in nodes_of(fault)]
        watched.struck(nodes, None if isinstance(fault, _CUTS_NETWORK) else window)
    if isinstance(fault, FreezeProcess) and fault.program == "kubelet":  # its pods count as not ready
        watched.struck([cluster.node(fault.subject).name], None)
    if isinstance(fault, SlowService | ServiceDown):
        watched.slowed(fault.service)


def _unwrap(fault: Fault) -> Fault:
    return fault.fault if isinstance(fault, NotUndone) else fault

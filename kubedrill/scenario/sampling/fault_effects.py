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
_OFF = KillNode | StopNode | PauseNode | PowerOff | PowerCut | KernelPanic | StopDocker
_CUT = Partition | PacketLoss | DropForward | SlowNetwork


def stops_worker(fault: Fault, cluster: Cluster) -> bool:
    """Return whether a fault stops all pods of a worker."""
    done = fault.fault if isinstance(fault, NotUndone) else fault
    names = nodes_of(done) if isinstance(done, _OFF) else ()
    return any(cluster.node(name).role == "worker" for name in names)


def list_without_etcd(fault: Fault, cluster: Cluster) -> list[str]:
    """Return the nodes on which a fault stops etcd, if they have a member."""
    done = fault.fault if isinstance(fault, NotUndone) else fault
    if isinstance(done, _OFF) or (isinstance(done, RemoveStaticPod) and done.component == "etcd"):
        return [cluster.node(name).name for name in nodes_of(done)]
    return []


def record(
    fault: Fault,
    lasted: tuple[float, float],
    cluster: Cluster,
    monitor: Monitor,
    watched: Watched,
) -> None:
    """Record the effect of a fault. `lasted` ends at infinity if the fault was not undone."""
    done = fault.fault if isinstance(fault, NotUndone) else fault
    if isinstance(done, _OFF):
        for name in nodes_of(done):
            monitor.was_down(name, *lasted)
    if isinstance(done, _OFF | _CUT):
        nodes = [cluster.node(name).name for name in nodes_of(done)]
        watched.struck(nodes, None if isinstance(done, _CUT) else lasted)
    if isinstance(done, FreezeProcess) and done.program == "kubelet":  # its pods count as not ready
        watched.struck([cluster.node(done.subject).name], None)
    if isinstance(done, SlowService | ServiceDown):
        watched.slowed(done.service)

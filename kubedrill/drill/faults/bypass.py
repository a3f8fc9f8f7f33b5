"""Refuse a network fault that would have no effect with the cluster's network plugin.

Network faults are netfilter rules. Cilium, and Calico in eBPF mode, forward pod traffic without
netfilter, so a drill would pass although nothing was broken. With these plugins, pod traffic passes
netfilter only inside a tunnel between nodes.
"""

from __future__ import annotations

from collections.abc import Collection

from kubedrill.cluster.kube import ebpf
from kubedrill.cluster.nodes.base import ClusterNodes
from kubedrill.drill.faults.delay import SlowNetwork, SlowService
from kubedrill.drill.faults.errors import FaultRefused
from kubedrill.drill.faults.model import Fault
from kubedrill.drill.faults.network import DropForward, PacketLoss, Partition

_TUNNEL_DEVICES = {"cilium_vxlan", "cilium_geneve"}
# The rules that delay a headless Service recognize pod traffic by this bridge.
_BRIDGE = "cni0"
# Faults that match packets by node address, and faults that match the pods' own packets.
_NODE_TRAFFIC_FAULTS = (Partition, PacketLoss, SlowNetwork)
_POD_TRAFFIC_FAULTS = (DropForward, SlowService)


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


def require_effect(fault: Fault, cluster: ClusterNodes) -> None:
    """Raise FaultRefused if the plugin of a cluster would bypass a fault."""
    if not isinstance(fault, (*_NODE_TRAFFIC_FAULTS, *_POD_TRAFFIC_FAULTS)):
        return
    reason = explain_bypass(fault, ebpf.list_devices(cluster.nodes))
    if reason:
        todo = ["choose a drill that kills, freezes or drains nodes"]
        raise FaultRefused(f"{reason} ({fault.name})", todo=todo)

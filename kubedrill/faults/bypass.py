"""Refuse a fault of the network that the user's network plugin would bypass.

These faults are rules of netfilter. Cilium, and Calico with eBPF, forward the packets of pods
without it. Only a tunnel between nodes passes netfilter then, as packets of the nodes themselves.
"""

from __future__ import annotations

from collections.abc import Collection

from kubedrill.faults.delay import SlowNetwork, SlowService
from kubedrill.faults.errors import FaultRefused
from kubedrill.faults.model import Fault
from kubedrill.faults.network import DropForward, PacketLoss, Partition
from kubedrill.providers.base import KUBERNETES, ClusterNodes

# Each plugin that forwards with eBPF, by a network device that it creates on all nodes.
_WITH_EBPF = {"cilium_host": "Cilium", "bpfin.cali": "Calico"}
_TUNNELS = {"cilium_vxlan", "cilium_geneve"}
# The rules for a headless Service know the packets of pods by this bridge.
_BRIDGE = "cni0"
_BETWEEN_NODES = (Partition, PacketLoss, SlowNetwork)
_OF_PODS = (DropForward, SlowService)


def name_ebpf_plugin(devices: Collection[str]) -> str:
    """Return the plugin that forwards with eBPF, given the nodes' devices; '' if there is none."""
    for device, plugin in _WITH_EBPF.items():
        if device in devices:
            return plugin
    return ""


def list_devices(cluster: ClusterNodes) -> set[str]:
    """Return the names of the network devices of all running nodes."""
    devices: set[str] = set()
    for node in cluster.nodes:
        if node.role in KUBERNETES and node.state() == "running":
            listing = node.run(["ls", "/sys/class/net"], show=False).stdout
            devices.update(listing.split())
    return devices


def find_reason(fault: Fault, devices: Collection[str]) -> str:
    """Return why a fault would miss the packets of pods; '' if it hits them.

    Args:
        devices: the names of the nodes' network devices.
    """
    plugin = name_ebpf_plugin(devices)
    if plugin and isinstance(fault, _OF_PODS):
        return f"{plugin} forwards the packets of pods with eBPF, past the rules of this fault"
    if plugin and isinstance(fault, _BETWEEN_NODES) and _TUNNELS.isdisjoint(devices):
        return f"{plugin} routes pods with eBPF and without a tunnel, past the rules of this fault"
    if isinstance(fault, SlowService) and fault.pods and _BRIDGE not in devices:
        return (
            f"the network plugin has no bridge {_BRIDGE}, "
            "at which this fault delays a headless Service"
        )
    return ""


def require_effect(fault: Fault, cluster: ClusterNodes) -> None:
    """Raise FaultRefused if the plugin of a cluster would bypass a fault."""
    if not isinstance(fault, (*_BETWEEN_NODES, *_OF_PODS)):
        return
    if reason := find_reason(fault, list_devices(cluster)):
        todo = ["choose a drill that kills, freezes or drains nodes"]
        raise FaultRefused(f"{reason} ({fault.name})", todo=todo)

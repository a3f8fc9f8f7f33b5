"""What the nodes of each provider are, and in what they differ.

No other module compares names of providers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

# Names of the providers: Docker for containers, Vagrant for VMs, another cluster for pods.
CONTAINERS, VMS, PODS = "docker", "vagrant", "kubernetes"


@dataclass(frozen=True)
class NodeKind:
    """Nodes of one provider.

    Args:
        plural: what these nodes are.
        publishes_ports: on 127.0.0.1 of this host, which reaches other nodes at their own
            addresses.
        shares_kernel: with this host, and so its clock, processor counters and inotify limits.
        virtual: has memory, a disk and processors of its own, and boots slowly.
        elsewhere: on other hosts, which may take a node away with its disk.
        external_etcd: can run etcd apart from control planes.
        upgrades: to another Kubernetes version.
        sizes: takes `cpus` and `memory`.
        ipv6: can have IPv6 addresses.
    """

    plural: str
    publishes_ports: bool = False
    shares_kernel: bool = False
    virtual: bool = False
    elsewhere: bool = False
    external_etcd: bool = False
    upgrades: bool = False
    checkpoints: bool = False
    sizes: bool = False
    ipv6: bool = False


KINDS: Mapping[str, NodeKind] = {
    CONTAINERS: NodeKind(
        "containers",
        publishes_ports=True,
        shares_kernel=True,
        external_etcd=True,
        upgrades=True,
        checkpoints=True,
        sizes=True,
        ipv6=True,
    ),
    VMS: NodeKind("VMs", virtual=True, upgrades=True, checkpoints=True, sizes=True),
    PODS: NodeKind("pods", elsewhere=True, external_etcd=True),
}


# Name of earlier releases.
Kind = NodeKind

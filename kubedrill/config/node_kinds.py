"""What the nodes of each provider are, and in what they differ.

No other module compares names of providers.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

# Names of the providers: Docker for containers, Vagrant for VMs, another cluster for pods.
CONTAINERS = "docker"
VMS = "vagrant"
PODS = "kubernetes"


@dataclass(frozen=True)
class NodeKind:
    """What the nodes of one provider are, and what they can do.

    Args:
        plural: the word for these nodes in messages.
        publishes_ports: their ports are published on 127.0.0.1 of this host. Other nodes are
            reached at their own addresses.
        shares_kernel: they use this host's kernel, and so its clock, processor counters and
            inotify limits.
        virtual: they have memory, a disk and processors of their own, and boot slowly.
        elsewhere: they run on other hosts, which may take a node away with its disk.
        external_etcd: they can run etcd apart from control planes.
        upgrades: they can be upgraded to another Kubernetes version.
        checkpoints: they can be saved and restored.
        sizes: they take the settings `cpus` and `memory`.
        ipv6: they can have IPv6 addresses.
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

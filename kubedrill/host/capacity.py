"""Check whether a cluster fits on this host."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kubedrill.config.node_settings import SIZES
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import MissingPrerequisite
from kubedrill.host import facts
from kubedrill.system import paths

# Measured: three control planes with stacked etcd use 0.4 to 0.65 GiB each, and a worker without
# pods of a user 78 MiB.
# The other values are allowances that nobody has measured yet.
CONTROL_PLANE_MIB = 700
WORKER_MIB = 100
BALANCER_MIB = 64
ETCD_MIB = 250
HOST_MIB = 300
# With 2000 hollow nodes and as many pods, kube-apiserver uses 861 MiB, some 600 MiB more than
# without them. kwok, etcd and the controller manager grow too.
HOLLOW_MIB = 0.5
# An emulator needs this memory besides that of its VM, most of it for translated code. The disk of
# a VM grows to VM_DISK_MIB.
VM_MIB = 300
VM_DISK_MIB = 1000
# A node's own volume is small, because its images are links into the shared store. A first build
# fills Go's caches.
NODE_DISK_MIB = 300
BUILD_DISK_MIB = 6000
# Allowance for each node: systemd, kubelet, containerd and the pods hold 23 instances (links to
# inotify in /proc/*/fd). To the kernel all nodes belong to root, so they share one limit, by
# default 128 instances.
INOTIFY_PER_NODE = facts.Inotify(32, 8192)
# What `invoke setup` sets at least. A drill may add nodes, so these are twice the 512 instances,
# and exactly the 524288 watches, of the usual advice for many nodes on one host
# (https://kind.sigs.k8s.io/docs/user/known-issues).
INOTIFY = facts.Inotify(1024, 524288)
DOCKER_ROOT = Path("/var/lib/docker")


def needs(spec: ClusterSpec, *, built: bool = False) -> tuple[int, int]:
    """Return the memory and disk that a cluster needs, both in MiB.

    A cluster with several control planes also has a load balancer.
    """
    balancers = int(spec.control_planes > 1)
    build_disk = 0 if built else BUILD_DISK_MIB
    if spec.kind.virtual:
        asked = [
            spec.settings(key).memory or spec.vm.size(key)[0] or SIZES[key.rpartition("-")[0]][0]
            for key in spec.node_keys()
        ]
        asked += [SIZES["load-balancer"][0]] * balancers
        return sum(each + VM_MIB for each in asked) + HOST_MIB, len(
            asked
        ) * VM_DISK_MIB + build_disk
    memory = (
        spec.control_planes * CONTROL_PLANE_MIB
        + spec.workers * WORKER_MIB
        + balancers * BALANCER_MIB
        + HOST_MIB
    )
    memory += len(spec.etcd_keys()) * ETCD_MIB + math.ceil(spec.hollow * HOLLOW_MIB)
    return memory, spec.count_nodes() * NODE_DISK_MIB + build_disk


def inotify_needs(nodes: int) -> facts.Inotify:
    """Return the inotify limits that a number of nodes needs."""
    return facts.Inotify(INOTIFY_PER_NODE.instances * nodes, INOTIFY_PER_NODE.watches * nodes)


def inotify_for_cluster(spec: ClusterSpec) -> facts.Inotify:
    """Return the inotify limits that a cluster needs, with the nodes of an external etcd."""
    return inotify_needs(spec.control_planes + spec.workers + len(spec.etcd_keys()))


def preflight(
    spec: ClusterSpec,
    *,
    built: bool = False,
    beside: ClusterSpec | None = None,
    docker_root: Path = DOCKER_ROOT,
    memory: Callable[[], facts.Memory] = facts.memory,
    free_disk: Callable[[Path], int] = facts.free_disk,
    proc: Path = facts.PROC,
    root: bool | None = None,
) -> None:
    """Raise if this host has no room for a new cluster.

    As root, also raise inotify limits that are too low.

    For other users, the first process of each node raises them
    (images/files/usr/local/sbin/kubedrill-entrypoint).

    Args:
        beside: the cluster as it is running now, if nodes are to be added. Only the difference must
            fit.
    """
    if spec.kind.elsewhere:  # the host cluster's scheduler decides
        return
    need_memory, need_disk = needs(spec, built=built)
    more = ""
    if beside is not None:
        there = needs(beside, built=True)
        need_memory, need_disk, more = need_memory - there[0], need_disk - there[1], " more"
    have_memory, have_disk = memory().available, free_for_cluster(docker_root, free_disk)
    short = []
    if have_memory < need_memory:
        short.append(f"memory: {need_memory} MiB{more} are needed, {have_memory} MiB are available")
    if have_disk < need_disk:
        short.append(f"disk: {need_disk} MiB{more} are needed, {have_disk} MiB are free")
    if short:
        raise MissingPrerequisite(
            f"this machine has no room for {describe(spec)}",
            evidence=short,
            todo=[
                "use fewer nodes",
                "or remove unused clusters: invoke status; invoke down --name NAME",
                *(["or remove unused builds: invoke prune"] if have_disk < need_disk else []),
            ],
        )
    if spec.kind.virtual:  # each VM has its own kernel, and so its own limits
        return
    need = inotify_for_cluster(spec)
    if (facts.is_root() if root is None else root) and lower(facts.inotify_limits(proc=proc), need):
        facts.raise_inotify_limits(facts.Inotify(*map(max, need, INOTIFY)), proc=proc)


def docker_root(info: Mapping[str, Any] | None) -> Path:
    """Return the directory in which Docker keeps its volumes."""
    return Path((info or {}).get("DockerRootDir") or DOCKER_ROOT)


def free_for_cluster(
    docker_root: Path = DOCKER_ROOT, free_disk: Callable[[Path], int] = facts.free_disk
) -> int:
    """Return the free MiB for nodes and builds.

    Nodes are in Docker's directory, builds in the cache. If these are on two disks, the fuller disk
    counts.
    """
    return min(free_disk(docker_root), free_disk(paths.cache()))


def lower(now: facts.Inotify, need: facts.Inotify) -> bool:
    """Return whether one of the current limits is lower than needed."""
    return now.instances < need.instances or now.watches < need.watches


def limits(values: facts.Inotify) -> str:
    """Describe inotify limits in words."""
    return f"{values.instances} instances and {values.watches} watches"


def describe(spec: ClusterSpec) -> str:
    """Describe the size of a cluster in words."""
    further = [f"{len(spec.etcd_keys())} etcd nodes"] if spec.etcd_keys() else []
    further += [f"{spec.hollow} hollow nodes"] if spec.hollow else []
    return " and ".join([f"a cluster of {spec.control_planes}+{spec.workers} nodes", *further])

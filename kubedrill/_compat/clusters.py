"""Released functions on clusters, nodes and the host that kubedrill itself no longer calls."""

from __future__ import annotations

import platform
import shutil
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.container_images import load
from kubedrill.clusters.membership.balancer import record_without
from kubedrill.config.node_kinds import KINDS
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.host.docker import docker_socket
from kubedrill.host.docker.docker_check import is_own_address
from kubedrill.host.go.go_toolchain import Version, offered
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.providers import record
from kubedrill.providers.base import Node, Provider
from kubedrill.providers.record import BALANCER_PORT, FIRST_HOST, FIRST_PORT, HOST, SPEC, change
from kubedrill.providers.record import stored as metadata
from kubedrill.providers.speed import _MAX_SLOWDOWN, _SHELL_LOOP, REFERENCE
from kubedrill.system import shell


def require_no_unfinished_removal(cluster: Cluster) -> None:
    """Raise if the removal of the second control plane was interrupted:
    some nodes know the load balancer no more.
    """
    cluster.require_finished(ignore=["restore", "upgrade", "add-node"])


def first_ports(provider: Provider, name: str) -> Mapping[str, str]:
    """Return the stored strings that say where the API is reached without the load balancer."""
    strings = record_without(record.load(provider, name)).strings()
    return {key: strings[key] for key in (record.PORT, HOST) if key in strings}


def without_ports(known: Mapping[str, str], ports: Mapping[str, str]) -> dict[str, str]:
    """Return the stored strings of a cluster without its load balancer;
    unchanged if `ports` is empty.
    """
    forgotten = (FIRST_PORT, FIRST_HOST, BALANCER_PORT) if ports else ()
    return {**{key: value for key, value in known.items() if key not in forgotten}, **ports}


def install(node: Node, cargo: Bundle, *programs: str) -> None:
    """Do what `Bundle.install` does, under its released name."""
    cargo.install(node, *programs)


# What nodes are, by provider.
NODES_ARE: Mapping[str, str] = {provider: kind.plural for provider, kind in KINDS.items()}


def record_spec(provider: Provider, spec: ClusterSpec) -> None:
    """Replace the spec that is stored with a cluster, and keep everything else."""
    change(provider, spec.name, {**metadata(provider, spec.name), SPEC: spec.to_json()})


WORK = f"a=$(date +%s%N); {_SHELL_LOOP}; b=$(date +%s%N); echo $(((b-a)/1000000))"
# A lower factor is noise of a busy machine.
_WORTH_IT = 2.0


def measure(node: Node) -> float:
    """Return how many times slower than real hardware a node is; 1 if less than twice."""
    # The faster of two runs counts, because a node is busy with other things right after its boot.
    said = [node.run(["sh", "-c", WORK], timeout=300, show=False).stdout.strip() for _ in range(2)]
    if not all(line.isdecimal() for line in said):
        raise KubedrillError(f"the speed of {node.name} cannot be measured", evidence=said)
    return factor(min(map(int, said)) / 1000)


def factor(seconds: float) -> float:
    """Return how many times slower than real hardware a node is that took this many
    seconds for the work.
    """
    times = seconds / REFERENCE
    return 1.0 if times < _WORTH_IT else round(min(times, _MAX_SLOWDOWN), 1)


BEGINS = "ls -d /var/log/pods/kube-system_etcd-*/etcd"
Standing = Literal["starts", "overtaken", "serves"]


def standing(log: str) -> Standing:
    """Return how far a new member of etcd has come.

    Returns:
        'overtaken' if the member has its first snapshot, but has not seen its own registration in
        etcd's log since.
    """
    if '"published local member to cluster through raft"' in log:
        return "serves"
    return "overtaken" if '"applied snapshot"' in log else "starts"


def elsewhere(
    info: Mapping[str, Any],
    gateways: Iterable[str],
    *,
    mine: Callable[[str], bool] = is_own_address,
    host: str | None = None,
) -> str:
    """Return why this process cannot reach ports that Docker publishes on 127.0.0.1.

    Empty if it can.

    Docker's machine has the gateways of Docker's bridges among its own addresses. A container does
    not, even if it was given Docker's socket.

    Args:
        host: the host in DOCKER_HOST; '' for a unix socket. None: find out.
    """
    host = docker_socket.remote_host() if host is None else host
    if host and not mine(host):
        return f"Docker is on {host}, and publishes the API on 127.0.0.1 there"
    # Docker Desktop and similar programs run Docker in a VM, and forward its ports to this machine.
    in_vm = info.get("KernelVersion", platform.release()) != platform.release()
    if in_vm or "Docker Desktop" in str(info.get("OperatingSystem")):
        return ""
    known = list(gateways)
    if not known or any(map(mine, known)):
        return ""
    return (
        "this process is in a container or network of its own, "
        "and Docker publishes the API on 127.0.0.1 outside"
    )


def candidates() -> dict[str, Version]:
    """Return the Go releases that apt can install, by package.

    Empty without apt. Takes about a second.
    """
    if not shutil.which("apt-cache"):
        return {}
    listed = shell.run(
        ["apt-cache", "search", "--names-only", r"^golang-1\.[0-9]+-go$"], check=False, timeout=60
    )
    return offered(
        ["golang-go", *(line.split()[0] for line in listed.stdout.splitlines() if line.strip())]
    )


def __getattr__(name: str) -> str:
    """Return PLATFORM. It is no constant, since it depends on Docker's host."""
    if name == "PLATFORM":
        return load.platform()
    raise AttributeError(name)

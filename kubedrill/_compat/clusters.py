"""Released functions on clusters, nodes and the host."""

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
from kubedrill.providers.speed import _MAX_SLOWDOWN, _SHELL_LOOP, SHELL_LOOP_SECONDS
from kubedrill.system import shell


def require_no_unfinished_removal(cluster: Cluster) -> None:
    """Raise if the removal of the second control plane was interrupted.

    That removal also takes away the load balancer, so some nodes may already bypass it.
    """
    cluster.require_finished(ignore=["restore", "upgrade", "add-node"])


def first_ports(provider: Provider, name: str) -> Mapping[str, str]:
    """Return the stored strings that say where the API is reached without the load balancer."""
    strings = record_without(record.load(provider, name)).strings()
    return {key: strings[key] for key in (record.PORT, HOST) if key in strings}


def without_ports(known: Mapping[str, str], ports: Mapping[str, str]) -> dict[str, str]:
    """Return the stored strings of a cluster without its load balancer.

    Args:
        known: the stored strings.
        ports: from `first_ports`. If it is empty, nothing changes.
    """
    obsolete_keys = (FIRST_PORT, FIRST_HOST, BALANCER_PORT) if ports else ()
    remaining = {key: value for key, value in known.items() if key not in obsolete_keys}
    return {**remaining, **ports}


def install(node: Node, cargo: Bundle, *programs: str) -> None:
    cargo.install(node, *programs)


# The word for each provider's nodes in messages, such as 'VMs'.
NODES_ARE: Mapping[str, str] = {provider: kind.plural for provider, kind in KINDS.items()}


def record_spec(provider: Provider, spec: ClusterSpec) -> None:
    """Replace the spec that is stored with a cluster, and keep everything else."""
    change(provider, spec.name, {**metadata(provider, spec.name), SPEC: spec.to_json()})


# Shell script that runs a CPU benchmark, and prints its duration in milliseconds.
WORK = f"a=$(date +%s%N); {_SHELL_LOOP}; b=$(date +%s%N); echo $(((b-a)/1000000))"
# A smaller slowdown is treated as noise from a busy machine.
_MIN_SLOWDOWN = 2.0


def measure(node: Node) -> float:
    """Return how many times slower than real hardware a node is; 1 if less than twice."""
    # The faster of two runs counts, because a node is busy with other things right after its boot.
    outputs = []
    for _ in range(2):
        result = node.run(["sh", "-c", WORK], timeout=300, show=False)
        outputs.append(result.stdout.strip())
    if not all(output.isdecimal() for output in outputs):
        raise KubedrillError(f"the speed of {node.name} cannot be measured", evidence=outputs)
    milliseconds = min(int(output) for output in outputs)
    return factor(milliseconds / 1000)


def factor(seconds: float) -> float:
    """Return how many times slower than real hardware a node is, from its seconds for WORK."""
    slowdown = seconds / SHELL_LOOP_SECONDS
    return 1.0 if slowdown < _MIN_SLOWDOWN else round(min(slowdown, _MAX_SLOWDOWN), 1)


# A command that succeeds once the container of a node's etcd has a directory for its log.
BEGINS = "ls -d /var/log/pods/kube-system_etcd-*/etcd"
Standing = Literal["starts", "overtaken", "serves"]


def standing(log: str) -> Standing:
    """Return the state of a new etcd member, given its log.

    Returns:
        'serves' once the member has published itself to the cluster; 'overtaken' if it has applied
            its first snapshot but has not seen its own registration since; otherwise 'starts'.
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
        mine: returns whether an address belongs to this machine.
        host: the host in DOCKER_HOST; '' for a unix socket. None: find out.
    """
    host = docker_socket.remote_host() if host is None else host
    if host and not mine(host):
        return f"Docker is on {host}, and publishes the API on 127.0.0.1 there"
    # Docker Desktop and similar programs run Docker in a VM, and forward its ports to this machine.
    in_vm = info.get("KernelVersion", platform.release()) != platform.release()
    if in_vm or "Docker Desktop" in str(info.get("OperatingSystem")):
        return ""
    addresses = list(gateways)
    if not addresses or any(map(mine, addresses)):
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
    search = shell.run(
        ["apt-cache", "search", "--names-only", r"^golang-1\.[0-9]+-go$"], check=False, timeout=60
    )
    packages = [line.split()[0] for line in search.stdout.splitlines() if line.strip()]
    return offered(["golang-go", *packages])


def __getattr__(name: str) -> str:
    """Compute the module attribute PLATFORM on access, since it depends on Docker's host."""
    if name == "PLATFORM":
        return load.platform()
    raise AttributeError(name)

"""Decide on which address of Docker's host a cluster's ports are published,
and lead this machine there.
"""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import urlsplit

from kubedrill.config.node_settings import PortMapping
from kubedrill.config.spec import ClusterSpec
from kubedrill.host.docker import ssh_ports
from kubedrill.host.docker.docker_check import DockerLocation
from kubedrill.providers.record import LOCALHOST, PROXY, SPEC

# Metadata key: host ports that the user wants on the loopback address alone, such as '8080/tcp
# 53/udp'.
LOOPBACK = "loopback-ports"


def of(spec: ClusterSpec) -> list[PortMapping]:
    """Return the ports that the user publishes, also those for nodes that are added later."""
    return [port for settings in spec.nodes.values() for port in settings.ports]


def settings(spec: ClusterSpec, location: DockerLocation) -> dict[str, str]:
    """Return the metadata that keep ports with a listenAddress there."""
    kept = [f"{port.host_port}/{port.protocol}" for port in of(spec) if port.listen_address]
    return {LOOPBACK: " ".join(kept)} if kept and location.publish != LOCALHOST else {}


def locate_cluster(location: DockerLocation, metadata: Mapping[str, str]) -> DockerLocation:
    """Return how a cluster is reached.

    With ssh://, released versions published ports on all addresses.
    """
    host = urlsplit(metadata.get(PROXY, "")).hostname or LOCALHOST
    return (
        DockerLocation(location.why, host, "0.0.0.0")
        if location.ssh and host != LOCALHOST
        else location
    )


def address(location: DockerLocation, metadata: Mapping[str, str], port: int, protocol: str) -> str:
    """Return the address of Docker's host on which a port is published."""
    kept = f"{port}/{protocol}" in metadata.get(LOOPBACK, "").split()
    return LOCALHOST if kept else locate_cluster(location, metadata).publish


def forward(location: DockerLocation, cluster: str, metadata: Mapping[str, str]) -> None:
    """Forward the proxy's port and the user's TCP ports to this machine,
    if Docker is reached by ssh://.
    """
    if locate_cluster(location, metadata).ssh:
        published = of(ClusterSpec.of_metadata(metadata)) if SPEC in metadata else []
        wanted = {
            urlsplit(metadata[PROXY]).port or 0,
            *(port.host_port for port in published if port.protocol == "tcp"),
        }
        ssh_ports.ensure(location.ssh, cluster, wanted)


def told(location: DockerLocation, metadata: Mapping[str, str], spec: ClusterSpec) -> list[str]:
    """Return a line for each published port: where it is open, and for whom."""
    location = locate_cluster(location, metadata)
    lines = []
    for port in of(spec):
        number, on = port.host_port, address(location, metadata, port.host_port, port.protocol)
        if on != LOCALHOST:
            where = f"{location.host}:{number}, open to {_whom(on)}"
        elif location.publish != LOCALHOST or (location.ssh and port.protocol != "tcp"):
            where = f"{LOCALHOST}:{number} of Docker's host, which this machine does not reach"
        else:
            where = f"{location.host}:{number}{', through ssh' if location.ssh else ''}"
        lines.append(f"node port {port.node_port}/{port.protocol} is published at {where}")
    if location.publish != LOCALHOST and PROXY in metadata:
        lines.append(
            "the proxy to the nodes is at "
            f"{location.host}:{urlsplit(metadata[PROXY]).port}, open to "
            f"{_whom(location.publish)}; it has a password, which is sent unencrypted"
        )
    return lines


def _whom(published: str) -> str:
    if published == "0.0.0.0":
        return "everybody who reaches any address of Docker's host (0.0.0.0)"
    return "all containers of Docker's host"

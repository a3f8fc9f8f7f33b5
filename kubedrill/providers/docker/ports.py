"""Choose the address of Docker's host for a cluster's ports, and forward them through ssh."""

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


def published_by(spec: ClusterSpec) -> list[PortMapping]:
    """Return the ports that the user publishes, including those for nodes that are added later."""
    ports: list[PortMapping] = []
    for node_settings in spec.nodes.values():
        ports += node_settings.ports
    return ports


def settings(spec: ClusterSpec, location: DockerLocation) -> dict[str, str]:
    """Return the metadata that keep ports with a listenAddress on the loopback address."""
    loopback_ports = [
        f"{port.host_port}/{port.protocol}" for port in published_by(spec) if port.listen_address
    ]
    if loopback_ports and location.publish != LOCALHOST:
        return {LOOPBACK: " ".join(loopback_ports)}
    return {}


def locate_cluster(location: DockerLocation, metadata: Mapping[str, str]) -> DockerLocation:
    """Return how an existing cluster is reached, which may differ from how a new one would be."""
    proxy_host = urlsplit(metadata.get(PROXY, "")).hostname or LOCALHOST
    if location.ssh and proxy_host != LOCALHOST:
        # With ssh://, earlier releases used no tunnel, and published ports on all addresses.
        return DockerLocation(location.why, proxy_host, "0.0.0.0")
    return location


def address(location: DockerLocation, metadata: Mapping[str, str], port: int, protocol: str) -> str:
    """Return the address of Docker's host on which a port is published."""
    if f"{port}/{protocol}" in metadata.get(LOOPBACK, "").split():
        return LOCALHOST
    return locate_cluster(location, metadata).publish


def forward(location: DockerLocation, cluster: str, metadata: Mapping[str, str]) -> None:
    """If Docker is reached by ssh://, forward the proxy's port and the user's TCP ports here."""
    if not locate_cluster(location, metadata).ssh:
        return
    published = published_by(ClusterSpec.of_metadata(metadata)) if SPEC in metadata else []
    tcp_ports = {port.host_port for port in published if port.protocol == "tcp"}
    proxy_port = urlsplit(metadata[PROXY]).port or 0
    ssh_ports.ensure(location.ssh, cluster, {proxy_port, *tcp_ports})


def describe(location: DockerLocation, metadata: Mapping[str, str], spec: ClusterSpec) -> list[str]:
    """Return a line for each published port: where it is open, and for whom."""
    location = locate_cluster(location, metadata)
    lines = []
    for port in published_by(spec):
        endpoint = _describe_endpoint(location, metadata, port)
        lines.append(f"node port {port.node_port}/{port.protocol} is published at {endpoint}")
    if location.publish != LOCALHOST and PROXY in metadata:
        proxy_port = urlsplit(metadata[PROXY]).port
        lines.append(
            f"the proxy to the nodes is at {location.host}:{proxy_port}, open to "
            f"{_describe_audience(location.publish)}; it has a password, which is sent unencrypted"
        )
    return lines


def _describe_endpoint(
    location: DockerLocation, metadata: Mapping[str, str], port: PortMapping
) -> str:
    number = port.host_port
    listen_address = address(location, metadata, number, port.protocol)
    if listen_address != LOCALHOST:
        return f"{location.host}:{number}, open to {_describe_audience(listen_address)}"
    # ssh forwards only TCP.
    if location.publish != LOCALHOST or (location.ssh and port.protocol != "tcp"):
        return f"{LOCALHOST}:{number} of Docker's host, which this machine does not reach"
    if location.ssh:
        return f"{location.host}:{number}, through ssh"
    return f"{location.host}:{number}"


def _describe_audience(listen_address: str) -> str:
    if listen_address == "0.0.0.0":
        return "everybody who reaches any address of Docker's host (0.0.0.0)"
    return "all containers of Docker's host"

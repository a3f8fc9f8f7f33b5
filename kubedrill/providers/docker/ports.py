"""Decide on which address of Docker's host a cluster's ports are published."""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import urlsplit

from kubedrill.config.node_settings import PortMapping
from kubedrill.config.spec import ClusterSpec
from kubedrill.host.docker import engine, ssh_ports
from kubedrill.host.docker.docker_check import DockerLocation
from kubedrill.providers.record import LOCALHOST, PROXY, SPEC

# Metadata key for the host ports that must listen only on the loopback address. Example value:
# '8080/tcp 53/udp'.
LOOPBACK_PORTS = "loopback-ports"
_ALL_ADDRESSES = "0.0.0.0"


def list_published_ports(spec: ClusterSpec) -> list[PortMapping]:
    """Return the ports that the user publishes, including those for nodes that are added later."""
    ports: list[PortMapping] = []
    for node_settings in spec.nodes.values():
        ports += node_settings.ports
    return ports


def build_metadata(spec: ClusterSpec, location: DockerLocation) -> dict[str, str]:
    """Return the metadata that record which ports of a new cluster must stay on loopback.

    These are the ports for which the user has set a listenAddress. No record is needed if Docker
    publishes all ports on the loopback address anyway.
    """
    loopback_ports = [
        f"{port.host_port}/{port.protocol}"
        for port in list_published_ports(spec)
        if port.listen_address
    ]
    if loopback_ports and location.publish != LOCALHOST:
        return {LOOPBACK_PORTS: " ".join(loopback_ports)}
    return {}


def locate_cluster(location: DockerLocation, metadata: Mapping[str, str]) -> DockerLocation:
    """Return how an existing cluster is reached, which may differ from how a new one would be."""
    proxy_host = urlsplit(metadata.get(PROXY, "")).hostname or LOCALHOST
    if location.uses_ssh_tunnel and proxy_host != LOCALHOST:
        # An earlier release created this cluster. It used no ssh tunnel, and published ports on all
        # addresses.
        return DockerLocation(why=location.why, host=proxy_host, publish=_ALL_ADDRESSES)
    return location


def choose_listen_address(
    location: DockerLocation, metadata: Mapping[str, str], port: int, protocol: str
) -> str:
    """Return the address of Docker's host on which a port is published."""
    if f"{port}/{protocol}" in metadata.get(LOOPBACK_PORTS, "").split():
        return LOCALHOST
    return locate_cluster(location, metadata).publish


def forward(location: DockerLocation, cluster: str, metadata: Mapping[str, str]) -> None:
    """Forward the proxy's port and the user's TCP ports to this machine, if Docker uses ssh://."""
    if not locate_cluster(location, metadata).uses_ssh_tunnel:
        return
    published: list[PortMapping] = []
    if SPEC in metadata:
        published = list_published_ports(ClusterSpec.from_metadata(metadata))
    tcp_ports = {port.host_port for port in published if port.protocol == "tcp"}
    proxy_port = urlsplit(metadata[PROXY]).port or 0
    ssh_ports.ensure_tunnel(location.ssh, cluster, {proxy_port, *tcp_ports})


def describe(location: DockerLocation, metadata: Mapping[str, str], spec: ClusterSpec) -> list[str]:
    """Return a line for each published port that tells the user its address and who can connect."""
    location = locate_cluster(location, metadata)
    lines = []
    for port in list_published_ports(spec):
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
    listen_address = choose_listen_address(location, metadata, number, port.protocol)
    if listen_address != LOCALHOST:
        return f"{location.host}:{number}, open to {_describe_audience(listen_address)}"
    # The port is on the loopback address of Docker's host. This machine reaches it only if Docker
    # is local, or through the ssh tunnel, which forwards only TCP.
    is_outside_tunnel = location.uses_ssh_tunnel and port.protocol != "tcp"
    if location.publish != LOCALHOST or is_outside_tunnel:
        return f"{LOCALHOST}:{number} of {engine.name()}'s host, which this machine does not reach"
    if location.uses_ssh_tunnel:
        return f"{location.host}:{number}, through ssh"
    return f"{location.host}:{number}"


def _describe_audience(listen_address: str) -> str:
    if listen_address == _ALL_ADDRESSES:
        return f"everybody who reaches any address of {engine.name()}'s host (0.0.0.0)"
    return f"all containers of {engine.name()}'s host"

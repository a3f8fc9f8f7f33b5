"""Decide where a cluster's ports are published on Docker's host, and how they are reached."""

from collections.abc import Mapping
from urllib.parse import urlsplit

from kubedrill.cluster.config.node_settings import PortMapping
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host import facts
from kubedrill.cluster.host.docker import engine, ssh_ports
from kubedrill.cluster.host.docker.docker_check import DockerLocation
from kubedrill.cluster.nodes import tls_proxy
from kubedrill.cluster.nodes.record import LOCALHOST, PROXY, SPEC
from kubedrill.cluster.nodes.tls_proxy import TLS_PROXY

# Metadata key for the host ports that must listen only on the loopback address. Example value:
# '8080/tcp 53/udp'.
LOOPBACK_PORTS = "loopback-ports"
# Metadata key for the host ports that the user has opened on all addresses, in the same form.
OPEN_PORTS = "open-ports"
_ALL_ADDRESSES = "0.0.0.0"


def list_published_ports(spec: ClusterSpec) -> list[PortMapping]:
    """Return the ports that the user publishes, including those for nodes that are added later."""
    ports: list[PortMapping] = []
    for node_settings in spec.nodes.values():
        ports += node_settings.ports
    return ports


def build_metadata(spec: ClusterSpec, location: DockerLocation) -> dict[str, str]:
    """Return the metadata that record how a new cluster on a remote Docker is reached."""
    if location.needs_tls:
        metadata = tls_proxy.build_metadata(location.host, facts.free_port())
        metadata[OPEN_PORTS] = _list_ports_on(_ALL_ADDRESSES, spec)
    else:
        metadata = {PROXY: tls_proxy.build_url(location.host)}
        if location.publish != LOCALHOST:
            metadata[LOOPBACK_PORTS] = _list_ports_on(LOCALHOST, spec)
    return {key: value for key, value in metadata.items() if value}


def _list_ports_on(address: str, spec: ClusterSpec) -> str:
    chosen = [port for port in list_published_ports(spec) if port.listen_address == address]
    return " ".join(f"{port.host_port}/{port.protocol}" for port in chosen)


def locate_cluster(location: DockerLocation, metadata: Mapping[str, str]) -> DockerLocation:
    """Return how an existing cluster is reached, which may differ from how a new one would be."""
    if TLS_PROXY in metadata:
        host = urlsplit(metadata[TLS_PROXY]).hostname or ""
        return DockerLocation(why=location.why, host=host, publish=_ALL_ADDRESSES)
    proxy_host = _read_proxy_host(metadata)
    if location.uses_ssh_tunnel and proxy_host != LOCALHOST:
        # An earlier release created this cluster. It used no tunnel, and published ports on all
        # addresses.
        return DockerLocation(why=location.why, host=proxy_host, publish=_ALL_ADDRESSES)
    return location


def _read_proxy_host(metadata: Mapping[str, str]) -> str:
    return urlsplit(metadata.get(PROXY, "")).hostname or LOCALHOST


def choose_listen_address(
    location: DockerLocation, metadata: Mapping[str, str], port: int, protocol: str
) -> str:
    """Return the address of Docker's host on which a port is published."""
    name = f"{port}/{protocol}"
    if name in metadata.get(OPEN_PORTS, "").split():
        return _ALL_ADDRESSES
    if name in metadata.get(LOOPBACK_PORTS, "").split() or _read_proxy_host(metadata) == LOCALHOST:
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
    if TLS_PROXY in metadata:
        lines.append(f"the proxy to the nodes is at {metadata[TLS_PROXY]}, and needs its key")
    elif location.publish != LOCALHOST and PROXY in metadata:
        proxy_port = urlsplit(metadata[PROXY]).port
        advice = "; create the cluster again to get TLS" if location.needs_tls else ""
        lines.append(
            f"the proxy to the nodes is at {location.host}:{proxy_port}, open to "
            f"{_describe_audience(location.publish)}; "
            f"it has a password, which is sent unencrypted{advice}"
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
        place = f"{LOCALHOST}:{number} of {engine.name()}'s host, which this machine does not reach"
        may_be_opened = TLS_PROXY in metadata and not port.listen_address
        return f"{place}; listenAddress: 0.0.0.0 opens it to everybody" if may_be_opened else place
    if location.uses_ssh_tunnel:
        return f"{location.host}:{number}, through ssh"
    return f"{location.host}:{number}"


def _describe_audience(listen_address: str) -> str:
    if listen_address == _ALL_ADDRESSES:
        return f"everybody who reaches any address of {engine.name()}'s host (0.0.0.0)"
    return f"all containers of {engine.name()}'s host"

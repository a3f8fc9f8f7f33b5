"""Run an HTTP proxy in a cluster's network, for a host that cannot reach that network directly.

The proxy is one extra container with a published port. Its program is images/components/entrance.
If that port is open to a network, it has TLS, and only those who may use Docker can read the key.
"""

from collections.abc import Mapping
from functools import partial
from ipaddress import IPv4Network
from urllib.parse import urlsplit

from kubedrill.cluster.host.docker import engine
from kubedrill.cluster.host.docker.docker_check import DockerLocation
from kubedrill.cluster.nodes import tls_proxy, way
from kubedrill.cluster.nodes.docker import labels as docker_labels
from kubedrill.cluster.nodes.docker import refusals
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.record import PROXY
from kubedrill.system import dry_run
from kubedrill.system.errors import KubedrillError

# The proxy's container is not a node, so it does not carry the label of nodes.
LABEL = docker_labels.PROXY_OF
_PROGRAM = "entrance"
# Last octet of the proxy's address. The gateway is .1, the load balancer .2; nodes begin at .11.
_ADDRESS_LAST_OCTET = 3


def ensure(
    docker: Docker,
    cluster: str,
    subnet: str,
    metadata: Mapping[str, str],
    image: str,
    location: DockerLocation,
) -> None:
    """Start a cluster's proxy. If it must be created first, wait until this host reaches it.

    Args:
        image: the node image, which contains the proxy program.

    Raises:
        KubedrillError: this host does not reach the port.
    """
    proxy_exists = reopen(docker, cluster, metadata)
    if proxy_exists:
        return
    _create_and_start(docker, cluster, subnet, metadata, image, location)
    reopen(docker, cluster, metadata)
    published = urlsplit(metadata.get(tls_proxy.TLS_PROXY, metadata[PROXY]))
    unreachable = KubedrillError(
        f"your machine does not reach a port that {engine.name()} publishes",
        evidence=[location.why],
        todo=[f"let your machine reach port {published.port} of {published.hostname}"],
    )
    way.require_open(published.geturl(), unreachable)


def _create_and_start(
    docker: Docker,
    cluster: str,
    subnet: str,
    metadata: Mapping[str, str],
    image: str,
    location: DockerLocation,
) -> None:
    """Create the proxy's container, and start it."""
    name = f"{cluster}-{_PROGRAM}"
    proxy_url = urlsplit(metadata[PROXY])
    command = [_PROGRAM, subnet]
    port = tls_proxy.PLAIN_PORT
    host_port = proxy_url.port
    tunnel = tls_proxy.find_tunnel(cluster, metadata)
    if tunnel:
        command = tls_proxy.wrap_command(command)
        port = tls_proxy.TLS_PORT
        host_port = tunnel.port
    docker.create_container(
        name,
        image,
        host={
            "port_bindings": {f"{port}/tcp": (location.publish, host_port)},
            "restart_policy": {"Name": "unless-stopped"},
        },
        network=docker_labels.network(cluster),
        address=str(IPv4Network(subnet)[_ADDRESS_LAST_OCTET]),
        labels={LABEL: cluster},
        environment={"ENTRANCE_LOGIN": f"{proxy_url.username}:{proxy_url.password}"},
        entrypoint=command,
        ports=[(port, "tcp")],
    )
    try:
        docker.act("start", name)
    except KubedrillError:
        # Remove the container, or the next call would mistake it for a working proxy.
        docker.remove_container(name)
        raise


def reopen(docker: Docker, cluster: str, metadata: Mapping[str, str]) -> bool:
    """Start a stopped proxy and its TLS tunnel again. Return whether the proxy exists."""
    containers = docker.containers(f"{LABEL}={cluster}")
    if not containers:
        return False
    container_id = containers[0]["Id"]
    if containers[0]["State"] != "running":
        _start(docker, cluster, container_id)
    tunnel = tls_proxy.find_tunnel(cluster, metadata)
    if tunnel:
        run_in_proxy = partial(docker.execute, container_id)
        tunnel.ensure(container_id, lambda: tls_proxy.read_key(cluster, run_in_proxy))
    return True


def _start(docker: Docker, cluster: str, container_id: str) -> None:
    dry_run.stop_before_change(details=[f"first it would start the proxy of {cluster}"])
    try:
        docker.act("start", container_id)
    except KubedrillError as error:
        network = docker_labels.read(docker, cluster)
        address = str(IPv4Network(network.subnet)[_ADDRESS_LAST_OCTET]) if network else ""
        headline = f"the proxy of {cluster} could not be started"
        raise refusals.explain(docker, cluster, address, headline, error) from error


def remove(docker: Docker, cluster: str) -> None:
    """Remove the proxy of a cluster. A missing proxy is no error."""
    for container in docker.containers(f"{LABEL}={cluster}"):
        docker.remove_container(container["Id"])

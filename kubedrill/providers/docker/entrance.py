"""Run an HTTP proxy in a cluster's network, for a host that cannot reach that network directly.

The proxy is one extra container with a published port. Its program is images/components/entrance.
"""

from __future__ import annotations

import secrets
from ipaddress import IPv4Network
from urllib.parse import SplitResult, urlsplit

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError
from kubedrill.host import facts
from kubedrill.host.docker import engine
from kubedrill.host.docker.docker_check import DockerLocation
from kubedrill.providers import way
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker import refusals
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import dry_run

# The proxy's container is not a node, so it does not carry the label of nodes.
LABEL = docker_labels.ENTRANCE
_PROGRAM = "entrance"
_PORT = 3128
# Last octet of the proxy's address. The gateway is .1, the load balancer .2; nodes begin at .11.
_ADDRESS_LAST_OCTET = 3


@old_parameters(place="location")
def generate_url(location: DockerLocation) -> str:
    """Return the URL for a new proxy, with a free port.

    The URL includes a random password, because other machines may be able to reach the port.
    """
    return f"http://lab:{secrets.token_hex(16)}@{location.host}:{facts.free_port()}"


@old_parameters(engine="docker", place="location")
def ensure(
    docker: Docker, cluster: str, subnet: str, proxy: str, image: str, location: DockerLocation
) -> None:
    """Start a cluster's proxy. If it must be created first, wait until this host reaches it.

    Args:
        proxy: the proxy's URL, as `generate_url` returned it.
        image: the node image, which contains the proxy program.

    Raises:
        KubedrillError: this host does not reach the port.
    """
    proxy_exists = restart_if_stopped(docker, cluster)
    if proxy_exists:
        return
    proxy_url = urlsplit(proxy)
    _create_and_start(docker, cluster, subnet, proxy_url, image, location)
    unreachable = KubedrillError(
        f"your machine does not reach a port that {engine.name()} publishes",
        evidence=[location.why],
        todo=[f"let your machine reach port {proxy_url.port} of {proxy_url.hostname}"],
    )
    way.require_open(proxy, unreachable)


def _create_and_start(
    docker: Docker,
    cluster: str,
    subnet: str,
    proxy_url: SplitResult,
    image: str,
    location: DockerLocation,
) -> None:
    """Create the proxy's container, and start it."""
    name = f"{cluster}-{_PROGRAM}"
    docker.create_container(
        name,
        image,
        host={
            "port_bindings": {f"{_PORT}/tcp": (location.publish, proxy_url.port)},
            "restart_policy": {"Name": "unless-stopped"},
        },
        network=docker_labels.network(cluster),
        address=str(IPv4Network(subnet)[_ADDRESS_LAST_OCTET]),
        labels={LABEL: cluster},
        environment={"ENTRANCE_LOGIN": f"{proxy_url.username}:{proxy_url.password}"},
        entrypoint=[_PROGRAM, subnet],
        ports=[(_PORT, "tcp")],
    )
    try:
        docker.act("start", name)
    except KubedrillError:
        # Remove the container, or the next call would mistake it for a working proxy.
        docker.remove_container(name)
        raise


@old_parameters(engine="docker")
def restart_if_stopped(docker: Docker, cluster: str) -> bool:
    """Start the proxy of a cluster again if it is stopped. Return whether the proxy exists."""
    containers = docker.containers(f"{LABEL}={cluster}")
    for container in containers:
        if container["State"] == "running":
            continue
        dry_run.stop_before_change(details=[f"first it would start the proxy of {cluster}"])
        try:
            docker.act("start", container["Id"])
        except KubedrillError as error:
            network = docker_labels.read(docker, cluster)
            address = str(IPv4Network(network.subnet)[_ADDRESS_LAST_OCTET]) if network else ""
            headline = f"the proxy of {cluster} could not be started"
            raise refusals.explain(docker, cluster, address, headline, error) from error
    return bool(containers)


@old_parameters(engine="docker")
def remove(docker: Docker, cluster: str) -> None:
    """Remove the proxy of a cluster. A missing proxy is no error."""
    for container in docker.containers(f"{LABEL}={cluster}"):
        docker.remove_container(container["Id"])


# Aliases for code that was written against earlier releases.
reopen = restart_if_stopped
url = generate_url

"""Run an HTTP proxy in a cluster's network, for a host that cannot reach that network directly.

The proxy is a container with the program `entrance` (images/components/entrance). Clusters in pods
use the same program.
"""

from __future__ import annotations

import secrets
from ipaddress import IPv4Network
from urllib.parse import urlsplit

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError
from kubedrill.host import facts
from kubedrill.host.docker.docker_check import DockerLocation
from kubedrill.providers import way
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker import refusals
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import dry_run

# Label of the container: the cluster's name. It is not a node, and so lacks the label of nodes.
LABEL = docker_labels.ENTRANCE
_PROGRAM = "entrance"
_PORT = 3128
# Last part of the proxy's address. The gateway is 1, the load balancer 2, and nodes begin at 11.
_HOST_NUMBER = 3


@old_parameters(place="location")
def url(location: DockerLocation) -> str:
    """Return the URL for a new proxy, with a free port.

    The URL has a password, because others may reach the port, too.
    """
    return f"http://lab:{secrets.token_hex(16)}@{location.host}:{facts.free_port()}"


@old_parameters(engine="docker", place="location")
def ensure(
    docker: Docker, cluster: str, subnet: str, proxy: str, image: str, location: DockerLocation
) -> None:
    """Start the proxy of a cluster unless it exists, and wait until this host reaches it.

    Args:
        proxy: the result of `url`.
        image: the node image, which has the program.

    Raises:
        KubedrillError: this host does not reach the port.
    """
    if reopen(docker, cluster):
        return
    proxy_url = urlsplit(proxy)
    name = f"{cluster}-{_PROGRAM}"
    docker.create_container(
        name,
        image,
        host={
            "port_bindings": {f"{_PORT}/tcp": (location.publish, proxy_url.port)},
            "restart_policy": {"Name": "unless-stopped"},
        },
        network=docker_labels.network(cluster),
        address=str(IPv4Network(subnet)[_HOST_NUMBER]),
        labels={LABEL: cluster},
        environment={"ENTRANCE_LOGIN": f"{proxy_url.username}:{proxy_url.password}"},
        entrypoint=[_PROGRAM, subnet],
        ports=[(_PORT, "tcp")],
    )
    try:
        docker.act("start", name)
    except KubedrillError:
        # A container that never started would pass for the proxy next time.
        docker.remove_container(name)
        raise
    unreachable = KubedrillError(
        "your machine does not reach a port that Docker publishes",
        evidence=[location.why],
        todo=[f"let your machine reach port {proxy_url.port} of {proxy_url.hostname}"],
    )
    way.require_open(proxy, unreachable)


@old_parameters(engine="docker")
def reopen(docker: Docker, cluster: str) -> bool:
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
            address = str(IPv4Network(network.subnet)[_HOST_NUMBER]) if network else ""
            headline = f"the proxy of {cluster} could not be started"
            raise refusals.explain(docker, cluster, address, headline, error) from error
    return bool(containers)


@old_parameters(engine="docker")
def remove(docker: Docker, cluster: str) -> None:
    """Remove the proxy of a cluster. A missing proxy is no error."""
    for container in docker.containers(f"{LABEL}={cluster}"):
        docker.remove_container(container["Id"])

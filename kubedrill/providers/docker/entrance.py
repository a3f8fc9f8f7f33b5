"""Open a cluster's network to a host that does not reach it: a container with an HTTP proxy.

Labs in pods have the same program, images/components/entrance.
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
# The entrance's number in the cluster's subnet. The gateway is 1, the load balancer 2, and nodes
# begin at 11.
_NUMBER = 3


@old_parameters(place="location")
def url(location: DockerLocation) -> str:
    """Return the URL of a new entrance.

    It has a password, because others may reach its port, too.
    """
    return f"http://lab:{secrets.token_hex(16)}@{location.host}:{facts.free_port()}"


@old_parameters(engine="docker", place="location")
def ensure(
    docker: Docker, cluster: str, subnet: str, proxy: str, image: str, location: DockerLocation
) -> None:
    """Start the entrance of a cluster unless there is one, and wait until this host reaches it.

    Args:
        proxy: the result of `url`.
        image: the node image, which has the program.

    Raises:
        KubedrillError: this host does not reach the port.
    """
    if reopen(docker, cluster):
        return
    asked, name = urlsplit(proxy), f"{cluster}-{_PROGRAM}"
    docker.create_container(
        name,
        image,
        host={
            "port_bindings": {f"{_PORT}/tcp": (location.publish, asked.port)},
            "restart_policy": {"Name": "unless-stopped"},
        },
        network=docker_labels.network(cluster),
        address=str(IPv4Network(subnet)[_NUMBER]),
        labels={LABEL: cluster},
        environment={"ENTRANCE_LOGIN": f"{asked.username}:{asked.password}"},
        entrypoint=[_PROGRAM, subnet],
        ports=[(_PORT, "tcp")],
    )
    try:
        docker.act("start", name)
    except KubedrillError:
        # A container that never started would pass for the entrance next time.
        docker.remove_container(name)
        raise
    forward = f"let your machine reach port {asked.port} of {asked.hostname}"
    way.require_open(
        proxy,
        KubedrillError(
            "your machine does not reach a port that Docker publishes",
            evidence=[location.why],
            todo=[forward],
        ),
    )


@old_parameters(engine="docker")
def reopen(docker: Docker, cluster: str) -> bool:
    """Start the entrance of a cluster again if somebody has stopped it.

    Return whether there is one.
    """
    there = docker.containers(f"{LABEL}={cluster}")
    for container in there:
        if container["State"] != "running":
            dry_run.stop_before_change(details=[f"first it would start the proxy of {cluster}"])
            try:
                docker.act("start", container["Id"])
            except KubedrillError as error:
                network = docker_labels.read(docker, cluster)
                address = str(IPv4Network(network.subnet)[_NUMBER]) if network else ""
                what = f"the proxy of {cluster} could not be started"
                raise refusals.explained(docker, cluster, address, what, error) from error
    return bool(there)


@old_parameters(engine="docker")
def remove(docker: Docker, cluster: str) -> None:
    """Remove the entrance of a cluster. A missing one is no error."""
    for container in docker.containers(f"{LABEL}={cluster}"):
        docker.remove_container(container["Id"])

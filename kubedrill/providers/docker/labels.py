"""Store a cluster's metadata as labels of its network and volumes.

Labels cannot be changed. Each change creates a new, empty volume that carries all metadata as
labels. The volume with the highest number counts, so an interrupted change has either happened or
not.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kubedrill._renamed import old_parameters
from kubedrill.errors import NotFound
from kubedrill.providers.base import NetworkSpec
from kubedrill.providers.docker.docker_client import Docker

# Label with the number of a change.
CHANGE = "kubedrill.change"


CLUSTER = "kubedrill.cluster"
ROLE = "kubedrill.role"
ADDRESS = "kubedrill.address"
# Label of a node that has an IPv6 address, too: that address.
ADDRESS6 = "kubedrill.address6"
META = "kubedrill.meta."
# Label with the name of the checkpoint that a volume or image belongs to.
CHECKPOINT = "kubedrill.checkpoint"
# Label with the host name of the lost node whose disk a volume was.
LOST = "kubedrill.lost"
# Label of the volume with the layers of a cluster's loaded images.
IMAGES = "kubedrill.images"
# Label of a helper container, which works on a cluster's disks for a moment and is not a node: the
# cluster's name.
HELPS = "kubedrill.helps"
# Label of the container with a cluster's proxy: the cluster's name.
ENTRANCE = "kubedrill.entrance"


@old_parameters(engine="docker")
def read(docker: Docker, cluster: str) -> NetworkSpec | None:
    """Return a cluster's network with its metadata, or None if the network is missing."""
    for found in docker.networks(f"{CLUSTER}={cluster}"):
        changes = _changes(docker, cluster)
        labels = changes[max(changes)] if changes else found["Labels"]
        metadata = {
            key.removeprefix(META): value for key, value in labels.items() if key.startswith(META)
        }
        # Docker lists the subnets of a network with IPv6 in any order.
        return NetworkSpec(
            next(
                config["Subnet"]
                for config in found["IPAM"]["Config"]
                if ":" not in config["Subnet"]
            ),
            metadata,
        )
    return None


@old_parameters(engine="docker")
def change(docker: Docker, cluster: str, metadata: Mapping[str, str]) -> None:
    """Replace all metadata of a cluster."""
    there = read(docker, cluster)
    if there is None:
        raise NotFound(f"there is no cluster '{cluster}'", todo=["see: invoke status"])
    if dict(there.metadata) == dict(metadata):
        return
    changes = _changes(docker, cluster)
    number = max(changes, default=0) + 1
    labels = {META + key: value for key, value in metadata.items()}
    docker.create_volume(_name(cluster, number), {CLUSTER: cluster, CHANGE: str(number), **labels})
    for older in changes:
        docker.remove_volume(_name(cluster, older))


def _changes(docker: Docker, cluster: str) -> dict[int, Mapping[str, str]]:
    volumes = docker.volumes(f"{CLUSTER}={cluster}")
    return {
        int(volume["Labels"][CHANGE]): volume["Labels"]
        for volume in volumes
        if CHANGE in (volume["Labels"] or {})
    }


def _name(cluster: str, number: int) -> str:
    # The names of nodes have no dots, so this volume cannot be mistaken for the disk of a node.
    return f"kubedrill-{cluster}.change-{number}"


def is_node(container: Mapping[str, Any]) -> bool:
    """Return whether a container with a cluster's label has a node's disk.

    The user's container has that label too, if its image was committed from a node.
    """
    if "Mounts" not in container:
        return True
    names = [
        mount.get("Name") or ""
        for mount in container["Mounts"] or ()
        if mount["Destination"] == "/var"
    ]
    return any(name.startswith("kubedrill-") for name in names)


def nodes(docker: Docker, cluster: str) -> dict[str, Mapping[str, Any]]:
    """Return the containers that are a cluster's nodes, by name."""
    return {
        container["Names"][0].lstrip("/"): container
        for container in docker.containers(f"{CLUSTER}={cluster}")
        if is_node(container)
    }


def network(cluster: str) -> str:
    """Return the name of a cluster's network."""
    return f"kubedrill-{cluster}"


def disk(node: str) -> str:
    """Return the name of the volume that is a node's /var."""
    return f"kubedrill-{node}-var"


def loaded_images(cluster: str) -> str:
    """Return the name of the volume that all nodes of a cluster share."""
    return f"kubedrill-{cluster}.images"


def disks(docker: Docker, cluster: str) -> list[str]:
    """Return the volumes that are disks of a cluster's nodes, including missing nodes."""
    others = {CHECKPOINT, CHANGE, LOST, IMAGES}
    volumes = docker.volumes(f"{CLUSTER}={cluster}")
    return [volume["Name"] for volume in volumes if others.isdisjoint(volume["Labels"] or {})]

"""The user's own containers in a cluster's network, or with one of its volumes.

kubedrill never removes them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.docker.labels import CLUSTER, ENTRANCE, HELPS


def holder(docker: Docker, cluster: str, address: str) -> str:
    """Return the name of the user's container that has an address in a cluster's network;
    '' if none has.
    """
    network = docker_labels.network(cluster)
    found = _of(docker, cluster).items()
    return next(
        (
            name
            for name, guest in found
            if _networks(guest).get(network, {}).get("IPAddress") == address
        ),
        "",
    )


def users_of(docker: Docker, cluster: str, volume: str) -> list[str]:
    """Return the names of the user's containers that mount a volume, running or not."""
    found = _of(docker, cluster).items()
    return [
        name
        for name, guest in found
        if volume in [mount.get("Name") for mount in guest.get("Mounts") or ()]
    ]


def disconnect(docker: Docker, cluster: str) -> list[str]:
    """Take the user's containers out of a cluster's network, so that it can be removed.

    Return what was removed.
    """
    network, removed = docker_labels.network(cluster), []
    for name, container in _of(docker, cluster).items():
        if network in (networks := _networks(container)):
            docker.act("disconnect_container_from_network", name, net_id=network, force=True)
            alone = (
                f", without a network: docker network connect bridge {name}"
                if len(networks) == 1
                else ""
            )
            removed.append(
                f"the connection of your container {name} to {network}; the container stays{alone}"
            )
    return removed


def _of(docker: Docker, cluster: str) -> dict[str, Mapping[str, Any]]:
    """Return all containers that are no part of a cluster, by name."""

    def is_own(container: Mapping[str, Any]) -> bool:
        labels = container.get("Labels") or {}
        is_node = labels.get(CLUSTER) == cluster and docker_labels.is_node(container)
        return is_node or BUILDER in labels or cluster in (labels.get(ENTRANCE), labels.get(HELPS))

    found = [
        container
        for container in docker.containers()
        if container["Names"] and not is_own(container)
    ]
    # A container that another one links to also has names such as /other/alias.
    return {
        min(guest["Names"], key=lambda name: name.count("/")).lstrip("/"): guest for guest in found
    }


def _networks(container: Mapping[str, Any]) -> Mapping[str, Mapping[str, Any]]:
    return (container.get("NetworkSettings") or {}).get("Networks") or {}

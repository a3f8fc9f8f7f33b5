"""Find the disks of containers that were removed outside kubedrill.

`docker system prune` removes containers that are not running, and leaves their volumes. The volume
at /var holds a node's data, including those of etcd.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.docker.labels import CLUSTER, HELPS, LOST, disk
from kubedrill.providers.metadata import JOINED

# Path in the volume, which is a node's /var.
_JOINED = JOINED.removeprefix("/var/")

Copy = Callable[[str, str, Mapping[str, str]], int]


class DockerDisks:
    """Disks that lost nodes left, of all clusters of a Docker daemon.

    Args:
        copy: copies volumes. Takes the cluster, an image for the helper container, and {from: to}.
    """

    @old_parameters(engine="docker")
    def __init__(self, docker: Docker, copy: Copy) -> None:
        self._docker = docker
        self._copy = copy

    def lost(self, cluster: str) -> Mapping[str, str]:
        """Return the volumes of nodes that had joined but lost their containers, by host name."""
        containers = self._docker.containers(f"{CLUSTER}={cluster}")
        existing_nodes = {container["Names"][0].lstrip("/") for container in containers}
        volume_by_node = {
            volume.removeprefix("kubedrill-").removesuffix("-var"): volume
            for volume in docker_labels.disks(self._docker, cluster)
        }
        return {
            node: volume
            for node, volume in sorted(volume_by_node.items())
            if node not in existing_nodes and self._had_joined(cluster, volume)
        }

    def set_aside(self, cluster: str, node: str) -> str:
        """Move the data of a lost node to a volume with another name, and say where they are."""
        volumes = docker_labels.volume_names(self._docker, cluster)
        if disk(node) not in volumes:
            raise NotFound(f"{node} has left no disk")
        image = self._find_image(cluster)
        if image is None:
            raise KubedrillError(
                "copying a disk needs a node image, and there is none", todo=["run: invoke build"]
            )
        # The names of nodes have no dots, so this volume cannot be mistaken for the disk of a node.
        short_name = node.removeprefix(f"{cluster}-")
        prefix = f"kubedrill-{cluster}.lost-{short_name}"
        candidates = (f"{prefix}-{number}" for number in range(1, 1000))
        new_volume = next(name for name in candidates if name not in volumes)
        self._docker.create_volume(new_volume, {CLUSTER: cluster, LOST: node})
        try:
            self._copy(cluster, image, {disk(node): new_volume})
        except BaseException:
            self._docker.remove_volume(new_volume)
            raise
        self._docker.remove_volume(disk(node))
        return f"the volume {new_volume}"

    def _had_joined(self, cluster: str, volume: str) -> bool:
        """Return whether the node with this disk had joined.

        Assume so if no image is left for a container that could read the disk.
        """
        image = self._find_image(cluster)
        if image is None:
            return True
        result, _ = self._docker.run_once(
            image,
            ["test", "-e", f"/disk/{_JOINED}"],
            host={"binds": [f"{volume}:/disk:ro"]},
            labels={BUILDER: "look", HELPS: cluster},
        )
        return result.status == 0

    def _find_image(self, cluster: str) -> str | None:
        """Return the image of one of the cluster's nodes, or else any node image."""
        containers = self._docker.containers(f"{CLUSTER}={cluster}")
        if containers:
            return str(containers[0]["ImageID"])
        for image in self._docker.images():
            for tag in image["RepoTags"] or []:
                if tag.startswith("kubedrill/node:"):
                    return str(tag)
        return None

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
        self._docker, self._copy = docker, copy

    def lost(self, cluster: str) -> Mapping[str, str]:
        """Return the volumes of nodes that had joined and whose containers are missing,
        by host name.
        """
        containers = {
            found["Names"][0].lstrip("/")
            for found in self._docker.containers(f"{CLUSTER}={cluster}")
        }
        volumes = docker_labels.disks(self._docker, cluster)
        nodes = {name.removeprefix("kubedrill-").removesuffix("-var"): name for name in volumes}
        orphans = {node: name for node, name in sorted(nodes.items()) if node not in containers}
        return {node: name for node, name in orphans.items() if self._held_a_node(cluster, name)}

    def set_aside(self, cluster: str, node: str) -> str:
        """Copy the volume of a lost node to a volume with another name,
        then remove the first one.
        """
        there = {volume["Name"] for volume in self._docker.volumes(f"{CLUSTER}={cluster}")}
        if disk(node) not in there:
            raise NotFound(f"{node} has left no disk")
        image = self._image(cluster)
        if image is None:
            raise KubedrillError(
                "copying a disk needs a node image, and there is none", todo=["run: invoke build"]
            )
        # The names of nodes have no dots, so this volume cannot be mistaken for the disk of a node.
        numbered = (
            f"kubedrill-{cluster}.lost-{node.removeprefix(f'{cluster}-')}-{number}"
            for number in range(1, 1000)
        )
        aside = next(name for name in numbered if name not in there)
        self._docker.create_volume(aside, {CLUSTER: cluster, LOST: node})
        try:
            self._copy(cluster, image, {disk(node): aside})
        except BaseException:
            self._docker.remove_volume(aside)
            raise
        self._docker.remove_volume(disk(node))
        return f"the volume {aside}"

    def _held_a_node(self, cluster: str, volume: str) -> bool:
        """Return whether a node with this disk had joined.

        Assume so if no image is left to look with.
        """
        image = self._image(cluster)
        if image is None:
            return True
        labels = {BUILDER: "look", HELPS: cluster}
        look = ["test", "-e", f"/disk/{_JOINED}"]
        return (
            self._docker.run_once(
                image, look, host={"binds": [f"{volume}:/disk:ro"]}, labels=labels
            )[0].status
            == 0
        )

    def _image(self, cluster: str) -> str | None:
        """Return the image of one of the cluster's nodes, or else any node image."""
        for container in self._docker.containers(f"{CLUSTER}={cluster}"):
            return str(container["ImageID"])
        tags = [tag for image in self._docker.images() for tag in image["RepoTags"] or []]
        return next((tag for tag in tags if tag.startswith("kubedrill/node:")), None)

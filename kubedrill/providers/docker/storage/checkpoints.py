"""Save and restore clusters of containers.

Two parts of a node are permanent: the volume at /var (etcd, containerd, the kubelet, logs), and
what the container has changed of its image (/etc with certificates, manifests and enabled units). A
helper container copies the volume. The changes are committed as an image, from which a restore
creates the node again. A last volume completes the checkpoint. Its labels say which nodes there
were, and how they were created. Without this volume, the checkpoint does not exist.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Network
from typing import Any

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.providers.base import Checkpoint, NetworkSpec
from kubedrill.providers.docker import daemon_host, guests
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.providers.docker.labels import ADDRESS, CHECKPOINT, CLUSTER, HELPS, disk, network
from kubedrill.providers.docker.storage import mounts
from kubedrill.providers.metadata import require_no_unfinished_restore
from kubedrill.providers.record import RESTORING

# Label of the volume that completes a checkpoint.
INDEX = "kubedrill.checkpoint.index"
_IMAGES = "kubedrill/checkpoint:"
# This script copies everything as it is: owners, hard links, and the attributes and devices by
# which overlayfs marks deleted files. Unlike `cp --archive`, it fails if that is impossible.
_COPY = """\
set -eu
for from in /from/*; do
    cp --recursive --no-dereference --preserve=all --reflink=auto "$from/." "/to/${from##*/}/"
done
du --summarize --block-size=1M /to | cut -f 1
"""


class DockerCheckpoints:
    """Checkpoints of all clusters of a Docker daemon."""

    @old_parameters(engine="docker")
    def __init__(self, docker: Docker, missing: frozenset[str]) -> None:
        self._docker = docker
        self._missing = missing

    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        """Save the disks of a stopped cluster."""
        nodes = docker_labels.nodes(self._docker, cluster)
        if not nodes:
            raise NotFound(f"the cluster {cluster} has no nodes", todo=["see: invoke status"])
        if self._index(cluster, checkpoint) is not None:
            raise KubedrillError(
                f"{cluster} already has a checkpoint '{checkpoint}'; nothing was changed",
                todo=[
                    "choose another name",
                    f"or remove it: invoke checkpoint --remove {checkpoint} --name {cluster}",
                ],
            )
        made = {name: self._docker.inspect_container(name) for name in sorted(nodes)}
        moving = [
            name
            for name, found in made.items()
            if found["State"]["Running"] or found["State"]["Paused"]
        ]
        if moving:
            raise KubedrillError(
                f"{cluster} cannot be saved while nodes are running",
                evidence=moving,
                todo=[f"run: invoke stop --name {cluster}"],
            )
        self.forget(cluster, checkpoint)  # the remains of a killed run
        labels = {CLUSTER: cluster, CHECKPOINT: checkpoint}
        try:
            for name in made:
                self._docker.create_volume(_copy(cluster, checkpoint, name), labels)
            with ThreadPoolExecutor(max_workers=8) as pool:
                copying = pool.submit(
                    self.copy,
                    cluster,
                    _image_of(made),
                    {disk(name): _copy(cluster, checkpoint, name) for name in made},
                )
                _each(
                    pool,
                    made,
                    lambda name: self._docker.commit(
                        name, _image(cluster, checkpoint, name), labels
                    ),
                )
                size = copying.result()
            there = docker_labels.read(self._docker, cluster)
            saved = Checkpoint(checkpoint, time.time(), tuple(made), size, there)
            content = {
                "taken": saved.taken,
                "mebibytes": size,
                "metadata": dict(there.metadata) if there else {},
                "nodes": {name: _recipe(found) for name, found in made.items()},
            }
            self._docker.create_volume(
                _copy(cluster, checkpoint, ""),
                {**labels, INDEX: json.dumps(content, separators=(",", ":"))},
            )
        except BaseException:
            with contextlib.suppress(KubedrillError):
                self.forget(cluster, checkpoint)
            raise
        return saved

    def put_back(self, cluster: str, checkpoint: str) -> None:
        """Replace all nodes of a cluster by those of a checkpoint."""
        index = self._index(cluster, checkpoint)
        if index is None:
            known = ", ".join(checkpoint.name for checkpoint in self.saved(cluster)) or "none"
            raise NotFound(
                f"there is no checkpoint '{checkpoint}' of {cluster}",
                evidence=[f"checkpoints: {known}"],
                todo=[f"create it: invoke checkpoint {checkpoint} --name {cluster}"],
            )
        recipes: Mapping[str, Any] = index["nodes"]
        self.drop_helpers(cluster)
        self._require_complete(cluster, checkpoint, recipes)
        self._need_volumes(cluster, checkpoint, recipes)
        mounted = {name: mounts.of_container(recipe["host"]) for name, recipe in recipes.items()}
        mounts.require_usable(self._docker, mounted, "nothing was restored")
        self._require_unused_disks(cluster)
        found = docker_labels.read(self._docker, cluster)
        docker_labels.change(
            self._docker, cluster, {**(found.metadata if found else {}), RESTORING: checkpoint}
        )
        with ThreadPoolExecutor(max_workers=8) as pool:
            _each(pool, docker_labels.nodes(self._docker, cluster), self._docker.remove_container)
            # The disks of missing nodes are removed too. Otherwise a new node of the same name
            # would find the old data later.
            _each(pool, docker_labels.disks(self._docker, cluster), self._docker.remove_volume)
            for name in recipes:
                self._docker.create_volume(disk(name), {CLUSTER: cluster})
            image = _image(cluster, checkpoint, next(iter(recipes)))
            self.copy(
                cluster, image, {_copy(cluster, checkpoint, name): disk(name) for name in recipes}
            )
            _each(pool, recipes, lambda name: self._make(cluster, checkpoint, name, recipes[name]))
        # The old metadata, without RESTORING.
        docker_labels.change(self._docker, cluster, index["metadata"])
        self._sweep(cluster)

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        """Return the checkpoints of a cluster, oldest first."""
        found = []
        for volume in self._docker.volumes(f"{CLUSTER}={cluster}"):
            labels = volume["Labels"] or {}
            if INDEX in labels:
                index = json.loads(labels[INDEX])
                made = (
                    labels[CHECKPOINT],
                    index["taken"],
                    tuple(index["nodes"]),
                    index["mebibytes"],
                )
                found.append(
                    Checkpoint(*made, NetworkSpec(_subnet(index["nodes"]), index["metadata"]))
                )
        return sorted(found, key=lambda checkpoint: checkpoint.taken)

    def forget(self, cluster: str, checkpoint: str) -> bool:
        """Remove a checkpoint, or what is left of an incomplete one.

        Raises:
            KubedrillError: an interrupted restore needs the checkpoint, which then has the only
                copy of the cluster.
        """
        found = docker_labels.read(self._docker, cluster)
        if found and found.metadata.get(RESTORING) == checkpoint:
            require_no_unfinished_restore(cluster, checkpoint)
        self.drop_helpers(cluster)
        # The index is removed first, so that what an interrupted removal leaves is not a
        # checkpoint.
        index = _copy(cluster, checkpoint, "")
        volumes = self._docker.volumes(f"{CHECKPOINT}={checkpoint}")
        names = [
            volume["Name"] for volume in volumes if (volume["Labels"] or {}).get(CLUSTER) == cluster
        ]
        for name in sorted(names, key=lambda name: name != index):
            self._docker.remove_volume(name)
        self._sweep(cluster)
        return bool(names)

    def drop_helpers(self, cluster: str) -> None:
        """Remove the containers in which a killed run copied disks.

        Docker does not remove a disk that such a container uses.
        """
        for container in self._docker.containers(f"{HELPS}={cluster}"):
            self._docker.remove_container(container["Id"])

    def _sweep(self, cluster: str) -> None:
        """Remove images that belong to no checkpoint any more, except the images of existing nodes.

        Docker would remove the image of an existing node too, and could then not save that node in
        a checkpoint.
        """
        label = f"{CLUSTER}={cluster}"
        used = {found["ImageID"] for found in self._docker.containers(label)}
        whole = {checkpoint.name for checkpoint in self.saved(cluster)}
        for image in images_of(self._docker, cluster):
            named = any("<none>" not in tag for tag in image["RepoTags"] or [])
            if image["Id"] not in used and not (named and image["Labels"].get(CHECKPOINT) in whole):
                # Docker refuses to remove an image while another image is based on it.
                with contextlib.suppress(KubedrillError):
                    self._docker.remove_image(image["Id"])

    def _require_complete(self, cluster: str, checkpoint: str, nodes: Collection[str]) -> None:
        """Raise if a part of a checkpoint is missing.

        The restore would remove nodes that it cannot replace.
        """
        volumes = {volume["Name"] for volume in self._docker.volumes(f"{CLUSTER}={cluster}")}
        gone = [
            f"no volume {copy}"
            for node in nodes
            if (copy := _copy(cluster, checkpoint, node)) not in volumes
        ]
        images = [_image(cluster, checkpoint, node) for node in nodes]
        gone += [f"no image {image}" for image in images if not self._docker.has_image(image)]
        if gone:
            raise KubedrillError(
                f"parts of the checkpoint '{checkpoint}' were removed, perhaps by docker's prune; "
                "nothing was restored",
                evidence=gone,
                todo=[f"see the other checkpoints: invoke checkpoint --list --name {cluster}"],
            )

    def _require_unused_disks(self, cluster: str) -> None:
        """Raise if a container of the user has a node's disk.

        The restore would fail when the nodes are gone.
        """
        disks = docker_labels.disks(self._docker, cluster)
        users = {
            name: volume
            for volume in disks
            for name in guests.users_of(self._docker, cluster, volume)
        }
        if users:
            raise KubedrillError(
                f"disks of {cluster} are in use; nothing was restored",
                evidence=[
                    f"your container {name} mounts the volume {volume}"
                    for name, volume in users.items()
                ],
                todo=[
                    "remove these containers when you no longer need them, "
                    "then run the command again"
                ],
            )

    def _index(self, cluster: str, checkpoint: str) -> Mapping[str, Any] | None:
        for volume in self._docker.volumes(f"{CHECKPOINT}={checkpoint}"):
            labels = volume["Labels"] or {}
            if labels.get(CLUSTER) == cluster and INDEX in labels:
                found: Mapping[str, Any] = json.loads(labels[INDEX])
                return found
        return None

    def copy(self, cluster: str, image: str, volumes: Mapping[str, str]) -> int:
        """Copy volumes, given as {from: to}, and return their total size in MiB."""
        binds = [
            bind
            for number, (source, target) in enumerate(volumes.items())
            for bind in (f"{source}:/from/{number}:ro", f"{target}:/to/{number}")
        ]
        # Copying the marks of overlayfs needs the right to create devices and to set trusted
        # attributes.
        host = {**daemon_host.rights(self._docker, self._missing), "binds": binds}
        labels = {BUILDER: "checkpoint", HELPS: cluster}
        result, _ = self._docker.run_once(image, ["sh", "-c", _COPY], host=host, labels=labels)
        if result.status != 0:
            raise KubedrillError(
                "copying disks failed",
                evidence=result.output.strip().splitlines()[-15:],
                todo=["check whether this machine's disk is full: df -h"],
            )
        return int(result.stdout)

    def _make(self, cluster: str, checkpoint: str, name: str, recipe: Mapping[str, Any]) -> None:
        ports = [
            (int(port), protocol)
            for port, _, protocol in (port.partition("/") for port in recipe["ports"])
        ]
        self._docker.create_container(
            name,
            _image(cluster, checkpoint, name),
            host=recipe["host"],
            network=network(cluster),
            address=recipe["labels"][ADDRESS],
            address6=recipe["labels"].get(docker_labels.ADDRESS6, ""),
            labels=recipe["labels"],
            environment=recipe["environment"],
            ports=ports,
        )

    def _need_volumes(self, cluster: str, checkpoint: str, recipes: Mapping[str, Any]) -> None:
        """Raise if a volume that the nodes mount is missing, such as an image store.

        Docker would silently create an empty volume instead.
        """
        there = {volume["Name"] for volume in self._docker.volumes()}
        own = {disk(name) for name in recipes}
        sources = {
            bind.partition(":")[0]
            for recipe in recipes.values()
            for bind in recipe["host"]["Binds"]
        }
        gone = sorted(
            source for source in sources - own if not source.startswith("/") and source not in there
        )
        if gone:
            raise KubedrillError(
                f"the checkpoint '{checkpoint}' of {cluster} cannot be restored: "
                "volumes of its nodes are missing",
                evidence=[f"no volume {item}" for item in gone],
                todo=[
                    "run: invoke build",
                    "if another revision of kubedrill created the checkpoint, run it there",
                ],
            )


def images_of(docker: Docker, cluster: str) -> list[Mapping[str, Any]]:
    """Return the images of a cluster's checkpoints.

    An image that the user has committed from a node has the cluster's label too, but a name of the
    user's.
    """
    return [
        image
        for image in docker.images(f"{CLUSTER}={cluster}")
        if CHECKPOINT in image["Labels"]
        and all(tag.startswith((_IMAGES, "<none>")) for tag in image["RepoTags"] or ())
    ]


def _subnet(recipes: Mapping[str, Any]) -> str:
    """Return the subnet of the nodes. Every cluster has a /24."""
    address = next(iter(recipes.values()))["labels"][ADDRESS]
    return str(IPv4Network(f"{address}/24", strict=False))


def _copy(cluster: str, checkpoint: str, node: str) -> str:
    """Return the volume with the copy of a node's disk,
    or without a node the volume that completes the checkpoint.
    """
    # The names of clusters, checkpoints and nodes have no dots, so two different copies never get
    # the same name.
    return f"kubedrill-checkpoint-{cluster}.{checkpoint}{'.' if node else ''}{node.removeprefix(f'{cluster}-')}"  # noqa: E501


def _image(cluster: str, checkpoint: str, node: str) -> str:
    return f"{_IMAGES}{cluster}.{checkpoint}.{node.removeprefix(f'{cluster}-')}"


def _image_of(made: Mapping[str, Mapping[str, Any]]) -> str:
    return str(next(iter(made.values()))["Image"])


def _recipe(found: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of `create_container` that create a container like this one."""
    config = found["Config"]
    labels = {key: value for key, value in config["Labels"].items() if key != CHECKPOINT}
    return {
        "host": {key: value for key, value in found["HostConfig"].items() if value is not None},
        "environment": config["Env"],
        "labels": labels,
        "ports": sorted(config.get("ExposedPorts") or {}),
    }


def _each(pool: ThreadPoolExecutor, names: Iterable[str], do: Callable[[str], None]) -> None:
    """Call a function for all names at the same time, and raise an error of any call."""
    for done in [pool.submit(do, name) for name in names]:
        done.result()

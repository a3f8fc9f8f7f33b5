"""Keep the images of `invoke load` on nodes that come later, and remove those that were replaced.

The record is in the nodes: each loaded name has a label in containerd. So it is part of a
checkpoint, and `crictl rmi` on all nodes ends it. Images of older releases and of add-ons have no
label. They count as loaded if a control plane has them without having pulled them.
"""

from __future__ import annotations

import contextlib
import re
import shlex
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TypeVar

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.container_images import load, shared_images
from kubedrill.clusters.health import logs
from kubedrill.errors import KubedrillError
from kubedrill.host import cache
from kubedrill.providers.base import KUBERNETES, CheckpointStore, Node, Provider, names
from kubedrill.providers.nodes import of_role
from kubedrill.system import paths
from kubedrill.terminal.console import Reporter

_T = TypeVar("_T")
# Seconds by which a layer may seem younger than a checkpoint that has it: two clocks are compared.
_CLOCK_ERROR = 5
# Images of image stores. After an upgrade, nodes have different ones, and need no others.
_STORE_IMAGE = re.compile(
    r"(registry\.k8s\.io/(kube-(apiserver|controller-manager|scheduler|proxy)|etcd|pause|coredns/coredns)"
    r"|ghcr\.io/flannel-io/[a-z-]+|kubedrill\.local/(hello|addon-manager|local-path-provisioner|network-policies)):"
)
# A node's file is read into memory, so a large archive travels in pieces.
_PIECE_SIZE = "128M"


@dataclass(frozen=True)
class _ImageName:
    """A name in a node's containerd.

    Args:
        digest: that of the image's manifest.
        named_by: the value of load.LABEL; '' without one.
    """

    text: str
    digest: str
    named_by: str

    @property
    def is_tag(self) -> bool:
        return "@" not in self.text and not self.text.startswith("sha256:")


_ImageNames = Mapping[str, _ImageName]


def spread(cluster: str, nodes: Sequence[Node], new: Sequence[Node], console: Reporter) -> None:
    """Copy loaded images to the nodes that lack them.

    If that fails, say how to load the image again.

    Args:
        new: the nodes that have just joined. Only these get an image whose name they have with
            other content.
    """
    members = [*of_role(nodes, "control-plane"), *of_role(nodes, "worker")]
    names_by_node = dict(zip(names(members), _map_in_parallel(members, _list_names), strict=True))

    def lacks(node: Node, name: _ImageName) -> bool:
        present = names_by_node[node.name].get(name.text)
        return present is None or (node in new and present.digest != name.digest)

    old_nodes_first = sorted(members, key=lambda node: node in new)
    for source, image in _list_loaded(old_nodes_first, names_by_node):
        targets = [node for node in members if any(lacks(node, name) for name in image)]
        if not targets:
            continue
        target_names = ", ".join(names(targets))
        title = image[0].text
        try:
            with console.step(f"{target_names}: {title} copied from {source.name}"):
                _give(image, source, targets)
        except (KubedrillError, OSError) as error:
            reason = error.what if isinstance(error, KubedrillError) else error.strerror
            console.say(f"{title} could not be copied to {target_names}: {reason}")
            console.say(f"to load it again: invoke load {shlex.quote(title)} --name {cluster}")


def remove_replaced(provider: Provider, cluster: Cluster, console: Reporter) -> None:
    """Remove loaded images that have lost their tag, and layers that nothing uses any more.

    An image stays while any node has a container of it. The caller must hold the cluster's lock.
    """
    members = of_role(cluster.nodes, *KUBERNETES)
    try:
        replaced = _map_in_parallel(members, _list_replaced)
        if any(replaced):
            containers = "".join(_map_in_parallel(members, _describe_containers))
            by_node = dict(zip(names(members), replaced, strict=True))
            _map_in_parallel(
                members, lambda node: _remove_unused(node, by_node[node.name], containers)
            )
        # The disk of a missing node may have links to any layer.
        has_all_nodes = len(members) == cluster.spec.control_planes + cluster.spec.workers
        if has_all_nodes and shared_images.are_sharing(members[:1]):
            linked = set[str]().union(*_map_in_parallel(members, shared_images.list_linked))
            age = _seconds_since_checkpoint(provider, cluster.spec.name)
            shared_images.remove_layers(members[0], but=linked, younger_than=age)
    except KubedrillError as error:
        console.say(f"replaced images stay in the nodes for now: {error.what}")


def _seconds_since_checkpoint(provider: Provider, cluster: str) -> float:
    """Return the age of the last checkpoint. It may have links to any layer that is older."""
    checkpoints = provider.saved(cluster) if isinstance(provider, CheckpointStore) else ()
    taken_at = max((checkpoint.taken for checkpoint in checkpoints), default=0)
    return max(0, time.time() - taken_at - _CLOCK_ERROR)


def _list_replaced(node: Node) -> list[list[str]]:
    """Return the names of each image that was loaded by a tag, and has none now."""
    replaced = []
    for image in _group_by_image(list(_list_names(node).values())):
        labels = {name.named_by for name in image} - {""}
        if labels == {load.BY_TAG} and not any(name.is_tag for name in image):
            replaced.append([name.text for name in image])
    return replaced


def _describe_containers(node: Node) -> str:
    return node.run(["crictl", "ps", "--all", "--output", "json"], show=False, timeout=60).stdout


def _remove_unused(node: Node, images: Sequence[Sequence[str]], containers: str) -> None:
    unused = [image for image in images if not any(name in containers for name in image)]
    if unused:
        all_names = [name for image in unused for name in image]
        node.run([*load.CTR_IMAGES, "delete", "--sync", *all_names], show=False, timeout=120)


def _map_in_parallel(nodes: Sequence[Node], function: Callable[[Node], _T]) -> list[_T]:
    with ThreadPoolExecutor(max_workers=8) as pool:
        return list(pool.map(function, nodes))


def _list_names(node: Node) -> _ImageNames:
    image_names = {}
    output = node.run([*load.CTR_IMAGES, "list"], show=False, timeout=60).stdout
    for line in output.splitlines():
        if row := re.match(r"(\S+) +\S+ +(sha256:\w+)", line):
            text, digest = row.groups()
            label = re.search(rf"\b{re.escape(load.LABEL)}=(\w+)", line)
            image_names[text] = _ImageName(text, digest, named_by=label[1] if label else "")
    return image_names


def _list_loaded(
    nodes: Sequence[Node], names_by_node: Mapping[str, _ImageNames]
) -> Iterator[tuple[Node, list[_ImageName]]]:
    """Yield the names of each loaded image, tags first, with the first node that has them."""
    seen: set[str] = set()
    for node in nodes:
        image_names = names_by_node[node.name]
        counts_unlabelled = node is nodes[0] and node.role == "control-plane"
        loaded = []
        for name in image_names.values():
            is_loaded = name.named_by or (counts_unlabelled and _is_imported(name, image_names))
            if is_loaded and name.text not in seen:
                loaded.append(name)
        seen.update(name.text for name in loaded)
        for image in _group_by_image(loaded):
            yield node, sorted(image, key=lambda name: not name.is_tag)


def _is_imported(name: _ImageName, all_names: _ImageNames) -> bool:
    """Return whether a tag came from no registry and no store.

    A pull also stores REPOSITORY@DIGEST.
    """
    was_pulled = f"{name.text.rpartition(':')[0]}@{name.digest}" in all_names
    return name.is_tag and not was_pulled and not _STORE_IMAGE.match(name.text)


def _group_by_image(all_names: Sequence[_ImageName]) -> list[list[_ImageName]]:
    images: dict[str, list[_ImageName]] = {}
    for name in all_names:
        images.setdefault(name.digest, []).append(name)
    return list(images.values())


def _give(image: Sequence[_ImageName], source: Node, targets: Sequence[Node]) -> None:
    """Give nodes an image of another node: as links to shared layers, or else as a copy."""
    texts = [name.text for name in image]
    is_pinned = any(name.named_by == load.BY_DIGEST for name in image)
    named_by = load.BY_DIGEST if is_pinned else load.BY_TAG
    unpacked = shared_images.find(source, texts, image[0].digest)
    if unpacked and shared_images.are_sharing(targets):
        load.link_into_each(unpacked, targets, named_by)
    else:
        _copy(texts, source, targets, named_by)


def _copy(image: Sequence[str], source: Node, targets: Sequence[Node], named_by: str) -> None:
    pieces = f"/var/lib/kubedrill/export-{uuid.uuid4().hex}"
    export = f'{" ".join(load.CTR_IMAGES)} export --local --platform {load.platform()} - "$@"'
    script = (
        f"set -eo pipefail; mkdir {pieces}; "
        f"{export} | split --bytes={_PIECE_SIZE} - {pieces}/; ls {pieces}"
    )
    try:
        result = source.run(["bash", "-c", script, "bash", *image], show=False, timeout=600)
        with cache.workplace(paths.cache()) as directory:
            archive = directory / "image.tar"
            with archive.open("wb") as sink:
                for name in result.stdout.split():
                    logs.unpack(source.read_tree(f"{pieces}/{name}"), directory)
                    sink.write((directory / name).read_bytes())
                    (directory / name).unlink()
            load.import_into_each(load.Archive(archive, tuple(image)), targets, named_by)
    finally:
        with contextlib.suppress(KubedrillError):  # the node may be gone
            source.run(["rm", "-rf", pieces], check=False, show=False)

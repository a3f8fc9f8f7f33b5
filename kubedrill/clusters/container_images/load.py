"""Load an image into every node: `invoke load`."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names, old_parameters
from kubedrill.clusters.container_images import shared_images
from kubedrill.errors import CommandFailed, InvalidSpec, KubedrillError, NotFound
from kubedrill.host import cache, processor
from kubedrill.images.formats import archives
from kubedrill.providers.base import KUBERNETES, Node
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.nodes import of_role
from kubedrill.system import paths
from kubedrill.system.wait import until
from kubedrill.terminal.console import several

# Seconds until the kubelet sees an image that containerd has. containerd tells it in an event.
_KUBELET_SECONDS = 30
# Label in containerd of each name that `distribute` gives. Its value is how the user named it.
LABEL = "kubedrill.loaded"
BY_TAG = "tag"
BY_DIGEST = "digest"
CTR_IMAGES = ("ctr", "--namespace", "k8s.io", "images")


def platform() -> str:
    """Return the platform of nodes, such as linux/amd64. An archive may have several."""
    return f"linux/{processor.of_nodes()}"


@old_parameters(engine="docker")
def load(
    docker: Docker,
    image: str,
    nodes: Sequence[Node],
    into: Callable[[Sequence[Node], Path], object] | None = None,
) -> None:
    """Import an image into the container runtime of nodes.

    Args:
        image: an archive, a directory with an OCI layout, or the name or ID of an image in Docker.
        nodes: load balancers and nodes of an external etcd are skipped.
        into: gets the nodes and the archive's file instead, to push the image to a registry.

    Raises:
        NotFound: no such file or image exists.
        InvalidSpec: the file is not an image archive, or the image has no name.
        KubedrillError: a node refused the image.
    """
    with open_archive(docker, image) as archive:
        distribute(archive, nodes, into)


@dataclass(frozen=True)
class Archive:
    """OCI archive whose images all have their full names, such as docker.io/library/nginx:latest.

    Args:
        digests: for a name, the digests by which a pod may name its image, too.
    """

    file: Path
    names: tuple[str, ...]
    digests: Mapping[str, Sequence[str]] = field(default_factory=dict, compare=False)

    def pinned_names(self, name: str) -> list[str]:
        """Return the further names REPOSITORY@DIGEST of an image."""
        pinned = [archives.pinned_name(name, digest) for digest in self.digests.get(name, ())]
        return [other for other in dict.fromkeys(pinned) if other not in self.names]

    def unproven_names(self) -> list[str]:
        """Return the names with a digest that neither the archive nor Docker has for that image."""
        pinned = [name for name in self.names if "@" in name]
        return [name for name in pinned if name.partition("@")[2] not in self.digests.get(name, ())]

    def all_names(self) -> list[str]:
        """Return each name under which pods find the images."""
        names = []
        for name in self.names:
            names += [name, *self.pinned_names(name)]
        return names


@old_parameters(engine="docker")
@contextlib.contextmanager
def open_archive(docker: Docker, image: str, name: str = "") -> Iterator[Archive]:
    """Find an image, and yield it as an archive that is removed at the end of the `with` block.

    Args:
        name: the image's new name; '' keeps the one that it has.
    """
    file = Path(image)
    # A directory is often called like the image that is built in it.
    if file.is_file() or (file / "index.json").is_file():
        with _converted(file, name) as archive:
            yield archive
        return
    if "/" in image and file.suffix in (".tar", ".oci", ".gz", ".tgz", ".zst"):
        raise NotFound(
            f"there is no file {image}",
            todo=[f"create it with: docker save IMAGE --output {image}"],
        )
    if not docker.has_image(image):
        evidence = ["searched the directory for a file, and Docker for an image"]
        if file.is_dir():
            evidence.append(f"the directory {image} is no OCI layout: it has no index.json")
        raise NotFound(
            f"there is no file and no image '{image}'",
            evidence=evidence,
            todo=["see all images: docker images; a name without a tag means :latest"],
        )
    with _exported(docker, image, name) as archive:
        yield archive


@contextlib.contextmanager
def _exported(docker: Docker, image: str, new_name: str) -> Iterator[Archive]:
    """Yield an image of Docker as an archive, with the digests that Docker knows for it."""
    pinned_names = _to_full_names(docker.image_digests(image))
    names = [*_to_full_names(docker.image_names(image)), *pinned_names]
    if not new_name and not names:
        raise InvalidSpec(
            f"the image {image} has no name", todo=[f"name it: invoke load {image} --as NAME"]
        )
    if not new_name:
        # A user who types an ID gets the image's first name.
        typed_name = archives.full_name(image)
        new_name = typed_name if typed_name in names else names[0]
    with cache.workplace(paths.cache()) as directory:
        export = directory / "image.tar"
        with export.open("wb") as sink:
            for piece in docker.export_image(image):
                sink.write(piece)
        with _converted(export, new_name, trusted=True) as archive:
            export.unlink()  # before the kernel writes it to the disk, on which etcd waits
            (only_name,) = archive.names
            docker_digests = [name.partition("@")[2] for name in pinned_names]
            digests = [*archive.digests[only_name], *docker_digests]
            yield replace(archive, digests={only_name: digests})


def _to_full_names(names: Sequence[str]) -> list[str]:
    """Return the full form of each name that is valid."""
    full_names = [archives.full_name(name) for name in names]
    return [name for name in full_names if name]


def archive(file: Path, nodes: Sequence[Node]) -> None:
    """Import an image archive into the container runtime of each node, with its layers.

    Args:
        nodes: load balancers and nodes of an external etcd are skipped.
    """
    with _converted(file) as converted:
        import_into_each(converted, of_role(nodes, *KUBERNETES))


@contextlib.contextmanager
def _converted(source: Path, name: str = "", *, trusted: bool = False) -> Iterator[Archive]:
    with cache.workplace(paths.cache()) as directory:
        target = directory / "image.tar"
        digests = archives.convert_with_digests(source, target, platform(), name, trusted=trusted)
        yield Archive(target, tuple(digests), digests)


def require_one_name(archive: Archive) -> None:
    """Raise if an archive has several names, and so cannot be pushed to a registry."""
    if len(archive.names) > 1:
        raise InvalidSpec(
            "a registry takes one name at a time",
            evidence=[f"names: {', '.join(archive.names)}"],
            todo=["choose one: invoke load IMAGE --registry --as NAME"],
        )


def distribute(
    archive: Archive,
    nodes: Sequence[Node],
    into: Callable[[Sequence[Node], Path], object] | None = None,
) -> str:
    """Import an archive into the container runtime of nodes, and wait until pods find its images.

    Args:
        nodes: load balancers and nodes of an external etcd are skipped.
        into: gets the nodes and the archive's file instead, to push the image to a registry.

    Returns:
        A line on why nodes that can share layers did not; '' if they did.

    Raises:
        InvalidSpec: `into` is given, and the archive has several names.
        KubedrillError: a node refused the image.
    """
    if into:
        require_one_name(archive)
        into(nodes, archive.file)
        return ""

    targets = of_role(nodes, *KUBERNETES)
    images = []
    reasons: list[str] = []
    if targets and shared_images.are_sharing(targets):
        try:
            images = shared_images.unpack(archive.file, targets[0])
        except shared_images.NotShared as error:
            reasons.append(error.what)
    named_by = BY_DIGEST if any("@" in name for name in archive.names) else BY_TAG

    def give(node: Node) -> None:
        problem = _try_links(node, images, named_by)
        if problem:
            reasons.append(problem)
        if problem or not images:
            _import(node, archive.file, named_by)
        for name in archive.names:
            if pinned := archive.pinned_names(name):
                node.run([*CTR_IMAGES, "tag", "--local", "--force", name, *pinned], show=False)

    _give_to_each(targets, give, archive.all_names())
    if not reasons:
        return ""
    return f"containerd unpacked {archive.names[0]} itself, which is slower: {reasons[0]}"


def _try_links(node: Node, images: Sequence[shared_images.LayeredImage], named_by: str) -> str:
    """Return why a node did not take unpacked images, or ''.

    A pull of the same layer may be in the way.
    """
    try:
        for image in images:
            shared_images.link(node, image, platform(), f"{LABEL}={named_by}")
    except CommandFailed as error:
        return shared_images.NotShared.after(f"linking its layers on {node.name}", error).what
    return ""


def link_into_each(image: shared_images.LayeredImage, nodes: Sequence[Node], named_by: str) -> None:
    """Give nodes an image that is unpacked in their shared volume."""
    label = f"{LABEL}={named_by}"
    _give_to_each(
        nodes, lambda node: shared_images.link(node, image, platform(), label), image.names
    )


def import_into_each(archive: Archive, nodes: Sequence[Node], named_by: str = "") -> None:
    """Let the containerd of each node unpack an archive. Its images get LABEL if it has a value."""
    _give_to_each(nodes, lambda node: _import(node, archive.file, named_by), archive.names)


def _import(node: Node, file: Path, named_by: str) -> None:
    path = f"/var/lib/kubedrill/load-{uuid.uuid4().hex}.tar"
    label = ["--label", f"{LABEL}={named_by}"] if named_by else []
    try:
        node.send(file, path)
        command = [*CTR_IMAGES, "import", "--local", "--platform", platform(), *label, path]
        node.run(command, timeout=600)
    finally:
        with contextlib.suppress(KubedrillError):  # the node may be gone
            node.run(["rm", "-f", path], check=False, show=False)


def _give_to_each(
    nodes: Sequence[Node], give: Callable[[Node], None], names: Sequence[str]
) -> None:
    """Give images to all nodes at once, and wait until their kubelets see them."""

    def find_problem(node: Node) -> str | None:
        try:
            give(node)
            for name in names:
                inspect = ["crictl", "inspecti", "--quiet", name]
                until(
                    partial(node.run, inspect, check=False, show=False),
                    lambda result: (result.status == 0, result.output.strip()),
                    within=_KUBELET_SECONDS,
                    what=f"the kubelet sees {name}",
                )
        except KubedrillError as error:
            return f"{node.name}: {error}"
        return None

    with ThreadPoolExecutor(max_workers=8) as pool:
        problems = [problem for problem in pool.map(find_problem, nodes) if problem]
    if problems:
        successes = len(nodes) - len(problems)
        raise KubedrillError(
            f"{several(len(problems), 'node')} refused the image, {successes} have it",
            evidence=problems,
        )


# Name of earlier releases.
found = open_archive

# A released name that has moved to another module.
_MOVED = {"PLATFORM": "kubedrill._compat.clusters"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

"""Make the node image, the image store and the bundle of an upgrade from one list of parts."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

from kubedrill._renamed import OldName
from kubedrill.config import parts, versions
from kubedrill.config.parts import COMPILED, DEBIAN, OFFICIAL, NodePart, Parts
from kubedrill.errors import BuildFailed
from kubedrill.host.go import go_toolchain
from kubedrill.images.compiled import components
from kubedrill.images.formats import oci
from kubedrill.images.nodes import bootstrap_objects, essentials, rootfs, store
from kubedrill.images.nodes import node_image as node
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.images.prebuilt import conda_forge, debian_programs, official_downloads
from kubedrill.images.selection import sources
from kubedrill.images.selection.failures import FAILURES
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import background

# Binary in a store of official parts, because official images of etcd before 3.6.5 lack it.
_ETCDUTL = "etcdutl"
_IN_NODE_IMAGE = (*node.BINARIES, parts.CNI)


class Builder:
    """Builder of one list of parts. It makes only what Docker and the cache lack.

    Args:
        kubernetes: '1.37' or '1.34.3'.
        missing: Linux capabilities that Docker lacks.
        compiler: the result of components.go_version. None: Go is found or fetched when a part must
            be compiled.
    """

    def __init__(
        self,
        docker: Docker,
        kubernetes: str,
        suite: rootfs.Suite,
        listed: Parts,
        missing: frozenset[str],
        say: Callable[[str], None],
        compiler: str | None = None,
    ) -> None:
        self.docker, self.kubernetes, self.suite, self.parts = docker, kubernetes, suite, listed
        self.missing, self.say, self.compiler = missing, say, compiler
        # The parts that were not available, after a method has raised one of FAILURES.
        self.failed: dict[NodePart, Exception] = {}
        self._directories: dict[str, Path] = {}
        self._base_layers: Mapping[str, bytes] = {}

    @property
    def node_name(self) -> str:
        """Name of the node image. It ends with the content address of the image's parts."""
        return node.name_of(self.suite, self.parts)

    @property
    def store_name(self) -> str:
        """Name of the store's volume. It ends with the content address of all parts."""
        return store.name_of(self.kubernetes, self.parts)

    def ready(self) -> bool:
        """Return whether the node image and a finished store exist. This check is cheap."""
        return store.is_finished(self.docker, self.store_name, self.node_name)

    def names(self) -> Sequence[str]:
        """Return the names of the node image and the store,
        and the content addresses of their parts.
        """
        return [self.node_name, self.store_name, *filter(None, map(_cached_as, self.parts))]

    def node_image(self) -> str:
        """Return the name of the node image. Build the image if it is missing."""
        tag = self.node_name
        if not self.docker.has_image(tag):
            self._gather(assemble=True)
        return tag

    def image_store(self) -> store.Store:
        """Return the image store. Fill the store if it is missing."""
        return store.find_or_fill(self.docker, self.store_name, self.node_image, self._fill)

    def upgrade_bundle(self) -> Bundle:
        """Return the binaries and images for running nodes.

        Nodes pull the official images themselves.
        """
        made, images, binaries = self.contents()
        own = {image.name: image for image in images}
        pulled = tuple(name for name in made.images if name not in own)
        return Bundle(
            made.kubernetes, {name: binaries[name] for name in store.NODE_BINARIES}, own, pulled
        )

    def contents(self) -> tuple[store.Store, list[oci.Image], dict[str, Path]]:
        """Return the store's record, the images that are made here, and the binaries of nodes."""
        base, directories = self._gather()
        version = versions.kubernetes_version(self.kubernetes)
        bases = self._base_layers or store.collect_bases(self.docker, base)
        kubernetes, etcd = (
            parts.origin(self.parts, parts.KUBERNETES),
            parts.find(self.parts, parts.ETCD),
        )
        if kubernetes == OFFICIAL:
            return self._official_contents(version, directories, bases)
        assert etcd is not None
        order = (
            parts.KUBERNETES,
            parts.ETCD,
            parts.COREDNS,
            parts.FLANNEL,
            parts.OWN,
            *essentials.PARTS,
        )
        static = kubernetes == etcd.origin == COMPILED
        programs = store.Programs(
            etcd.version, *(directories[name] for name in order), is_static=static
        )
        made, images = store.plan(self.store_name, version, programs, bases)
        return replace(made, parts=self.parts), images, programs.of_nodes()

    def _official_contents(
        self, version: str, directories: Mapping[str, Path], bases: Mapping[str, bytes]
    ) -> tuple[store.Store, list[oci.Image], dict[str, Path]]:
        kube = directories[parts.KUBERNETES]
        of_kubeadm = (kube.parent / "images").read_text().split()
        flannel = store.flannel_image()
        images: list[oci.Image] = []
        if parts.OWN in directories:
            images += store.own_images(directories[parts.OWN], kube / "kubectl", bases)
        if parts.VOLUMES in directories:
            images.append(essentials.of_volumes(directories[parts.VOLUMES]))
        if parts.POLICIES in directories:
            images.append(essentials.of_policies(directories[parts.POLICIES], bases["firewall"]))
        tags = dict(image.rpartition("/")[2].split(":") for image in of_kubeadm)
        listed = tuple(
            replace(part, version=part.version or tags.get(part.name, "").lstrip("v"))
            for part in self.parts
        )
        sandbox = store.sandbox_among(of_kubeadm)
        names = (*of_kubeadm, flannel, *self._official_volumes(), *(image.name for image in images))
        # No tags of etcd and CoreDNS: the pulled images are those that kubeadm uses by default.
        made = store.Store(self.store_name, version, None, None, flannel, sandbox, names, listed)
        return made, images, {name: kube / name for name in (*store.NODE_BINARIES, _ETCDUTL)}

    def _fill(self, node_image: str) -> store.Store:
        made, images, binaries = self.contents()
        if parts.POLICIES in self._directories:
            binaries[store.DELAY] = self._directories[parts.POLICIES] / store.DELAY
        own = {image.name for image in images}
        pulled = [name for name in made.images if name not in own]
        needed = set(pulled) - set(self._official_volumes())
        pull = official_downloads.pull_lines(pulled)
        compiled = parts.origin(self.parts, parts.KUBERNETES) == COMPILED
        objects = (
            bootstrap_objects.print_objects(self._directories[parts.KUBERNETES]) if compiled else ""
        )
        try:
            return store.fill(
                self.docker,
                made,
                images,
                binaries,
                node_image,
                self.missing,
                self.say,
                pull,
                objects,
            )
        except BuildFailed as error:
            # Only these images come from Docker Hub, which limits pulls, and which a mirror may
            # lack.
            if any(
                f"could not pull {image}" in error.evidence for image in self._official_volumes()
            ):
                self._blame(parts.VOLUMES, error)
            if any(f"could not pull {image}" in error.evidence for image in needed):
                self._blame(parts.KUBERNETES, error)
            raise

    def _blame(self, name: str, error: Exception) -> None:
        self.failed |= {part: error for part in self.parts if part.name == name}

    def _official_volumes(self) -> tuple[str, ...]:
        return (
            essentials.volumes_images(self.parts)
            if parts.origin(self.parts, parts.VOLUMES) == OFFICIAL
            else ()
        )

    def _gather(self, *, assemble: bool = False) -> tuple[str, Mapping[str, Path]]:
        """Return the base image, and a directory with the binaries of each part that has any.

        The compiler uses all cores, and all other steps run beside it. It begins with the parts of
        the node image, so that this image, too, is built meanwhile if `assemble` asks for it.
        """
        todo = [part for part in self.parts if part.name not in (*self._directories, parts.BASE)]
        compiled = [part for part in todo if part.origin == COMPILED]
        prebuilt = [part for part in todo if part.origin != COMPILED]
        with background.workers(len(todo) + 3) as beside:
            base = beside.start(self._ensure_base)
            fetches = {part.name: beside.start(self._fetch, part, base) for part in prebuilt}
            steps = [*fetches.values(), beside.start(self._collect_base_layers, base)]
            self._compile([part for part in compiled if part.name in _IN_NODE_IMAGE])
            if assemble:
                needed = [fetches[name] for name in _IN_NODE_IMAGE if name in fetches]
                steps.append(beside.start(self._assemble, base, needed))
            self._compile([part for part in compiled if part.name not in _IN_NODE_IMAGE])
        if self.failed:
            raise next(self.failed[part] for part in self.parts if part in self.failed)
        for step in steps:
            step.result()
        return base.result(), self._directories

    def _ensure_base(self) -> str:
        """Return the name of the base image; '' if it failed."""
        try:
            return node.ensure_rootfs(self.docker, self.suite, self.say)
        except FAILURES as error:
            self._blame(parts.BASE, error)
            return ""

    def _collect_base_layers(self, base: Future[str]) -> None:
        if base.result() and not self._base_layers:
            with contextlib.suppress(*FAILURES):  # `contents` tries again, and reports it
                self._base_layers = store.collect_bases(self.docker, base.result())

    def _assemble(self, base: Future[str], fetches: Sequence[Future[None]]) -> None:
        for fetch in fetches:
            fetch.result()
        if base.result() and not self.failed:
            programs = [
                self._directories[name] for name in node.BINARIES if name in self._directories
            ]
            plugins = self._directories[parts.CNI]
            node.assemble(self.docker, self.node_name, base.result(), programs, plugins, self.say)

    def _compile(self, compiled: Sequence[NodePart]) -> None:
        for part in compiled:
            if self.failed:  # the next list may not need what is still to be compiled
                return
            try:
                directory = components.build(sources.component(part), self._go(), self.say)
                self._directories[part.name] = directory
            except FAILURES as error:
                self.failed[part] = error

    def _fetch(self, part: NodePart, base: Future[str]) -> None:
        """Get the binaries of a part, unless it is an image or is in the base."""
        is_official = part.origin == OFFICIAL and part.name in official_downloads.BINARIES
        try:
            if part.origin == parts.CONDA_FORGE:
                self._directories[part.name] = conda_forge.binaries(
                    part.name, part.version, self.say
                )
            elif part.origin == DEBIAN:
                self._directories[part.name] = debian_programs.binaries(part.name, self.say)
            elif is_official and base.result():
                directory = official_downloads.binaries(self.docker, base.result(), part, self.say)
                self._directories[part.name] = directory
        except FAILURES as error:
            self.failed[part] = error

    def _go(self) -> str:
        """Return the result of components.go_version. Fetch Go if it is missing."""
        if self.compiler is None:
            try:
                go_toolchain.go_command(self.say)
                self.compiler = components.go_version()
            except FAILURES as error:
                self.failed |= {part: error for part in self.parts if part.origin == COMPILED}
                raise
        return self.compiler

    # Names of earlier releases.
    cargo = OldName("upgrade_bundle")
    engine = OldName("docker")


def _cached_as(part: NodePart) -> str:
    """Return the content address under which the cache keeps a downloaded part, or the base."""
    if part.origin == parts.CONDA_FORGE:
        return conda_forge.key(part.version, part.name)
    return debian_programs.key(part.name) if part.origin == DEBIAN else part.digest

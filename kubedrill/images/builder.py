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
        self.docker = docker
        self.kubernetes = kubernetes
        self.suite = suite
        self.parts = listed
        self.missing = missing
        self.say = say
        self.compiler = compiler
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
        """Return the names of the node image and the store, and their parts' content addresses."""
        addresses = [_cache_address(part) for part in self.parts]
        return [self.node_name, self.store_name, *filter(None, addresses)]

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
        record, images, binaries = self.contents()
        local_images = {image.name: image for image in images}
        pulled_images = tuple(name for name in record.images if name not in local_images)
        node_binaries = {name: binaries[name] for name in store.NODE_BINARIES}
        return Bundle(record.kubernetes, node_binaries, local_images, pulled_images)

    def contents(self) -> tuple[store.Store, list[oci.Image], dict[str, Path]]:
        """Return the store's record, the images that are made here, and the binaries of nodes."""
        base, directories = self._gather()
        version = versions.kubernetes_version(self.kubernetes)
        bases = self._base_layers or store.collect_bases(self.docker, base)
        kubernetes_origin = parts.origin(self.parts, parts.KUBERNETES)
        if kubernetes_origin == OFFICIAL:
            return self._official_contents(version, directories, bases)

        etcd = parts.find(self.parts, parts.ETCD)
        assert etcd is not None
        programs = store.Programs(
            etcd_tag=etcd.version,
            kubernetes=directories[parts.KUBERNETES],
            etcd=directories[parts.ETCD],
            coredns=directories[parts.COREDNS],
            flannel=directories[parts.FLANNEL],
            own=directories[parts.OWN],
            volumes=directories[essentials.VOLUMES],
            policies=directories[essentials.POLICIES],
            is_static=kubernetes_origin == etcd.origin == COMPILED,
        )
        record, images = store.plan(self.store_name, version, programs, bases)
        return replace(record, parts=self.parts), images, programs.of_nodes()

    def _official_contents(
        self, version: str, directories: Mapping[str, Path], bases: Mapping[str, bytes]
    ) -> tuple[store.Store, list[oci.Image], dict[str, Path]]:
        kubernetes_directory = directories[parts.KUBERNETES]
        kubeadm_images = (kubernetes_directory.parent / "images").read_text().split()
        flannel = store.flannel_image()
        images: list[oci.Image] = []
        if parts.OWN in directories:
            images += store.own_images(
                directories[parts.OWN], kubernetes_directory / "kubectl", bases
            )
        if parts.VOLUMES in directories:
            images.append(essentials.of_volumes(directories[parts.VOLUMES]))
        if parts.POLICIES in directories:
            images.append(essentials.of_policies(directories[parts.POLICIES], bases["firewall"]))
        # kubeadm chooses etcd and CoreDNS, so their versions are the tags of its images.
        tags = dict(image.rpartition("/")[2].split(":") for image in kubeadm_images)
        versioned_parts = tuple(
            replace(part, version=part.version or tags.get(part.name, "").lstrip("v"))
            for part in self.parts
        )
        local_names = [image.name for image in images]
        record = store.Store(
            volume=self.store_name,
            kubernetes=version,
            # No tags of etcd and CoreDNS: the pulled images are those that kubeadm uses by default.
            etcd_tag=None,
            dns_tag=None,
            flannel_image=flannel,
            sandbox_image=store.sandbox_among(kubeadm_images),
            images=(*kubeadm_images, flannel, *self._official_volume_images(), *local_names),
            parts=versioned_parts,
        )
        binaries = {name: kubernetes_directory / name for name in (*store.NODE_BINARIES, _ETCDUTL)}
        return record, images, binaries

    def _fill(self, node_image: str) -> store.Store:
        record, images, binaries = self.contents()
        if parts.POLICIES in self._directories:
            binaries[store.DELAY] = self._directories[parts.POLICIES] / store.DELAY
        local_names = {image.name for image in images}
        pulled_images = [name for name in record.images if name not in local_names]
        pull_lines = official_downloads.pull_lines(pulled_images)
        objects = ""
        if parts.origin(self.parts, parts.KUBERNETES) == COMPILED:
            objects = bootstrap_objects.print_objects(self._directories[parts.KUBERNETES])
        try:
            return store.fill(
                self.docker,
                record,
                images,
                binaries,
                node_image,
                self.missing,
                self.say,
                pull_lines,
                objects,
            )
        except BuildFailed as error:
            self._mark_failed_pulls(pulled_images, error)
            raise

    def _mark_failed_pulls(self, pulled_images: Sequence[str], error: BuildFailed) -> None:
        # Only the images for volumes come from Docker Hub, which limits pulls, and which a mirror
        # may lack. So they can fail while those of Kubernetes do not.
        volume_images = set(self._official_volume_images())
        kubernetes_images = set(pulled_images) - volume_images
        if any(f"could not pull {image}" in error.evidence for image in volume_images):
            self._mark_failed(parts.VOLUMES, error)
        if any(f"could not pull {image}" in error.evidence for image in kubernetes_images):
            self._mark_failed(parts.KUBERNETES, error)

    def _mark_failed(self, name: str, error: Exception) -> None:
        self.failed |= {part: error for part in self.parts if part.name == name}

    def _official_volume_images(self) -> tuple[str, ...]:
        if parts.origin(self.parts, parts.VOLUMES) != OFFICIAL:
            return ()
        return essentials.volumes_images(self.parts)

    def _gather(self, *, assemble: bool = False) -> tuple[str, Mapping[str, Path]]:
        """Return the base image, and a directory with the binaries of each part that has any.

        The compiler uses all cores, and all other steps run beside it. It begins with the parts of
        the node image, so that this image, too, is built meanwhile if `assemble` asks for it.
        """
        missing_parts = [
            part for part in self.parts if part.name not in (*self._directories, parts.BASE)
        ]
        compiled = [part for part in missing_parts if part.origin == COMPILED]
        prebuilt = [part for part in missing_parts if part.origin != COMPILED]
        # Three more workers: for the base image, the base layers and the node image.
        with background.workers(len(missing_parts) + 3) as workers:
            base = workers.start(self._ensure_base)
            fetches = {part.name: workers.start(self._fetch, part, base) for part in prebuilt}
            steps = [*fetches.values(), workers.start(self._collect_base_layers, base)]
            self._compile([part for part in compiled if part.name in _IN_NODE_IMAGE])
            if assemble:
                needed_fetches = [fetches[name] for name in _IN_NODE_IMAGE if name in fetches]
                steps.append(workers.start(self._assemble, base, needed_fetches))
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
            self._mark_failed(parts.BASE, error)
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
                component = sources.component(part)
                compiler = self._ensure_compiler()
                self._directories[part.name] = components.build(component, compiler, self.say)
            except FAILURES as error:
                self.failed[part] = error

    def _fetch(self, part: NodePart, base: Future[str]) -> None:
        """Get the binaries of a part, unless it is an image or is in the base."""
        is_official = part.origin == OFFICIAL and part.name in official_downloads.BINARIES
        try:
            if part.origin == parts.CONDA_FORGE:
                directory = conda_forge.binaries(part.name, part.version, self.say)
                self._directories[part.name] = directory
            elif part.origin == DEBIAN:
                self._directories[part.name] = debian_programs.binaries(part.name, self.say)
            elif is_official and base.result():
                directory = official_downloads.binaries(self.docker, base.result(), part, self.say)
                self._directories[part.name] = directory
        except FAILURES as error:
            self.failed[part] = error

    def _ensure_compiler(self) -> str:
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


def _cache_address(part: NodePart) -> str:
    """Return the content address under which the cache keeps a downloaded part, or the base."""
    if part.origin == parts.CONDA_FORGE:
        return conda_forge.key(part.version, part.name)
    if part.origin == DEBIAN:
        return debian_programs.key(part.name)
    return part.digest

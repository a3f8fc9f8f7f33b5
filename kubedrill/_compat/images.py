"""Released functions and classes that build node images."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from kubedrill.bootstrap.node_specs import NodeImages, with_store
from kubedrill.config import parts, versions
from kubedrill.host import cache
from kubedrill.images.builder import Builder
from kubedrill.images.formats import oci
from kubedrill.images.formats.archives import convert_with_digests
from kubedrill.images.nodes import essentials, rootfs
from kubedrill.images.nodes.node_image import BINARIES, CNI
from kubedrill.images.nodes.store import Store
from kubedrill.images.prebuilt import conda_forge, pinned
from kubedrill.images.prebuilt.debian_programs import PROGRAMS, binaries, key
from kubedrill.images.selection import sources
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.provider import stores_of
from kubedrill.system import paths


def ensure_store(
    engine: Docker,
    kubernetes: str,
    suite: rootfs.Suite,
    compiler: str,
    missing: frozenset[str],
    say: Callable[[str], None],
) -> Store:
    """Return the image store of the source 'modules'. Build the store if it is missing."""
    return OfSource(engine, kubernetes, suite, compiler, missing, say).image_store()


def contents(
    engine: Docker, kubernetes: str, suite: rootfs.Suite, compiler: str, say: Callable[[str], None]
) -> tuple[Store, list[oci.Image], dict[str, Path]]:
    """Build a store's contents from the source 'modules': images, kubeadm, kubelet and kubectl."""
    return OfSource(engine, kubernetes, suite, compiler, frozenset(), say).contents()


def ensure_node_image(
    engine: Docker, suite: rootfs.Suite, compiler: str, say: Callable[[str], None]
) -> str:
    """Return the name of the node image of the source 'modules'. Build it if it is missing."""
    minor = versions.newest_minor()
    # Pass only the parts of the node image. A builder builds every part that it is given, and
    # Kubernetes would take 18 minutes to compile.
    all_parts = sources.choose_usual_parts(sources.MODULES, minor, suite)
    image_parts = tuple(part for part in all_parts if part.name in (*BINARIES, CNI))
    return Builder(engine, minor, suite, image_parts, frozenset(), say, compiler).node_image()


class OfSource(Builder):
    """Builder that takes its list of parts from the source in the class attribute `SOURCE`.

    Earlier releases had one class with this constructor for each source.
    """

    SOURCE = sources.MODULES

    def __init__(
        self,
        engine: Docker,
        kubernetes: str,
        suite: rootfs.Suite,
        compiler: str | None,
        missing: frozenset[str],
        say: Callable[[str], None],
    ) -> None:
        """Choose the list of parts.

        Without a compiler, the source 'packages' leaves out all parts that must be compiled.
        """
        part_lists = sources.list_combinations(self.SOURCE, kubernetes, suite)
        wants_all = compiler is not None or self.SOURCE != sources.PACKAGES
        chosen = next(items for items in part_lists if sources.is_complete(items) == wants_all)
        super().__init__(engine, kubernetes, suite, chosen, missing, say, compiler)


class Modules(OfSource):
    """Builder of the source 'modules', which compiles Kubernetes, too."""


class Packages(OfSource):
    """Builder of the source 'packages': official binaries and images for one Kubernetes version."""

    SOURCE = sources.PACKAGES


def convert(
    source: Path, target: Path, platform: str, name: str = "", *, trusted: bool = False
) -> tuple[str, ...]:
    """Convert an image archive with `convert_with_digests`, and return only the image names."""
    return tuple(convert_with_digests(source, target, platform, name, trusted=trusted))


def store_parts(kubernetes: str) -> tuple[str, ...]:
    """Return the components that a store of the source 'modules' is made of."""
    return (
        f"kubernetes-{kubernetes}",
        "etcd",
        "coredns",
        "flannel",
        "kubedrill",
        *essentials.PARTS,
    )


def conda_programs(version: str, say: Callable[[str], None]) -> Path:
    """Return the path of conda-forge's binaries for a Kubernetes version, such as '1.34.3'."""
    return conda_forge.binaries(parts.KUBERNETES, version, say)


PACKAGES = ("containerd", "containernetworking-plugins", "etcd-client", "etcd-server")


def debian_programs(say: Callable[[str], None]) -> Path:
    """Return a directory with one symlink per part, to that part's binaries from Debian."""

    def link(directory: Path) -> None:
        directory.mkdir()
        for part in PROGRAMS:
            (directory / part).symlink_to(binaries(part, say))

    return cache.ensure(paths.cache() / "packages" / f"debian-{key()}", link)


def etcd_version(folder: Path) -> str:
    """Return the pinned version of Debian's etcd, such as '3.5.30'. `folder` is ignored."""
    return pinned.read_pins(parts.DEBIAN)[parts.ETCD].version


def for_more_nodes(engine: Docker, made: NodeImages, node: str, version: str) -> NodeImages:
    """Return `made` with the image store that the existing `node` mounts, for adding nodes."""
    return with_store(made, stores_of(engine, node), version)


class ReadyMade(OfSource):
    """Builder of the source 'conda-forge'. `kubernetes` is an exact version such as '1.34.3'."""

    SOURCE = sources.CONDA_FORGE

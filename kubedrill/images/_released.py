"""Functions that `store.py` and `node_image.py` had in earlier releases. Only programs of users call them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from kubedrill.config import versions
from kubedrill.images import builder
from kubedrill.images.builder import OfSource
from kubedrill.images.formats import oci
from kubedrill.images.nodes import rootfs
from kubedrill.images.nodes.node_image import BINARIES, CNI
from kubedrill.images.nodes.store import Store
from kubedrill.images.selection import sources
from kubedrill.providers.docker.engine import Engine


def ensure_store(
    docker: Engine,
    kubernetes: str,
    suite: rootfs.Suite,
    compiler: str,
    missing: frozenset[str],
    say: Callable[[str], None],
) -> Store:
    """Return the image store of the source 'modules'. Build the store if it is missing."""
    return OfSource(docker, kubernetes, suite, compiler, missing, say).image_store()


def contents(
    engine: Engine, kubernetes: str, suite: rootfs.Suite, compiler: str, say: Callable[[str], None]
) -> tuple[Store, list[oci.Image], dict[str, Path]]:
    """Build the contents of a store of the source 'modules': its images, and kubeadm, kubelet and kubectl."""
    return OfSource(engine, kubernetes, suite, compiler, frozenset(), say).contents()


def ensure_node_image(docker: Engine, suite: rootfs.Suite, compiler: str, say: Callable[[str], None]) -> str:
    """Return the name of the node image of the source 'modules'. Build the image if it is missing."""
    minor = versions.newest_minor()
    # A builder gets all parts of its list, and Kubernetes would take 18 minutes to compile.
    own = tuple(part for part in sources.usual(sources.MODULES, minor, suite) if part.name in (*BINARIES, CNI))
    return builder.Builder(docker, minor, suite, own, frozenset(), say, compiler).node_image()

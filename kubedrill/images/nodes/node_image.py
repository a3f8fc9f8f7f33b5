"""Build the node image from the rootfs, containerd, the CNI plugins and images/files."""

from __future__ import annotations

import io
import tarfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names, old_parameters
from kubedrill.config import parts, versions
from kubedrill.images import digest
from kubedrill.images.nodes import rootfs
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.system import paths

# Components whose programs go to /usr/local/bin (RUNTIME) and /opt/cni/bin (CNI) in every node.
RUNTIME = ("containerd", "cri-tools")
CNI = "cni-plugins"
# The proxy through which a host that does not reach the nodes' network gets there. It runs from the
# same image.
ENTRANCE = "entrance"
# Components whose programs go to /usr/local/bin in a container.
PROGRAMS = (*RUNTIME, ENTRANCE)
# Parts with binaries for /usr/local.
BINARIES = (*PROGRAMS, parts.RUNC)
# Files that do not go to /usr/local/bin.
_OTHER_DIRECTORIES = {"runc": "files/usr/local/sbin", "libseccomp.so.2": "files/usr/local/lib"}


def rootfs_image(suite: rootfs.Suite) -> str:
    """Return the name of the image that holds only the rootfs."""
    return f"kubedrill/rootfs:{suite.distribution}-{suite.codename}-{rootfs.key(suite)}"


@old_parameters(engine="docker")
def ensure_rootfs(docker: Docker, suite: rootfs.Suite, say: Callable[[str], None]) -> str:
    """Return the name of the image that holds only the rootfs. Build the image if it is missing."""
    tag = rootfs_image(suite)
    if not docker.has_image(tag):
        docker.import_image(rootfs.build(suite, say), tag)
    return tag


def name(suite: rootfs.Suite, compiler: str) -> str:
    """Return the name of the node image of the source 'modules'."""
    from kubedrill.images.selection import sources

    return name_of(suite, sources.usual(sources.MODULES, versions.newest_minor(), suite))


def name_of(suite: rootfs.Suite, listed: Sequence[parts.NodePart]) -> str:
    """Return the name of the node image for a list of parts.

    One image serves all Kubernetes versions.
    """
    image_parts = [part for part in listed if part.name in (*BINARIES, CNI)]
    return name_with(suite, [parts.to_json(image_parts)])


def name_with(suite: rootfs.Suite, programs: Sequence[str]) -> str:
    """Return the name of the node image whose binaries have these content addresses."""
    images = paths.repository() / "images"
    dockerfile = (images / "Dockerfile").read_text()
    files = digest.of_tree(images / "files")
    address = digest.content_address(rootfs.key(suite), *programs, dockerfile, files)
    return f"kubedrill/node:{address}"


@old_parameters(engine="docker")
def assemble(
    docker: Docker,
    tag: str,
    base: str,
    programs: Sequence[Path],
    plugins: Path,
    say: Callable[[str], None],
) -> None:
    """Build the node image from a rootfs and programs of any source.

    Args:
        programs: directories with the programs for /usr/local/bin: containerd, its shim, ctr,
            crictl. runc goes to /usr/local/sbin.
        plugins: the directory with the plugins for /opt/cni/bin.
    """
    say("building the node image")
    docker.build_image(_pack_build_context(programs, plugins), tag, {"ROOTFS": base})


def _pack_build_context(programs: Sequence[Path], plugins: Path) -> bytes:
    images = paths.repository() / "images"
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        tar.add(images / "Dockerfile", "Dockerfile", filter=_owned_by_root)
        tar.add(images / "files", "files", filter=_owned_by_root)
        for directory in programs:
            tar.add(directory, "bin", recursive=False, filter=_owned_by_root)
            for file in sorted(directory.iterdir()):
                target_directory = _OTHER_DIRECTORIES.get(file.name, "bin")
                tar.add(file, f"{target_directory}/{file.name}", filter=_owned_by_root)
        tar.add(plugins, "cni", filter=_owned_by_root)
    return buffer.getvalue()


def _owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    # Directories in the node get these modes, which must not depend on the umask of the checkout.
    if not entry.issym():
        entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
    return entry


# A released name that has moved to another module.
_MOVED = {"ensure": "kubedrill._compat.images:ensure_node_image"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

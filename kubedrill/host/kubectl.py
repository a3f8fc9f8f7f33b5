"""Run kubectl on this host, with a context of the user's kubeconfigs."""

from __future__ import annotations

import contextlib
import os
import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from kubedrill.errors import MissingPrerequisite
from kubedrill.host import facts, processor
from kubedrill.system import paths
from kubedrill.system.shell import Result

# Where the sources of nodes leave their kubectl, below the cache.
_BUILT = (
    "components/kubernetes-*/kubectl",
    "packages/*/bin/kubectl",
    "packages/conda-forge-*/kubectl",
    "loaded/v*/kubectl",
)
_ELF_MACHINES = {b"\x3e\0": "amd64", b"\xb7\0": "arm64"}


def program() -> str:
    """Return the path of this host's kubectl,
    or of the newest that kubedrill has built or fetched.
    """
    if found := shutil.which("kubectl"):
        return found
    # Nodes may have another processor or system than this host.
    built = (
        [found for pattern in _BUILT for found in paths.cache().glob(pattern)]
        if processor.is_the_same()
        else []
    )
    # The cache may also hold a build for the nodes of another Docker host.
    built = [path for path in built if _architecture(path) in (None, facts.architecture())]
    if not built:
        todo = ["install it: https://kubernetes.io/docs/tasks/tools/"]
        if processor.is_the_same():
            todo.append("or build one with the nodes: invoke build")
        raise MissingPrerequisite("there is no command 'kubectl' on this machine", todo=todo)
    return str(max(built, key=lambda path: path.stat().st_mtime))


def _architecture(binary: Path) -> str | None:
    """Return the architecture in a binary's ELF header.

    None if it is not one that nodes can have.
    """
    with contextlib.suppress(OSError), binary.open("rb") as opened:
        return _ELF_MACHINES.get(opened.read(20)[18:])
    return None


def offer(prefix: Path = Path(sys.prefix)) -> None:
    """Link the kubectl that came with the nodes into this virtual environment,
    if the host has none.
    """
    if sys.prefix == sys.base_prefix or shutil.which("kubectl"):
        return
    link = prefix / "bin" / "kubectl"
    with contextlib.suppress(MissingPrerequisite, OSError):
        link.unlink(missing_ok=True)  # an older build may be gone
        link.symlink_to(program())


def environment(files: Sequence[Path]) -> dict[str, str]:
    """Return the environment in which kubectl reads these kubeconfigs."""
    return {"KUBECONFIG": os.pathsep.join(map(str, files))}


def has_constraints(kubectl: Callable[..., Result]) -> bool:
    """Return whether a cluster has OpenShift's SecurityContextConstraints,
    which decide as whom pods may run.

    Args:
        kubectl: runs kubectl with the user's login. Every user may ask which APIs exist.
    """
    return '"security.openshift.io"' in kubectl("get", "--raw", "/apis", check=False).stdout

"""Programs and images that running nodes get in an upgrade.

A node mounts its image store when the node is created. So a running node gets the new version as
files of its own, as an operator would install them with a package manager and an image archive.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from kubedrill.host import processor
from kubedrill.images.formats import oci
from kubedrill.providers.base import Node


@dataclass(frozen=True)
class Bundle:
    """Programs and images of one Kubernetes version for running nodes.

    Args:
        version: the exact version, such as v1.37.2.
        programs: kubeadm, kubelet and kubectl: {name: file on this host}.
        pulled: names of the images that nodes pull from registries.
    """

    version: str
    programs: Mapping[str, Path]
    images: Mapping[str, oci.Image]
    pulled: tuple[str, ...] = ()

    def names(self) -> tuple[str, ...]:
        """Return the names of all images of this version."""
        return (*self.images, *self.pulled)

    def install(self, node: Node, *programs: str) -> None:
        """Replace binaries in a node. As with a package manager, each file changes in one step."""
        for program in programs:
            temporary_path = f"/usr/bin/.{program}-{self.version}"
            node.send(self.programs[program], temporary_path)
            script = f"chmod 755 {temporary_path} && mv -f {temporary_path} /usr/bin/{program}"
            node.run(["sh", "-c", script], timeout=60)

    def archive(self, name: str, folder: Path) -> Path:
        """Return an image from `images` as an OCI archive in a directory.

        Write the archive if it is missing.
        """
        target = folder / f"{list(self.images).index(name)}.tar"
        if not target.exists():
            oci.archive(self.images[name], processor.of_nodes(), target)
        return target


# Name of earlier releases.
Cargo = Bundle

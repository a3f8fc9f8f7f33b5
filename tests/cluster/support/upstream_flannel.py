"""flannel as its makers ship it: their chart and manifest, with images that are compiled here."""

from __future__ import annotations

import json
import platform
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill.clusters.cluster import Platform
from kubedrill.host.go import go_toolchain
from kubedrill.images.compiled import components
from kubedrill.images.compiled.components import GoComponent
from kubedrill.images.formats import oci
from kubedrill.images.nodes import node_image, rootfs, store
from kubedrill.system import shell

_MODULE = "github.com/flannel-io/flannel"
_CNI_PLUGIN = Path(__file__).parents[1] / "bring_up" / "flannel"


def find_sources() -> Path:
    """Return the directory of flannel's Go module."""
    argv, env = go_toolchain.go_command()
    command = [*argv, "mod", "download", "-json", _MODULE]
    module = json.loads(shell.run(command, cwd=components.load("flannel").folder, env=env).stdout)
    return Path(module["Dir"])


def build_images(place: Platform, names: Sequence[str], directory: Path) -> list[Path]:
    """Return an archive for each name. Each image has all of flannel's programs."""
    argv, env = go_toolchain.go_command()
    installer = replace(components.load("flannel"), packages=(f"{_MODULE}/cmd/install_conf",), cgo=False)
    for tool in (GoComponent("flannel", _CNI_PLUGIN, ("tool",), "", "", (), False, ()), installer):
        shell.run(tool.command(argv, directory), cwd=tool.folder, env={**env, "CGO_ENABLED": "0"}, timeout=600)
    programs = {
        "/flannel": directory / "flannel",
        "/opt/bin/install-conf": directory / "install_conf",
        "/opt/bin/flanneld": components.build("flannel", components.go_version(), print) / "flanneld",
    }
    base = node_image.ensure_rootfs(place.docker, rootfs.choose(), print)
    layer = store.collect(place.docker, base, [*store.FIREWALL, "cp"])
    archives = [directory / f"image-{number}.tar" for number in range(len(names))]
    for name, archive in zip(names, archives, strict=True):
        oci.archive(oci.Image(name, programs, base=layer), platform.machine(), archive)
    return archives

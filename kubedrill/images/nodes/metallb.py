"""Provide MetalLB: an image with its binaries, and the manifest that its project publishes."""

from __future__ import annotations

import contextlib
import json
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from kubedrill.host import processor
from kubedrill.host.go import go_toolchain
from kubedrill.images.compiled import components
from kubedrill.images.formats import oci
from kubedrill.images.saved import loaded
from kubedrill.system import paths, shell

COMPONENT = "metallb"
# File beside the programs of a loaded build.
MANIFEST = "manifest.yaml"


def image_name() -> str:
    """Return the name of the image, which no registry has."""
    return f"kubedrill.local/{COMPONENT}:{components.load(COMPONENT).version}"


@contextlib.contextmanager
def built(say: Callable[[str], None]) -> Iterator[Path]:
    """Build the image, and remove its archive at the end of the `with` block.

    Returns:
        The archive, for `load.archive`.
    """
    directory = loaded.program(COMPONENT, say)
    files = {f"/{name}": directory / name for name in ("controller", "speaker")}
    image = oci.Image(image_name(), files)
    with tempfile.TemporaryDirectory(
        dir=paths.cache(), prefix=f".{COMPONENT}-"
    ) as temporary_directory:
        archive = Path(temporary_directory) / "image.tar"
        oci.archive(image, processor.of_nodes(), archive)
        yield archive


def published_manifest() -> str:
    """Return the manifest for `kube.metallb.metallb_manifest`.

    It is in the module that the image is built from.
    """
    if loaded_directory := loaded.programs_of(COMPONENT):
        return (loaded_directory / MANIFEST).read_text()
    argv, env = go_toolchain.go_command()
    directory = components.load(COMPONENT).folder
    command = [*argv, "mod", "download", "-json", "go.universe.tf/metallb"]
    download = shell.run(command, cwd=directory, env=env)
    module_directory = Path(json.loads(download.stdout)["Dir"])
    return (module_directory / "config/manifests/metallb-native.yaml").read_text()

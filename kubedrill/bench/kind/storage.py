"""Extract kind's storage driver from kind's source code, and describe the images that it needs.

The driver's manifest is a constant in kind's Go code. Its two images are assembled from local
binaries, so that nothing is pulled.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

from kubedrill.cluster.images.formats import oci
from kubedrill.cluster.images.nodes import essentials
from kubedrill.system.errors import BuildFailed

# The file of kind's Go module that has the manifest.
SOURCE = "pkg/build/nodeimage/const_storage.go"
# The path of the manifest in kind's node image.
MANIFEST = "kind/manifests/default-storage.yaml"
# The binaries that the scripts in the manifest call, and that the helper image must contain.
HELPER_BINARIES = ("sh", "mkdir", "rm")
# Matches a string constant in Go, and captures its name and its value.
_GO_CONSTANT = re.compile(r'^const (\w+) = "(.+)"$', flags=re.MULTILINE)
# Matches a constant that the Go code inserts into a raw string: ` + storageHelperImage + `
_INSERTED_CONSTANT = re.compile(r"` \+ (\w+) \+ `")


@dataclass(frozen=True)
class Driver:
    """kind's storage driver.

    Args:
        provisioner: the name of the image that provisions volumes for PersistentVolumeClaims.
        helper: the name of the image whose pods create and remove directories on nodes.
    """

    manifest: str
    provisioner: str
    helper: str


def read(source: str) -> Driver:
    """Extract the storage driver from the Go code of the file SOURCE.

    Raises:
        BuildFailed: this version of kind defines its driver in another way.
    """
    constants = dict(_GO_CONSTANT.findall(source))
    _, _, text = source.partition("const defaultStorageManifest = `")
    try:
        spliced_text = _INSERTED_CONSTANT.sub(lambda match: constants[match[1]], text)
        manifest, _, _ = spliced_text.partition("`")  # a backtick ends Go's raw string
        driver = Driver(
            manifest, constants["storageProvisionerImage"], constants["storageHelperImage"]
        )
    except KeyError as error:
        raise BuildFailed(f"kind's {SOURCE} does not define {error}") from error
    if driver.provisioner not in manifest:
        raise BuildFailed(f"kind's {SOURCE} has no manifest of its storage driver")
    return driver


def describe_images(driver: Driver, volumes: Path, scripted: bytes) -> list[oci.Image]:
    """Return the driver's images, with kubedrill's build of the same provisioner.

    Args:
        volumes: the directory with the binaries of local-path-provisioner.
        scripted: a tar with the binaries that HELPER_BINARIES lists.
    """
    binary = essentials.VOLUMES  # "local-path-provisioner"
    # The arguments of an image are its name, its files, its entry point, and a tar of more files.
    return [
        oci.Image(driver.provisioner, {f"/usr/local/bin/{binary}": volumes / binary}, [binary]),
        oci.Image(driver.helper, {}, ["sh"], scripted),
    ]

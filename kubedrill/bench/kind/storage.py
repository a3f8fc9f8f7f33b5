"""kind's storage driver: its manifest from kind's own source,
and images under the names that the manifest has.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

from kubedrill.errors import BuildFailed
from kubedrill.images.formats import oci
from kubedrill.images.nodes import essentials

# The file of kind's module that has the manifest, and where kind's node image has it.
SOURCE, MANIFEST = "pkg/build/nodeimage/const_storage.go", "kind/manifests/default-storage.yaml"
# The programs that the manifest's scripts call.
SCRIPTED = ("sh", "mkdir", "rm")


@dataclass(frozen=True)
class Driver:
    """kind's storage driver.

    Args:
        provisioner: the name of the image that serves claims.
        helper: the name of the image whose pods create and remove directories on nodes.
    """

    manifest: str
    provisioner: str
    helper: str


def read(source: str) -> Driver:
    """Return the storage driver that a version of kind has.

    Raises:
        BuildFailed: this version of kind defines its driver in another way.
    """
    names = dict(re.findall(r'^const (\w+) = "(.+)"$', source, flags=re.MULTILINE))
    _, _, text = source.partition("const defaultStorageManifest = `")
    try:
        # In Go's raw strings, each name is spliced in like this: ` + storageHelperImage + `
        manifest = re.sub(r"` \+ (\w+) \+ `", lambda spliced: names[spliced[1]], text).partition(
            "`"
        )[0]
        found = Driver(manifest, names["storageProvisionerImage"], names["storageHelperImage"])
    except KeyError as error:
        raise BuildFailed(f"kind's {SOURCE} does not define {error}") from error
    if found.provisioner not in manifest:
        raise BuildFailed(f"kind's {SOURCE} has no manifest of its storage driver")
    return found


def images(driver: Driver, volumes: Path, scripted: bytes) -> list[oci.Image]:
    """Return the driver's images, with kubedrill's build of the same provisioner.

    Args:
        volumes: the directory with the programs of local-path-provisioner.
        scripted: a tar with the programs SCRIPTED.
    """
    program = essentials.VOLUMES
    return [
        oci.Image(driver.provisioner, {f"/usr/local/bin/{program}": volumes / program}, [program]),
        oci.Image(driver.helper, {}, ["sh"], scripted),
    ]

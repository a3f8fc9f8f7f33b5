"""Read objects as `checkup --filename` does, without a file."""

from __future__ import annotations

from typing import Any

import yaml

from kubedrill.application import objects
from kubedrill.application.api_server import defaults
from kubedrill.application.sources.files import ManifestFile
from kubedrill.application.workloads import Inventory


def read_as_file(*items: dict[str, Any], namespace: str = "") -> Inventory:
    text = yaml.dump_all(items, Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper))
    return defaults.inventory(objects.objects([ManifestFile("a.yaml", text)]), namespace)

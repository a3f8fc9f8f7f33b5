"""Read images/pinned.toml: versions and checksums of prebuilt packages."""

from __future__ import annotations

import functools
import hashlib
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass

from kubedrill.host import processor
from kubedrill.system import paths


@dataclass(frozen=True)
class Pin:
    """Version of a part, and its packages for the nodes' architecture.

    Args:
        files: {path at the origin: SHA-256}.
    """

    version: str
    files: Mapping[str, str]

    def digest(self) -> str:
        """Return the checksum of the only package, or that of all checksums.

        Empty without packages.
        """
        sums = sorted(self.files.values())
        if len(sums) > 1:
            sums = [hashlib.sha256(" ".join(sums).encode()).hexdigest()]
        return f"sha256:{sums[0]}" if sums else ""


# Cached, because every possible list of parts reads the pins again.
_parse = functools.cache(tomllib.loads)


def read_pins(origin: str) -> dict[str, Pin]:
    """Return the pins of an origin, by name."""
    text = (paths.repository() / "images" / "pinned.toml").read_text()
    pins = {}
    for name, entry in _parse(text)[origin].items():
        files = entry.get(processor.of_nodes(), entry.get("all", {}))
        pins[name] = Pin(entry["version"], files)
    return pins

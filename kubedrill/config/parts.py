"""The parts that nodes are made of, as image stores, clusters and runs record them."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

# Origins of a part.
OFFICIAL = "official"  # upstream's own release
CONDA_FORGE = "conda-forge"
DEBIAN = "debian"
COMPILED = "compiled"  # from Go modules
DISTRIBUTION = "distribution"  # installed from the archive of the nodes' distribution

# Names of parts. Except for BASE and KUBERNETES, each is a directory in images/components.
BASE = "base"
RUNC = "runc"
KUBERNETES = "kubernetes"
CONTAINERD = "containerd"
CRI_TOOLS = "cri-tools"
CNI = "cni-plugins"
PROXY = "entrance"
ETCD = "etcd"
COREDNS = "coredns"
FLANNEL = "flannel"
OWN = "kubedrill"  # hello, the probe and the add-on manager
VOLUMES = "local-path-provisioner"
POLICIES = "network-policies"


@dataclass(frozen=True)
class NodePart:
    """One part of a node.

    Args:
        version: upstream's version without 'v'. Empty for kubedrill's own code, and if it is not
            known.
        digest: 'sha256:...' of a pinned package, or the content address of the part's inputs. Empty
            if the version alone names the part.
        changed: Go modules of which kubedrill leaves out or replaces files when it compiles the
            part.
    """

    name: str
    version: str
    origin: str
    digest: str = ""
    changed: tuple[str, ...] = ()

    def words(self) -> str:
        """Describe the part: 'coredns 1.14.2 (compiled with changes)'."""
        name_and_version = f"{self.name} {self.version}".strip()
        return f"{name_and_version} ({self.how()})"

    def how(self) -> str:
        """Return the origin, and whether the part differs from upstream's."""
        return f"{self.origin} with changes" if self.changed else self.origin


Parts = tuple[NodePart, ...]


def find(parts: Iterable[NodePart], name: str) -> NodePart | None:
    """Return the part of a name; None if the list lacks it."""
    return next((part for part in parts if part.name == name), None)


def origin(parts: Iterable[NodePart], name: str) -> str:
    """Return the origin of a part; '' if the list lacks it."""
    part = find(parts, name)
    return part.origin if part else ""


def fingerprint(parts: Iterable[NodePart]) -> str:
    """Return eight hexadecimal digits for the versions and origins of parts; '' if there are none.

    Digests do not count, so that an edit of kubedrill's own Go code does not start a new trend.
    """
    descriptions = sorted(part.words() for part in parts)
    return hashlib.sha256("\n".join(descriptions).encode()).hexdigest()[:8] if descriptions else ""


def to_json(parts: Iterable[NodePart]) -> str:
    """Return a list as one line that `from_json` can read."""
    return json.dumps([asdict(part) for part in parts], separators=(",", ":"))


def from_json(text: str) -> Parts:
    """Return the list that `to_json` wrote. An empty text gives an empty list."""
    return from_plain(json.loads(text or "[]"))


def from_plain(listed: Sequence[Mapping[str, Any]]) -> Parts:
    """Return the parts in parsed JSON. Keys that a later release may add are ignored."""
    return tuple(
        NodePart(
            entry["name"],
            entry["version"],
            entry["origin"],
            entry.get("digest", ""),
            tuple(entry.get("changed", ())),
        )
        for entry in listed
    )

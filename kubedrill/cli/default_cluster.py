"""Choose the cluster of a command that has no --name. Imports nothing slow."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from typing import Any

from kubedrill.program_name import CLUSTER_VARIABLE, DEFAULT_CLUSTER

# Commands that delete data. They never take a cluster only because it is the only one.
DESTROYING = ("down", "remove-node", "restore")
# Commands that choose by themselves: all clusters, or the one in a file.
_CHOOSING = ("heal", "rehearse", "status", "up")
# With one of these flags, a command has no use for the name of a cluster.
_INSTEAD = ("all", "context", "kubeconfig", "fresh", "filename")


def chosen(command: str, flags: Mapping[str, Any]) -> str | None:
    """Return $KUBEDRILL_NAME, else `lab` if it exists, else the only cluster, else `lab`. None to leave it open."""
    if command in _CHOOSING or any(flags.get(flag) for flag in _INSTEAD if (command, flag) != ("scenario", "all")):
        return None
    if named := os.environ.get(CLUSTER_VARIABLE):
        return named
    if command == "scenario":  # it takes any cluster that fits
        return None
    # Lessons begin with `invoke up`, and end with `invoke down`: they must not be about the user's only cluster.
    steps = ("break_", "hint", "check", "solution", "undo", "exam")
    reads = command == "course" and not any(flags.get(flag) for flag in steps)
    if command in DESTROYING or reads or (command == "checkpoint" and flags["remove"]):
        return DEFAULT_CLUSTER
    there = existing()
    return there[0] if len(there) == 1 else DEFAULT_CLUSTER


def existing() -> list[str]:
    """Return the names of all clusters; none if Docker does not respond, which the command itself then reports."""
    from kubedrill.clusters import cluster
    from kubedrill.console import Console
    from kubedrill.errors import KubedrillError

    with contextlib.suppress(KubedrillError):
        return list(cluster.lab(Console()).provider.clusters())
    return []

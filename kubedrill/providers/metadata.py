"""Marker files that record a node's progress, and messages about an interrupted restore."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.errors import NoAnswer, NotFound
from kubedrill.providers.base import Node
from kubedrill.providers.record import WAS_READY as WAS_READY
from kubedrill.providers.record import require_finished, resume_command

# This file exists in nodes that have joined the cluster.
JOINED = "/var/lib/kubedrill/joined"
# This file exists on control planes of a cluster that was ready once, and may hold data that
# somebody needs.
READY = "/var/lib/kubedrill/ready"


def has_file(node: Node, path: str) -> bool:
    """Return whether a node has this file, whether the node is running or not.

    Raises:
        NoAnswer: the node is running but does not answer. The file may exist all the same.
    """
    try:
        node.read_tree(path)
    except NoAnswer:
        raise
    except NotFound:
        return False
    return True


def half_restored(name: str, checkpoint: str) -> str:
    """Return the status of a cluster whose restore was interrupted, with the command to resume."""
    command = resume_command(name, "restore", checkpoint)
    return f"being restored to the checkpoint {checkpoint} (continue: {command})"


def require_no_unfinished_restore(name: str, checkpoint: str) -> None:
    """Raise if a restore was interrupted.

    Args:
        checkpoint: the value that is stored under `record.RESTORING`; '' if there is none.
    """
    require_finished(name, {"restore": checkpoint})


# Name of earlier releases.
need_restored = require_no_unfinished_restore

# Released names that have moved to other modules.
_MOVED = {
    "ADDING": "kubedrill.providers.record",
    "REMOVING": "kubedrill.providers.record",
    "RESTORING": "kubedrill.providers.record",
    "SOURCE": "kubedrill.providers.record",
    "UPGRADING": "kubedrill.providers.record",
    "change": "kubedrill.providers.record",
    "metadata": "kubedrill._compat.clusters",
    "record": "kubedrill._compat.clusters:record_spec",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

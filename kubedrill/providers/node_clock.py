"""Compare a node's clock with this host's.

A VM has a clock of its own, and so has the host of a remote Docker daemon.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from kubedrill.providers.base import Node


def ahead(node: Node, now: Callable[[], float] = time.time) -> float:
    """Return how many seconds the clock of a running node is ahead of this host's.

    The result is negative if the node's clock is behind.

    Args:
        now: returns this host's time in seconds since 1970.
    """
    before = now()
    node_time = float(node.run(["date", "+%s.%N"], show=False, timeout=60).stdout)
    host_time = (before + now()) / 2
    return node_time - host_time

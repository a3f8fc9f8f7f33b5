"""Compare a node's clock with this host's.

A VM has a clock of its own, and so has a Docker daemon's other host.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from kubedrill.providers.base import Node


def ahead(node: Node, now: Callable[[], float] = time.time) -> float:
    """Return how many seconds the clock of a running node is ahead of this host's;
    negative if it is behind.

    Args:
        now: returns this host's time in seconds since 1970.
    """
    before = now()
    said = node.run(["date", "+%s.%N"], show=False, timeout=60).stdout
    return float(said) - (before + now()) / 2

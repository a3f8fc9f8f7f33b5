"""Measure how many times slower than real hardware a node is.

Emulated VMs are 12 to 27 times slower.
"""

from __future__ import annotations

import contextlib
import math
import os
import time
from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names
from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.host.docker import docker_host
from kubedrill.host.docker.docker_host import DockerHost
from kubedrill.providers.base import Node
from kubedrill.system.wait import until

# A fixed piece of work. Emulation slows down counting in a shell by about as much as a Go program.
_COUNTING = "i=0; while [ $i -lt 125000 ]; do i=$((i+1)); done"
# A command for bash, which prints the seconds of processor time of that work to standard error.
TIMED = f"TIMEFORMAT=%U; time sh -c '{_COUNTING}'"
# Seconds that the work takes on real hardware.
REFERENCE = 0.2
_MOST = 30.0
# The same for counting to _COUNT in Python.
_COUNT, _COUNT_REFERENCE = 100_000, 0.0032
# Kubernetes' defaults bear a node that is three times slower than real hardware: its API server
# starts in a minute.
_DEFAULTS_BEAR = 4.0
# Seconds after which a node counts as slow.
_SURE = 5.0
# Long time limits, and pauses between polls, grow by this factor at most.
MOST_PATIENCE = 6.0
# Seconds up to which a time limit grows by the whole factor. A longer limit has a wide margin
# already.
_SHORT = 300.0
# Tests on emulated machines slow all clocks, and set this variable to the factor.
SLOWED = "KUBEDRILL_SLOWED_CLOCK"


def measure_processor(node: Node) -> float:
    """Return how many times slower than real hardware the processor of a node is;
    1 if Kubernetes' defaults suffice.

    Only processor time counts, so that other work on a shared host makes no difference.
    """
    return processor_factor(
        node.run(["bash", "-c", TIMED], timeout=300, show=False).stderr, node.name
    )


def processor_factor(timed: str, name: str) -> float:
    """Return how many times slower than real hardware a processor is;
    1 if Kubernetes' defaults suffice.

    Args:
        timed: what TIMED printed.
        name: the name of the host, for the error.
    """
    try:
        times = float(timed.strip()) / REFERENCE
    except ValueError:
        raise KubedrillError(f"the speed of {name} cannot be measured", evidence=[timed]) from None
    return 1.0 if times < _DEFAULTS_BEAR else round(min(times, _MOST), 1)


def this_machine() -> float:
    """Return how many times slower than real hardware this host is;
    1 if Kubernetes' defaults suffice.

    Takes 20 ms on real hardware. Only the processor time of this thread counts, so that other work
    makes no difference. A host may slow down its VMs for a moment, so a slow node is measured for
    some seconds.
    """
    fastest = [math.inf]

    def measured() -> float:
        fastest.append(min(_counting() for _ in range(5)))
        return machine_factor(min(fastest))

    with contextlib.suppress(TimedOut):
        until(
            measured,
            lambda slow: (slow == 1, f"{slow:g} times"),
            within=_SURE,
            every=0.2,
            what="a fast processor",
        )
    return machine_factor(min(fastest))


def of(host: DockerHost) -> float:
    """Return how many times slower than real hardware a node is;
    1 if Kubernetes' defaults suffice.
    """
    if host.is_this_one:
        return this_machine()
    return processor_factor((host.files / docker_host.SPEED).read_text(), "Docker's host")


def machine_factor(seconds: float) -> float:
    """Return how many times slower than real hardware a node is that took this many
    seconds to count.
    """
    times = seconds / _COUNT_REFERENCE
    return 1.0 if times < _DEFAULTS_BEAR else round(min(times, _MOST), 1)


def _counting() -> float:
    began, number = time.thread_time(), 0
    while number < _COUNT:
        number += 1
    return time.thread_time() - began


def patience(slow: float) -> float:
    """Return by how much a drill's time limits grow on slow nodes.

    These limits measure nothing. They only end a wait for something that does not come.
    """
    return min(slow, MOST_PATIENCE)


def limit(seconds: float, slow: float) -> float:
    """Return a time limit for nodes that are `slow` times slower than real hardware,
    given that for real hardware.
    """
    return max(seconds * patience(slow), min(seconds * slow, _SHORT))


def clock_slowdown() -> str:
    """Return how many times slower than the real one the clock of this run is.

    Empty for the real clock.
    """
    return os.environ.get(SLOWED, "")


# Released names that have moved to other modules.
_MOVED = {
    "WORK": "kubedrill._compat.clusters",
    "factor": "kubedrill._compat.clusters",
    "measure": "kubedrill._compat.clusters",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

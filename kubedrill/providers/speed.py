"""Measure the slowdown of a node: how many times slower than real hardware it is.

Emulated VMs are 12 to 27 times slower. A slowdown that Kubernetes' default timeouts tolerate is
reported as 1.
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
_SHELL_LOOP = "i=0; while [ $i -lt 125000 ]; do i=$((i+1)); done"
# A command for bash, which prints the seconds of processor time of that work to standard error.
TIMED = f"TIMEFORMAT=%U; time sh -c '{_SHELL_LOOP}'"
# Seconds that the work takes on real hardware.
REFERENCE = 0.2
_MAX_SLOWDOWN = 30.0
# Another piece of work is counting to _COUNT in Python. Real hardware needs this many seconds.
_COUNT = 100_000
_COUNT_REFERENCE = 0.0032
# Kubernetes' defaults tolerate a node that is three times slower than real hardware: its API server
# starts in a minute.
_MIN_SLOWDOWN = 4.0
# Seconds for which all measurements must be slow before this host counts as slow.
_MEASURING_SECONDS = 5.0
# Long time limits, and pauses between polls, grow by this factor at most.
MOST_PATIENCE = 6.0
# Seconds up to which a time limit grows by the whole factor. A longer limit has a wide margin
# already.
_SHORT_LIMIT = 300.0
# Tests on emulated machines slow all clocks, and set this variable to the factor.
SLOWED = "KUBEDRILL_SLOWED_CLOCK"


def measure_processor(node: Node) -> float:
    """Return the slowdown of a node's processor.

    Only processor time counts, so that other work on a shared host makes no difference.
    """
    result = node.run(["bash", "-c", TIMED], timeout=300, show=False)
    return processor_factor(result.stderr, node.name)


def processor_factor(timed: str, name: str) -> float:
    """Return the slowdown of a processor from the time that the shell loop took.

    Args:
        timed: what TIMED printed.
        name: the name of the host, for the error.
    """
    try:
        seconds = float(timed.strip())
    except ValueError:
        raise KubedrillError(f"the speed of {name} cannot be measured", evidence=[timed]) from None
    return _to_slowdown(seconds / REFERENCE)


def this_machine() -> float:
    """Return the slowdown of this host.

    Takes 20 ms on real hardware. Only the processor time of this thread counts, so that other work
    makes no difference. A hypervisor may slow down its VMs for a moment, so a slow host is measured
    for some seconds.
    """
    fastest_seconds = math.inf

    def measure_again() -> float:
        nonlocal fastest_seconds
        for _ in range(5):
            fastest_seconds = min(fastest_seconds, _time_counting())
        return machine_factor(fastest_seconds)

    with contextlib.suppress(TimedOut):
        until(
            measure_again,
            lambda slowdown: (slowdown == 1, f"{slowdown:g} times"),
            within=_MEASURING_SECONDS,
            every=0.2,
            what="a fast processor",
        )
    return machine_factor(fastest_seconds)


def measure_docker_host(host: DockerHost) -> float:
    """Return the slowdown of Docker's host."""
    if host.is_this_one:
        return this_machine()
    timed = (host.files / docker_host.SPEED).read_text()
    return processor_factor(timed, "Docker's host")


def machine_factor(seconds: float) -> float:
    """Return the slowdown of a host that took this many seconds to count in Python."""
    return _to_slowdown(seconds / _COUNT_REFERENCE)


def _to_slowdown(ratio: float) -> float:
    if ratio < _MIN_SLOWDOWN:
        return 1.0
    return round(min(ratio, _MAX_SLOWDOWN), 1)


def _time_counting() -> float:
    began = time.thread_time()
    number = 0
    while number < _COUNT:
        number += 1
    return time.thread_time() - began


def patience(slow: float) -> float:
    """Return by how much a drill's time limits grow on slow nodes.

    These limits measure nothing. They only end a wait for something that does not come.
    """
    return min(slow, MOST_PATIENCE)


def limit(seconds: float, slow: float) -> float:
    """Stretch a time limit that suits real hardware for nodes with the slowdown `slow`."""
    as_long_limit = seconds * patience(slow)
    as_short_limit = min(seconds * slow, _SHORT_LIMIT)
    return max(as_long_limit, as_short_limit)


def clock_slowdown() -> str:
    """Return how many times slower than the real one the clock of this run is.

    Empty for the real clock.
    """
    return os.environ.get(SLOWED, "")


# Name of earlier releases.
of = measure_docker_host

# Released names that have moved to other modules.
_MOVED = {
    "WORK": "kubedrill._compat.clusters",
    "factor": "kubedrill._compat.clusters",
    "measure": "kubedrill._compat.clusters",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

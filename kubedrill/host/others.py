"""Measure how much CPU time unrelated processes on this host take away from a cluster.

A drill (a failure test) uses this to tell whether other work on the host, such as a compiler, made
the cluster slow. The time of "others" is the host's total busy time, minus the time of all Docker
containers (the nodes), minus the time of kubedrill itself.
"""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from kubedrill.host import cpu
from kubedrill.host.cpu import CpuTime

# As in /proc/stat, times are counted in ticks: hundredths of a second.
_TICKS_PER_SECOND = 100
# Formats of the CPU counter in cgroup v1 (nanoseconds) and v2 ("usage_usec N"), as (index of the
# word in the file, units per tick).
_V1 = (0, 1e7)
_V2 = (1, 1e4)
# Glob patterns of the containers' CPU counters, for Docker's cgroupfs and systemd drivers.
_FILES = {
    "cpuacct/docker/cpuacct.usage": _V1,
    "cpuacct/system.slice/docker-*.scope/cpuacct.usage": _V1,
    "docker/cpu.stat": _V2,
    "system.slice/docker-*.scope/cpu.stat": _V2,
}


def reader(
    read: Callable[[], CpuTime | None] = cpu.read,
    *,
    cgroups: Path = Path("/sys/fs/cgroup"),
    own: Callable[[], float] = lambda: sum(os.times()[:4]),
) -> Callable[[], CpuTime | None]:
    """Wrap `read` so that its results include `CpuTime.others`, counted from the first call.

    Other processes are those outside of containers, except this process and the children that it
    has waited for. If the cgroups of Docker cannot be read, their time stays 0.

    Args:
        own: returns the seconds that this process and its children have used.
    """
    lock = threading.Lock()  # a run reads from several threads
    previous_by_cgroup: dict[str, float] = {}
    previous_busy_ticks = 0.0
    ticks_of_others = 0.0

    def read_with_others() -> CpuTime | None:
        nonlocal previous_by_cgroup, previous_busy_ticks, ticks_of_others
        with lock:
            cpu_time = read()
            if cpu_time is None:
                return None
            by_cgroup = _read_container_ticks(cgroups)
            # The time of all processes but ours, inside and outside of containers.
            busy_ticks = (
                cpu_time.total - cpu_time.idle - cpu_time.stolen - _TICKS_PER_SECOND * own()
            )
            if by_cgroup and previous_by_cgroup:
                in_containers = _total_increase(previous_by_cgroup, by_cgroup)
                ticks_of_others += max(0.0, busy_ticks - previous_busy_ticks - in_containers)
            previous_by_cgroup = by_cgroup
            previous_busy_ticks = busy_ticks
            return replace(cpu_time, others=int(ticks_of_others))

    return read_with_others


def _total_increase(before: dict[str, float], after: dict[str, float]) -> float:
    """Return the ticks that all containers have used between two readings."""
    total = 0.0
    for cgroup, ticks in after.items():
        previous_ticks = before.get(cgroup, 0)
        # The counter of a container begins anew when the container restarts.
        has_restarted = ticks < previous_ticks
        total += ticks if has_restarted else ticks - previous_ticks
    return total


def _read_container_ticks(cgroups: Path) -> dict[str, float]:
    """Return the ticks that containers have used, by cgroup."""
    ticks = {}
    for pattern, (word_index, units_per_tick) in _FILES.items():
        for file in cgroups.glob(pattern):
            with contextlib.suppress(OSError):  # the container has just ended
                words = file.read_text().split()
                ticks[str(file)] = int(words[word_index]) / units_per_tick
    return ticks

"""Measure how much CPU time other programs of this host take away from a lab."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from kubedrill.host import cpu
from kubedrill.host.cpu import CpuTime

# Files with the CPU time of containers: {pattern: (which word, how many of its units are a
# hundredth of a second)}. The cgroups of Docker are in a directory of its own, or are managed by
# systemd.
_V1, _V2 = (0, 1e7), (1, 1e4)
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
    """Return a function that reads the CPU time of all cores,
    with the part that other programs have used since.

    Other programs are those outside of containers, except this process and the children that it has
    waited for. If the cgroups of Docker cannot be read, that part stays 0.

    Args:
        own: returns the seconds that this process and its children have used.
    """
    turn = threading.Lock()  # a run asks from several threads
    last: dict[str, float] = {}
    rest, others = 0.0, 0.0

    def noted() -> CpuTime | None:
        nonlocal last, rest, others
        with turn:
            time = read()
            if time is None:
                return None
            used, outside = _containers(cgroups), time.total - time.idle - time.stolen - 100 * own()
            if used and last:
                # The counter of a container begins anew when the container does.
                inside = sum(
                    now - last.get(key, 0) if now >= last.get(key, 0) else now
                    for key, now in used.items()
                )
                others += max(0.0, outside - rest - inside)
            last, rest = used, outside
            return replace(time, others=int(others))

    return noted


def _containers(cgroups: Path) -> dict[str, float]:
    """Return the hundredths of a second that containers have used, by cgroup."""
    found = {}
    for pattern, (word, unit) in _FILES.items():
        for file in cgroups.glob(pattern):
            with contextlib.suppress(OSError):  # the container has just ended
                found[str(file)] = int(file.read_text().split()[word]) / unit
    return found

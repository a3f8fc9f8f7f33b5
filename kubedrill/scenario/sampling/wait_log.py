"""Measure for how long the containers of a cluster wait for a core, whoever has taken it.

https://docs.kernel.org/accounting/psi.html
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from kubedrill.host.cpu import CpuLog
from kubedrill.judge.load import HostLoad, LoadLog
from kubedrill.providers.docker.docker_client import Docker

CGROUPS = Path("/sys/fs/cgroup")
# Where Docker has the cgroup of a container: with cgroup v2, and beside v1.
_CGROUP_PATTERNS = (
    "system.slice/docker-{}.scope",
    "docker/{}",
    "unified/system.slice/docker-{}.scope",
    "unified/docker/{}",
)
# The cgroups above Docker's containers, which may have a CPU limit.
_OF_DOCKER = ("docker", "system.slice")
# Keys of cpu.stat in cgroup v2 and v1, each with its units in a second.
_THROTTLED = {"throttled_usec": 1e6, "throttled_time": 1e9}
_EVERY = 0.25


class WaitLog:
    """The seconds in which the most starved node has waited, added up.

    Args:
        files: the cpu.pressure of each node.
        limit_files: the cpu.stat of each cgroup whose CPU limit would slow the run.

    Attributes:
        totals: times, each with the seconds until then. Empty if the kernel does not tell.
        throttled: the same for the seconds in which a CPU limit has stopped processes.
    """

    def __init__(
        self, files: Sequence[Path], now: Callable[[], float], limit_files: Sequence[Path] = ()
    ) -> None:
        self._files = files
        self._limit_files = limit_files
        self._now = now
        self._last_seconds: dict[Path, float] = {}
        self._stop = threading.Event()
        self.totals: list[tuple[float, float]] = []
        self.throttled: list[tuple[float, float]] = []

    def start(self) -> None:
        """Log several times a second how long the nodes have waited for a core, until `stop`."""

        def follow() -> None:
            while not self._stop.wait(_EVERY):
                self.note()

        if self._files or self._limit_files:
            threading.Thread(target=follow, name="core-waits", daemon=True).start()

    def stop(self) -> None:
        """Note no more waits. A second call is harmless."""
        self._stop.set()

    def note(self) -> None:
        """Add the waits since the last call."""
        self._add_longest_wait(self.totals, self._files, _parse_pressure)
        self._add_longest_wait(self.throttled, self._limit_files, _parse_throttled)

    def _add_longest_wait(
        self,
        totals: list[tuple[float, float]],
        files: Sequence[Path],
        parse: Callable[[str], float],
    ) -> None:
        """Append a new total: the last one, plus the greatest increase in any of the files."""
        increases = []
        for file in files:
            previous_seconds = self._last_seconds.pop(file, None)
            # A dead node has no cgroup, and a kernel may have the file without its content.
            with contextlib.suppress(OSError):
                seconds = parse(file.read_text())
                self._last_seconds[file] = seconds
                increases.append(0.0 if previous_seconds is None else seconds - previous_seconds)
        if increases:
            total = totals[-1][1] if totals else 0.0
            total += max(0, *increases)
            totals.append((round(self._now(), 3), round(total, 3)))


def _parse_pressure(text: str) -> float:
    """Return the seconds of waiting in a cpu.pressure. Its first line ends with total=NUMBER."""
    microseconds = text.splitlines()[0].rpartition("=")[2]
    return int(microseconds) / 1e6


def _parse_throttled(text: str) -> float:
    counters = dict(line.split() for line in text.splitlines())
    return sum(int(counters.get(key, 0)) / unit for key, unit in _THROTTLED.items())


def read_load(cores: CpuLog, waits: WaitLog, slowdown: float) -> HostLoad:
    """Return the load of the host in a run, up to now."""
    return HostLoad(LoadLog(cores.notes(), tuple(waits.totals), tuple(waits.throttled), slowdown))


def find_limit_files(own_cgroups: str, cgroups: Path = CGROUPS) -> list[Path]:
    """Return the cpu.stat of Docker's cgroups, and of this process's and those above it.

    The limit of a single node is a setting of its cluster, and no part of the host's load.
    """
    groups = {Path(name) for name in _OF_DOCKER}
    for line in own_cgroups.splitlines():
        own_group = Path(line.split(":", 2)[2].lstrip("/"))
        groups |= {own_group, *own_group.parents}
    files = []
    for root in (cgroups, cgroups / "cpu"):
        files += [root / group / "cpu.stat" for group in groups]
    return sorted(file for file in files if file.exists())


def find_files(container_ids: Sequence[str], cgroups: Path = CGROUPS) -> list[Path]:
    """Return the files with the CPU pressure of containers."""
    files = []
    for container in container_ids:
        for pattern in _CGROUP_PATTERNS:
            files.append(cgroups / pattern.format(container) / "cpu.pressure")
    return [file for file in files if file.exists()]


def of_containers(names: Sequence[str], now: Callable[[], float]) -> WaitLog:
    """Return a log for some containers of Docker."""
    container_ids = [Docker().inspect_container(name)["Id"] for name in names]
    limit_files = find_limit_files(Path("/proc/self/cgroup").read_text()) if names else []
    return WaitLog(find_files(container_ids), now, limit_files)

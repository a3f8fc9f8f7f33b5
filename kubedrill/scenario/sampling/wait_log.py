"""Measure for how long the containers of a cluster wait for a core, whoever has taken it.

https://docs.kernel.org/accounting/psi.html
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from kubedrill.providers.docker.engine import Engine

CGROUPS = Path("/sys/fs/cgroup")
# Where Docker has the cgroup of a container: with cgroup v2, and beside v1.
_PLACES = (
    "system.slice/docker-{}.scope",
    "docker/{}",
    "unified/system.slice/docker-{}.scope",
    "unified/docker/{}",
)
_EVERY = 0.25


class WaitLog:
    """The seconds in which the most starved node has waited, added up.

    Attributes:
        totals: times, each with the seconds until then. Empty if the kernel does not tell.
    """

    def __init__(self, files: Sequence[Path], now: Callable[[], float]) -> None:
        self._files = files
        self._now = now
        self._last: dict[Path, float] = {}
        self._stop = threading.Event()
        self.totals: list[tuple[float, float]] = []

    def start(self) -> None:
        """Note the waits several times a second, until `stop`."""

        def follow() -> None:
            while not self._stop.wait(_EVERY):
                self.note()

        if self._files:
            threading.Thread(target=follow, name="core-waits", daemon=True).start()

    def stop(self) -> None:
        """Note no more waits. A second call is harmless."""
        self._stop.set()

    def note(self) -> None:
        """Add the waits since the last call."""
        seconds = {}
        for file in self._files:
            # A dead node has no cgroup, and a kernel may have the file without its content.
            with contextlib.suppress(OSError):
                seconds[file] = int(file.read_text().splitlines()[0].rpartition("=")[2]) / 1e6
        if seconds:
            waits = [total - self._last.get(file, total) for file, total in seconds.items()]
            before = self.totals[-1][1] if self.totals else 0.0
            self.totals.append((round(self._now(), 3), round(before + max(0, *waits), 3)))
        self._last = seconds


def find_files(container_ids: Sequence[str], cgroups: Path = CGROUPS) -> list[Path]:
    """Return the files with the CPU pressure of containers."""
    files = []
    for container in container_ids:
        files += [cgroups / place.format(container) / "cpu.pressure" for place in _PLACES]
    return [file for file in files if file.exists()]


def of_containers(names: Sequence[str], now: Callable[[], float]) -> WaitLog:
    """Return a log for some containers of Docker."""
    container_ids = [Engine().inspect_container(name)["Id"] for name in names]
    return WaitLog(find_files(container_ids), now)

"""Facts about the host on which containers run: this one, or another one by copies of its files."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from kubedrill.host import facts, kernel
from kubedrill.host.docker import capabilities

# File among the copies with the free MiB of Docker's disk.
FREE = "free-disk"
# File among the copies with the seconds of processor time that a fixed piece of work took
# (providers/speed.py).
SPEED = "speed"


@dataclass(frozen=True)
class DockerHost:
    """A Linux host, as far as its nodes depend on it.

    Args:
        files: the directory with its /proc, /sys, /etc, /dev and /lib: '/' for this host, or
            copies.
        about: the system and version of a host that is not this one, in words.
    """

    files: Path = Path("/")
    about: str = ""

    @property
    def is_this_one(self) -> bool:
        """Whether this process runs on the same host."""
        return self.files == Path("/")

    @property
    def proc(self) -> Path:
        """The directory /proc, or a copy of what kubedrill reads there."""
        return self.files / "proc"

    def memory(self) -> facts.Memory:
        """Return the memory in MiB."""
        return facts.memory(**self._copies(proc=self.proc))

    def cores(self) -> int:
        """Return the number of processor cores."""
        if self.is_this_one:
            return facts.cores()
        return len(re.findall(r"^cpu\d", (self.proc / "stat").read_text(), flags=re.MULTILINE))

    def free_disk(self) -> Callable[[Path], int]:
        """Return a function that returns the free MiB at a path.

        Copies know Docker's disk alone.
        """
        if self.is_this_one:
            return facts.free_disk
        return lambda _: int((self.files / FREE).read_text())

    def cgroup_version(self) -> int:
        """Return the version of its cgroups."""
        return facts.cgroup_version(**self._copies(cgroup=self.files / "sys/fs/cgroup"))

    def mtu(self) -> int:
        """Return the largest packet, in bytes, that leaves it. 0 if that is unknown."""
        return facts.mtu(**self._copies(proc=self.proc, interfaces=self.files / "sys/class/net"))

    def networks(self) -> tuple[ipaddress.IPv4Network, ...]:
        """Return the networks to which it has routes, without default routes."""
        return facts.host_networks(**self._copies(proc=self.proc))

    def nameservers(self) -> tuple[str, ...]:
        """Return its nameservers that pods can reach."""
        etc, run = self.files / "etc/resolv.conf", self.files / "run/systemd/resolve/resolv.conf"
        return facts.upstream_nameservers(**self._copies(resolv_conf=etc, resolved=run))

    def lacking(self) -> frozenset[str]:
        """Return the capabilities that containers cannot have there, if it is not this host."""
        return frozenset(
            () if self.is_this_one else capabilities.missing_capabilities(1, proc=self.proc) or ()
        )

    def kernel_features(self) -> tuple[kernel.Feature, ...]:
        """Return which features its kernel has."""
        return kernel.kernel_features() if self.is_this_one else kernel.features_in_copy(self.proc)

    def has(self, path: str) -> bool:
        """Return whether it has a file or directory: /lib/modules, /dev/mapper or /dev/kmsg."""
        return (self.files / path.lstrip("/")).exists()

    def words(self) -> str:
        """Describe it in one line, for reports."""
        if self.is_this_one:
            return facts.machine()
        return (
            f"{self.cores()} cores, {self.memory().total} MiB, {self.about}, "
            f"cgroup v{self.cgroup_version()}"
        )

    def _copies(self, **directories: Path) -> dict[str, Path]:
        """Return where to read another way than by default."""
        return {} if self.is_this_one else directories


# Name of earlier releases.
Computer = DockerHost

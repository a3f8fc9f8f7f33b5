"""Limit the memory and the cores of a node's container. Pure functions."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Limits:
    """Memory in MiB, and cores. 0 is no limit."""

    memory: int = 0
    cpus: float = 0

    def on(self, info: Mapping[str, Any]) -> Limits:
        """Return the limits on a host, given `docker info`.

        Files of minikube may come from a larger machine.
        """
        return Limits(min(self.memory, info["MemTotal"] >> 20), min(self.cpus, info["NCPU"]))

    def unenforced(self, info: Mapping[str, Any]) -> list[str]:
        """Return the keys of the limits that Docker would ignore,
        since its kernel lacks their cgroup controller.
        """
        wanted = {"memory": (self.memory, "MemoryLimit"), "cpus": (self.cpus, "CpuCfsQuota")}
        return [
            key for key, (limit, feature) in wanted.items() if limit and not info.get(feature, True)
        ]

    def host(self) -> dict[str, Any]:
        """Return arguments of Docker's HostConfig. Swap would hide that a node's memory is full."""
        memory = (
            dict.fromkeys(("mem_limit", "memswap_limit"), self.memory << 20) if self.memory else {}
        )
        return {**memory, **({"nano_cpus": round(self.cpus * 1e9)} if self.cpus else {})}

    def environment(self) -> dict[str, str]:
        """Return the variables by which the kubelet gets the same size
        (images/files/usr/local/sbin/kubedrill-size).
        """
        sizes = {"KUBEDRILL_MEMORY": self.memory, "KUBEDRILL_MILLICORES": round(self.cpus * 1000)}
        return {name: str(size) for name, size in sizes.items() if size}

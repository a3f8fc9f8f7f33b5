"""`Instruments`, with which a `Monitor` sends requests and reads the load of its host."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kubedrill.clusters.cluster import Cluster
from kubedrill.host.cpu import CpuLog
from kubedrill.probes.access import Access, access
from kubedrill.probes.base import Probe
from kubedrill.probes.read import ApiRead, HttpService
from kubedrill.probes.watch import Watch
from kubedrill.probes.write import ApiWrite
from kubedrill.scenario.sampling import docker_cores, wait_log
from kubedrill.scenario.sampling.wait_log import WaitLog


@dataclass(frozen=True)
class Instruments:
    """Each field is called as its default is."""

    access: Callable[[str], Access] = access
    read: Callable[..., Probe] = ApiRead
    write: Callable[..., ApiWrite] = ApiWrite
    watch: Callable[..., Probe] = Watch
    service: Callable[..., Probe] = HttpService
    cpu_log: Callable[[Cluster, Callable[[], float]], CpuLog] = docker_cores.create_cpu_log
    wait_log: Callable[[Sequence[str], Callable[[], float]], WaitLog] = (
        wait_log.create_for_containers
    )


REAL_INSTRUMENTS = Instruments()

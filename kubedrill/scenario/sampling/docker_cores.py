"""Log how busy the cores are that a cluster's nodes share."""

from __future__ import annotations

import functools
import http.client
import re
from collections.abc import Callable
from urllib.parse import urlsplit

from kubedrill.clusters import surroundings
from kubedrill.clusters.cluster import Cluster
from kubedrill.host import cpu, facts, others
from kubedrill.host import proxy as proxies
from kubedrill.host.cpu import CpuLog, CpuTime
from kubedrill.providers.docker.docker_client import Docker

_ANSWER = 2.0


def log_of(cluster: Cluster, now: Callable[[], float]) -> CpuLog:
    """Return a log of the cores of this host, or of Docker's if nodes are containers on another one."""
    if cluster.shares_kernel:
        return CpuLog(now, others.reader())
    if not cluster.spec.kind.shares_kernel:
        return CpuLog(now)  # what runs VMs is outside of containers, too
    return CpuLog(now, functools.partial(_read, cluster.proxy), len(re.findall(r"^cpu\d", _ask(cluster.proxy), re.M)))


def machine_of(cluster: Cluster) -> str:
    """Describe the host that a cluster's nodes run on, or this one if it is unknown."""
    away = cluster.spec.kind.shares_kernel and not cluster.shares_kernel
    return surroundings.read_docker_host(Docker(), cluster.spec).words() if away else facts.machine()


def _read(proxy: str) -> CpuTime | None:
    text = _ask(proxy)
    return cpu.parse(text) if text else None


def _ask(proxy: str) -> str:
    """Return the text of /proc/stat on Docker's host, from the cluster's entrance. Empty without an answer."""
    way = urlsplit(proxy)
    try:
        connection = http.client.HTTPConnection(way.hostname or "", way.port, timeout=_ANSWER)
        try:
            connection.request("GET", "/proc/stat", headers=proxies.login(proxy))
            answer = connection.getresponse()
            return answer.read().decode() if answer.status == http.client.OK else ""
        finally:
            connection.close()
    except (OSError, http.client.HTTPException):
        return ""

"""Log how busy the cores are that a cluster's nodes share."""

from __future__ import annotations

import functools
import http.client
import re
from collections.abc import Callable
from contextlib import closing
from urllib.parse import urlsplit

from kubedrill.clusters import surroundings
from kubedrill.clusters.cluster import Cluster
from kubedrill.host import cpu, facts, others
from kubedrill.host import proxy as proxies
from kubedrill.host.cpu import CpuLog, CpuTime
from kubedrill.providers.docker.docker_client import Docker

_TIMEOUT = 2.0


def log_of(cluster: Cluster, now: Callable[[], float]) -> CpuLog:
    """Return a log of the cores of this host,
    or of Docker's if nodes are containers on another one.
    """
    if cluster.shares_kernel:
        return CpuLog(now, others.reader())
    if not cluster.spec.kind.shares_kernel:
        return CpuLog(now)  # what runs VMs is outside of containers, too
    return CpuLog(
        now,
        functools.partial(_read_cpu_time, cluster.proxy),
        len(re.findall(r"^cpu\d", _fetch_proc_stat(cluster.proxy), re.M)),
    )


def machine_of(cluster: Cluster) -> str:
    """Describe the host that a cluster's nodes run on, or this one if it is unknown."""
    is_docker_remote = cluster.spec.kind.shares_kernel and not cluster.shares_kernel
    return (
        surroundings.read_docker_host(Docker(), cluster.spec).words()
        if is_docker_remote
        else facts.machine()
    )


def _read_cpu_time(proxy: str) -> CpuTime | None:
    text = _fetch_proc_stat(proxy)
    return cpu.parse(text) if text else None


def _fetch_proc_stat(proxy: str) -> str:
    """Return the text of /proc/stat on Docker's host, through the cluster's proxy;
    '' without a response.
    """
    url = urlsplit(proxy)
    try:
        with closing(
            http.client.HTTPConnection(url.hostname or "", url.port, timeout=_TIMEOUT)
        ) as connection:
            connection.request("GET", "/proc/stat", headers=proxies.login(proxy))
            response = connection.getresponse()
            return response.read().decode() if response.status == http.client.OK else ""
    except (OSError, http.client.HTTPException):
        return ""

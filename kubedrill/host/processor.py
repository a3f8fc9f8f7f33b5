"""The kind of processor that nodes run on, in the words of Go and of container images."""

from __future__ import annotations

import functools

from kubedrill.errors import DaemonUnavailable
from kubedrill.host import facts
from kubedrill.host.docker import docker_socket


@functools.cache
def of_nodes() -> str:
    """Return the architecture of Docker's host, such as 'arm64'.

    If Docker does not answer, the architecture of this host is returned.
    """
    try:
        status, version = docker_socket.call(docker_socket.local_socket(), "GET", "/version")
    except (OSError, DaemonUnavailable):
        return facts.architecture()
    if status == 200 and "Arch" in version:
        return str(version["Arch"])
    return facts.architecture()


def is_the_same() -> bool:
    """Return whether this host can run the nodes' programs."""
    return facts.is_linux() and of_nodes() == facts.architecture()


def mark() -> tuple[str, ...]:
    """Return the part of a build's name that stands for the nodes' architecture.

    'amd64' has no such part, because it was once the only architecture.
    """
    return () if of_nodes() == "amd64" else (of_nodes(),)

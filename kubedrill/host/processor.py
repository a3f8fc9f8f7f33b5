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
        status, told = docker_socket.call(docker_socket.local_socket(), "GET", "/version")
    except (OSError, DaemonUnavailable):
        return facts.architecture()
    return str(told["Arch"]) if status == 200 and "Arch" in told else facts.architecture()


def is_the_same() -> bool:
    """Return whether this host can run the nodes' programs."""
    return facts.is_linux() and of_nodes() == facts.architecture()


def mark() -> tuple[str, ...]:
    """Return what distinguishes the names of builds by architecture: nothing for 'amd64',
    once the only one.
    """
    return () if of_nodes() == "amd64" else (of_nodes(),)

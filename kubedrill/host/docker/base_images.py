"""Find out which distribution's image Docker can get,
and whether that distribution's archive responds.
"""

from __future__ import annotations

import functools
import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from kubedrill.errors import DaemonUnavailable
from kubedrill.host import processor, proxy, tls
from kubedrill.host.docker import docker_socket
from kubedrill.system import shell

# Seconds. Behind a firewall that drops packets, Docker itself would wait for a minute.
_REGISTRY_TIMEOUT = 10
_ARCHIVE_TIMEOUT = 5
# Settings of apt that describe the network. Others may name files and programs that only this host
# has.
_PORTABLE = re.compile(
    r'Acquire::(https?::Proxy(::\S+)?|Check-Date|Check-Valid-Until|ForceIPv[46]) "(.+)";', re.I
)


@dataclass(frozen=True)
class Base:
    """Official image of a distribution.

    Args:
        archive: the URL in the image's own apt sources on amd64. Empty if only apt in the image is
            asked.
        ports: the same on other processors.
    """

    distribution: str
    codename: str
    image: str
    archive: str = ""
    ports: str = ""


# 24.04 is Ubuntu's last long-term release whose systemd (255) accepts cgroup v1.
UBUNTU = Base(
    "ubuntu",
    "noble",
    "ubuntu:24.04",
    "http://archive.ubuntu.com/ubuntu",
    "http://ports.ubuntu.com/ubuntu-ports",
)
DEBIAN = Base("debian", "bookworm", "debian:bookworm")
BASES = (UBUNTU, DEBIAN)


def usable() -> Base | None:
    """Return the first base whose image is available,
    unless its archive is known and does not respond.
    """
    available = (base for base in BASES if is_available(base.image))
    return next((base for base in available if not base.archive or archive_responds(base)), None)


def is_available(image: str) -> bool:
    """Return whether Docker has an image for its processor, or can pull it."""
    return fits(inspect(image)) or bool(published(image))


def inspect(image: str) -> Mapping[str, Any]:
    """Return what Docker knows of one of its images.

    Empty if the image is missing, or Docker does not respond.
    """
    return _get(f"/images/{image}/json")


def fits(details: Mapping[str, Any]) -> bool:
    """Return whether the result of `inspect` describes an image for the nodes' processor."""
    return details.get("Architecture") == processor.of_nodes()


@functools.cache  # the choice of a base must not change in the middle of a build
def published(image: str) -> str:
    """Return the digest of an image in its registry.

    Empty if Docker gets none, or none for its processor.

    Docker sends the request, so its proxy and mirrors count. Nothing is pulled.
    """
    told = _get(f"/distribution/{image}/json")
    processors = [platform.get("architecture") for platform in told.get("Platforms") or ()]
    return str(told["Descriptor"]["digest"]) if processor.of_nodes() in processors else ""


@functools.cache
def archive_responds(base: Base) -> bool:
    """Return whether the archive of a base has its release.

    The request goes through apt's proxy, if there is one.
    """
    import requests

    archive = base.archive if processor.of_nodes() == "amd64" else base.ports
    settings = {name.lower(): value for name, value in apt_settings().items()}
    through = settings.get(
        f"acquire::http::proxy::{urlsplit(archive).hostname}", settings.get("acquire::http::proxy")
    )
    proxies = {"http": through if "://" in through else ""} if through else None
    url = f"{archive}/dists/{base.codename}/InRelease"
    try:
        with tls.session().get(
            url, proxies=proxies, timeout=_ARCHIVE_TIMEOUT, stream=True
        ) as response:
            return response.ok
    except requests.RequestException:
        return False


def apt_settings() -> dict[str, str]:
    """Return the settings of this host's apt that hold in a container too, such as its proxy."""
    if not shutil.which("apt-config"):
        return {}
    lines = shell.run(["apt-config", "dump", "Acquire"], check=False).stdout.splitlines()
    return {
        line.partition(" ")[0]: found[3] for line in lines if (found := _PORTABLE.fullmatch(line))
    }


def on_loopback(settings: Mapping[str, str]) -> list[str]:
    """Return the names of the apt settings with a proxy that only this host's own
    network reaches.
    """
    return [
        name
        for name, value in settings.items()
        if "://" in value and proxy.is_loopback({"http": value})
    ]


def _get(request: str) -> Mapping[str, Any]:
    try:
        status, told = docker_socket.call(
            docker_socket.local_socket(), "GET", request, timeout=_REGISTRY_TIMEOUT
        )
    except (OSError, DaemonUnavailable):
        return {}
    return told if status == 200 else {}

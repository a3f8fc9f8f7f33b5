"""Find out where Docker runs, and look at that host from a container if it is not this one."""

from __future__ import annotations

import atexit
import functools
import shutil
import tempfile
from pathlib import Path
from typing import Any

from kubedrill._renamed import old_parameters
from kubedrill.errors import KubedrillError
from kubedrill.host.docker import docker_check, docker_host
from kubedrill.host.docker.docker_host import DockerHost
from kubedrill.providers import files, speed
from kubedrill.providers.docker import bridges, isolation
from kubedrill.providers.docker.docker_client import BUILDER, Docker

# Images of kubedrill with a shell, the smallest first.
_IMAGES = ("kubedrill/workshop:", "kubedrill/rootfs:", "kubedrill/node:")
_COPIES = "/copies"
# Docker Desktop lets containers mount only some paths of its VM. kind mounts this one, too. Unlike
# an entry of `binds`, this form makes Docker refuse a missing directory instead of creating it.
_MODULES = {
    "Type": "bind",
    "Source": "/lib/modules",
    "Target": "/host/lib/modules",
    "ReadOnly": True,
}
# Most files of /proc say that they are empty, so they are read here. dockerd's status takes the
# place of that of process 1, because it says which capabilities containers can have.
_LOOK = f"""
set -eu
copy() {{ mkdir -p "{_COPIES}${{2%/*}}"; cat "$1" >"{_COPIES}$2"; }}
for file in /proc/meminfo /proc/stat /proc/modules /proc/net/route /proc/net/fib_trie /proc/sys/kernel/cap_last_cap \\
    /proc/config.gz /proc/sys/fs/inotify/max_user_* /etc/resolv.conf /sys/class/net/*/mtu \\
    /sys/fs/cgroup/cgroup.controllers; do
    [ ! -e "$file" ] || copy "$file" "$file"
done
for status in /proc/[0-9]*/status; do
    if grep -qx 'Name:.dockerd' "$status" 2>/dev/null; then copy "$status" /proc/1/status; fi
done
for path in /lib/modules /dev/mapper /dev/kmsg; do
    [ ! -e "/host$path" ] || copy /dev/null "$path"
done
df --output=avail --block-size=1M / | tail -n 1 >{_COPIES}/{docker_host.FREE}
{{ {speed.TIMED}; }} 2>{_COPIES}/{docker_host.SPEED}
"""  # noqa: E501


@functools.cache
@old_parameters(engine="docker")
def locate(docker: Docker) -> docker_check.DockerLocation:
    """Return where Docker runs."""
    return docker_check.locate(docker.info(), bridges.gateways(docker.bridges()))


@old_parameters(engine="docker")
def is_away(docker: Docker) -> bool:
    """Return whether this process does not reach containers at their own addresses."""
    return bool(locate(docker).why)


@old_parameters(engine="docker")
def has_image(docker: Docker) -> bool:
    """Return whether Docker has an image from which `of` can look at its host."""
    return _image(docker) is not None


@functools.cache
@old_parameters(engine="docker")
def of(docker: Docker) -> DockerHost:
    """Return the host on which Docker runs.

    If it is not this one, a container copies its files, in a second.

    Raises:
        KubedrillError: Docker has none of kubedrill's images yet, or refuses the container.
    """
    if not is_away(docker):
        return DockerHost()
    if (image := _image(docker)) is None:
        raise KubedrillError(
            "Docker has no image to inspect its host with", todo=["run: invoke build"]
        )
    told = docker.info()
    # kind mounts nothing of /dev in Docker Desktop. Its nodes are privileged there, and so have the
    # devices anyway.
    devices = [] if "Docker Desktop" in str(told.get("OperatingSystem")) else ["/dev:/host/dev:ro"]
    host = {"network_mode": "host", "pid_mode": "host", "binds": devices}
    look = functools.partial(
        docker.run_once, image, ["bash", "-c", _LOOK], labels={BUILDER: "look"}, fetch=_COPIES
    )
    try:
        result, copies = look(host={**host, "mounts": [_MODULES]})
    except KubedrillError as error:
        if not any("/lib/modules" in line for line in (error.what, *error.evidence)):
            raise
        result, copies = look(host=host)
    if result.status != 0:
        raise KubedrillError(
            "Docker's host could not be looked at", evidence=result.output.splitlines()[-5:]
        )
    directory = Path(tempfile.mkdtemp(prefix="kubedrill-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    files.unpack(copies, directory)
    return DockerHost(
        directory,
        f"{told.get('OperatingSystem', 'Linux')}, Linux {told.get('KernelVersion', '')}".strip(),
    )


@old_parameters(engine="docker")
def rights(docker: Docker, missing: frozenset[str]) -> dict[str, Any]:
    """Return the arguments of Docker's HostConfig that let a container act as a node.

    Args:
        missing: capabilities that Docker lacks, as far as this host sees them.
    """
    if missing or not is_away(docker) or not has_image(docker):
        return isolation.isolation(missing)
    return isolation.isolation(of(docker).lacking(), of(docker).proc)


def _image(docker: Docker) -> str | None:
    tags = [tag for image in docker.images() for tag in image.get("RepoTags") or ()]
    return next((tag for begin in _IMAGES for tag in tags if tag.startswith(begin)), None)


# Name of earlier releases.
place = locate

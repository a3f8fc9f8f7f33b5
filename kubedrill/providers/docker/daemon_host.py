"""Find out where Docker runs. If that is another host or a VM, inspect it from a container."""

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
_IMAGE_PREFIXES = ("kubedrill/workshop:", "kubedrill/rootfs:", "kubedrill/node:")
# Directory in the container that collects the copies of the host's files.
_COPIES = "/copies"
# Docker Desktop lets containers mount only some paths of its VM. kind mounts this one, too. Unlike
# an entry of `binds`, this form makes Docker refuse a missing directory instead of creating it.
_MODULES_MOUNT = {
    "Type": "bind",
    "Source": "/lib/modules",
    "Target": "/host/lib/modules",
    "ReadOnly": True,
}
# Script that copies the files which `DockerHost` reads. Most files of /proc report a size of 0, so
# they need `cat`. The status of dockerd is saved as that of process 1, because it says which
# capabilities containers can have.
_COPY_HOST_FILES = f"""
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
def is_remote(docker: Docker) -> bool:
    """Return whether Docker is on another host, in a VM, or outside this process's network.

    This process then does not reach containers at their own addresses.
    """
    return bool(locate(docker).why)


@old_parameters(engine="docker")
def has_image(docker: Docker) -> bool:
    """Return whether Docker has an image with which its host can be inspected."""
    return _find_image(docker) is not None


@functools.cache
@old_parameters(engine="docker")
def inspect_host(docker: Docker) -> DockerHost:
    """Return the host on which Docker runs.

    If that is not this host, a container copies its files, which takes a second.

    Raises:
        KubedrillError: Docker has none of kubedrill's images yet, or refuses the container.
    """
    if not is_remote(docker):
        return DockerHost()
    image = _find_image(docker)
    if image is None:
        raise KubedrillError(
            "Docker has no image to inspect its host with", todo=["run: invoke build"]
        )
    info = docker.info()
    is_desktop = "Docker Desktop" in str(info.get("OperatingSystem"))
    archive = _copy_host_files(docker, image, is_desktop=is_desktop)

    directory = Path(tempfile.mkdtemp(prefix="kubedrill-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    files.unpack(archive, directory)
    system = info.get("OperatingSystem", "Linux")
    kernel = info.get("KernelVersion", "")
    return DockerHost(directory, f"{system}, Linux {kernel}".strip())


def _copy_host_files(docker: Docker, image: str, *, is_desktop: bool) -> bytes:
    """Return a tar with copies of the files that describe Docker's host."""
    # kind mounts nothing of /dev in Docker Desktop. Its nodes are privileged there, and so have the
    # devices anyway.
    binds = [] if is_desktop else ["/dev:/host/dev:ro"]
    host_config = {"network_mode": "host", "pid_mode": "host", "binds": binds}
    argv = ["bash", "-c", _COPY_HOST_FILES]
    run_script = functools.partial(
        docker.run_once, image, argv, labels={BUILDER: "look"}, fetch=_COPIES
    )
    try:
        result, archive = run_script(host={**host_config, "mounts": [_MODULES_MOUNT]})
    except KubedrillError as error:
        lacks_modules = any("/lib/modules" in line for line in (error.what, *error.evidence))
        if not lacks_modules:
            raise
        result, archive = run_script(host=host_config)
    if result.status != 0:
        raise KubedrillError(
            "Docker's host could not be looked at", evidence=result.output.splitlines()[-5:]
        )
    return archive


@old_parameters(engine="docker")
def node_privileges(docker: Docker, missing: frozenset[str]) -> dict[str, Any]:
    """Return the arguments of Docker's HostConfig that let a container act as a node.

    Args:
        missing: capabilities that Docker lacks, as far as this host sees them.
    """
    # A remote host may lack capabilities that cannot be seen from here.
    if not missing and is_remote(docker) and has_image(docker):
        host = inspect_host(docker)
        return isolation.node_privileges(host.lacking(), host.proc)
    return isolation.node_privileges(missing)


def _find_image(docker: Docker) -> str | None:
    tags: list[str] = []
    for image in docker.images():
        tags += image.get("RepoTags") or ()
    for prefix in _IMAGE_PREFIXES:
        for tag in tags:
            if tag.startswith(prefix):
                return tag
    return None


# Names of earlier releases.
is_away = is_remote
of = inspect_host
place = locate
rights = node_privileges

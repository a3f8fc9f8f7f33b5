"""Test whether Docker starts a container with the privileges or the mounts of a node.

A Docker daemon that responds may still refuse such a container.
"""

from __future__ import annotations

import tarfile
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill._renamed import old_parameters
from kubedrill.errors import DaemonUnavailable, KubedrillError
from kubedrill.providers.docker import daemon_host
from kubedrill.providers.docker.docker_client import BUILDER, Docker
from kubedrill.system import dry_run

_IMAGE = "kubedrill/trial:empty"
# The image lacks this program. Docker looks for it last, so an error about the program means that
# Docker accepted everything else.
_PROGRAM = "/kubedrill-trial"


@old_parameters(engine="docker")
def refusal(docker: Docker, missing: frozenset[str]) -> str:
    """Return why Docker refuses containers with the privileges of a node; '' if it starts them.

    The reason may be a company's policy, or a proxy that filters the requests to Docker's socket.
    """
    try:
        return _try_container(docker, daemon_host.node_privileges(docker, missing))
    except DaemonUnavailable:
        raise
    except KubedrillError as error:  # Docker refuses the container that examines its host, too
        return " ".join(error.evidence) or error.what


def mount_refusal(docker: Docker, mounts: Sequence[Mapping[str, Any]]) -> str:
    """Return why Docker refuses the Mounts of a HostConfig.

    Empty if it accepts them, or refuses something else.
    """
    reason = _try_container(docker, {"Mounts": list(mounts)})
    return reason if any(mount["Source"] in reason for mount in mounts) else ""


def _try_container(docker: Docker, host_config: Mapping[str, Any]) -> str:
    """Return why Docker refuses a container with this HostConfig; '' if it does not."""
    try:
        if not docker.has_image(_IMAGE):
            if dry_run.is_on():
                return ""  # the image would stay
            _import_empty_image(docker)
        docker.run_once(_IMAGE, [_PROGRAM], host=host_config, labels={BUILDER: "trial"})
    except DaemonUnavailable:
        raise
    except KubedrillError as error:
        reason = " ".join(error.evidence) or error.what
        lacks_only_the_program = _PROGRAM in reason and "no such file" in reason
        return "" if lacks_only_the_program else reason
    return ""


def _import_empty_image(docker: Docker) -> None:
    with tempfile.TemporaryDirectory(prefix="kubedrill-") as directory:
        archive = Path(directory, "empty.tar")
        with tarfile.open(archive, "w") as tar:
            tar.addfile(tarfile.TarInfo("empty"))
        docker.import_image(archive, _IMAGE)

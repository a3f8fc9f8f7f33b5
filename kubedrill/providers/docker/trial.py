"""Try whether Docker starts a container with the rights of a node.

A Docker daemon that answers may still refuse it.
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
# The image has no files. Docker looks for the program when the container is ready otherwise.
_PROGRAM = "/kubedrill-trial"


@old_parameters(engine="docker")
def refusal(docker: Docker, missing: frozenset[str]) -> str:
    """Return why Docker does not start containers with the rights of a node. Empty if it does.

    Policies of a company, and programs that pass on only some requests to Docker's socket, can be
    the reason.
    """
    try:
        return _refusal(docker, daemon_host.rights(docker, missing))
    except DaemonUnavailable:
        raise
    except KubedrillError as error:  # Docker refuses the container that examines its host, too
        return " ".join(error.evidence) or error.what


def mount_refusal(docker: Docker, mounts: Sequence[Mapping[str, Any]]) -> str:
    """Return why Docker refuses the Mounts of a HostConfig.

    Empty if it accepts them, or refuses something else.
    """
    said = _refusal(docker, {"Mounts": list(mounts)})
    return said if any(mount["Source"] in said for mount in mounts) else ""


def _refusal(docker: Docker, host: Mapping[str, Any]) -> str:
    try:
        if not docker.has_image(_IMAGE):
            if dry_run.is_on():
                return ""  # the image would stay
            with tempfile.TemporaryDirectory(prefix="kubedrill-") as directory:
                with tarfile.open(Path(directory, "empty.tar"), "w") as tar:
                    tar.addfile(tarfile.TarInfo("empty"))
                docker.import_image(Path(directory, "empty.tar"), _IMAGE)
        docker.run_once(_IMAGE, [_PROGRAM], host=host, labels={BUILDER: "trial"})
    except DaemonUnavailable:
        raise
    except KubedrillError as error:
        text = " ".join(error.evidence) or error.what
        return "" if _PROGRAM in text and "no such file" in text else text
    return ""

"""Explain why Docker does not create or start a container of a cluster, and what helps."""

from __future__ import annotations

import re
from ipaddress import IPv4Network

from kubedrill.errors import KubedrillError
from kubedrill.providers.docker import bridges, guests
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker.docker_client import Docker

_AGAIN = "then run the command again"
# Words of Docker and runc, and the advice for them.
_ADVICE = {
    r"port is already allocated|bind: address already in use|ports are not available": (
        "another process or container has this port of the host: "
        f"stop it, or choose another hostPort; {_AGAIN}"
    ),
    r"already in use by container": (
        f"another container has this name: rename it (docker rename), {_AGAIN}"
    ),
    r"not a directory|directory onto a file": (
        "mount a directory on a directory, and a file on a file: see `mounts`"
    ),
    r"mounts denied|not shared from the host": (
        f"share the mount's hostPath with Docker's VM, {_AGAIN}"
    ),
    r"invalid mount|mount point|error mounting|bind source path": (
        "check hostPath and nodePath of the node's `mounts`"
    ),
    r"no space left": f"make room on Docker's disk (docker system df, invoke prune), {_AGAIN}",
    r"no such image": "run: invoke build",
}


class Refused(KubedrillError):
    """Container that Docker does not create or start."""


def explained(
    docker: Docker, cluster: str, address: str, what: str, error: KubedrillError
) -> KubedrillError:
    """Return an error with Docker's words, and the advice that fits them.

    Args:
        address: the container's fixed address.
        what: the error's first line.
    """
    said = list(error.evidence) or [error.what]
    if error.todo:
        return Refused(what, evidence=[error.what, *error.evidence], todo=error.todo)
    text = " ".join(said).lower()
    if "address already in use" in text and (name := guests.holder(docker, cluster, address)):
        network = docker_labels.network(cluster)
        free = IPv4Network(bridges.free_range(f"{address}/24"))
        spare = next(
            (str(subnet) for subnet in free if not guests.holder(docker, cluster, str(subnet))),
            "ADDRESS",
        )
        move = (
            f"docker network disconnect {network} {name} && docker network connect --ip {spare} "
            f"{network} {name}"
        )
        return Refused(
            f"{what}: your container {name} has its address, {address}",
            todo=[f"give {name} an address that no node needs: {move}", _AGAIN],
        )
    advice = next(
        (advice for words, advice in _ADVICE.items() if re.search(words, text)),
        "run: invoke doctor",
    )
    return Refused(what, evidence=said, todo=[advice])

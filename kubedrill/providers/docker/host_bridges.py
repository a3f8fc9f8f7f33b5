"""Load br_netfilter before a node does, since a node cannot spare the host's bridges."""

from __future__ import annotations

import contextlib
from pathlib import Path

from kubedrill.errors import KubedrillError
from kubedrill.host import bridge_filter
from kubedrill.host.docker.docker_host import DockerHost
from kubedrill.providers.docker import daemon_host, isolation
from kubedrill.providers.docker.docker_client import TEMPORARY_LABEL, Docker

_MODULES = "/lib/modules"


def protect(docker: Docker, node_image: str, root: Path = Path("/")) -> None:
    """Load the module if this machine runs Docker and lacks it. Call this before a node starts.

    Args:
        root: the directory that has this machine's /proc and /lib.
    """
    host = DockerHost(root)
    if host.has(bridge_filter.SWITCHES) or not host.has(_MODULES):
        return
    # If this fails, the node tries to load the module, and `doctor` says why it is missing.
    with contextlib.suppress(KubedrillError):
        if daemon_host.is_remote(docker):
            return
        host_config = {
            **isolation.HOST_NETWORK,
            "privileged": True,
            "binds": [f"{_MODULES}:{_MODULES}:ro"],
        }
        docker.run_once(
            node_image,
            bridge_filter.LOAD,
            host=host_config,
            labels={TEMPORARY_LABEL: "bridge-filter"},
        )

"""Load br_netfilter before a node does, since a node cannot spare the host's bridges.

Docker also starts nodes by itself: after its own restart, and after a boot of the host, which has
lost the module. So a node's entrypoint is a link that leads through the module's directory in
/proc. Without the module, Docker finds no entrypoint, and leaves the node stopped until kubedrill
starts it. A script could not refuse instead, since Docker would restart it forever. And unlike a
mount, a link can be added to a container that exists, and becomes part of its checkpoints.
"""

import functools
import io
import re
import tarfile
from collections.abc import Callable

from kubedrill.cluster.host import bridge_filter
from kubedrill.cluster.host.docker.docker_host import DockerHost
from kubedrill.cluster.nodes.docker import daemon_host, isolation
from kubedrill.cluster.nodes.docker.docker_client import TEMPORARY_LABEL, Docker
from kubedrill.system.errors import KubedrillError, MissingPrerequisite

_MODULES = "/lib/modules"
_DIRECTORY = "/usr/local/sbin"
_ENTRYPOINT = "kubedrill-entrypoint"
_SCRIPT = f"{_ENTRYPOINT}.real"
_SCRIPT_IF_LOADED = f"{bridge_filter.SWITCHES}/../../../..{_DIRECTORY}/{_SCRIPT}"
# An older Linux shows the module's directory only in the host's own network namespace.
_FIRST_KERNEL = (5, 3)


def protect(docker: Docker, node: str, node_image: str) -> None:
    """Load the module, and let a node start only while it is loaded. Each start needs this."""
    try:
        host = daemon_host.inspect_host(docker)
        require_bridge_filter(docker, host, lambda: node_image, frozenset())
    except KubedrillError:
        # Only flannel insists on the module, and `doctor` says why it is missing.
        needs_module = False
    else:
        needs_module = _read_kernel_version(docker) >= _FIRST_KERNEL
    _link_entrypoint(docker, node, _SCRIPT_IF_LOADED if needs_module else _SCRIPT)


@functools.cache
def _read_kernel_version(docker: Docker) -> tuple[int, ...]:
    release = str(docker.info().get("KernelVersion"))
    return tuple(int(number) for number in re.findall(r"\d+", release)[:2])


def _link_entrypoint(docker: Docker, node: str, target: str) -> None:
    """Make a node's entrypoint a link. If it is still the script, move that aside first."""
    current = io.BytesIO(docker.get_archive(node, f"{_DIRECTORY}/{_ENTRYPOINT}"))
    changed = io.BytesIO()
    with tarfile.open(fileobj=current) as old, tarfile.open(fileobj=changed, mode="w") as new:
        (entrypoint,) = old.getmembers()
        if entrypoint.linkname == target:
            return
        if entrypoint.isfile():
            new.addfile(entrypoint.replace(name=_SCRIPT), old.extractfile(entrypoint))
        link = tarfile.TarInfo(_ENTRYPOINT)
        link.type = tarfile.SYMTYPE
        link.linkname = target
        new.addfile(link)
    docker.put_archive(node, _DIRECTORY, changed.getvalue())


def require_bridge_filter(
    docker: Docker, host: DockerHost, ensure_image: Callable[[], str], missing: frozenset[str]
) -> None:
    """Load the module if Docker's host lacks it. Raise if that fails.

    Args:
        ensure_image: returns an image with the nodes' operating system.
        missing: the capabilities that Docker lacks.
    """
    if host.has(bridge_filter.SWITCHES):
        return
    host_config = {
        **daemon_host.node_privileges(docker, missing),
        **isolation.HOST_NETWORK,
        "binds": [f"{_MODULES}:{_MODULES}:ro"] if host.has(_MODULES) else [],
    }
    result, _ = docker.run_once(
        ensure_image(),
        bridge_filter.LOAD,
        host=host_config,
        labels={TEMPORARY_LABEL: "bridge-filter"},
    )
    if result.status != 0:
        raise MissingPrerequisite(
            "flannel needs the kernel module br_netfilter, which could not be loaded; "
            "nothing was created",
            evidence=result.output.splitlines()[-3:],
            todo=[bridge_filter.LOAD_HINT],
        )
    # The copies of a remote host's files are outdated now.
    daemon_host.inspect_host.cache_clear()

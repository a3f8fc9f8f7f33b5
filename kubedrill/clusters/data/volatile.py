"""Name the data that a restart of the nodes loses,
and the data that a checkpoint does not contain.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from kubedrill.application import volumes as pod_volumes
from kubedrill.config import node_paths
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.kube.client import Kube
from kubedrill.providers.base import KUBERNETES, Node
from kubedrill.providers.nodes import of_role

if TYPE_CHECKING:
    from kubedrill.clusters.cluster import Cluster

_TMP = "/tmp"
# Paths that are examined even if no pod mounts them now: the pod that wrote there may be gone.
_ALWAYS = {_TMP: "files", "/dev/shm": "files"}
# flannel writes its files again.
_REWRITTEN = "/run/flannel"
# Prints the number of each argument that has data which a boot removes: it is in memory, or below a
# /tmp that systemd empties, as in nodes of released versions. A mount of the host may be in memory
# too, but is not the node's.
LOOK = """
number=0
for path; do
    real=$(realpath -e -- "$path" 2>/dev/null) && mount=$(findmnt -n -o FSTYPE,TARGET -T "$real" | tail -n 1) || mount=
    lost=
    case $mount in tmpfs*) lost=yes ;; esac
    case $real/ in /tmp/*) [ -e /etc/tmpfiles.d/tmp.conf ] || [ "${mount##* }" != / ] || lost=yes ;; esac
    [ -z "$lost" ] || [ -z "$(find "$real" -xdev -type f -size +0 -print -quit 2>/dev/null)" ] || echo $number
    number=$((number + 1))
done
"""  # noqa: E501
_SECONDS = 20


def tell_losses(cluster: Cluster, say: Callable[[str], None]) -> None:
    """Name the data that stopping the nodes loses. A cluster that does not respond is no error."""
    states = {node.name: node.state() for node in of_role(cluster.nodes, *KUBERNETES)}
    if set(states.values()) <= {"stopped"}:
        return
    running = [node for node in cluster.nodes if states.get(node.name) == "running"]
    volumes = None if "paused" in states.values() else _read(cluster)
    with ThreadPoolExecutor(max_workers=16) as pool:
        found = list(pool.map(lambda node: _lost(cluster, node, *(volumes or ((), ()))), running))
    for line in (line for lines in found for line in lines or ()):
        say(line)
    if (volumes is None and not cluster.installing) or None in found:
        say(
            "not examined, and lost when nodes stop: "
            "data in /run, in /dev/shm, and in emptyDir with medium Memory"
        )


def outside(spec: ClusterSpec) -> list[str]:
    """Return a line for each writable mount.

    A checkpoint does not contain it, and a restore does not change it.
    """
    found: dict[str, list[str]] = {}
    for key in spec.node_keys():
        for mount in spec.settings(key).mounts:
            if not mount.read_only:
                found.setdefault(mount.host_path, []).append(node_paths.normal(mount.node_path))
    return [
        f"the mount {host} (in nodes: {', '.join(dict.fromkeys(paths))})"
        + (", with the data of PersistentVolumes" if node_paths.VOLUMES in paths else "")
        for host, paths in found.items()
    ]


def paths_of(
    node: str, pods: Sequence[Mapping[str, Any]], volumes: Sequence[Mapping[str, Any]]
) -> dict[str, str]:
    """Return the paths of a node at which pods may have stored data in memory,
    each with its owner in words.
    """
    found = dict(_ALWAYS)
    for volume in volumes:
        if source := volume["spec"].get("hostPath") or volume["spec"].get("local"):
            found[source["path"]] = f"PersistentVolume {volume['metadata']['name']}"
    for pod in pods:
        if pod["spec"].get("nodeName") == node:
            found |= dict(_of_pod(pod))
    return {path: owner for path, owner in found.items() if node_paths.normal(path) != _REWRITTEN}


def _of_pod(pod: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    metadata = pod["metadata"]
    # A read-only hostPath in memory belongs to a service of the node, which writes it again.
    written = pod_volumes.written(pod["spec"])
    for volume in pod_volumes.declared(pod["spec"]):
        owner = f"volume {volume.name} of pod {metadata['namespace']}/{metadata['name']}"
        if volume.host_path and volume in written:
            yield volume.host_path, owner
        elif volume.in_memory:
            yield pod_volumes.empty_dir_path(pod, volume), owner


def _read(
    cluster: Cluster,
) -> tuple[Sequence[Mapping[str, Any]], Sequence[Mapping[str, Any]]] | None:
    """Return all pods and PersistentVolumes; None if the API does not respond."""
    try:
        api = Kube(cluster.admin_conf(), timeout=cluster.limit(2))
        return api.items("/api/v1/pods", patience=3), api.items("/api/v1/persistentvolumes")
    except KubedrillError:
        return None


def _lost(
    cluster: Cluster,
    node: Node,
    pods: Sequence[Mapping[str, Any]],
    volumes: Sequence[Mapping[str, Any]],
) -> list[str] | None:
    """Return a line for each path of a node whose data a restart loses;
    None if the node does not respond.
    """
    mounts = cluster.spec.settings(node.name.removeprefix(f"{cluster.spec.name}-")).mounts
    owners = paths_of(node.name, pods, volumes)
    paths = [
        path
        for path in owners
        if not any(node_paths.is_within(path, mount.node_path) for mount in mounts)
    ]
    try:
        said = node.run(
            ["sh", "-c", LOOK, "sh", *paths], show=False, timeout=cluster.limit(_SECONDS)
        ).stdout
    except KubedrillError:
        return None
    lost = [paths[int(number)] for number in said.split()]
    # A volume below /tmp says more than /tmp itself.
    named = [path for path in lost if owners[path] != _ALWAYS.get(path)]
    lost = [
        path
        for path in lost
        if path in named or not any(node_paths.is_within(item, path) for item in named)
    ]
    return [f"lost when {node.name} stops: {owners[path]} ({_why(path)})" for path in lost]


def _why(path: str) -> str:
    if "kubernetes.io~empty-dir" in path:
        return "an emptyDir in memory"
    return (
        f"{path}; this node keeps nothing in /tmp"
        if node_paths.is_within(path, _TMP)
        else f"{path} is in memory"
    )

"""Name the data that a restart of the nodes loses, and the data that a checkpoint lacks."""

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
_ALWAYS_EXAMINED = {_TMP: "files", "/dev/shm": "files"}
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
    api_objects = None if "paused" in states.values() else _read_pods_and_volumes(cluster)
    pods, volumes = api_objects or ((), ())
    with ThreadPoolExecutor(max_workers=16) as pool:
        reports = list(
            pool.map(lambda node: _describe_losses(cluster, node, pods, volumes), running)
        )
    for report in reports:
        for line in report or ():
            say(line)
    is_api_down = api_objects is None and not cluster.installing
    if is_api_down or None in reports:
        say(
            "not examined, and lost when nodes stop: "
            "data in /run, in /dev/shm, and in emptyDir with medium Memory"
        )


def describe_host_mounts(spec: ClusterSpec) -> list[str]:
    """Return a line for each writable mount of a directory of the host.

    A checkpoint does not contain it, and a restore does not change it.
    """
    paths_by_host_path: dict[str, list[str]] = {}
    for key in spec.node_keys():
        for mount in spec.settings(key).mounts:
            if not mount.read_only:
                path_in_node = node_paths.normal(mount.node_path)
                paths_by_host_path.setdefault(mount.host_path, []).append(path_in_node)
    lines = []
    for host_path, paths in paths_by_host_path.items():
        line = f"the mount {host_path} (in nodes: {', '.join(dict.fromkeys(paths))})"
        if node_paths.VOLUMES in paths:
            line += ", with the data of PersistentVolumes"
        lines.append(line)
    return lines


def paths_of(
    node: str, pods: Sequence[Mapping[str, Any]], volumes: Sequence[Mapping[str, Any]]
) -> dict[str, str]:
    """Return the paths of a node where pods may have data in memory, each with its owner."""
    owners = dict(_ALWAYS_EXAMINED)
    for volume in volumes:
        if source := volume["spec"].get("hostPath") or volume["spec"].get("local"):
            owners[source["path"]] = f"PersistentVolume {volume['metadata']['name']}"
    for pod in pods:
        if pod["spec"].get("nodeName") == node:
            owners |= dict(_list_pod_paths(pod))
    return {path: owner for path, owner in owners.items() if node_paths.normal(path) != _REWRITTEN}


def _list_pod_paths(pod: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    metadata = pod["metadata"]
    # A read-only hostPath in memory belongs to a service of the node, which writes it again.
    written = pod_volumes.written(pod["spec"])
    for volume in pod_volumes.declared(pod["spec"]):
        owner = f"volume {volume.name} of pod {metadata['namespace']}/{metadata['name']}"
        if volume.host_path and volume in written:
            yield volume.host_path, owner
        elif volume.in_memory:
            yield pod_volumes.empty_dir_path(pod, volume), owner


def _read_pods_and_volumes(
    cluster: Cluster,
) -> tuple[Sequence[Mapping[str, Any]], Sequence[Mapping[str, Any]]] | None:
    """Return all pods and PersistentVolumes; None if the API does not respond."""
    try:
        api = Kube(cluster.admin_conf(), timeout=cluster.limit(2))
        return api.items("/api/v1/pods", patience=3), api.items("/api/v1/persistentvolumes")
    except KubedrillError:
        return None


def _describe_losses(
    cluster: Cluster,
    node: Node,
    pods: Sequence[Mapping[str, Any]],
    volumes: Sequence[Mapping[str, Any]],
) -> list[str] | None:
    """Return a line for each path of a node whose data a restart loses.

    Return None if the node does not respond.
    """
    mounts = cluster.spec.settings(node.name.removeprefix(f"{cluster.spec.name}-")).mounts
    owners = paths_of(node.name, pods, volumes)
    paths = [
        path
        for path in owners
        if not any(node_paths.is_within(path, mount.node_path) for mount in mounts)
    ]
    command = ["sh", "-c", LOOK, "sh", *paths]
    try:
        result = node.run(command, show=False, timeout=cluster.limit(_SECONDS))
    except KubedrillError:
        return None
    lost_paths = [paths[int(number)] for number in result.stdout.split()]
    volume_paths = [path for path in lost_paths if owners[path] != _ALWAYS_EXAMINED.get(path)]
    lines = []
    for path in lost_paths:
        # A volume below /tmp says more than /tmp itself.
        holds_volume = any(node_paths.is_within(volume_path, path) for volume_path in volume_paths)
        if path in volume_paths or not holds_volume:
            lines.append(f"lost when {node.name} stops: {owners[path]} ({_explain_loss(path)})")
    return lines


def _explain_loss(path: str) -> str:
    if "kubernetes.io~empty-dir" in path:
        return "an emptyDir in memory"
    if node_paths.is_within(path, _TMP):
        return f"{path}; this node keeps nothing in /tmp"
    return f"{path} is in memory"

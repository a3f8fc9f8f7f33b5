"""Handle volumes whose node lost its disk: copy them back, or mark them and name their claims.

A missing node or a missing directory shows most losses. An annotation shows the others: on a new
node of the same name, the kubelet creates an empty directory for a hostPath volume.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.bootstrap.kubeadm_config import node_name
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.data import node_data, node_files
from kubedrill.clusters.data.node_data import Data, NoSurvey, Survey
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.kube import volumes
from kubedrill.kube.access import kubeconfig
from kubedrill.kube.client import HOLLOW, Kube
from kubedrill.kube.volumes import KEPT, LOST, Volume
from kubedrill.providers.base import Node
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.storage import salvage
from kubedrill.providers.nodes import of_role
from kubedrill.terminal.console import Reporter
from kubedrill.terminal.terminal_text import printable

# Seconds that `status` waits for a node.
_NODE_SECONDS = 5


@dataclass(frozen=True)
class LostClaim:
    """A PersistentVolumeClaim whose data is gone.

    `claim` is NAMESPACE/NAME, and `todo` has the steps to recover.
    """

    claim: str
    volume: str
    node: str
    why: str
    todo: tuple[str, ...]

    def lines(self) -> list[str]:
        """Return the text for a user."""
        return [
            f"PersistentVolumeClaim {self.claim} has lost its data: {self.why}",
            *(f"  {command}" for command in self.todo),
        ]


def lost_claims(cluster: Cluster, api: Kube) -> tuple[LostClaim, ...]:
    """Return the claims whose data is gone. A cluster without bound volumes costs one request."""
    all_volumes = [Volume(item) for item in api.items("/api/v1/persistentvolumes")]
    bound_volumes = [volume for volume in all_volumes if volume.phase == "Bound"]
    if not bound_volumes:
        return ()
    node_names = [node_name(cluster.spec, key) for key in cluster.spec.node_keys()]
    node_objects = api.items("/api/v1/nodes", labelSelector=f"!{HOLLOW}")
    node_labels = volumes.labels_of(node_objects, node_names)
    # For each volume with a directory and a node affinity: the nodes that can use it.
    homes = {
        volume.name: volume.nodes(node_labels)
        for volume in bound_volumes
        if volume.terms and volume.path
    }
    contents: dict[str, str] = {}
    for node in cluster.nodes:
        local_volumes = [
            volume
            for volume in bound_volumes
            if volume.local and homes.get(volume.name) == [node.name]
        ]
        contents |= _read_contents(node, local_volumes, cluster.limit(_NODE_SECONDS))
    claims = []
    for volume in bound_volumes:
        content = contents.get(volume.name, "")
        if claim := _find_loss(cluster, api, volume, homes.get(volume.name), content):
            claims.append(claim)
    return tuple(sorted(claims, key=lambda claim: claim.claim))


def _read_contents(node: Node, local_volumes: Sequence[Volume], timeout: float) -> dict[str, str]:
    """Return by name whether each volume's directory is MISSING, EMPTY, or has FILES."""
    # A node that does not respond has lost nothing by that.
    with contextlib.suppress(KubedrillError):
        if local_volumes and node.state() == "running":
            by_path = node_files.contents(node, [volume.path for volume in local_volumes], timeout)
            return {volume.name: by_path[volume.path] for volume in local_volumes}
    return {}


def _find_loss(
    cluster: Cluster, api: Kube, volume: Volume, homes: Sequence[str] | None, content: str
) -> LostClaim | None:
    """Return the claim of a bound volume if its data is gone.

    Args:
        homes: the nodes that can use the volume; None if it has no node affinity, or no directory.
        content: MISSING, EMPTY or FILES for its directory; '' if that was not examined.
    """
    if content == node_files.FILES:
        return None
    if volume.annotation(KEPT) and content != node_files.MISSING:
        return None
    cluster_name = cluster.spec.name
    is_stranded = homes == []

    def report(node: str, reason: str) -> LostClaim:
        steps = _list_recovery_steps(cluster_name, api, volume, stranded=is_stranded)
        return LostClaim(volume.claim, volume.name, node, reason, steps)

    if marked_node := volume.annotation(LOST):
        node = printable(marked_node)
        return report(node, f"the volume {volume.name} was on the former disk of {node}")
    if is_stranded:
        match = re.search(rf"'({cluster_name}-(worker|control-plane)-\d+)'", str(volume.terms))
        if match:
            node = match[1]
            reason = f"the volume {volume.name} was on {node}, which is no longer in the cluster"
            return report(node, reason)
    if not homes:
        return None
    home = homes[0]
    if content == node_files.MISSING:
        reason = f"{printable(volume.path)} of the volume {volume.name} is missing on {home}"
        return report(home, reason)
    has_node = any(node.name in homes for node in cluster.nodes)
    if has_node or node_data.on_host(cluster.spec, home, volume.path):
        return None
    advice = (
        "replace the node, which restores the volume if Docker still has the disk: "
        f"invoke up --name {cluster_name}"
    )
    return LostClaim(volume.claim, volume.name, home, f"the node {home} is missing", (advice,))


def _list_recovery_steps(
    cluster: str, api: Kube, volume: Volume, *, stranded: bool
) -> tuple[str, ...]:
    namespace, _, claim = volume.claim.partition("/")
    kubectl = f"kubectl --context {kubeconfig.PREFIX}{cluster}"
    # The pod of a hostPath volume runs on with an empty directory, and may have new data by now.
    if volume.path and not volume.local and not stranded:
        return (
            "once you have restored the data or given it up: "
            f"{kubectl} annotate pv {volume.name} {LOST}-",
        )
    pods = [
        pod["metadata"]["name"]
        for pod in api.items(f"/api/v1/namespaces/{namespace}/pods")
        if volume.used_by(pod)
    ]
    objects = " ".join([f"pvc/{claim}", *(f"pod/{pod}" for pod in pods)])
    return (
        "to start with an empty volume (then create the PersistentVolumeClaim again, "
        "unless a StatefulSet does):",
        f"{kubectl} --namespace {namespace} delete --wait=false {objects}",
        f"{kubectl} delete --ignore-not-found --wait=false pv/{volume.name}",
    )


def annotate_volumes(
    control_plane: Node, spec: ClusterSpec, node: str, data: Iterable[Data], console: Reporter
) -> bool:
    """Annotate the PersistentVolumes of a node whose disk is gone.

    Return whether one has lost its data.
    """
    has_lost_data = False
    for volume in [item.volume for item in data if item.volume]:
        host_path = node_data.on_host(spec, node, volume.path)
        if host_path:
            console.say(
                f"the data of the volume {volume.name} stays on the host: {printable(host_path)}"
            )
            annotation = f"{KEPT}={host_path}"
        else:
            has_lost_data = True
            annotation = f"{LOST}={node}"
        annotate = ["kubectl", "annotate", "--overwrite", "persistentvolume"]
        # The volume may have been deleted meanwhile.
        control_plane.run([*annotate, volume.name, annotation], check=False, timeout=60)
    return has_lost_data


def report_lost_claims(cluster: Cluster, console: Reporter) -> None:
    """Name the claims whose data is gone, and how to recover."""
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(30))
    for claim in lost_claims(cluster, api):
        for line in claim.lines():
            console.say(line)


def before_replacement(cluster: Cluster, joined: Mapping[str, Node]) -> Survey | None:
    """Return the survey of a cluster that has lost nodes, while their pods still exist.

    Those pods tell which volumes were in use.

    Returns:
        None if no node is missing, or if the API does not respond.
    """
    missing = _list_replaced(cluster, joined)
    if not missing:
        return None
    try:
        return Survey.of(list(joined.values()), cluster.slow, missing)
    except NoSurvey:
        return None


def after_replacement(
    docker: Docker,
    cluster: Cluster,
    joined: Mapping[str, Node],
    before: Survey | None,
    console: Reporter,
) -> None:
    """Copy volumes from the disks of lost nodes to their successors, and name the lost data.

    Args:
        joined: the nodes that were not replaced.
        before: the result of `before_replacement`.
    """
    spec = cluster.spec
    replaced = _list_replaced(cluster, joined)
    old_disks = salvage.kept_disks(docker, spec.name)
    if not replaced and not old_disks:
        return
    survey = before or Survey.of(cluster.nodes, cluster.slow)
    has_lost_data = False
    for node in cluster.nodes:
        name = node.name
        old_disk = old_disks.get(name)
        candidates = [*survey.volumes_on(name), *survey.host_paths(name)]
        data = [item for item in candidates if _was_on_disk(spec, name, item)]
        copied = _copy_back(docker, spec.name, node, old_disk, data) if old_disk else []
        for volume in copied:
            console.say(f"copied from the former disk of {name}: {volume}")
        if name not in replaced:
            continue
        lost_data = [item for item in data if item.in_use and item not in copied]
        for item in lost_data:
            line = f"the new {name} lacks the data of: {item}"
            if old_disk and volumes.is_below(item.path, "/var"):
                line += f"; look for it in the Docker volume {old_disk}"
            console.say(line)
        control_plane = of_role(cluster.nodes, "control-plane")[0]
        if annotate_volumes(control_plane, spec, name, lost_data, console):
            has_lost_data = True
    if has_lost_data:
        report_lost_claims(cluster, console)


def _copy_back(
    docker: Docker, cluster: str, node: Node, old_disk: str, data: Sequence[Data]
) -> list[Data]:
    """Copy `local` volumes from an old disk to a node, and return those that were copied.

    No pod starts without the directory of such a volume, so none of them has new data.
    """
    local_volumes = [
        item
        for item in data
        if item.volume and item.volume.local and volumes.is_below(item.path, "/var")
    ]
    contents = node_files.contents(node, [item.path for item in local_volumes])
    missing = [path for path, content in contents.items() if content == node_files.MISSING]
    copied = salvage.copy_back(docker, cluster, node.name, old_disk, missing) if missing else []
    return [item for item in local_volumes if item.path in copied]


def _was_on_disk(spec: ClusterSpec, node: str, data: Data) -> bool:
    is_already_lost = data.volume and data.volume.annotation(LOST)
    return not node_data.on_host(spec, node, data.path) and not is_already_lost


def _list_replaced(cluster: Cluster, joined: Mapping[str, Node]) -> list[str]:
    """Return the names of the nodes that `up` creates again.

    The node of an `add-node` had no predecessor.
    """
    keys = [key for key in cluster.spec.node_keys() if key != cluster.adding]
    names = [node_name(cluster.spec, key) for key in keys]
    return [name for name in names if name not in joined]

"""Volumes whose node lost its disk: copy them back if possible, else mark them,
and name their claims.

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
_LOOK = 5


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
    bound = [
        volume
        for volume in map(Volume, api.items("/api/v1/persistentvolumes"))
        if volume.phase == "Bound"
    ]
    if not bound:
        return ()
    wanted = [node_name(cluster.spec, key) for key in cluster.spec.node_keys()]
    known = volumes.labels_of(api.items("/api/v1/nodes", labelSelector=f"!{HOLLOW}"), wanted)
    homes = {volume.name: volume.nodes(known) for volume in bound if volume.terms and volume.path}
    contents: dict[str, str] = {}
    for node in cluster.nodes:
        its = [volume for volume in bound if volume.local and homes.get(volume.name) == [node.name]]
        # A node that does not respond has lost nothing by that.
        with contextlib.suppress(KubedrillError):
            if its and node.state() == "running":
                found = node_files.contents(
                    node, [volume.path for volume in its], cluster.limit(_LOOK)
                )
                contents |= {volume.name: found[volume.path] for volume in its}
    lost = (
        _lost(cluster, api, volume, homes.get(volume.name), contents.get(volume.name, ""))
        for volume in bound
    )
    return tuple(sorted((volume for volume in lost if volume), key=lambda item: item.claim))


def _lost(
    cluster: Cluster, api: Kube, volume: Volume, homes: Sequence[str] | None, content: str
) -> LostClaim | None:
    """Judge a bound volume.

    Args:
        homes: the nodes that can use it; None if it has no node affinity, or no directory.
        content: of its directory; '' if that was not looked at.
    """
    name, node = cluster.spec.name, volume.annotation(LOST)
    if content == node_files.FILES or (volume.annotation(KEPT) and content != node_files.MISSING):
        return None
    if node:
        node = printable(node)
        why = f"the volume {volume.name} was on the former disk of {node}"
    elif homes == [] and (
        named := re.search(rf"'({name}-(worker|control-plane)-\d+)'", str(volume.terms))
    ):
        node = named[1]
        why = f"the volume {volume.name} was on {node}, which is no longer in the cluster"
    elif homes and content == node_files.MISSING:
        node = homes[0]
        why = f"{printable(volume.path)} of the volume {volume.name} is missing on {node}"
    elif homes and not {*homes} & {node.name for node in cluster.nodes}:
        if node_data.on_host(cluster.spec, homes[0], volume.path):
            return None
        again = (
            "replace the node, which restores the volume if Docker still has the disk: "
            f"invoke up --name {name}"
        )
        return LostClaim(
            volume.claim, volume.name, homes[0], f"the node {homes[0]} is missing", (again,)
        )
    else:
        return None
    return LostClaim(
        volume.claim, volume.name, node, why, _recovery(name, api, volume, stranded=homes == [])
    )


def _recovery(cluster: str, api: Kube, volume: Volume, *, stranded: bool) -> tuple[str, ...]:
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


def mark(
    plane: Node, spec: ClusterSpec, node: str, data: Iterable[Data], console: Reporter
) -> bool:
    """Annotate the PersistentVolumes of a node whose disk is gone.

    Return whether one has lost its data.
    """
    lost = False
    for volume in (item.volume for item in data if item.volume):
        kept = node_data.on_host(spec, node, volume.path)
        if kept:
            console.say(
                f"the data of the volume {volume.name} stays on the host: {printable(kept)}"
            )
        lost = lost or not kept
        note = f"{KEPT}={kept}" if kept else f"{LOST}={node}"
        # The volume may have been deleted meanwhile.
        plane.run(
            ["kubectl", "annotate", "--overwrite", "persistentvolume", volume.name, note],
            check=False,
            timeout=60,
        )
    return lost


def tell(cluster: Cluster, console: Reporter) -> None:
    """Name the claims whose data is gone, and how to recover."""
    for claim in lost_claims(cluster, Kube(cluster.admin_conf(), timeout=cluster.limit(30))):
        for line in claim.lines():
            console.say(line)


def before_replacement(cluster: Cluster, joined: Mapping[str, Node]) -> Survey | None:
    """Return the survey of a cluster that has lost nodes,
    while their pods still say what they used.

    Returns:
        None if no node is missing, or if the API does not respond.
    """
    missing = _replaced(cluster, joined)
    with contextlib.suppress(NoSurvey):
        return Survey.of(list(joined.values()), cluster.slow, missing) if missing else None
    return None


def after_replacement(
    docker: Docker,
    cluster: Cluster,
    joined: Mapping[str, Node],
    before: Survey | None,
    console: Reporter,
) -> None:
    """Give new nodes the volumes that kept disks of their predecessors have,
    and name the data that is lost.

    Args:
        joined: the nodes that were not replaced.
        before: the result of `before_replacement`.
    """
    spec, replaced = cluster.spec, _replaced(cluster, joined)
    kept = salvage.kept_disks(docker, spec.name)
    if not replaced and not kept:
        return
    survey, lost = before or Survey.of(cluster.nodes, cluster.slow), False
    for node in cluster.nodes:
        name = node.name
        data = [
            item
            for item in (*survey.volumes_on(name), *survey.host_paths(name))
            if _was_on_disk(spec, name, item)
        ]
        copied = _copy_back(docker, spec.name, node, kept[name], data) if name in kept else []
        for volume in copied:
            console.say(f"copied from the former disk of {name}: {volume}")
        if name in replaced:
            gone = [item for item in data if item.in_use and item not in copied]
            for item in gone:
                there = name in kept and volumes.is_below(item.path, "/var")
                where = f"; look for it in the Docker volume {kept[name]}" if there else ""
                console.say(f"the new {name} lacks the data of: {item}{where}")
            lost = (
                mark(of_role(cluster.nodes, "control-plane")[0], spec, name, gone, console) or lost
            )
    if lost:
        tell(cluster, console)


def _copy_back(
    docker: Docker, cluster: str, node: Node, kept: str, data: Sequence[Data]
) -> list[Data]:
    """Copy `local` volumes alone. No pod starts without their directories, so none has new data."""
    able = [
        item
        for item in data
        if item.volume and item.volume.local and volumes.is_below(item.path, "/var")
    ]
    contents = node_files.contents(node, [item.path for item in able])
    missing = [path for path, content in contents.items() if content == node_files.MISSING]
    copied = salvage.copy_back(docker, cluster, node.name, kept, missing) if missing else []
    return [item for item in able if item.path in copied]


def _was_on_disk(spec: ClusterSpec, node: str, data: Data) -> bool:
    return not node_data.on_host(spec, node, data.path) and not (
        data.volume and data.volume.annotation(LOST)
    )


def _replaced(cluster: Cluster, joined: Mapping[str, Node]) -> list[str]:
    """Return the names of the nodes that `up` creates again.

    The node of an `add-node` had no predecessor.
    """
    keys = [key for key in cluster.spec.node_keys() if key != cluster.adding]
    return [name for key in keys if (name := node_name(cluster.spec, key)) not in joined]

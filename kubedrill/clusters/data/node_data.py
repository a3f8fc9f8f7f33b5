"""Find users' data on a node, and stop a command that would delete it."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from kubedrill.application import volumes as pod_volumes
from kubedrill.application.metadata import named
from kubedrill.application.pods import pod_spec
from kubedrill.clusters.data import node_files
from kubedrill.clusters.data.node_files import EMPTY, FILES
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.kube import volumes
from kubedrill.kube.components import storage
from kubedrill.kube.volumes import Item, Volume, is_below
from kubedrill.providers import speed
from kubedrill.providers.base import KUBERNETES, Node, names
from kubedrill.providers.nodes import of_role
from kubedrill.terminal.console import Reporter
from kubedrill.terminal.terminal_text import printable

FLAG = "--delete-data"
KINDS = "persistentvolumes,nodes,pods,deployments,statefulsets,cronjobs"


class DataInTheWay(KubedrillError):
    """Refusal of a command that would delete users' data. The evidence names the data."""


@dataclass(frozen=True)
class Data:
    """Something of a user's on a node.

    Args:
        path: the directory on the node; '' if it is unknown, or there is none.
        stops: False if a command only names it.
        in_use: it counts as data if the node is not running, without a look at the disk.
        pod: NAMESPACE/NAME of the pod whose eviction deletes it; '' if no eviction does.
    """

    what: str
    path: str = ""
    volume: Volume | None = None
    stops: bool = True
    in_use: bool = False
    pod: str = ""

    def __str__(self) -> str:
        return f"{self.what}: {printable(self.path)}" if self.path else self.what


@dataclass(frozen=True)
class Survey:
    """The objects of a cluster that say where data is.

    Args:
        names: of the cluster's nodes. The API may not know all of them.
    """

    items: Sequence[Item]
    names: Sequence[str]

    @classmethod
    def of(cls, nodes: Sequence[Node], slow: float = 1, missing: Sequence[str] = ()) -> Survey:
        """Request the objects from the first control plane whose API responds.

        Args:
            missing: names of nodes that no longer exist.
        """
        timeout = f"--request-timeout={speed.limit(30, slow):g}s"
        get = ["kubectl", "get", KINDS, "--all-namespaces", timeout, "-o", "json"]
        evidence = ["no control plane is running"]
        for plane in of_role(nodes, "control-plane"):
            if plane.state() == "running":
                try:
                    said = plane.run(get, show=False, timeout=speed.limit(120, slow)).stdout
                except CommandFailed as error:
                    evidence = [
                        f"{plane.name}: {line}" for line in error.output.strip().splitlines()[-1:]
                    ]
                else:
                    return cls(
                        json.loads(said)["items"], [*names(of_role(nodes, *KUBERNETES)), *missing]
                    )
        raise NoSurvey(
            "cannot tell which volumes are on the nodes, because the API does not respond; "
            "nothing was deleted",
            evidence=evidence,
            todo=["see why: invoke status"],
        )

    def volumes(self) -> list[Volume]:
        """Return all PersistentVolumes."""
        return [Volume(item) for item in self._of("PersistentVolume")]

    def volumes_on(self, name: str) -> Iterator[Data]:
        """Yield the PersistentVolumes that may have data on a node."""
        known, pods = volumes.labels_of(self._of("Node"), self.names), self._pods(name)
        for volume in self.volumes():
            able = volume.nodes(known)
            pinned = bool(volume.terms) and able == [name]
            # The user has deleted the claim of such a volume, and with it the data.
            given_up = volume.phase == "Released" and volume.policy == "Delete"
            if (
                name in able
                and (pinned or (volume.path and not pod_volumes.is_system_path(volume.path)))
                and not given_up
            ):
                claim = f" of the PersistentVolumeClaim {volume.claim}" if volume.claim else ""
                used = (pinned and volume.phase == "Bound") or any(
                    volume.used_by(pod) for pod in pods
                )
                what = f"PersistentVolume {volume.name}{claim} ({volume.phase}, {volume.policy})"
                yield Data(
                    what, volume.path, volume, in_use=used and not volume.annotation(volumes.LOST)
                )

    def host_paths(self, name: str, but: Collection[str] = ()) -> Iterator[Data]:
        """Yield the hostPath volumes of pods, also read-only ones.

        A pod elsewhere may have left data here.
        """
        here, seen = self._pods(name), set()
        for item in (*here, *self._of("Pod", "Deployment", "StatefulSet", "CronJob")):
            if _is_system(item) or item["metadata"]["namespace"] in but:
                continue
            for volume in pod_volumes.mounted(pod_spec(item)):
                path = volume.host_path
                if path and path not in seen and not pod_volumes.is_system_path(path):
                    seen.add(path)
                    yield Data(f"hostPath volume of {_named(item)}", path, in_use=item in here)

    def empty_dirs(self, name: str, but: Collection[str] = ()) -> Iterator[Data]:
        """Yield the emptyDir volumes that a drain of a node deletes, except in some namespaces."""
        for pod in self._evicted(name, but):
            for volume in pod_volumes.written(pod["spec"]):
                if volume.type == pod_volumes.EMPTY_DIR:
                    path = pod_volumes.empty_dir_path(pod, volume)
                    yield Data(f"emptyDir '{volume.name}' of {_named(pod)}", path, pod=named(pod))

    def lone_pods(self, name: str, but: Collection[str] = ()) -> list[Data]:
        """Return the pods of a node that no controller creates again, except in some namespaces."""
        lone = [pod for pod in self._evicted(name, but) if not _owners(pod)]
        return [
            Data(f"{_named(pod)}, which no controller creates again", stops=False, pod=named(pod))
            for pod in lone
        ]

    def _evicted(self, name: str, but: Collection[str]) -> list[Item]:
        return [
            pod
            for pod in self._pods(name)
            if not (
                _is_system(pod)
                or _owners(pod) & {"DaemonSet", "Node"}
                or pod["metadata"]["namespace"] in but
            )
            and not pod["metadata"].get("deletionTimestamp")
            and pod.get("status", {}).get("phase") not in ("Succeeded", "Failed")
        ]

    def _pods(self, name: str) -> list[Item]:
        return [pod for pod in self._of("Pod") if pod["spec"].get("nodeName") == name]

    def _of(self, *kinds: str) -> list[Item]:
        return [item for item in self.items if item["kind"] in kinds]


class NoSurvey(KubedrillError):
    """Failed survey: no API server responds."""


def existing(node: Node, candidates: Sequence[Data]) -> list[Data]:
    """Return the candidates that really are on a node: directories with files, and bound volumes,
    even empty ones.
    """
    running = node.state() == "running"
    unseen = [
        candidate
        for candidate in candidates
        if not candidate.path or (candidate.in_use and not running)
    ]
    found = node_files.contents(
        node,
        list(dict.fromkeys(candidate.path for candidate in candidates if candidate not in unseen)),
    )
    return [
        candidate
        for candidate in candidates
        if (
            candidate in unseen
            and (
                candidate.path
                or not candidate.volume
                or not candidate.volume.annotation(volumes.LOST)
            )
        )
        or found.get(candidate.path) == FILES
        or (found.get(candidate.path) == EMPTY and candidate.volume and candidate.in_use)
    ]


def on_host(spec: ClusterSpec, node: str, path: str) -> str:
    """Return the directory of the host that a node has mounted at a path;
    '' if the path is on the node's disk.
    """
    mounts = spec.settings(node.removeprefix(f"{spec.name}-")).mounts
    above = [mount for mount in mounts if path and is_below(path, volumes.normal(mount.node_path))]
    if not above:
        return ""
    mount = max(above, key=lambda mount: len(mount.node_path))
    return volumes.normal(f"{mount.host_path}/{path.removeprefix(volumes.normal(mount.node_path))}")


def on_disk(
    spec: ClusterSpec, node: Node, survey: Survey | None, but: Collection[str] = ()
) -> list[Data]:
    """Return what users lose with a node's disk.

    Directories that are mounted from the host survive.

    Args:
        survey: None if the API does not respond. Then only the volumes of the default classes are
            found.
        but: namespaces whose pods do not count.
    """
    if node.role not in KUBERNETES:
        return []
    name, mounted = node.name, on_host(spec, node.name, storage.FOLDER)
    if survey is None:
        return [
            Data("volume", path)
            for path in ([] if mounted else node_files.filled(node, storage.FOLDER))
        ]
    candidates = [
        *survey.volumes_on(name),
        *survey.host_paths(name, but),
        *survey.empty_dirs(name, but),
    ]
    found = existing(
        node, [candidate for candidate in candidates if not on_host(spec, name, candidate.path)]
    )
    known = {volume.path for volume in survey.volumes()}
    # Reading all volumes of a node that is not running would take long.
    left = (
        node_files.filled(node, storage.FOLDER) if node.state() == "running" and not mounted else []
    )
    orphans = [
        Data("files of a deleted PersistentVolume", path, stops=False)
        for path in left
        if path not in known
    ]
    return [*found, *orphans, *survey.lone_pods(name, but)]


def require_allowed(
    data: Sequence[Data],
    doing: str,
    command: str,
    console: Reporter,
    *,
    allowed: bool,
    todo: Sequence[str] = (),
) -> None:
    """Name the data that a command deletes, and raise unless the user has allowed that.

    Args:
        doing: the subject of a sentence: 'removing lab-worker-2'.
        command: the command that allows it, without the flag.
        todo: how to keep the data.

    Raises:
        DataInTheWay: there is data, and no permission.
    """
    if not allowed and any(volume.stops for volume in data):
        raise DataInTheWay(
            f"{doing} would delete data; nothing was deleted",
            evidence=[str(volume) for volume in data],
            todo=[*todo, f"to delete the data: {command} {FLAG}"],
        )
    for item in data:
        console.say(f"{doing} deletes: {item}")


def how_to_copy(cluster: str, node: Node) -> list[str]:
    """Return the commands that save a directory of a node."""
    start = [] if node.state() == "running" else [f"start the node: invoke start --name {cluster}"]
    return [
        *start,
        (
            f"to save a directory: invoke exec --name {cluster} {node.name} tar -cC DIRECTORY "
            ". >BACKUP.tar"
        ),
    ]


def _is_system(item: Item) -> bool:
    """Return whether a pod or a workload belongs to the cluster itself,
    and not to an application.
    """
    metadata = item["metadata"]
    own = bool(_owners(item) & {"DaemonSet", "Node"}) or metadata["name"].startswith(
        "metrics-server"
    )
    # The provisioner's helper pods mount the directory of all volumes.
    return (metadata["namespace"] == "kube-system" and own) or metadata[
        "namespace"
    ] == storage.NAMESPACE


def _owners(item: Item) -> set[str]:
    return {
        owner["kind"]
        for owner in item["metadata"].get("ownerReferences", [])
        if owner.get("controller")
    }


def _named(item: Item) -> str:
    return f"{item['kind'].lower()} {named(item)}"

"""Facts that were gathered from the nodes and the API."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from kubedrill.inspect import parse
from kubedrill.inspect.parse import Process


@dataclass(frozen=True)
class Pod:
    """A pod, as the container runtime or the API lists it.

    Args:
        uid: the UID in the names of the pod's cgroup and logs. The mirror of a static pod has
            another one.
        owner: KIND/NAME; empty if the pod has no owner or the owner is unknown.
        told_by: the source of `static` and `owner`.
        ending: whether the pod is being deleted. It is listed until its containers have ended.
    """

    uid: str
    name: str
    namespace: str
    static: bool
    owner: str
    containers: tuple[str, ...]
    told_by: str
    ending: bool = False


@dataclass(frozen=True)
class InspectedNode:
    """The facts from one node.

    Args:
        sections: {name: text} of the parts that node.sh printed.
        silent: why there are no facts; empty if there are some.
    """

    name: str
    role: str
    sections: Mapping[str, str] = field(default_factory=dict)
    silent: str = ""

    @cached_property
    def processes(self) -> tuple[Process, ...]:
        """The processes of components."""
        return parse.processes(self.sections.get("processes", ""))

    @cached_property
    def manifests(self) -> dict[str, dict[str, Any]]:
        """{path: Pod} of the node's static manifests."""
        return parse.manifests(self.sections.get("manifests", ""))

    @cached_property
    def files(self) -> dict[str, str]:
        """{path: device:inode} of the files that exist."""
        return parse.paths(self.sections.get("files", ""))

    @cached_property
    def containers(self) -> list[dict[str, Any]]:
        """The containers that the container runtime lists."""
        return self._runtime()[1]

    @cached_property
    def pods(self) -> dict[str, Pod]:
        """{uid: pod} of the pods that the container runtime lists, without owners."""
        return {
            pod["uid"]: Pod(
                pod["uid"],
                pod["name"],
                pod["namespace"],
                pod.get("source") == "file",
                "",
                tuple(each["name"] for each in self.containers if each.get("pod") == pod["uid"]),
                "crictl pods",
            )
            for pod in self._runtime()[0]
        }

    def _runtime(self) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
        lines = [parse.as_json(line) for line in self.sections.get("containers", "").splitlines()]
        lists = [line for line in lines if isinstance(line, list)]
        return (lists[0], lists[1]) if len(lists) == 2 else ([], [])


@dataclass(frozen=True)
class ApiFacts:
    """The facts from the API.

    Args:
        sections: {name: text} of the parts that api.sh printed.
        silent: why there are no facts; empty if there are some.
    """

    sections: Mapping[str, str] = field(default_factory=dict)
    silent: str = ""

    def pods(self, node: str) -> dict[str, Pod]:
        """Return {uid: pod} of a node's pods."""
        found = {}
        for each in self._listed("pods"):
            if each["node"] != node:
                continue
            uid = each["hash"] if each["mirror"] else each["uid"]
            owner = "" if each["mirror"] or each["owner"] == "/" else str(each["owner"])
            found[uid] = Pod(
                uid,
                each["name"],
                each["namespace"],
                each["mirror"],
                owner,
                tuple(each["containers"]),
                "annotation kubernetes.io/config.mirror of the pod"
                if each["mirror"]
                else "ownerReferences of the pod",
                bool(each.get("ending")),
            )
        return found

    def workload(self, kind: str, name: str) -> dict[str, Any] | None:
        """Return a DaemonSet, Deployment or ReplicaSet; None if it is missing."""
        return next((each for each in self._listed(kind) if each["name"] == name), None)

    def with_container(self, container: str) -> tuple[str, dict[str, Any]] | None:
        """Return the kind and the facts of the DaemonSet or Deployment whose pods have a
        container of that name.
        """
        for kind in ("DaemonSet", "Deployment"):
            for each in self._listed(kind):
                if container in each["containers"]:
                    return kind, each
        return None

    def _listed(self, what: str) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = []
        for name, body in self.sections.items():
            if name.startswith(f"list {what} "):
                items = parse.data(body)
                found += items if isinstance(items, list) else []
        return found


# Name of earlier releases.
NodeFacts = InspectedNode

"""Give nodes their new kubelet, one after another: the second half of each node's upgrade."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from kubedrill._renamed import moved_names, old_parameters
from kubedrill.clusters.membership import drain
from kubedrill.errors import CommandFailed, NotFound
from kubedrill.images.nodes.bundle import Bundle
from kubedrill.kube.client import ApiUnavailable, Kube, NodeSnapshot, PodSnapshot
from kubedrill.providers import speed
from kubedrill.providers.base import File, Node
from kubedrill.providers.metadata import has_file
from kubedrill.providers.nodes import until_api_serves
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Reporter

T = TypeVar("T")

# Marker file in a node: this upgrade cordoned the node.
CORDONED = "/var/lib/kubedrill/cordoned-by-upgrade"
# Seconds. Limits, not expectations.
DRAIN = 300
SERVES = 180
# A kubelet checks its static pods as soon as it has started; the rest is a margin for slow
# machines.
_LOOKS = 10


@dataclass(frozen=True)
class Kubelets:
    """The kubelets of a cluster during its upgrade.

    Args:
        first: the control plane on which kubectl runs.
        flags: of `kubectl drain`.
        again: the command that continues the upgrade.
    """

    api: Kube
    first: Node
    console: Reporter
    flags: Sequence[str]
    again: str
    slow: float = 1.0

    @old_parameters(cargo="bundle")
    def upgrade(self, node: Node, bundle: Bundle, *, alone: bool) -> None:
        """Drain a node, install the new kubelet, and let the node take pods again.

        Args:
            alone: no other node could take its pods, so it is not drained.
        """
        found = self.node(node.name)
        if found.version != bundle.version:
            if not alone:
                if not found.unschedulable:
                    node.write([File(CORDONED, "")])
                with self.console.step(f"{node.name}: drained"):
                    drain.drain(
                        self.first,
                        node.name,
                        self.flags,
                        within=round(self._limit(DRAIN)),
                        retry_command=self.again,
                    )
            with self.console.step(f"{node.name}: kubelet {bundle.version}"):
                pods = self._until(lambda: self.api.pods("kube-system"))
                before = {pod.name: _hash(pod) for pod in pods if pod.owner == f"Node/{node.name}"}
                bundle.install(node, "kubelet", "kubectl")
                node.run(
                    ["sh", "-c", "systemctl daemon-reload && systemctl restart kubelet"],
                    timeout=120,
                )
                self._until(
                    self.api.nodes,
                    lambda nodes: _has_version(nodes, node.name, bundle.version),
                    f"the new kubelet of {node.name}",
                )
                self._settled(node, before)
        if has_file(node, CORDONED):
            with self.console.step(f"{node.name}: uncordoned"):
                # The new kubelet may be restarting the only API server.
                self._until(
                    lambda: self.first.run(
                        ["kubectl", "uncordon", node.name], timeout=self._limit(30)
                    )
                )
                node.run(["rm", "-f", CORDONED])

    def node(self, name: str) -> NodeSnapshot:
        """Return what the API says of a node."""
        for node in self._until(self.api.nodes):
            if node.name == name:
                return node
        raise NotFound(f"the API knows no node {name}", todo=["see: invoke status"])

    def _limit(self, seconds: float) -> float:
        return speed.limit(seconds, self.slow)

    def _settled(self, node: Node, before: Mapping[str, str]) -> None:
        """Wait until a new kubelet has dealt with the static pods of its node.

        A kubelet of another version restarts all of them, because it computes other hashes
        ('Deleted mirror pod as it didn't match the static Pod'). It starts new pods beside the old
        ones, and ends the old ones 2 s later. So the API server of a control plane is away once
        more.
        """
        if not before:
            return
        began = time.monotonic()
        self._until(
            lambda: self.api.pods("kube-system"),
            lambda pods: settled(pods, node.name, before, (time.monotonic() - began) / self.slow),
            f"static pods of {node.name}",
        )
        until_api_serves(node, self._limit(SERVES))

    def _until(
        self,
        read: Callable[[], T],
        check: Callable[[T], CheckResult] = lambda _: (True, ""),
        what: str = "the API",
    ) -> T:
        """Read from the API until a check passes, or just until it answers."""
        gone = (ApiUnavailable, CommandFailed)
        return until(read, check, within=self._limit(SERVES), every=0.5, what=what, transient=gone)


def settled(
    pods: Sequence[PodSnapshot], node: str, before: Mapping[str, str], passed: float
) -> CheckResult:
    """Check whether a new kubelet has dealt with the static pods of its node:
    restarted all of them, or none.

    Args:
        before: the hashes that the old kubelet gave: {pod: hash}.
        passed: seconds since the new kubelet started.
    """
    mirrors = {pod.name: pod for pod in pods if pod.owner == f"Node/{node}"}
    away = [
        name
        for name in before
        if name not in mirrors or not mirrors[name].ready or mirrors[name].deleting
    ]
    if away:
        return False, f"not ready: {', '.join(away)}"
    same = [name for name, known in before.items() if _hash(mirrors[name]) == known]
    if len(same) == len(before):
        return passed >= _LOOKS, "all as the old kubelet left them"
    return not same, f"not restarted yet: {', '.join(same)}" if same else "all restarted"


def _hash(pod: PodSnapshot) -> str:
    return pod.annotations.get("kubernetes.io/config.hash", "")


def _has_version(nodes: tuple[NodeSnapshot, ...], name: str, version: str) -> CheckResult:
    node = next((node for node in nodes if node.name == name), None)
    if node is None:
        return False, "not registered"
    return (
        node.ready and node.version == version,
        f"{'Ready' if node.ready else node.why}, {node.version}",
    )


# A released name that has moved to another module.
_MOVED = {"install": "kubedrill._compat.clusters"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

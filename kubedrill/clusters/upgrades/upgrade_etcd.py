"""Upgrade the kubelets of an external etcd, one member after another,
so that etcd keeps its quorum.

kubeadm does not know these hosts, and no API server gives orders to their kubelets. A kubelet of
another version may restart its static pods (see upgrade.py), and with them the member of etcd,
which is away for a moment. etcd itself keeps its version.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kubedrill.config import versions
from kubedrill.errors import CommandFailed, KubedrillError, TimedOut
from kubedrill.kube.components.etcd import ETCDCTL
from kubedrill.providers.base import File, Node
from kubedrill.providers.metadata import has_file
from kubedrill.system.shell import Result
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Reporter

# Marker file on a node of etcd: its kubelet has that version, and its member has served since.
DONE = "/var/lib/kubedrill/kubelet-of-{version}"
# Prints the container of this host's member, and the health of all members.
LOOK = f"crictl ps --quiet --name etcd; {ETCDCTL} endpoint health --cluster --command-timeout=3s"
# Seconds. Limits, not expectations.
_SERVES = 180
# An interrupted upgrade may have left a member that is just starting.
_HEALTHY = 30
# A kubelet checks its static pods as soon as it has started; the rest is a margin for slow
# machines.
_LOOKS = 10


@dataclass(frozen=True)
class EtcdNodes:
    """The nodes of an external etcd.

    Args:
        nodes: empty if etcd runs on the control planes.
    """

    cluster: str
    nodes: Sequence[Node]
    members: int
    console: Reporter

    def need_healthy(self) -> None:
        """Raise unless all members serve.

        The upgrade takes one member away at a time, so the others are needed.
        """
        if not self.members:
            return
        try:
            if len(self.nodes) != self.members:
                raise TimedOut(f"{len(self.nodes)} of {self.members} etcd nodes exist")
            self._until_healthy(self.nodes[0], _HEALTHY)
        except TimedOut as error:
            raise KubedrillError(
                f"etcd of {self.cluster} is not ready for an upgrade; nothing was changed",
                evidence=[error.what, *error.evidence],
                todo=[f"see: invoke components --name {self.cluster}"],
            ) from error

    def upgrade(self, version: str, install: Callable[[Node], None]) -> None:
        """Upgrade the nodes one after another. Skip those that have the version already.

        Raises:
            TimedOut: a member does not serve after its upgrade. The nodes after it were not
                changed.
        """
        mark = DONE.format(version=version)
        for node in self.nodes:
            if not has_file(node, mark):
                with self.console.step(
                    f"{node.name}: kubelet {version}, and all members of etcd serve"
                ):
                    self._go_on(node, install, version)
                node.write([File(mark, "")])

    def _go_on(self, node: Node, install: Callable[[Node], None], version: str) -> None:
        try:
            self._renew(node, install)
        except TimedOut as error:
            raise TimedOut(
                error.what,
                evidence=error.evidence,
                todo=[
                    f"see: invoke components --name {self.cluster}",
                    (
                        f"then continue: invoke upgrade --to {versions.minor_of(version)} --name "
                        f"{self.cluster}"
                    ),
                ],
            ) from error

    def _renew(self, node: Node, install: Callable[[Node], None]) -> None:
        before, _ = looked(self._until_healthy(node, _SERVES))
        install(node)
        node.run(["sh", "-c", "systemctl daemon-reload && systemctl restart kubelet"], timeout=120)
        began = time.monotonic()
        until(
            lambda: self._look(node),
            lambda said: settled(said, before, self.members, time.monotonic() - began),
            within=_SERVES,
            every=0.5,
            what=f"etcd on {node.name}",
            transient=(CommandFailed,),
        )

    def _until_healthy(self, node: Node, within: float) -> Result:
        return until(
            lambda: self._look(node),
            lambda said: healthy(said, self.members),
            within=within,
            every=0.5,
            what="all members of etcd",
            transient=(CommandFailed,),
        )

    def _look(self, node: Node) -> Result:
        return node.run(["sh", "-c", LOOK], check=False, show=False, timeout=30)


def looked(said: Result) -> tuple[frozenset[str], int]:
    """Read the output of LOOK: the containers of etcd on that host,
    and how many members of the cluster serve.
    """
    containers = frozenset(
        line for line in said.stdout.splitlines() if re.fullmatch(r"[0-9a-f]+", line)
    )
    return containers, said.output.count(" is healthy")


def healthy(said: Result, members: int) -> CheckResult:
    """Check whether all members serve."""
    _, serving = looked(said)
    return (
        said.status == 0 and serving == members,
        f"{serving} of {members} members healthy; {said.output[-200:]}",
    )


def settled(said: Result, before: frozenset[str], members: int, passed: float) -> CheckResult:
    """Check whether a new kubelet has dealt with its member of etcd: restarted it,
    or left it as it is.

    Args:
        passed: seconds since the new kubelet started.
    """
    there, _ = looked(said)
    if not there or (there & before and (there != before or passed < _LOOKS)):
        return False, "etcd runs as the old kubelet left it" if there else "etcd is not running"
    return healthy(said, members)


# Name of earlier releases.
EtcdComputers = EtcdNodes

"""Record which members of etcd the faults of a drill stop, and which were not back by then."""

from __future__ import annotations

import contextlib

from kubedrill.clusters.cluster import Cluster
from kubedrill.errors import KubedrillError
from kubedrill.faults.model import Fault
from kubedrill.judge.quorum import MemberStop
from kubedrill.kube.components import etcd
from kubedrill.results.run import Window
from kubedrill.scenario.sampling import fault_effects

# The exit status of pidof if there is no such process.
_NO_PROCESS = 1


class MemberStops:
    """The stops of one run. Their members are named without the cluster's name."""

    def __init__(self, cluster: Cluster, *, is_shared: bool) -> None:
        self._cluster, self._is_shared = cluster, is_shared
        self._returning: set[str] = set()
        self._not_back: dict[str, tuple[str, ...]] = {}
        self.stops: list[MemberStop] = []

    def count_members(self) -> int:
        """Return the size of the etcd cluster."""
        return len(etcd.etcd_nodes(self._cluster.nodes))

    def prepare(self, fault: Fault) -> None:
        """Look at the members of earlier faults, just before a fault may stop another."""
        for member in self._select_members(fault):
            self._returning = set(filter(self._lacks_etcd, self._returning - {member}))
            self._not_back[member] = tuple(sorted(self._returning))

    def record(self, fault: Fault, down: Window) -> None:
        """Add the stops of a fault, once it has ended."""
        for member in self._select_members(fault):
            self.stops.append(MemberStop(member, down, self._not_back.pop(member, ())))
            self._returning.add(member)

    def _select_members(self, fault: Fault) -> list[str]:
        """kubedrill cannot look into the control plane of a cluster that it did not create."""
        nodes = [] if self._is_shared else fault_effects.list_without_etcd(fault, self._cluster)
        members = etcd.etcd_nodes(self._cluster.nodes) if nodes else []
        prefix = f"{self._cluster.spec.name}-"
        return [member.name.removeprefix(prefix) for member in members if member.name in nodes]

    def _lacks_etcd(self, member: str) -> bool:
        """A slow response would prove nothing on a busy host. A missing process does."""
        with contextlib.suppress(KubedrillError):
            node, seconds = self._cluster.node(member), self._cluster.limit(5)
            found = node.run(["pidof", "etcd"], check=False, show=False, timeout=seconds)
            return found.status == _NO_PROCESS
        return False

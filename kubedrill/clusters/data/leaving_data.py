"""The checks by which `invoke remove-node` deletes no data unasked."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.bootstrap.repair import losses
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.data import node_data
from kubedrill.clusters.data.node_data import Data, Survey
from kubedrill.clusters.health import outage
from kubedrill.providers.base import Node, Provider
from kubedrill.terminal.console import Reporter


@dataclass(frozen=True)
class LeavingData:
    """The data on a node that is about to be removed.

    Each method raises DataInTheWay, unless `allowed`.

    Args:
        name: the node's host name. The node may be missing already.
    """

    cluster: Cluster
    name: str
    console: Reporter
    allowed: bool

    @property
    def again(self) -> str:
        """The command that continues the removal."""
        return f"{self._command} {node_data.FLAG}" if self.allowed else self._command

    def without_api(self) -> None:
        """Check the node's disk if the API is down,
        before etcd is changed to make the API respond.
        """
        if self._node and not self.allowed and not outage.answers(self.cluster):
            found = node_data.on_disk(self.cluster.spec, self._node, None)
            self._require(found, node_data.how_to_copy(self.cluster.spec.name, self._node))

    def find(self, provider: Provider) -> list[Data]:
        """Check the node, and return what it takes with it,
        including bound volumes whose data stays on the host.
        """
        spec, name = self.cluster.spec, self.name
        survey = Survey.of(self.cluster.nodes, self.cluster.slow, [name])
        used = [volume for volume in survey.volumes_on(name) if volume.in_use]
        mounted = [volume for volume in used if node_data.on_host(spec, name, volume.path)]
        if self._node:
            found = node_data.on_disk(spec, self._node, survey)
            self._require(found, node_data.how_to_copy(spec.name, self._node))
            return [*found, *mounted]
        if disk := losses.lost_disks(provider, spec.name).get(name):
            # The container is gone, so nothing can look at the disk. What pods use there counts as
            # data.
            left = [data for data in (*used, *survey.host_paths(name)) if data.in_use]
            left = [volume for volume in left if not node_data.on_host(spec, name, volume.path)]
            self._require(
                left,
                [f"to replace the node, with its PersistentVolumes: invoke up --name {spec.name}"],
            )
            self.console.say(f"the disk that {name} has left, {disk}, is kept until `invoke down`")
        return used

    @property
    def _node(self) -> Node | None:
        return next((node for node in self.cluster.nodes if node.name == self.name), None)

    @property
    def _command(self) -> str:
        cluster = self.cluster.spec.name
        return f"invoke remove-node {self.name.removeprefix(f'{cluster}-')} --name {cluster}"

    def _require(self, found: Sequence[Data], todo: Sequence[str]) -> None:
        doing = f"removing {self.name}"
        node_data.require_allowed(
            found, doing, self._command, self.console, allowed=self.allowed, todo=todo
        )

"""Keep `invoke remove-node` from deleting the user's data without permission.

A node's disk is removed with the node. The disk may hold PersistentVolumes, hostPath volumes and
emptyDir volumes. If it does, the removal stops with the error DataInTheWay, unless the user has
passed `--delete-data`. Directories that the node mounts from the host survive, and do not count.
"""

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

    Both public methods raise DataInTheWay if they find data and `allowed` is False.

    Args:
        name: the node's host name. The node's container or VM may be missing already.
        allowed: whether the user has passed `--delete-data`.
    """

    cluster: Cluster
    name: str
    console: Reporter
    allowed: bool

    @property
    def retry_command(self) -> str:
        """The command that continues the removal."""
        return f"{self._command} {node_data.FLAG}" if self.allowed else self._command

    def check_if_api_is_down(self) -> None:
        """If the API is down, look for volumes directly on the node's disk.

        Call this before etcd is changed. `find` needs the API, which may only come back after that
        change.
        """
        if self._node and not self.allowed and not outage.is_api_ready(self.cluster):
            data = node_data.on_disk(self.cluster.spec, self._node, survey=None)
            self._require_allowed(data, node_data.how_to_copy(self.cluster.spec.name, self._node))

    def find(self, provider: Provider) -> list[Data]:
        """Return the data that is affected by the removal, and raise if the user must allow that.

        The result also includes bound volumes whose data stays on the host.
        """
        spec = self.cluster.spec
        # Read all volumes, nodes and pods from the API.
        survey = Survey.of(self.cluster.nodes, self.cluster.slow, [self.name])
        used_volumes = [volume for volume in survey.volumes_on(self.name) if volume.in_use]
        if self._node:
            data_on_disk = node_data.on_disk(spec, self._node, survey)
            self._require_allowed(data_on_disk, node_data.how_to_copy(spec.name, self._node))
            volumes_on_host = [volume for volume in used_volumes if self._is_on_host(volume)]
            return [*data_on_disk, *volumes_on_host]
        if disk := losses.lost_disks(provider, spec.name).get(self.name):
            # The container is gone, but its disk (a Docker volume) remains. The disk cannot be
            # inspected, so assume that every volume that a pod uses there holds data.
            candidates = [*used_volumes, *survey.host_paths(self.name)]
            data_on_disk = [
                data for data in candidates if data.in_use and not self._is_on_host(data)
            ]
            advice = (
                f"to replace the node, with its PersistentVolumes: invoke up --name {spec.name}"
            )
            self._require_allowed(data_on_disk, [advice])
            self.console.say(
                f"the disk that {self.name} has left, {disk}, is kept until `invoke down`"
            )
        return used_volumes

    def _is_on_host(self, data: Data) -> bool:
        return bool(node_data.on_host(self.cluster.spec, self.name, data.path))

    @property
    def _node(self) -> Node | None:
        return next((node for node in self.cluster.nodes if node.name == self.name), None)

    @property
    def _command(self) -> str:
        cluster_name = self.cluster.spec.name
        key = self.name.removeprefix(f"{cluster_name}-")
        return f"invoke remove-node {key} --name {cluster_name}"

    def _require_allowed(self, data: Sequence[Data], todo: Sequence[str]) -> None:
        action = f"removing {self.name}"
        node_data.require_allowed(
            data, action, self._command, self.console, allowed=self.allowed, todo=todo
        )

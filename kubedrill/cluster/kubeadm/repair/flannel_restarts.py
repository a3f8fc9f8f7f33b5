"""Restart flannel's pod on nodes where it is stuck, while `kubedrill up` waits for the cluster.

There are two known causes. First, flannel reports its node's pod network to the API with a single
request. If that request fails, for example while an API server restarts, flannel neither retries
nor exits, and the node stays marked as having no network.

Second, flannel's pod may stay unready although the network works, for example after the node was
briefly NotReady: https://github.com/kubernetes/kubernetes/issues/120256
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubedrill.cluster.kube.client import NodeSnapshot, PodSnapshot
from kubedrill.cluster.kube.network import FLANNEL_NAMESPACE
from kubedrill.cluster.nodes.base import Node
from kubedrill.system.wait import Clock

# Seconds after which flannel counts as stuck. It usually needs 2.
_STUCK_SECONDS = 30


@dataclass
class FlannelRestarts:
    """Restarts flannel's pod on each Ready node that lacks a working flannel for too long.

    Args:
        patience: factor for the allowed time, for slow nodes.
    """

    leader: Node
    patience: float = 1
    clock: Clock = time
    # {node name: monotonic time from which its flannel counts as not working}
    _stuck_since: dict[str, float] = field(default_factory=dict)

    def restart_where_stuck(
        self, nodes: Sequence[NodeSnapshot], pods: Sequence[PodSnapshot] = ()
    ) -> None:
        """Restart flannel where it is stuck.

        Called with each new state of the nodes and of flannel's pods.
        """
        now = self.clock.monotonic()
        allowed_seconds = _STUCK_SECONDS * self.patience
        nodes_with_unready_pod = {pod.node for pod in pods if not pod.ready}
        for node in nodes:
            # `routed` means that the Node reports its pod network as set up.
            has_flannel = node.routed and node.name not in nodes_with_unready_pod
            if has_flannel or not node.ready:
                self._stuck_since.pop(node.name, None)
                continue
            stuck_since = self._stuck_since.setdefault(node.name, now)
            if now - stuck_since > allowed_seconds:
                # Move the start time into the future, so that the new pod gets twice as long before
                # the next restart. The API server may still be busy.
                self._stuck_since[node.name] = now + allowed_seconds
                self._delete_flannel_pod(node.name)

    def _delete_flannel_pod(self, node_name: str) -> None:
        kubectl = ["kubectl", "--namespace", FLANNEL_NAMESPACE]
        on_node = f"--field-selector=spec.nodeName={node_name}"
        self.leader.run([*kubectl, "delete", "pod", "--wait=false", on_node])

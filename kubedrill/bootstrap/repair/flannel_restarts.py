"""Restart flannel on nodes where it has given up.

In its last step, flannel tells the API that its node has a pod network. If that single request
fails, as it may while an API server restarts, flannel neither repeats it nor ends, and the node
stays without a network.

A pod of flannel may also stay unready on a node that has its network, for example after the node
was not Ready for a moment: https://github.com/kubernetes/kubernetes/issues/120256
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubedrill._renamed import OldName
from kubedrill.kube.client import NodeSnapshot, PodSnapshot
from kubedrill.kube.network import FLANNEL_NAMESPACE
from kubedrill.providers.base import Node

# Seconds after which flannel counts as stuck. It usually needs 2.
_STUCK = 30


@dataclass
class FlannelRestarts:
    """Restarts flannel's pod on each Ready node that lacks a working flannel for too long."""

    leader: Node
    patience: float = 1
    _stuck_since: dict[str, float] = field(default_factory=dict)

    def restart_where_stuck(
        self, nodes: Sequence[NodeSnapshot], pods: Sequence[PodSnapshot] = ()
    ) -> None:
        """Restart flannel where it is stuck.

        Called with each new state of the nodes and of flannel's pods.
        """
        now = time.monotonic()
        allowed_seconds = _STUCK * self.patience
        nodes_with_unready_pod = {pod.node for pod in pods if not pod.ready}
        for node in nodes:
            has_flannel = node.routed and node.name not in nodes_with_unready_pod
            if has_flannel or not node.ready:
                self._stuck_since.pop(node.name, None)
                continue
            stuck_since = self._stuck_since.setdefault(node.name, now)
            if now - stuck_since > allowed_seconds:
                # The new pod may meet the same busy API server. It gets twice the time, and is then
                # restarted, too.
                self._stuck_since[node.name] = now + allowed_seconds
                kubectl = ["kubectl", "--namespace", FLANNEL_NAMESPACE]
                on_node = f"--field-selector=spec.nodeName={node.name}"
                self.leader.run([*kubectl, "delete", "pod", "--wait=false", on_node])

    # Name of earlier releases.
    look = OldName("restart_where_stuck")

"""Faults for clusters that kubedrill did not create. Their nodes can undo them by themselves."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace
from typing import ClassVar

import yaml

from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    ClusterView,
    Command,
    Fault,
    OnNode,
    Plan,
    node_name,
    require_safe_name,
)
from kubedrill.faults.node.nodes import KillNode
from kubedrill.faults.node.scheduling import Drain
from kubedrill.faults.pods import StaticPod
from kubedrill.kube.network import to_yaml
from kubedrill.remote import hand, rights
from kubedrill.remote.cluster import ForeignCluster
from kubedrill.remote.doctor import list_nodes
from kubedrill.remote.objects import adapted, own_pods
from kubedrill.remote.platform import platforms


@dataclass(frozen=True)
class SilenceNode(OnNode):
    """A stopped kubelet: the cluster hears nothing of the node any more, while its pods go on.

    Nothing can be run on such a node through the API. The undo deletes kubedrill's pod there, which
    makes the pod start the kubelet. If that fails, the node does so when its time limit ends.

    Args:
        unit: the systemd unit that runs the kubelet.
    """

    name: ClassVar[str] = "silence node"
    unit: str = "kubelet"

    def __post_init__(self) -> None:
        require_safe_name(self.unit, "unit")

    def __str__(self) -> str:
        return f"stop the kubelet of {self.node}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return a plan that stops the kubelet; the undo starts it."""
        node = node_name(cluster, self.node)
        is_active = Command(node, ("systemctl", "is-active", self.unit))
        # The command's response passes through the kubelet, so the kubelet must end a moment later.
        stop = (
            "systemd-run",
            "--quiet",
            "--collect",
            "--on-active=1",
            "--timer-property=AccuracySec=100ms",
            "systemctl",
            "stop",
            self.unit,
        )
        # kubectl waits until the kubelet has removed the pod.
        delete = (
            "kubectl",
            "delete",
            "pod",
            "--namespace",
            rights.NODES,
            hand.POD,
            "--ignore-not-found",
            "--timeout=50s",
        )
        start = ("systemctl", "start", self.unit)
        plan = Plan(
            before=(is_active,),
            inject=(Command(node, stop),),
            undo=(Command(ANY_CONTROL_PLANE, delete), Command(node, start)),
            healed=(is_active,),
        )
        return (plan,)


def for_shared_cluster(fault: Fault, cluster: ForeignCluster) -> Fault:
    """Return a fault of a drill in a form that does no harm to others.

    A drain evicts only the drill's own pods, and a static pod uses the user's image. Instead of
    killing a node, its kubelet is stopped: nothing here could start the node again.
    """
    if isinstance(fault, Drain):
        return replace(fault, only=own_pods("hello"))
    if isinstance(fault, KillNode):
        node_platform = platforms(list_nodes(cluster.login.kubectl))[fault.subject]
        return SilenceNode(fault.node, node_platform.kubelet)
    if isinstance(fault, StaticPod):
        with contextlib.suppress(yaml.YAMLError):  # a drill may want a malformed manifest
            pod = adapted(yaml.safe_load(fault.manifest), cluster)
            return replace(fault, manifest=to_yaml([pod]))
    return fault


# Name of earlier releases.
bearable = for_shared_cluster

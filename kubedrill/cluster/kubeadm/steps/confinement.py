"""Give a node the firewall of its cluster, before any file of the user's arrives there."""

from __future__ import annotations

from kubedrill.cluster.firewall import service
from kubedrill.cluster.firewall.rules import Firewall, Purpose
from kubedrill.cluster.kubeadm.context import BringUpContext
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, Node


def confine(context: BringUpContext, node: Node) -> None:
    """Install, replace or remove the cluster's firewall in a running node, as `reach` says."""
    spec = context.spec
    if not spec.kind.has_firewall:
        return
    if spec.has_firewall:
        service.install(node, Firewall(Purpose.CLUSTER, spec, spec.reach or ()))
    elif spec.reach is not None and context.has_joined(node):
        node.run(["sh", "-c", service.build_removal_script(Purpose.CLUSTER)], timeout=120)
    # A drill may add a node while a rehearsal confines the others.
    if node.role in KUBERNETES_ROLES and not context.has_joined(node):
        others = [other for other in context.existing.values() if other.role in KUBERNETES_ROLES]
        running = next((other for other in others if other.state() == "running"), None)
        if running:
            service.copy(Purpose.REHEARSAL, running, node)

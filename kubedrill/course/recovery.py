"""Wait until a cluster has recovered from an undone lab, and can run the next one."""

from __future__ import annotations

import contextlib

from kubedrill.clusters import cluster as clusters
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.health import status
from kubedrill.course import practice
from kubedrill.course.catalogue import Question
from kubedrill.course.questions import ask
from kubedrill.errors import TimedOut
from kubedrill.providers.base import KUBERNETES
from kubedrill.providers.nodes import of_role
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter, Waiting

# Seconds. After an outage of the API, kubelets and the scheduler back off for two minutes.
_RECOVERY_LIMIT = 180
# The controller manager creates this ConfigMap again at once. No pod runs in that namespace.
_TEST_CONTROLLER_MANAGER = """kubectl --namespace kube-node-lease delete configmap kube-root-ca.crt --ignore-not-found
command kubectl --namespace kube-node-lease wait --for=create configmap/kube-root-ca.crt --timeout=3s"""  # noqa: E501


def await_health(cluster: Cluster, console: Reporter) -> Cluster:
    """Wait until the API responds and all nodes are Ready. Return a new handle of the cluster.

    Raises:
        TimedOut: the cluster stays unhealthy.
    """
    name = cluster.spec.name
    # A restore replaces the nodes.
    current_cluster = clusters.attach(clusters.local_platform(console).provider, name)
    until(
        lambda: practice.unhealthy(current_cluster),
        lambda problems: (not problems, "; ".join(problems)),
        within=current_cluster.limit(_RECOVERY_LIMIT),
        what=f"the recovery of {name} from its last lab",
    )
    return current_cluster


def await_control_plane(cluster: Cluster, console: Reporter) -> None:
    """Wait until the controller manager, the scheduler and the kubelets act again.

    They look healthy while they still back off from an outage of the API. If one of them stays
    idle, this returns all the same: the learner may have broken it.
    """
    if not _find_idle_part(cluster):
        return
    # A new kubelet connects at once, and starts its static pods without their back-off.
    for node in of_role(cluster.nodes, *KUBERNETES):
        node.run(["systemctl", "restart", "kubelet"], check=False, timeout=120)

    def report_wait(part: str) -> None:
        console.say(Waiting(f"waiting for {part}: up to 2 minutes after an outage of the API"))

    with contextlib.suppress(TimedOut):
        until(
            lambda: _find_idle_part(cluster),
            lambda part: (not part, part),
            within=cluster.limit(_RECOVERY_LIMIT),
            what="the control plane",
            seen=report_wait,
        )


def _find_idle_part(cluster: Cluster) -> str:
    """Return the first part of the cluster that does not do its work, or ''."""
    name = cluster.spec.name
    nodes = status.cluster_status(cluster).nodes
    workers = [node for node in nodes if node.role == "worker" and not node.cordoned]
    short_names = [node.name.removeprefix(f"{name}-") for node in workers]
    no_text = {"en": "-", "zh": "-"}  # the learner never sees these checks

    def passes(question: Question) -> bool:
        has_passed, _ = ask(cluster, name, question)
        return has_passed

    if not passes(Question(says=no_text, run=_TEST_CONTROLLER_MANAGER)):
        return "the controller manager"
    if short_names and not passes(Question(says=no_text, pods=short_names)):
        return "the scheduler and the kubelets"
    return ""

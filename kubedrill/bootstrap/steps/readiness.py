"""Wait until the nodes and system pods of a cluster that is coming up are ready."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence

from kubedrill.bootstrap.context import BringUpContext
from kubedrill.bootstrap.kubeadm_config import node_name
from kubedrill.bootstrap.repair.flannel_restarts import FlannelRestarts
from kubedrill.bootstrap.steps import plugin_readiness
from kubedrill.errors import KubedrillError
from kubedrill.kube import checks
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.kube.network import FLANNEL_NAMESPACE
from kubedrill.providers import speed
from kubedrill.providers.base import Node
from kubedrill.system.wait import CheckResult

# A limit in seconds, not an expectation: five times what a slow machine with two cores took.
_READY = 300
# Seconds after the last join in which only the last components to appear are checked. They usually
# take 3 s.
_SOON = 60


def await_ready_workers(context: BringUpContext, api: Kube, keys: Sequence[str]) -> None:
    """Wait until the workers with these keys are Ready."""
    workers = [node_name(context.spec, key) for key in keys]
    context.wait(
        api.cluster,
        lambda cluster: checks.nodes_ready(cluster.nodes, workers),
        within=_READY,
        every=0.3,
        what="workers to run CoreDNS",
        transient=(ApiUnavailable,),
    )


def await_ready_cluster(
    context: BringUpContext,
    api: Kube,
    leader: Node,
    find_known_cause: Callable[[], KubedrillError | None],
) -> None:
    """Wait until all nodes and system pods are ready.

    Meanwhile, restart flannel where it is stuck.
    """
    spec = context.spec
    nodes = [node_name(spec, key) for key in spec.node_keys()]
    has_flannel = spec.has_flannel
    check_nodes = checks.nodes_able(nodes)
    check_all = checks.cluster_ready(nodes, flannel=has_flannel)
    namespaces = ("kube-system", FLANNEL_NAMESPACE)
    missing_pods = MissingPods(
        api, spec.name, nodes, namespaces, starting=0 if context.existing else _READY
    )
    flannel = FlannelRestarts(leader, speed.patience(context.slowdown()))
    quick_checks_end = time.monotonic() + (context.limit(_SOON) if has_flannel else 0)

    def check_cluster() -> CheckResult:
        # At first, check only what comes last: CoreDNS, whose pods wait for flannel, and nodes,
        # which wait for flannel's lease. Each check is a single request. A check of the whole
        # cluster takes three more, while no core is idle. If the cluster is not ready soon,
        # something else may be missing, which only that check finds.
        if time.monotonic() < quick_checks_end:
            is_ready, reason = checks.available(api.coredns(), "CoreDNS", 1)
            if is_ready:
                is_ready, reason = check_nodes(api.nodes())
            if not is_ready:
                return False, reason
        cluster = api.cluster()
        is_ready, reason = check_all(cluster)
        if has_flannel and not is_ready:
            flannel.restart_where_stuck(cluster.nodes, api.pods(FLANNEL_NAMESPACE))
        return is_ready, reason

    explanations = [find_known_cause]
    if not has_flannel:
        explanations.append(plugin_readiness.explain_failure(context, api))
    explanations.append(missing_pods.why)

    def explain_failure() -> KubedrillError | None:
        for explain in explanations:
            if error := explain():
                return error
        return None

    with context.step(checks.goal(flannel=has_flannel)):
        context.wait(
            check_cluster,
            lambda result: result,
            within=_READY if has_flannel else plugin_readiness.PLUGIN_SECONDS,
            every=0.1 if has_flannel else 1,
            what="a cluster that is ready",
            transient=(ApiUnavailable,),
            because=explain_failure,
        )

"""Checks of snapshots. Each returns whether the check holds, and why."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence

from kubedrill.kube.client import ClusterSnapshot, NodeSnapshot, PodSnapshot, WorkloadSnapshot
from kubedrill.kube.plugins import Plugin, PluginWorkload
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import several

_CONTROL_PLANE = "node-role.kubernetes.io/control-plane:NoSchedule"
_NOT_READY = "node.kubernetes.io/not-ready:NoExecute"
# Taints that the controller manager removes by itself once the node is healthy. All others, such as
# `unschedulable` of a cordoned node, stay until somebody removes them.
# https://kubernetes.io/docs/reference/labels-annotations-taints/#node-kubernetes-io-not-ready
_PASSING = (
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/network-unavailable",
    "node.cilium.io/agent-not-ready",  # Cilium's operator removes this one
)
# What the kubelet says of a node that lacks a network plugin. If more is missing, the message is a
# list in brackets. A kubelet that has just started misses its CSINode, too, and takes that back
# only 10 s later.
_NO_PLUGIN = re.compile(
    r"container runtime network not ready|\[container runtime network not ready.*, "
    r"CSINode is not yet initialized\]$"
)


def nodes_ready(nodes: Sequence[NodeSnapshot], wanted: Collection[str]) -> CheckResult:
    """Check that all wanted nodes are registered, Ready,
    and free of the taints of nodes that are not ready.

    The controller manager removes these taints up to 5 s after the node is Ready (its
    --node-monitor-period). If a control plane has its usual NoSchedule taint, its not-ready taint
    is ignored, because pods stay away in any case. Other taints, such as that of a cordoned node,
    are ignored too: they stay as long as an administrator wants them.
    """
    known = {node.name: node for node in nodes}
    missing = sorted(set(wanted) - set(known))
    if missing:
        return False, f"not registered yet: {', '.join(missing)}"
    unready = [node for node in nodes if node.name in wanted and not node.ready]
    if unready:
        return False, "; ".join(f"{node.name} is not Ready: {node.why}" for node in unready)
    tainted = [node.name for node in nodes if node.name in wanted and _still_tainted(node)]
    if tainted:
        return False, f"Ready, but still tainted: {', '.join(tainted)}"
    return True, f"{several(len(wanted), 'node')} Ready"


def nodes_routed(nodes: Sequence[NodeSnapshot], wanted: Collection[str]) -> CheckResult:
    """Check that flannel has set up the pod network of all wanted nodes.

    A node is Ready as soon as flannel's pod has reached it, but other pods on the node wait until
    flannel has a lease.
    """
    without = sorted(node.name for node in nodes if node.name in wanted and not node.routed)
    return (
        not without,
        f"no pod network yet: {', '.join(without)}" if without else "pods reach each other",
    )


def without_plugin(nodes: Collection[NodeSnapshot], wanted: Collection[str]) -> bool:
    """Return whether all wanted nodes are registered,
    and none is Ready for lack of a network plugin alone.
    """
    waiting = {node.name for node in nodes if not node.ready and _NO_PLUGIN.match(node.why)}
    return waiting >= set(wanted)


def _still_tainted(node: NodeSnapshot) -> bool:
    kept = [taint for taint in node.taints if taint.partition(":")[0].partition("=")[0] in _PASSING]
    if _CONTROL_PLANE in node.taints:
        kept = [taint for taint in kept if taint != _NOT_READY]
    return bool(kept)


def available(workload: WorkloadSnapshot | None, name: str, at_least: int) -> CheckResult:
    """Check that all desired pods of a workload are available.

    Args:
        at_least: number of available pods that is required even if the workload desires fewer.
    """
    if workload is None:
        return False, f"{name} does not exist yet"
    wanted = max(workload.desired, at_least)
    return workload.available >= wanted, f"{name}: {workload.available} of {wanted} pods available"


def workloads_ready(workloads: Sequence[PluginWorkload]) -> CheckResult:
    """Check that all pods of some workloads of a network plugin are ready."""
    results = []
    for workload in workloads:
        # A new DaemonSet desires no pod until its controller has looked at it.
        desired = max(workload.desired, 1) if workload.is_agent else workload.desired
        results.append(
            (
                workload.ready >= desired,
                f"{workload.name}: {workload.ready} of {desired} pods ready",
            )
        )
    return combine(results)


def plugin_ready(plugin: Plugin | None) -> CheckResult:
    """Check that all pods of the user's network plugin are ready, if there is one."""
    if plugin is None:
        return True, "no workload of a network plugin is known"
    if not plugin.agents:
        return False, f"the operator of {plugin.name} has not created its agents yet"
    return workloads_ready(plugin.workloads)


def nodes_able(wanted: Collection[str]) -> Callable[[Sequence[NodeSnapshot]], CheckResult]:
    """Return a check that all wanted nodes are Ready and have a lease of flannel."""
    return lambda nodes: combine([nodes_ready(nodes, wanted), nodes_routed(nodes, wanted)])


def goal(*, flannel: bool) -> str:
    """Return what `cluster_ready` checks, for a step's title."""
    if flannel:
        return "all nodes Ready, flannel running, CoreDNS available"
    return "all nodes joined; with a network plugin, all Ready and CoreDNS available"


def cluster_ready(
    wanted: Collection[str], *, flannel: bool = True
) -> Callable[[ClusterSnapshot], CheckResult]:
    """Return a check that all wanted nodes are Ready and run flannel and kube-proxy,
    and that CoreDNS is available.

    CoreDNS is ignored if every node is cordoned, because its evicted pods cannot be scheduled
    anywhere.

    Args:
        flannel: False if the network plugin is the user's, whose pods must be ready then. Until the
            user has installed it, no node is Ready, and CoreDNS cannot run.
    """

    def check(cluster: ClusterSnapshot) -> CheckResult:
        nowhere = bool(cluster.nodes) and all(node.unschedulable for node in cluster.nodes)
        waiting = not flannel and cluster.plugin is None and without_plugin(cluster.nodes, wanted)
        network = [
            available(cluster.flannel, "flannel", len(wanted)),
            nodes_routed(cluster.nodes, wanted),
        ]
        return combine(
            [
                *([] if flannel else [plugin_ready(cluster.plugin)]),
                (True, "no network plugin yet") if waiting else nodes_ready(cluster.nodes, wanted),
                *(network if flannel else []),
                # A cluster may run without kube-proxy.
                *(
                    [available(cluster.kube_proxy, "kube-proxy", len(wanted))]
                    if cluster.kube_proxy
                    else []
                ),
                *([] if nowhere or waiting else [available(cluster.coredns, "CoreDNS", 1)]),
            ]
        )

    return check


def combine(verdicts: Sequence[CheckResult]) -> CheckResult:
    """Check that all verdicts hold. If some fail, give only their reasons."""
    failing = [why for ok, why in verdicts if not ok]
    return not failing, "; ".join(failing or [why for _, why in verdicts])


def pods_running(pods: Sequence[PodSnapshot], count: int) -> CheckResult:
    """Check that exactly `count` pods exist,
    and that all of them are ready and none is being deleted.
    """
    ready = [pod for pod in pods if pod.ready and not pod.deleting]
    if len(ready) == count == len(pods):
        return True, f"{count} pods ready"
    states = ", ".join(
        f"{pod.name} {'ending' if pod.deleting else pod.why or pod.phase}"
        for pod in pods
        if pod not in ready
    )
    return False, f"{len(ready)} of {count} pods ready ({states or 'no other'})"


def heard_since(
    heartbeats: Mapping[str, float], wanted: Collection[str], since: float
) -> CheckResult:
    """Check that the kubelet of each wanted node has sent a heartbeat since a moment.

    Older ones may be out of date.

    Args:
        heartbeats: {node name: last heartbeat, in seconds since 1970}.
        since: the moment, in seconds since 1970.
    """
    silent = sorted(name for name in wanted if heartbeats.get(name, 0) < since)
    if silent:
        return False, f"no new heartbeat: {', '.join(silent)}"
    return True, f"{several(len(wanted), 'node')} with new heartbeats"


def led_since(leaders: Mapping[str, float], since: float) -> CheckResult:
    """Check that the leader of each component with leader election has renewed its lease
    since a moment.

    Args:
        leaders: {component: last renewal, in seconds since 1970}; 0 if nobody leads.
        since: the moment, in seconds since 1970.
    """
    without = sorted(name for name, renewed in leaders.items() if renewed < since)
    return (
        not without,
        f"no new leader: {', '.join(without)}" if without else f"{len(leaders)} leaders",
    )


def started_since(pods: Sequence[PodSnapshot], since: float) -> CheckResult:
    """Check that every pod is ready and that its containers were started since a moment.

    Readiness that the API still remembers from older containers does not count. Static pods need
    not be ready, because their probes begin after 10 s; the API shows whether they serve.

    Args:
        pods: the pods to check. Those that have ended or are being deleted are ignored.
        since: the moment, in seconds since 1970. Kubernetes rounds its times down to seconds.
    """
    alive = [pod for pod in pods if pod.phase not in ("Succeeded", "Failed") and not pod.deleting]
    waited = [
        pod.name
        for pod in alive
        if pod.started < int(since) or not (pod.ready or pod.owner.startswith("Node/"))
    ]
    return bool(
        alive
    ) and not waited, f"not restarted yet: {', '.join(waited)}" if waited else f"{len(alive)} pods"

"""Checks of snapshots. Each returns whether the check holds, and why."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence

from kubedrill.kube.client import ClusterSnapshot, NodeSnapshot, PodSnapshot, WorkloadSnapshot
from kubedrill.kube.plugins import Plugin, PluginWorkload
from kubedrill.system.wait import CheckResult
from kubedrill.terminal.console import several

_CONTROL_PLANE_TAINT = "node-role.kubernetes.io/control-plane:NoSchedule"
_NOT_READY_TAINT = "node.kubernetes.io/not-ready:NoExecute"
# Taints that the controller manager removes by itself once the node is healthy. All others, such as
# `unschedulable` of a cordoned node, stay until somebody removes them.
# https://kubernetes.io/docs/reference/labels-annotations-taints/#node-kubernetes-io-not-ready
_TEMPORARY_TAINTS = (
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/network-unavailable",
    "node.cilium.io/agent-not-ready",  # Cilium's operator removes this one
)
# The kubelet's message if its node lacks a network plugin. If more is missing, the message is a
# list in brackets. A kubelet that has just started also reports its CSINode as missing, and
# corrects that only 10 s later.
_NO_PLUGIN = re.compile(
    r"container runtime network not ready|\[container runtime network not ready.*, "
    r"CSINode is not yet initialized\]$"
)


def nodes_ready(nodes: Sequence[NodeSnapshot], wanted: Collection[str]) -> CheckResult:
    """Check that all wanted nodes are registered, Ready, and free of the not-ready taints.

    The controller manager removes these taints up to 5 s after the node is Ready (its
    --node-monitor-period). If a control plane has its usual NoSchedule taint, its not-ready taint
    is ignored, because pods stay away in any case. Other taints, such as that of a cordoned node,
    are ignored too: they stay as long as an administrator wants them.
    """
    registered = {node.name for node in nodes}
    missing = sorted(set(wanted) - registered)
    if missing:
        return False, f"not registered yet: {', '.join(missing)}"
    unready = [node for node in nodes if node.name in wanted and not node.ready]
    if unready:
        return False, "; ".join(f"{node.name} is not Ready: {node.why}" for node in unready)
    tainted = [node.name for node in nodes if node.name in wanted and _is_still_tainted(node)]
    if tainted:
        return False, f"Ready, but still tainted: {', '.join(tainted)}"
    return True, f"{several(len(wanted), 'node')} Ready"


def nodes_routed(nodes: Sequence[NodeSnapshot], wanted: Collection[str]) -> CheckResult:
    """Check that flannel has set up the pod network of all wanted nodes.

    A node is Ready as soon as flannel's pod has reached it, but other pods on the node wait until
    flannel has a lease.
    """
    unrouted = sorted(node.name for node in nodes if node.name in wanted and not node.routed)
    if unrouted:
        return False, f"no pod network yet: {', '.join(unrouted)}"
    return True, "pods reach each other"


def without_plugin(nodes: Collection[NodeSnapshot], wanted: Collection[str]) -> bool:
    """Return whether all wanted nodes are registered and lack only a network plugin to be Ready."""
    waiting = {node.name for node in nodes if not node.ready and _NO_PLUGIN.match(node.why)}
    return waiting >= set(wanted)


def _is_still_tainted(node: NodeSnapshot) -> bool:
    for taint in node.taints:
        if taint == _NOT_READY_TAINT and _CONTROL_PLANE_TAINT in node.taints:
            continue
        key = taint.partition(":")[0].partition("=")[0]  # of KEY=VALUE:EFFECT
        if key in _TEMPORARY_TAINTS:
            return True
    return False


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
        summary = f"{workload.name}: {workload.ready} of {desired} pods ready"
        results.append((workload.ready >= desired, summary))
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
    """Return a check that the wanted nodes are Ready, with flannel, kube-proxy and CoreDNS.

    CoreDNS is ignored if every node is cordoned, because its evicted pods cannot be scheduled
    anywhere.

    Args:
        flannel: False if the network plugin is the user's, whose pods must be ready then. Until the
            user has installed it, no node is Ready, and CoreDNS cannot run.
    """

    def check(cluster: ClusterSnapshot) -> CheckResult:
        are_all_cordoned = bool(cluster.nodes) and all(node.unschedulable for node in cluster.nodes)
        awaits_plugin = (
            not flannel and cluster.plugin is None and without_plugin(cluster.nodes, wanted)
        )
        results = []
        if not flannel:
            results.append(plugin_ready(cluster.plugin))
        if awaits_plugin:
            results.append((True, "no network plugin yet"))
        else:
            results.append(nodes_ready(cluster.nodes, wanted))
        if flannel:
            results.append(available(cluster.flannel, "flannel", len(wanted)))
            results.append(nodes_routed(cluster.nodes, wanted))
        if cluster.kube_proxy:  # a cluster may run without it
            results.append(available(cluster.kube_proxy, "kube-proxy", len(wanted)))
        if not are_all_cordoned and not awaits_plugin:
            results.append(available(cluster.coredns, "CoreDNS", 1))
        return combine(results)

    return check


def combine(verdicts: Sequence[CheckResult]) -> CheckResult:
    """Check that all verdicts hold. If some fail, give only their reasons."""
    failures = [why for ok, why in verdicts if not ok]
    if failures:
        return False, "; ".join(failures)
    return True, "; ".join(why for _, why in verdicts)


def pods_running(pods: Sequence[PodSnapshot], count: int) -> CheckResult:
    """Check that exactly `count` pods exist, that all are ready, and that none is being deleted."""
    ready = [pod for pod in pods if pod.ready and not pod.deleting]
    if len(ready) == count == len(pods):
        return True, f"{count} pods ready"
    unready = []
    for pod in pods:
        if pod not in ready:
            state = "ending" if pod.deleting else pod.why or pod.phase
            unready.append(f"{pod.name} {state}")
    return False, f"{len(ready)} of {count} pods ready ({', '.join(unready) or 'no other'})"


def heard_since(
    heartbeats: Mapping[str, float], wanted: Collection[str], since: float
) -> CheckResult:
    """Check that the kubelet of each wanted node has sent a heartbeat since a moment.

    The state of a node with an older heartbeat may be out of date.

    Args:
        heartbeats: {node name: last heartbeat, in seconds since 1970}.
        since: the moment, in seconds since 1970.
    """
    silent_nodes = sorted(name for name in wanted if heartbeats.get(name, 0) < since)
    if silent_nodes:
        return False, f"no new heartbeat: {', '.join(silent_nodes)}"
    return True, f"{several(len(wanted), 'node')} with new heartbeats"


def led_since(leaders: Mapping[str, float], since: float) -> CheckResult:
    """Check that the leader of each component has renewed its lease since a moment.

    Args:
        leaders: {component: last renewal, in seconds since 1970}; 0 if nobody leads.
        since: the moment, in seconds since 1970.
    """
    leaderless = sorted(name for name, renewed_at in leaders.items() if renewed_at < since)
    if leaderless:
        return False, f"no new leader: {', '.join(leaderless)}"
    return True, f"{len(leaders)} leaders"


def started_since(pods: Sequence[PodSnapshot], since: float) -> CheckResult:
    """Check that every pod is ready and that its containers were started since a moment.

    Readiness that the API still remembers from older containers does not count. Static pods need
    not be ready, because their probes begin after 10 s; the API shows whether they serve.

    Args:
        pods: the pods to check. Those that have ended or are being deleted are ignored.
        since: the moment, in seconds since 1970. Kubernetes rounds its times down to seconds.
    """
    live_pods = [
        pod for pod in pods if pod.phase not in ("Succeeded", "Failed") and not pod.deleting
    ]
    not_restarted = []
    for pod in live_pods:
        is_static = pod.owner.startswith("Node/")
        if pod.started < int(since) or not (pod.ready or is_static):
            not_restarted.append(pod.name)
    if not_restarted:
        return False, f"not restarted yet: {', '.join(not_restarted)}"
    return bool(live_pods), f"{len(live_pods)} pods"

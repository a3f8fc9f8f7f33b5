"""Choose what the timeline shows of a run's observed history: who was down when. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from kubedrill.judge import windows
from kubedrill.results import observed
from kubedrill.results.observed import ClusterHistory, ObservedPod
from kubedrill.results.run import OWN, Window

Condition = Literal["up", "down", "etcd down", "ready", "stopping", "its node is down"]
# More rows would push the faults out of sight. The details of a large cluster are in observed.json.
_MOST_NODES = 10
_MOST_PODS = 8
# Seconds. A shorter time is no event: a node and its etcd are not observed at the same moment.
_SHORTEST = 0.3


@dataclass(frozen=True)
class HistoryRow:
    """A node or a pod, with the times of each of its conditions. Unknown times are in none."""

    title: str
    times: Mapping[Condition, Sequence[Window]]


def list_rows(history: ClusterHistory, probes: Collection[str]) -> list[HistoryRow]:
    """Return the pods behind some probes, and the nodes that were down, or whose etcd was.

    If the user's Services are among the probes, the drill's own pods are left out. So are the pods
    of Services to which nothing has happened.
    """
    users_probes = [probe for probe in probes if probe.startswith(OWN)]
    wanted_probes = set(users_probes or probes)
    pods = [pod for pod in history.pods if pod.ready and wanted_probes & set(pod.probes)]
    hit_probes: set[str] = set()
    for pod in pods:
        if _was_hit(pod, history):
            hit_probes.update(pod.probes)
    pods = [pod for pod in pods if hit_probes & set(pod.probes)]
    shown_pods = sorted(pods, key=lambda pod: not _was_hit(pod, history))[:_MOST_PODS]
    shown_pods.sort(key=lambda pod: (pod.probes, pod.ready[0][0]))

    nodes = [_describe_node(node, history) for node in history.nodes]
    hit_nodes = [row for row in nodes if row.times["down"] or row.times["etcd down"]]
    pod_rows = [_describe_pod(pod, history) for pod in shown_pods]
    return pod_rows + hit_nodes[:_MOST_NODES]


def _was_hit(pod: ObservedPod, history: ClusterHistory) -> bool:
    was_unready_in_between = len(pod.ready) > 1
    return bool(pod.stopping or was_unready_in_between or history.list_node_downtimes(pod.node))


def _describe_pod(pod: ObservedPod, history: ClusterHistory) -> HistoryRow:
    stopping = [pod.stopping] if pod.stopping else []
    # The API calls a pod ready until it notices the death of its node.
    without_node = windows.overlap([*pod.ready, *stopping], history.list_node_downtimes(pod.node))
    times: dict[Condition, Sequence[Window]] = {
        "ready": windows.subtract(pod.ready, without_node),
        "stopping": windows.subtract(stopping, without_node),
        "its node is down": windows.unite(without_node),
    }
    return HistoryRow(f"pod {pod.name.partition('/')[2]} on {pod.node}", times)


def _describe_node(node: str, history: ClusterHistory) -> HistoryRow:
    down = history.list_node_downtimes(node)
    without_etcd = observed.select(history.members.get(node, ()), "down")
    only_etcd = []
    for start, end in windows.subtract(without_etcd, down):
        if end - start >= _SHORTEST:
            only_etcd.append((start, end))
    up = windows.subtract(observed.select(history.nodes[node], "up"), only_etcd)
    title = f"node {node}"
    if node in history.members and "etcd" not in node:
        title += ", with etcd"
    return HistoryRow(title, {"up": up, "down": down, "etcd down": only_etcd})

"""Find the periods in which no pod of CoreDNS was ready, and say where these pods had run."""

import math
from collections.abc import Sequence

from kubedrill.drill.judge import outages, windows
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod
from kubedrill.drill.results.run import Window

DNS_PROBE = "pod-dns"
# Single lookups can be lost whenever a pod of CoreDNS ends, and clients repeat those.
DNS_OUTAGE_SECONDS = 3
# Seconds in which kube-proxy follows a change of a pod, and in which the API reports one.
_LAG_SECONDS = 2


def explain(lookup_outages: Sequence[Window], history: ClusterHistory) -> list[Explanation]:
    """Return the outages of lookups in which all pods of CoreDNS were deleted, or on dead nodes."""
    pods = [pod for pod in history.pods if DNS_PROBE in pod.probes]
    serving = {pod.name: _list_serving_times(pod, history) for pod in pods}
    may_serve = [*history.pods_unknown]
    for times in serving.values():
        may_serve += times
    explanations = []
    for start, end in lookup_outages:
        unserved = windows.subtract([(start, end)], may_serve)
        if not unserved:
            continue
        last_moment = _find_last_served(serving, unserved[0][0]) - _LAG_SECONDS
        lost = [pod for pod in pods if outages.is_within(last_moment, serving[pod.name])]
        if lost:
            reason = f"names did not resolve, since no pod of CoreDNS was ready: {_locate(lost)}"
            # A request may have been sent before the first failed lookup.
            explanations.append(Explanation(start - _LAG_SECONDS, end + _LAG_SECONDS, reason))
    return explanations


def _list_serving_times(pod: ObservedPod, history: ClusterHistory) -> list[Window]:
    """A pod that merely ceased to be ready counts as serving: a busy host can cause that."""
    if not pod.ready:
        return []
    first_ready, _ = pod.ready[0]
    deleted = pod.stopping[0] if pod.stopping else math.inf
    return windows.subtract([(first_ready, deleted)], history.list_node_downtimes(pod.node))


def _find_last_served(serving: dict[str, list[Window]], before: float) -> float:
    ends = [end for times in serving.values() for _, end in times if end <= before]
    return max(ends, default=before)


def _locate(pods: Sequence[ObservedPod]) -> str:
    nodes = sorted({pod.node for pod in pods})
    if len(pods) == 1:
        return f"its last one ran on {nodes[0]}"
    if len(nodes) == 1:
        return f"its {len(pods)} pods ran on the same node, {nodes[0]}"
    return f"its pods ran on {' and '.join(nodes)}"

"""Find the periods of a run in which the state of the cluster made requests fail.

A cause is named only for periods that the recorded history covers.
"""

import math
from collections.abc import Sequence
from typing import Protocol

from kubedrill.drill.judge import failures, quorum, windows
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod
from kubedrill.drill.results.run import ProbeInfo, Window

EVERY_POD = "the fault hit every pod"
# After an interruption, the watch on pods delivers the missed changes within this time.
_CATCH_UP_SECONDS = 5


class PodTimes(Protocol):
    """When a pod was ready, and when it was being deleted."""

    @property
    def ready(self) -> tuple[Window, ...]: ...

    @property
    def stopping(self) -> Window | None: ...


def explain(
    probe: ProbeInfo,
    outages: Sequence[Window],
    history: ClusterHistory,
) -> list[Explanation]:
    """Return the times in which the state of the cluster made the requests of a probe fail."""
    without_pod = list_times_without_pod(probe.name, history)
    explanations = [Explanation(start, end, EVERY_POD) for start, end in without_pod]
    pods = [pod for pod in history.pods if probe.name in pod.probes]
    unknown = [window for window in history.pods_unknown if _may_hide_change(window, pods, history)]
    explanations += [Explanation(*window) for window in list_times_after_last_pod(pods, unknown)]
    for node in history.nodes:
        # The probe that calls the API server of 'control-plane-1' directly is named 'cp-1'.
        if probe.name == node.replace("control-plane", "cp"):
            downtimes = history.list_node_downtimes(node)
            explanations += [
                Explanation(start, end, f"{node} was down") for start, end in downtimes
            ]
    if failures.calls_api(probe):
        explanations += quorum.list_losses(history, outages)
    return explanations


def list_times_without_pod(probe: str, history: ClusterHistory) -> list[Window]:
    """Return the times in which a probe's Service had pods on dead nodes, and none that served."""
    pods = [pod for pod in history.pods if probe in pod.probes]
    on_dead_node: list[Window] = []
    may_serve: list[Window] = []
    for pod in pods:
        downtimes = history.list_node_downtimes(pod.node)
        on_dead_node += [(start, end) for start, end in downtimes if _is_on_its_node(pod, start)]
        # A pod may serve while it is ready or terminating, unless its node is down.
        active = list(pod.ready)
        if pod.stopping:
            active.append(pod.stopping)
        may_serve += windows.subtract(active, downtimes)
    unknown = [window for window in history.pods_unknown if _may_hide_change(window, pods, history)]
    return windows.subtract(on_dead_node, [*may_serve, *unknown])


def list_times_after_last_pod(pods: Sequence[PodTimes], unknown: Sequence[Window]) -> list[Window]:
    """Return the times from the end of a Service's last ready pod until another one was ready.

    Only a deletion counts: a busy host can make a pod fail its readiness probe.
    """
    ready = windows.unite(window for pod in pods for window in pod.ready)
    stopping = [pod.stopping for pod in pods if pod.ready and pod.stopping]
    deletions = {start for start, _ in stopping}
    next_starts = [*(start for start, _ in ready[1:]), math.inf]
    without_pod = [
        (end, next_start)
        for (_, end), next_start in zip(ready, next_starts, strict=False)
        if end in deletions
    ]
    return windows.subtract(without_pod, [*stopping, *unknown])


def _is_on_its_node(pod: ObservedPod, moment: float) -> bool:
    """Return whether a pod had been ready by `moment`, and was not yet being deleted."""
    has_served = any(start <= moment for start, _ in pod.ready)
    if pod.stopping is None:
        return has_served
    deletion_start, _ = pod.stopping
    return has_served and moment < deletion_start


def _may_hide_change(
    interruption: Window, pods: Sequence[ObservedPod], history: ClusterHistory
) -> bool:
    """Return whether one of the pods may have changed unnoticed while the watch was interrupted.

    The answer is False only if the watch caught up afterwards, and reported no change.
    """
    start, end = interruption
    end += _CATCH_UP_SECONDS
    recorded_until = max((spans[-1].end for spans in history.nodes.values() if spans), default=0)
    if end >= recorded_until:
        return True
    for pod in pods:
        for ready_since, ready_until in pod.ready:
            if start <= ready_since <= end or start <= ready_until <= end:
                return True
    return False

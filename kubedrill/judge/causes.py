"""Find in a run's observed history why requests had to fail. No load excuses those failures.

A cause is named only for times in which the history shows it. An unknown time explains nothing.
"""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.judge import failures, quorum, windows
from kubedrill.judge.quorum import Explanation
from kubedrill.results.observed import ClusterHistory, ObservedPod
from kubedrill.results.run import ProbeInfo, Window

EVERY_POD = "the fault hit every pod"
# Seconds after an interruption of the pods' watch in which it delivers the changes that it missed.
_CATCHING_UP = 5


def explain(
    probe: ProbeInfo,
    outages: Sequence[Window],
    history: ClusterHistory,
) -> list[Explanation]:
    """Return the times in which the state of the cluster made the requests of a probe fail."""
    without_pod = list_times_without_pod(probe.name, history)
    explanations = [Explanation(start, end, EVERY_POD) for start, end in without_pod]
    for node in history.nodes:
        if probe.name == node.replace("control-plane", "cp"):
            downtimes = history.list_node_downtimes(node)
            explanations += [Explanation(*time, f"{node} was down") for time in downtimes]
    if failures.is_of_control_plane(probe):
        explanations += quorum.list_losses(history, outages)
    return explanations


def list_times_without_pod(probe: str, history: ClusterHistory) -> list[Window]:
    """Return the times in which a probe's Service had pods on dead nodes, and none that served."""
    pods = [pod for pod in history.pods if probe in pod.probes]
    struck: list[Window] = []
    may_serve: list[Window] = []
    for pod in pods:
        downtimes = history.list_node_downtimes(pod.node)
        struck += [downtime for downtime in downtimes if _is_on_its_node(pod, downtime[0])]
        active = [*pod.ready, *([pod.stopping] if pod.stopping else [])]
        may_serve += windows.subtract(active, downtimes)
    unknown = [time for time in history.pods_unknown if _may_hide_change(time, pods, history)]
    return windows.subtract(struck, [*may_serve, *unknown])


def _is_on_its_node(pod: ObservedPod, moment: float) -> bool:
    """Return whether a pod had begun to serve by some moment, and was not deleted yet."""
    has_served = any(start <= moment for start, _ in pod.ready)
    return has_served and (pod.stopping is None or moment < pod.stopping[0])


def _may_hide_change(unknown: Window, pods: Sequence[ObservedPod], history: ClusterHistory) -> bool:
    """Return false if the watch has caught up after an interruption, and no pod had changed."""
    start, end = unknown
    end += _CATCHING_UP
    recorded_until = max((node[-1].end for node in history.nodes.values() if node), default=0)
    if end >= recorded_until:
        return True
    for pod in pods:
        changes = [moment for time in pod.ready for moment in time]
        if any(start <= moment <= end for moment in changes):
            return True
    return False

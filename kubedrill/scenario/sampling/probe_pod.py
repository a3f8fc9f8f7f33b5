"""Say if a drill's own fault has stopped or removed the pod that samples from inside."""

from __future__ import annotations

from kubedrill.kube.client import ApiUnavailable
from kubedrill.probes.manifest import NAMESPACE
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.sampling.monitor import POD, SECOND_POD

# Seconds before the end of sampling after which a pod that runs has sent a request.
_RECENT = 3


def examine(lab: Lab) -> list[str]:
    """Note a pause of the probe pod, and return a doubt if it is gone. Call this after sampling."""
    monitor = lab.monitor
    probes = monitor.inside_names()
    if lab.shared or not probes:  # on other clusters, a Deployment replaces the probe pods
        return []
    if monitor.unasked(probes[0]):
        pause = f"nothing was measured from pods while {monitor.pod_node} was down"
        lab.note(pause)
        is_judged = any(requirement.rule.get("lane") in probes for requirement in lab.requirements)
        if not (is_judged or monitor.own):
            lab.background.append(pause)
        return []
    samples = monitor.samples().get(probes[0])
    if samples:
        end_of_sampling = lab.figures(probes[0]).until or 0
        if end_of_sampling - samples[-1].start < _RECENT:
            return []
    try:
        pods = lab.api.pods(NAMESPACE)
    except ApiUnavailable:
        return []
    probe_pods = [pod for pod in pods if pod.name in (POD, SECOND_POD)]
    if any(not pod.deleting and pod.phase != "Failed" for pod in probe_pods):
        return []
    advice = "run it on a node that the drill spares: lab.baseline(..., inside=NODE)"
    return [f"kubedrill's probe pod was removed from {monitor.pod_node}; {advice}"]

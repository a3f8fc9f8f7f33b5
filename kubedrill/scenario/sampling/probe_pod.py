"""Detect that a drill's own fault has stopped or removed the pod that measures from inside.

During a drill (a failure test), kubedrill's "probe pod" sends streams of test requests, called
probes. If the pod's node was down for a while, the report only gets a note. If the pod is gone for
good, its measurements are incomplete. That is a "doubt", which keeps the run from passing. `lab` is
the drill's handle on the cluster.
"""

from __future__ import annotations

from kubedrill.kube.client import ApiUnavailable
from kubedrill.probes.manifest import NAMESPACE
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.sampling.monitor import POD, SECOND_POD

# A pod that was still running has sent a request within this many seconds of the end of sampling.
_MAX_FINAL_GAP = 3


def examine(lab: Lab) -> list[str]:
    """Note a pause of the probe pod, and return a doubt if it is gone. Call this after sampling."""
    monitor = lab.monitor
    pod_probes = monitor.inside_names()
    # On a shared cluster, a Deployment replaces lost probe pods.
    if lab.shared or not pod_probes:
        return []
    # `unasked` returns a reason if the pod's node was down. Any of the pod's probes would do.
    if monitor.unasked(pod_probes[0]):
        pause_note = f"nothing was measured from pods while {monitor.pod_node} was down"
        lab.note(pause_note)
        # If no requirement uses these probes ('lane' is a probe's name), and the user has no
        # services of their own measured, print the note only with --verbose.
        is_judged = any(
            requirement.rule.get("lane") in pod_probes for requirement in lab.requirements
        )
        if not (is_judged or monitor.own):
            lab.background.append(pause_note)
        return []
    samples = monitor.samples().get(pod_probes[0])
    if samples:
        end_of_sampling = lab.figures(pod_probes[0]).until or 0
        if end_of_sampling - samples[-1].start < _MAX_FINAL_GAP:
            return []
    # The samples end early. Ask the API whether the pod still exists.
    try:
        pods = lab.api.pods(NAMESPACE)
    except ApiUnavailable:
        return []
    probe_pods = [pod for pod in pods if pod.name in (POD, SECOND_POD)]
    if any(not pod.deleting and pod.phase != "Failed" for pod in probe_pods):
        return []
    advice = "run it on a node that the drill spares: lab.baseline(..., inside=NODE)"
    return [f"kubedrill's probe pod was removed from {monitor.pod_node}; {advice}"]

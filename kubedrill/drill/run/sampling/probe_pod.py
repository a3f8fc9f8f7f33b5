"""Detect that a drill's own fault has stopped or removed the pod that measures from inside."""

from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.drill.probes.manifest import NAMESPACE
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.sampling.monitor import POD, SECOND_POD

# A pod that was still running has sent a request within this many seconds of the end of sampling.
_MAX_FINAL_GAP = 3


def list_doubts(lab: Lab) -> list[str]:
    """Note a pause of the probe pod, and return a doubt if it is gone. Call this after sampling."""
    monitor = lab.monitor
    pod_probes = monitor.list_pod_probe_names()
    # On a shared cluster, a Deployment replaces lost probe pods.
    if lab.shared or not pod_probes:
        return []
    # All probes of the pod stop together, so one of them stands for all.
    probe = pod_probes[0]
    was_node_down = bool(monitor.explain_missing_requests(probe))
    if was_node_down:
        _note_pause(lab, pod_probes)
        return []
    if _has_sampled_to_the_end(lab, probe) or not _is_pod_gone(lab):
        return []
    advice = "run it on a node that the drill spares: lab.baseline(..., inside=NODE)"
    return [f"kubedrill's probe pod was removed from {monitor.pod_node}; {advice}"]


def _note_pause(lab: Lab, pod_probes: list[str]) -> None:
    note = f"nothing was measured from pods while {lab.monitor.pod_node} was down"
    lab.note(note)
    is_judged = any(requirement.rule.get("lane") in pod_probes for requirement in lab.requirements)
    if not is_judged and not lab.monitor.own_services:
        lab.record.background.append(note)


def _has_sampled_to_the_end(lab: Lab, probe: str) -> bool:
    samples = lab.monitor.samples().get(probe)
    if not samples:
        return False
    end_of_sampling = lab.figures(probe).until or 0
    return end_of_sampling - samples[-1].start < _MAX_FINAL_GAP


def _is_pod_gone(lab: Lab) -> bool:
    """Return whether the API shows no living probe pod; False if the API does not respond."""
    try:
        pods = lab.api.pods(NAMESPACE)
    except ApiUnavailable:
        return False
    probe_pods = [pod for pod in pods if pod.name in (POD, SECOND_POD)]
    return all(pod.deleting or pod.phase == "Failed" for pod in probe_pods)

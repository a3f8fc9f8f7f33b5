"""A worker falls sick before it dies, and Kubernetes goes on sending requests to its pods."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from kubedrill.api import (
    CheckResult,
    KillNode,
    Lab,
    NodeSnapshot,
    PodSnapshot,
    StopUnit,
    Taint,
    Target,
    Timers,
    bystanders,
    checks,
    names,
    recovery,
    scenario,
    workload,
)

OUT_OF_SERVICE = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
STATEFUL = "stateful"
# Seconds from a change of a pod until kube-proxy on each node has followed it.
PROXY = 5
# Seconds for which the drill looks on after a clean death would have been over.
LOOK = 8
# Seconds from the taint until requests must stop failing, and until the pods must run elsewhere.
# The controller manager deletes the dead pods in a round that comes every 20 s.
RECOVERY, REPLACED = 10, 45


@dataclass(frozen=True)
class Aftermath:
    """What a sick node's death has left after a clean death would have been over.

    Args:
        window: when the drill looked on, in seconds of the run. So is `eviction`.
        is_routed: whether the dead pod still counted as ready then.
    """

    death: float
    window: tuple[float, float]
    eviction: float
    is_routed: bool


@scenario(workers=2)
def sick_node(lab: Lab, *, tainted: bool = True) -> None:
    """Stop a worker's runtime, then kill it: its pods stay in their Services,
    until a taint must end that.

    Its negative control leaves the taint out.
    """
    timers = recovery.read_timers(lab)
    victim = run_pods(lab)
    survivors = [worker for worker in names(lab.workers()) if worker != victim.node]
    lab.baseline(5, inside=survivors[-1], dense=True)

    with lab.fault(StopUnit(victim, "containerd"), role=victim.role):
        is_sick = partial(_is_not_ready, victim.node)
        lab.expect(
            f"{victim.node} reports NotReady", lab.api.nodes, is_sick, within=90, predicted=35
        )
        eviction = lab.now() + timers.toleration
        with lab.fault(KillNode(victim), role="is NotReady"):
            harm = outwait_a_clean_death(lab, victim.node, timers, eviction)
            cure = declare_out_of_service(lab, victim.node, tainted=tainted)
    recovery.await_nodes(lab, within=120)
    lab.await_watched()
    recovery.await_requests(lab)

    lab.verify()
    when = "after the taint" if tainted else "after a clean death would have been over"
    took = lab.require_recovery("pod-service", RECOVERY, between=cure, when=when)
    lab.note("the probe from outside also calls the dead worker's node port, which no taint cures")
    lab.summary = sum_up(lab, harm, took)


def run_pods(lab: Lab) -> Target:
    """Choose a worker, and give it a pod of hello and a StatefulSet's, with default tolerations."""
    workers = names(lab.workers())
    victim = lab.aim(workers) or Target(workers[0], "runs a pod of hello")
    bystanders.assume_drainable(lab, victim.node)  # the taint evicts all pods
    lab.apply(workload.stateful_set(STATEFUL, near=victim.node))
    pods = workload.run_hello(lab, 2, near=victim.node)
    is_ready = partial(checks.pods_running, count=1)
    pods += lab.assume("the StatefulSet is ready", partial(lab.pods, STATEFUL), is_ready)
    there = [pod for pod in pods if pod.node == victim.node]
    lab.assume_true(f"{victim.node} runs one pod of each", len(there) == 2, _locate(pods))
    return lab.target(victim)


def outwait_a_clean_death(lab: Lab, node: str, timers: Timers, eviction: float) -> Aftermath:
    """Let the time pass in which Kubernetes takes the pods of a healthy node that
    dies out of use.
    """
    death, clean = lab.now(), timers.node_grace + timers.node_monitor + PROXY
    lab.say(f"after a clean death, requests would stop failing within {clean:g} s")
    lab.hold((clean + LOOK) / lab.cluster.slow)
    pods = lab.read(partial(lab.pods, "hello"))
    is_routed = any(pod.node == node and pod.ready and not pod.deleting for pod in pods)
    lab.say(f"the dead pod of hello {'is still in' if is_routed else 'has left'} its Service")
    return Aftermath(death, (death + clean, lab.now()), eviction, is_routed)


def declare_out_of_service(lab: Lab, node: str, *, tainted: bool) -> tuple[float, float]:
    """Taint the dead node until its pods run elsewhere, and return that part of the run."""
    taint = Taint(node, OUT_OF_SERVICE, delete_data=True)
    start = lab.from_now()
    with lab.fault(taint, role="is dead") if tainted else contextlib.nullcontext():
        lab.require_seen(
            "the dead node's pods run elsewhere, also the StatefulSet's",
            lambda: [*lab.pods("hello"), *lab.pods(STATEFUL)],
            lambda pods: (
                node not in _list_nodes(pods) and checks.pods_running(pods, 3)[0],
                _locate(pods),
            ),
            within=REPLACED,
        )
        recovery.await_requests(lab)
        return start, lab.now()


def sum_up(lab: Lab, harm: Aftermath, took: float) -> str:
    """Say what the sickness has added to a clean death, and how soon the taint ended that."""
    start, end = harm.window
    sent = [
        sample for sample in lab.monitor.samples()["pod-service"] if start <= sample.start < end
    ]
    failed = sum(sample.outcome != "ok" for sample in sent)
    if not harm.is_routed:
        return "this cluster took the dead pod out of its Service by itself, as after a clean death"
    if not failed:
        lab.doubts.append("the dead pod was still in its Service, but no request was seen to fail")
    return (
        f"{failed} of {len(sent)} requests still failed {start - harm.death:.0f} s "
        "after the death, "
        f"when a clean one would have been over; the eviction was due after "
        f"{harm.eviction - harm.death:.0f} s; the taint out-of-service ended that in {took:.1f} s"
    )


def _is_not_ready(name: str, nodes: Sequence[NodeSnapshot]) -> CheckResult:
    return any(node.name == name and not node.ready for node in nodes), "still Ready"


def _list_nodes(pods: Sequence[PodSnapshot]) -> list[str]:
    return [pod.node for pod in pods]


def _locate(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} on {pod.node or 'no node'}" for pod in pods)

"""A node is drained for maintenance while users keep using the Service."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.api import (
    CheckResult,
    Cordon,
    Drain,
    Lab,
    NodeSnapshot,
    PodSnapshot,
    Taint,
    Target,
    bystanders,
    checks,
    scenario,
    workload,
)


@scenario(workers=2, shared=True)
def drain(lab: Lab, *, replicas: int = 2, at_least: int = 1, linger: str = "5s") -> None:
    """Drain a worker under load, within a PodDisruptionBudget: no request may fail, and the budget must hold.

    Its negative controls take away one of the remedies below.

    Args:
        at_least: number of pods that the PodDisruptionBudget keeps available; 0 for no budget.
        linger: seconds for which a pod goes on serving after it is told to terminate.
    """
    # In a cluster that others use, too, the drain evicts only the drill's own pods.
    chosen = None if lab.shared else _choose(lab)
    objects = [
        workload.deployment("hello", replicas, spread=False, linger=linger, near=chosen.node if chosen else ""),
        workload.service("hello", workload.NODE_PORT),
    ]
    lab.probe_limits.linger = float(linger.removesuffix("s"))
    lab.apply(*objects, *([workload.budget("hello", at_least)] if at_least else []))
    pods = workload.await_hello(lab, replicas, "the pods of hello are ready")
    target = lab.target(chosen or Target(pods[0].node, "runs a pod of hello", ""))
    node = target.node
    lab.baseline(5, inside=(lab.control_planes() or lab.workers())[-1].name)

    lab.command(f"kubectl drain {node} --ignore-daemonsets --delete-emptydir-data")
    with lab.fault(Drain(node), role=target.role):
        moved = lab.expect(
            f"no pod of hello is left on {node}, {replicas} are ready elsewhere",
            lambda: lab.pods("hello"),
            lambda pods: _moved(pods, node, replicas),
            within=60,
        )
        if at_least and not lab.shared:  # this cordons a second node
            with lab.folded("checking with the drill's own pods that a PodDisruptionBudget stops a drain"):
                _beyond_the_budget(lab, moved[0].node, replicas)
    lab.expect(f"{node} accepts new pods again", lab.api.nodes, lambda nodes: _schedulable(nodes, node), within=30)
    lab.await_watched()
    lab.verify()
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")
    lab.summary = "the drill's Service lost no request while its node was drained"
    # Sampling has ended: these pods take the CPU as they start, and a late response then says nothing about the drain.
    if not lab.shared:  # a taint evicts the pods of others, too
        with lab.folded("checking with the drill's own pods what each kind of taint does"):
            _taints(lab, node)


def _choose(lab: Lab) -> Target | None:
    """Return the worker with the user's watched pods, else one where a drain deletes nothing; None if any will do."""
    workers = [worker.name for worker in lab.workers()]
    if aimed := lab.aim(workers):
        bystanders.assume_drainable(lab, aimed.node)
        return aimed
    safe = [name for name in workers if not bystanders.lost_by_drain(lab, name)]
    if not safe:
        bystanders.assume_drainable(lab, workers[0])
    return Target(safe[0], "has no data of other pods", "") if safe and safe != workers else None


def _beyond_the_budget(lab: Lab, node: str, replicas: int) -> None:
    """Check that a drain waits, and says why, if the PodDisruptionBudget allows no disruption."""
    lab.apply(workload.budget("hello", replicas))
    only = f"--pod-selector={workload.selector('hello')}"
    with lab.fault(Cordon(node), role="runs the pods of hello now"):
        said = lab.kubectl("drain", node, "--ignore-daemonsets", only, "--timeout=8s", check=False, timeout=30)
    waited = said.output if said.status else "the node was drained"
    ok = "Cannot evict pod as it would violate the pod's disruption budget" in waited
    why = next((line for line in waited.splitlines() if "disruption budget" in line), waited.strip()[-100:])
    lab.require("a drain that would break the PodDisruptionBudget waits, and says why", ok, why.strip()[:160])
    lab.apply(workload.budget("hello", replicas - 1))


def _taints(lab: Lab, node: str) -> None:
    """Check each effect of a taint.

    NoSchedule keeps new pods away, PreferNoSchedule does so if there is another node, and NoExecute evicts running
    pods.
    """
    lab.apply(workload.deployment("tainted", 2, grace=1, linger="0s", near=node))
    lab.expect(
        "a pod runs on each worker", lambda: lab.pods("tainted"), lambda pods: checks.pods_running(pods, 2), within=60
    )
    with lab.fault(Taint(node, "drill=yes:NoSchedule")):
        stay = [pod.name for pod in lab.pods("tainted") if pod.node == node]
        lab.require("NoSchedule leaves running pods alone", len(stay) == 1, f"{len(stay)} on {node}")
        # Unlike a drain, this taint evicts pods of DaemonSets, too, and respects no disruption budget.
        if others := bystanders.tainted_off(lab, node, "drill"):
            lab.note(f"the taint NoExecute is left out: it would evict {', '.join(others)}")
        else:
            with lab.fault(Taint(node, "drill=yes:NoExecute")):
                lab.expect(
                    "NoExecute evicts running pods",
                    lambda: lab.pods("tainted"),
                    lambda pods: (not [pod for pod in pods if pod.node == node], _where(pods)),
                    within=40,
                    predicted=1,
                )
    with lab.fault(Taint(node, "drill=yes:PreferNoSchedule")):
        lab.apply(workload.deployment("preferred", 1, spread=False, grace=1, linger="0s"))
        placed = lab.expect(
            "a pod is placed under PreferNoSchedule",
            lambda: lab.pods("preferred"),
            lambda pods: checks.pods_running(pods, 1),
            within=40,
        )
    lab.require("PreferNoSchedule places a pod on another node if possible", placed[0].node != node, placed[0].node)


def _moved(pods: Sequence[PodSnapshot], node: str, replicas: int) -> CheckResult:
    ready = [pod for pod in pods if pod.ready and not pod.deleting and pod.node != node]
    left = [pod.name for pod in pods if pod.node == node]
    return len(ready) == replicas and not left, f"{len(ready)} ready elsewhere, {len(left)} left on {node}"


def _schedulable(nodes: Sequence[NodeSnapshot], name: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    return (
        not node.unschedulable and node.ready,
        f"it is {'cordoned' if node.unschedulable else 'not cordoned'}, taints: {', '.join(node.taints) or 'none'}",
    )


def _where(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} on {pod.node or 'no node'}" for pod in pods)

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
    """Drain a worker under load: no request may fail while its pods move.

    If a Service of the user's is watched, the drill ends once that Service is judged. Otherwise it
    goes on to test a PodDisruptionBudget and taints with its own pods.

    Its negative controls take away one of the remedies below.

    Args:
        at_least: number of pods that the PodDisruptionBudget keeps available; 0 for no budget.
        linger: seconds for which a pod goes on serving after it is told to terminate.
    """
    tests_own_rules = not lab.monitor.own
    victim = run_pods(lab, replicas, at_least, linger)
    lab.baseline(5, inside=(lab.control_planes() or lab.workers())[-1].name)
    drain_the_node(lab, victim, replicas, has_budget=at_least > 0 and tests_own_rules)
    lab.verify()
    require_no_lost_request(lab)
    if tests_own_rules:
        lab.summary = "the drill's Service lost no request while its node was drained"
        # This comes after the sampling: starting pods take the CPU, and would delay responses.
        try_each_taint(lab, victim.node)


def run_pods(lab: Lab, replicas: int, at_least: int, linger: str) -> Target:
    """Run hello with its Service and PodDisruptionBudget, and return the worker to drain."""
    # In a cluster that others use, too, the drain evicts only the drill's own pods, so any worker
    # will do.
    victim = None if lab.shared else _choose_worker(lab)
    preferred_node = victim.node if victim else ""
    objects = [
        workload.deployment("hello", replicas, spread=False, linger=linger, near=preferred_node),
        workload.service("hello", workload.NODE_PORT),
    ]
    if at_least:
        objects.append(workload.budget("hello", at_least))
    lab.probe_limits.linger = float(linger.removesuffix("s"))
    lab.apply(*objects)
    pods = workload.await_hello(lab, replicas, "the pods of hello are ready")
    return lab.target(victim or Target(pods[0].node, "runs a pod of hello"))


def drain_the_node(lab: Lab, victim: Target, replicas: int, *, has_budget: bool) -> None:
    """Keep a node drained until its pods run elsewhere, then wait until it accepts pods again."""
    node = victim.node
    lab.command(f"kubectl drain {node} --ignore-daemonsets")
    with lab.fault(Drain(node), role=victim.role):
        moved_pods = lab.expect(
            f"no pod of hello is left on {node}, {replicas} are ready elsewhere",
            lambda: lab.pods("hello"),
            lambda pods: _have_moved(pods, node, replicas),
            within=60,
        )
        if has_budget and not lab.shared:  # this cordons a second node
            with lab.folded(
                "checking with the drill's own pods that a PodDisruptionBudget stops a drain"
            ):
                _require_budget_stops_drain(lab, moved_pods[0].node, replicas)
    lab.expect(
        f"{node} accepts new pods again",
        lab.api.nodes,
        lambda nodes: _is_schedulable(nodes, node),
        within=30,
    )
    lab.await_watched()


def require_no_lost_request(lab: Lab) -> None:
    """Require that each request to the Service succeeded, from outside and from a pod."""
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")


def try_each_taint(lab: Lab, node: str) -> None:
    """Check the three effects of a taint.

    A shared cluster is spared: a taint evicts the pods of others, too.
    """
    if lab.shared:
        return
    with lab.folded("checking with the drill's own pods what each kind of taint does"):
        lab.apply(workload.deployment("tainted", 2, grace=1, linger="0s", near=node))
        lab.expect(
            "a pod runs on each worker",
            lambda: lab.pods("tainted"),
            lambda pods: checks.pods_running(pods, 2),
            within=60,
        )
        with lab.fault(Taint(node, "drill=yes:NoSchedule")):
            pod_count = sum(pod.node == node for pod in lab.pods("tainted"))
            lab.require(
                "NoSchedule leaves running pods alone", pod_count == 1, f"{pod_count} on {node}"
            )
            _expect_eviction_by_taint(lab, node)
        _require_pod_avoids_taint(lab, node)


def _choose_worker(lab: Lab) -> Target | None:
    """Return the worker to drain; None if any will do.

    That is the worker with the user's watched pods, or else one on which a drain deletes no data.
    """
    workers = [worker.name for worker in lab.workers()]
    if watched_worker := lab.aim(workers):
        bystanders.assume_drainable(lab, watched_worker.node)
        return watched_worker
    safe_workers = [worker for worker in workers if not bystanders.lost_by_drain(lab, worker)]
    if safe_workers == workers:
        return None
    if safe_workers:
        return Target(safe_workers[0], "has no data of other pods")
    allowed_workers = [worker for worker in workers if bystanders.may_drain(lab, worker)]
    if not allowed_workers:
        # Raises, and names the data at risk, unless that has just gone.
        bystanders.assume_drainable(lab, workers[0])
        return None
    return Target(allowed_workers[0], "has only data that may be deleted")


def _require_budget_stops_drain(lab: Lab, node: str, replicas: int) -> None:
    """Require that a drain waits, and says why, if the PodDisruptionBudget allows no disruption."""
    lab.apply(workload.budget("hello", replicas))
    only_hello = f"--pod-selector={workload.selector('hello')}"
    with lab.fault(Cordon(node), role="runs the pods of hello now"):
        result = lab.kubectl(
            "drain",
            node,
            "--ignore-daemonsets",
            only_hello,
            "--timeout=8s",
            check=False,
            timeout=30,
        )
    output = result.output if result.status else "the node was drained"
    has_waited = "Cannot evict pod as it would violate the pod's disruption budget" in output
    budget_lines = [line for line in output.splitlines() if "disruption budget" in line]
    reason = budget_lines[0] if budget_lines else output.strip()[-100:]
    lab.require(
        "a drain that would break the PodDisruptionBudget waits, and says why",
        has_waited,
        reason.strip()[:160],
    )
    lab.apply(workload.budget("hello", replicas - 1))


def _expect_eviction_by_taint(lab: Lab, node: str) -> None:
    """Check that the taint NoExecute evicts running pods, unless it would hit pods of others."""
    # Unlike a drain, this taint evicts pods of DaemonSets, too, and respects no disruption budget.
    if other_pods := bystanders.tainted_off(lab, node, "drill"):
        lab.note(f"the taint NoExecute is left out: it would evict {', '.join(other_pods)}")
        return
    with lab.fault(Taint(node, "drill=yes:NoExecute")):
        lab.expect(
            "NoExecute evicts running pods",
            lambda: lab.pods("tainted"),
            lambda pods: (all(pod.node != node for pod in pods), _locate(pods)),
            within=40,
            predicted=1,
        )


def _require_pod_avoids_taint(lab: Lab, node: str) -> None:
    """Require that a new pod goes to another node than the one with the taint PreferNoSchedule."""
    with lab.fault(Taint(node, "drill=yes:PreferNoSchedule")):
        lab.apply(workload.deployment("preferred", 1, spread=False, grace=1, linger="0s"))
        new_pod = lab.expect(
            "a pod is placed under PreferNoSchedule",
            lambda: lab.pods("preferred"),
            lambda pods: checks.pods_running(pods, 1),
            within=40,
        )[0]
    lab.require(
        "PreferNoSchedule places a pod on another node if possible",
        new_pod.node != node,
        new_pod.node,
    )


def _have_moved(pods: Sequence[PodSnapshot], node: str, replicas: int) -> CheckResult:
    ready_count = sum(pod.ready and not pod.deleting and pod.node != node for pod in pods)
    left_count = sum(pod.node == node for pod in pods)
    return (
        ready_count == replicas and not left_count,
        f"{ready_count} ready elsewhere, {left_count} left on {node}",
    )


def _is_schedulable(nodes: Sequence[NodeSnapshot], name: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    state = "cordoned" if node.unschedulable else "not cordoned"
    return (
        not node.unschedulable and node.ready,
        f"it is {state}, taints: {', '.join(node.taints) or 'none'}",
    )


def _locate(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} on {pod.node or 'no node'}" for pod in pods)

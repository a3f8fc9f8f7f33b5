"""The drill `drain`: drain a worker under load, and require that no request fails."""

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
    watched_services = lab.monitor.own_services
    tests_budget_and_taints = not watched_services
    victim = run_pods(lab, replicas, at_least, linger)
    # Run the probe pod on a control plane if possible, so that it is not on the drained node.
    # A cluster that kubedrill did not create may show no control planes.
    probe_candidates = lab.control_planes() or lab.workers()
    lab.baseline(seconds=5, inside=probe_candidates[-1].name)
    drain_the_node(lab, victim, replicas, has_budget=at_least > 0 and tests_budget_and_taints)
    lab.verify()
    require_no_lost_request(lab)
    if tests_budget_and_taints:
        lab.summary = "the drill's Service lost no request while its node was drained"
        # Test the taints after measuring has stopped, because starting pods take CPU time and would
        # delay responses.
        try_each_taint(lab, victim.node)


def run_pods(lab: Lab, replicas: int, at_least: int, linger: str) -> Target:
    """Run hello with its Service and PodDisruptionBudget, and return the worker to drain."""
    # On a shared cluster, the drain evicts only the drill's own pods, so any worker will do.
    victim = None if lab.shared else _choose_worker(lab)
    preferred_node = victim.node if victim else ""
    objects = [
        workload.deployment("hello", replicas, spread=False, linger=linger, near=preferred_node),
        workload.service("hello", workload.NODE_PORT),
    ]
    if at_least != 0:  # 0 asks for no PodDisruptionBudget
        objects.append(workload.budget("hello", at_least))
    lab.probe_limits.hello_linger_seconds = float(linger.removesuffix("s"))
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
        if has_budget and not lab.shared:  # the check cordons a second node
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
    lab.require_no_failure("service")
    lab.require_no_failure("pod-service")


def try_each_taint(lab: Lab, node: str) -> None:
    """Check the three effects of a taint: NoSchedule, NoExecute and PreferNoSchedule.

    This is skipped on a shared cluster, because a taint would affect other people's pods, too.
    """
    if lab.shared:
        return
    with lab.folded("checking with the drill's own pods what each kind of taint does"):
        lab.apply(workload.deployment("tainted", replicas=2, grace=1, linger="0s", near=node))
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
    """Return the worker to drain, or None if any worker will do.

    In order of preference: the worker with the pods of a watched Service, a worker on which a drain
    deletes no data, and a worker with only data that the user allows to be deleted.
    """
    workers = [worker.name for worker in lab.workers()]
    watched_worker = lab.aim(workers)
    if watched_worker:
        bystanders.assume_drainable(lab, watched_worker.node)
        return watched_worker
    safe_workers = [worker for worker in workers if not bystanders.lost_by_drain(lab, worker)]
    if safe_workers == workers:
        return None
    if safe_workers:
        return Target(safe_workers[0], "has no data of other pods")
    allowed_workers = [worker for worker in workers if bystanders.may_drain(lab, worker)]
    if not allowed_workers:
        # No worker may be drained. This call ends the drill and names the data at risk. It returns
        # only if that data has disappeared since the check above.
        bystanders.assume_drainable(lab, workers[0])
        return None
    return Target(allowed_workers[0], "has only data that may be deleted")


def _require_budget_stops_drain(lab: Lab, node: str, replicas: int) -> None:
    """Require that a drain waits, and says why, if the PodDisruptionBudget allows no disruption."""
    lab.apply(workload.budget("hello", at_least=replicas))  # allows no eviction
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
    output = "the node was drained" if result.status == 0 else result.output
    has_waited = "Cannot evict pod as it would violate the pod's disruption budget" in output
    budget_lines = [line for line in output.splitlines() if "disruption budget" in line]
    reason = budget_lines[0] if budget_lines else output.strip()[-100:]
    lab.require(
        "a drain that would break the PodDisruptionBudget waits, and says why",
        has_waited,
        reason.strip()[:160],
    )
    lab.apply(workload.budget("hello", at_least=replicas - 1))  # allows one again


def _expect_eviction_by_taint(lab: Lab, node: str) -> None:
    """Check that the taint NoExecute evicts running pods, unless it would hit pods of others."""
    # Unlike a drain, this taint evicts pods of DaemonSets, too, and respects no disruption budget.
    other_pods = bystanders.tainted_off(lab, node, key="drill")
    if other_pods:
        lab.note(f"the taint NoExecute is left out: it would evict {', '.join(other_pods)}")
        return
    with lab.fault(Taint(node, "drill=yes:NoExecute")):
        lab.expect(
            "NoExecute evicts running pods",
            lambda: lab.pods("tainted"),
            lambda pods: (all(pod.node != node for pod in pods), _describe_placement(pods)),
            within=40,
            predicted=1,
        )


def _require_pod_avoids_taint(lab: Lab, node: str) -> None:
    """Require that a new pod goes to another node than the one with the taint PreferNoSchedule."""
    with lab.fault(Taint(node, "drill=yes:PreferNoSchedule")):
        lab.apply(workload.deployment("preferred", replicas=1, spread=False, grace=1, linger="0s"))
        pods = lab.expect(
            "a pod is placed under PreferNoSchedule",
            lambda: lab.pods("preferred"),
            lambda pods: checks.pods_running(pods, 1),
            within=40,
        )
        new_pod = pods[0]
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


def _describe_placement(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} on {pod.node or 'no node'}" for pod in pods)

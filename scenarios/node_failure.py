"""A worker dies without a word to the cluster."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.api import (
    NODE_GRACE,
    CheckResult,
    KillNode,
    Lab,
    NodeSnapshot,
    PodSnapshot,
    Target,
    bystanders,
    checks,
    metallb,
    recovery,
    scenario,
    workload,
)

# Seconds: the grace period of a new cluster, and the toleration of the drill's own pods. Both shorten the drill.
GRACE, TOLERATE = 20, 5
# Seconds from NotReady until kube-proxy on each node has dropped the dead pods.
PROXY = 5
TUNED = {"controllerManager": {"node-monitor-grace-period": f"{GRACE}s"}}
DEFAULTS = {"controllerManager": {"node-monitor-grace-period": f"{NODE_GRACE}s"}}


@scenario(workers=2, shared=True, extraArgs=TUNED, prefers=["extraArgs"])
def node_failure(lab: Lab) -> None:
    """Kill a worker; its pods must be replaced on another node in the time that the settings predict."""
    run(lab, tolerate=TOLERATE)


@scenario(workers=2, slow=True, extraArgs=DEFAULTS, prefers=["extraArgs"])
def node_failure_default(lab: Lab) -> None:
    """Kill a worker of a cluster with Kubernetes' defaults: replacing its pods takes about six minutes."""
    run(lab, tolerate=None)


def run(lab: Lab, *, tolerate: int | None, replicas: int = 2) -> None:
    """Run the drill. Its predictions follow from the cluster's timers.

    Args:
        tolerate: tolerationSeconds of the pods for a node that is gone; None for the cluster's default.
        replicas: number of pods behind the Service. With a single pod, no other can take over.
    """
    timers = recovery.read_timers(lab)
    detect, stay = timers.not_ready, timers.toleration if tolerate is None else tolerate
    lab.say(
        f"prediction: the last lease is {timers.heartbeat / 2:g} s old on average, the grace period "
        f"{timers.node_grace:g} s, and the controller manager checks every {timers.node_monitor:g} s: NotReady about "
        f"{detect:g} s after the kill, eviction {stay:g} s later"
    )
    recovery.say_own_toleration(lab, timers, stay)
    workers = [worker.name for worker in lab.workers()]
    aimed = lab.aim(workers)
    lab.apply(
        workload.deployment(
            "hello", replicas, tolerate=tolerate, spread=replicas > 1, near=aimed.node if aimed else ""
        ),
        workload.service("hello", workload.NODE_PORT),
    )
    pods = workload.await_hello(lab, replicas, "the pods of hello are ready")
    # Elsewhere, some nodes cannot bear the fault, and are not among these workers.
    chosen = next((pod.node for pod in pods if pod.node in workers), pods[0].node)
    announcer = None if aimed else workload.announce_hello(lab)
    victim = lab.target(aimed or announcer or Target(chosen, "runs a pod of hello", "kubectl get pods"))
    # The node is back once the pods of hello run elsewhere, and it has booted.
    bystanders.assume_killable(lab, victim.node, stay + 60)
    if all(pod.node != victim.node for pod in pods):
        lab.note(f"{victim.node} takes no pod of hello, so the drill does not show how fast pods are replaced")
    lab.baseline(5, inside=next((name for name in workers if name != victim.node), ""), dense=True)

    killed = lab.now()
    with lab.fault(KillNode(victim), role=victim.role):
        lab.expect(
            f"{victim.node} is NotReady",
            lab.api.nodes,
            lambda nodes: _gone(nodes, victim.node),
            within=2 * detect + 20,
            predicted=detect,
        )
        lab.expect(
            f"{victim.node} has the taint unreachable:NoExecute",
            lab.api.nodes,
            lambda nodes: _tainted(nodes, victim.node, "node.kubernetes.io/unreachable:NoExecute"),
            within=15 + timers.node_monitor,
            predicted=detect + 0.5,
        )
        lab.expect(
            f"the pods on {victim.node} are evicted: marked for deletion",
            lambda: lab.pods("hello"),
            lambda pods: (all(pod.deleting for pod in pods if pod.node == victim.node), _where(pods)),
            within=stay + 30,
            predicted=detect + stay,
        )
        lab.expect(
            f"{replicas} pods are ready elsewhere",
            lambda: lab.pods("hello"),
            lambda pods: _elsewhere(pods, victim.node, replicas),
            within=60,
            predicted=detect + stay + 3,
        )
        recovered = lab.now()
        recovery.await_requests(lab)
    lab.expect(
        f"{victim.node} is Ready again",
        lab.api.nodes,
        lambda nodes: checks.nodes_ready(nodes, [victim.node]),
        within=120,
        predicted=5,
    )
    workload.await_hello(lab, replicas, "the old pods are gone", predicted=5)
    lab.await_watched()
    lab.verify()
    lab.fact("from the kill to all pods ready elsewhere", f"{recovered - killed:.1f} s")
    # Until the node is NotReady, kube-proxy sends every second new connection to the dead pod. So single requests fail,
    # but there is no long gap in which nothing succeeds.
    part, when = (killed, recovered), "from the kill until the pods are replaced"
    lab.require_downtime("pod-service" if lab.shared else "service", 5, between=part, when=when, by_chance=True)
    dropped, dead = timers.node_grace + timers.node_monitor + PROXY, "while the node is dead"
    took = lab.require_recovery("pod-service", dropped, between=lab.span(), when=dead)
    if announcer:
        move = metallb.longest_move(len(workers) + len(lab.control_planes()))  # a speaker on each node
        lab.require_downtime("address", move, between=part, when=when)
        lab.require_recovery("address", max(move, dropped), between=lab.span(), when=dead)
    limit = detect + timers.heartbeat / 2 + timers.node_monitor + stay + 15
    lab.require_within("the pods were replaced", killed, recovered, limit)
    lab.summary = _sum_up(lab, took, recovered - killed)


def _sum_up(lab: Lab, took: float, replaced: float) -> str:
    recovered = f"recovered after {took:.1f} s" if took else "lost no request"
    summary = f"the dead node's pods were replaced after {replaced:.0f} s, and the drill's Service {recovered}"
    # This probe calls each worker in turn, the dead one too, as a client without health checks does.
    ports = lab.figures("service").recoveries[0] if lab.has_probe("service") else None
    if ports and ports.seconds is None:
        summary += f", but its node ports failed until the undo ({ports.failed} of {ports.samples} requests)"
    return summary


def _gone(nodes: Sequence[NodeSnapshot], name: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    return not node.ready, "NotReady" if not node.ready else "still Ready"


def _tainted(nodes: Sequence[NodeSnapshot], name: str, taint: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    return any(found.startswith(taint) for found in node.taints), f"taints: {', '.join(node.taints) or 'none'}"


def _elsewhere(pods: Sequence[PodSnapshot], node: str, count: int) -> CheckResult:
    ready = [pod for pod in pods if pod.ready and not pod.deleting and pod.node != node]
    return len(ready) >= count, f"{len(ready)} of {count} ready elsewhere ({_where(pods)})"


def _where(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(f"{pod.name} on {pod.node or 'no node'}{' terminating' if pod.deleting else ''}" for pod in pods)

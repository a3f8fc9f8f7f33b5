"""The drill `node-failure`: kill a worker, and time how soon its pods are replaced.

`node-failure` shortens Kubernetes' timers; `node-failure-default` keeps the defaults.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.api import (
    NODE_GRACE,
    CheckResult,
    KillNode,
    Lab,
    NodeSnapshot,
    PodSnapshot,
    Target,
    Timers,
    bystanders,
    checks,
    metallb,
    names,
    recovery,
    scenario,
    workload,
)

# Both values are shorter than Kubernetes' defaults, to shorten the drill: the time until a silent
# node is NotReady, and the time for which the drill's pods tolerate that.
GRACE_SECONDS = 20
TOLERATION_SECONDS = 5
# Seconds from NotReady until kube-proxy on each node has dropped the dead pods.
PROXY_SECONDS = 5
# Flags for the controller manager, if a new cluster is created for the drill.
SHORT_GRACE_FLAGS = {"controllerManager": {"node-monitor-grace-period": f"{GRACE_SECONDS}s"}}
DEFAULT_GRACE_FLAGS = {"controllerManager": {"node-monitor-grace-period": f"{NODE_GRACE}s"}}
# Parts of the run for which limits hold, as the report names them.
UNTIL_REPLACED = "from the kill until the pods are replaced"
WHILE_DEAD = "while the node is dead"

# Start and end of a part of the run, in seconds.
Window = tuple[float, float]


@dataclass(frozen=True)
class NodeFailureSetup:
    """What the drill knows before the fault.

    Args:
        toleration: seconds for which the pods of hello stay on a node that is gone.
        announces_address: whether the victim announces the address of hello's Service for MetalLB.
    """

    victim: Target
    replicas: int
    timers: Timers
    toleration: float
    announces_address: bool


@scenario(workers=2, shared=True, extraArgs=SHORT_GRACE_FLAGS, prefers=["extraArgs"])
def node_failure(lab: Lab) -> None:
    """Kill a worker; its pods must be replaced on another node in the time that the
    settings predict.
    """
    run(lab, tolerate=TOLERATION_SECONDS)


@scenario(workers=2, slow=True, extraArgs=DEFAULT_GRACE_FLAGS, prefers=["extraArgs"])
def node_failure_default(lab: Lab) -> None:
    """Kill a worker of a cluster with Kubernetes' defaults:
    replacing its pods takes about six minutes.
    """
    run(lab, tolerate=None)


def run(lab: Lab, *, tolerate: int | None, replicas: int = 2) -> None:
    """Run the drill. Its predictions follow from the cluster's timers.

    Args:
        tolerate: tolerationSeconds of the pods for a node that is gone; None for the cluster's
            default.
        replicas: number of pods behind the Service. With a single pod, no other can take over.
    """
    setup = prepare(lab, tolerate, replicas)
    until_replaced = kill_the_worker(lab, setup)
    await_the_worker(lab, setup)
    lab.verify()
    require_timely_replacement(lab, setup, until_replaced)


def prepare(lab: Lab, tolerate: int | None, replicas: int) -> NodeFailureSetup:
    """Run the pods of hello, choose the worker to kill, and measure the healthy cluster."""
    timers = recovery.read_timers(lab)
    toleration = timers.toleration if tolerate is None else tolerate
    _say_prediction(lab, timers, toleration)

    workers = names(lab.workers())
    watched_worker = lab.aim(workers)
    near = watched_worker.node if watched_worker else ""
    lab.apply(
        workload.deployment("hello", replicas, tolerate=tolerate, spread=replicas > 1, near=near),
        workload.service("hello", workload.NODE_PORT),
    )
    pods = workload.await_hello(lab, replicas, "the pods of hello are ready")

    announcer = None if watched_worker else workload.announce_hello(lab)
    preferred_worker = watched_worker or announcer
    victim = lab.target(preferred_worker or _find_worker_with_pod(pods, workers))
    # The node stays down until its pods are evicted and replaced, and then has to boot.
    bystanders.assume_killable(lab, victim.node, seconds=toleration + 60)
    _note_missing_pod(lab, victim.node, pods)

    survivor = next((worker for worker in workers if worker != victim.node), "")
    # Only a high request rate tells random failures from an outage.
    lab.baseline(seconds=5, inside=survivor, dense=True)
    return NodeFailureSetup(
        victim, replicas, timers, toleration, announces_address=announcer is not None
    )


def kill_the_worker(lab: Lab, setup: NodeFailureSetup) -> Window:
    """Keep the worker dead until requests succeed again.

    Return when it died, and when its pods were replaced.
    """
    killed_at = lab.now()
    with lab.fault(KillNode(setup.victim), role=setup.victim.role):
        _await_taint(lab, setup.victim.node, setup.timers)
        _await_replacement(lab, setup)
        replaced_at = lab.now()
        recovery.await_requests(lab)
    return killed_at, replaced_at


def await_the_worker(lab: Lab, setup: NodeFailureSetup) -> None:
    """Wait until the restarted worker is Ready, and has removed its evicted pods."""
    node = setup.victim.node
    lab.expect(
        f"{node} is Ready again",
        lab.api.nodes,
        lambda nodes: checks.nodes_ready(nodes, [node]),
        within=120,
        predicted=5,
    )
    recovery.await_plugin(lab)
    workload.await_hello(lab, setup.replicas, "the old pods are gone", predicted=5)
    lab.await_watched()


def require_timely_replacement(lab: Lab, setup: NodeFailureSetup, until_replaced: Window) -> None:
    """Require that requests and pods recovered as soon as the timers allow; write the summary."""
    timers = setup.timers
    killed_at, replaced_at = until_replaced
    lab.fact("from the kill to all pods ready elsewhere", f"{replaced_at - killed_at:.1f} s")

    # Until the node is NotReady, kube-proxy sends every second new connection to the dead pod. So
    # single requests fail at random, but there must be no long outage.
    probe = "pod-service" if lab.shared else "service"
    lab.require_downtime(
        probe, at_most=5, between=until_replaced, when=UNTIL_REPLACED, by_chance=True
    )
    recovery_limit = timers.node_grace + timers.node_monitor + PROXY_SECONDS
    recovery_seconds = lab.require_recovery(
        "pod-service", recovery_limit, between=lab.span(), when=WHILE_DEAD
    )
    if setup.announces_address:
        _require_address_moved(lab, until_replaced, recovery_limit)

    # The worst case of each timer, plus 15 s for the new pods to start.
    replacement_limit = (
        timers.not_ready + timers.heartbeat / 2 + timers.node_monitor + setup.toleration + 15
    )
    lab.require_within("the pods were replaced", killed_at, replaced_at, replacement_limit)
    lab.summary = _format_summary(recovery_seconds, replaced_at - killed_at)
    _note_dead_node_port(lab)


def _say_prediction(lab: Lab, timers: Timers, toleration: float) -> None:
    lab.say(
        f"prediction: the last lease is {timers.heartbeat / 2:g} s old on average, "
        f"the grace period {timers.node_grace:g} s, "
        f"and the controller manager checks every {timers.node_monitor:g} s: NotReady about "
        f"{timers.not_ready:g} s after the kill, eviction {toleration:g} s later"
    )
    recovery.say_own_toleration(lab, timers, toleration)


def _find_worker_with_pod(pods: Sequence[PodSnapshot], workers: Sequence[str]) -> Target:
    """Return the node of a pod, preferably one of `workers`.

    In a cluster that kubedrill did not create, a pod may run on a node that the drill cannot kill.
    """
    node = next((pod.node for pod in pods if pod.node in workers), pods[0].node)
    return Target(node, "runs a pod of hello", "kubectl get pods")


def _note_missing_pod(lab: Lab, node: str, pods: Sequence[PodSnapshot]) -> None:
    """Add a note to the report if none of the pods is on the node that will die."""
    if all(pod.node != node for pod in pods):
        lab.note(
            f"{node} takes no pod of hello, so the drill does not show how fast pods are replaced"
        )


def _await_taint(lab: Lab, node: str, timers: Timers) -> None:
    """Wait until Kubernetes has marked a dead node as NotReady, and then as unreachable."""
    lab.expect(
        f"{node} is NotReady",
        lab.api.nodes,
        lambda nodes: _is_not_ready(nodes, node),
        within=2 * timers.not_ready + 20,
        predicted=timers.not_ready,
    )
    lab.expect(
        f"{node} has the taint unreachable:NoExecute",
        lab.api.nodes,
        lambda nodes: _has_taint(nodes, node, "node.kubernetes.io/unreachable:NoExecute"),
        within=15 + timers.node_monitor,
        predicted=timers.not_ready + 0.5,
    )


def _await_replacement(lab: Lab, setup: NodeFailureSetup) -> None:
    """Wait until the pods on the dead node are evicted, and enough are ready on other nodes."""
    node = setup.victim.node
    seconds_to_eviction = setup.timers.not_ready + setup.toleration
    lab.expect(
        f"the pods on {node} are evicted: marked for deletion",
        lambda: lab.pods("hello"),
        lambda pods: (
            all(pod.deleting for pod in pods if pod.node == node),
            _describe_placement(pods),
        ),
        within=setup.toleration + 30,
        predicted=seconds_to_eviction,
    )
    lab.expect(
        f"{setup.replicas} pods are ready elsewhere",
        lambda: lab.pods("hello"),
        lambda pods: _are_ready_elsewhere(pods, node, setup.replicas),
        within=60,
        predicted=seconds_to_eviction + 3,
    )


def _require_address_moved(lab: Lab, until_replaced: Window, recovery_limit: float) -> None:
    """Require that MetalLB moved the Service's address to another node in time."""
    speaker_count = len(lab.workers()) + len(lab.control_planes())
    move_limit = metallb.longest_move(speaker_count)
    lab.require_downtime("address", move_limit, between=until_replaced, when=UNTIL_REPLACED)
    lab.require_recovery(
        "address", max(move_limit, recovery_limit), between=lab.span(), when=WHILE_DEAD
    )


def _format_summary(recovery_seconds: float, replacement_seconds: float) -> str:
    has_lost_requests = bool(recovery_seconds)
    outcome = f"recovered in {recovery_seconds:.1f} s" if has_lost_requests else "lost no request"
    return (
        f"a worker died; the drill's Service {outcome}, "
        f"and its pods were replaced in {replacement_seconds:.0f} s"
    )


def _note_dead_node_port(lab: Lab) -> None:
    """Add a note if requests to the dead worker's node port failed until the undo.

    The probe `service` calls each worker in turn, the dead one too, as a client without health
    checks does.
    """
    if not lab.has_probe("service"):
        return
    # The probe has a recovery after each fault and each undo. The first follows the kill.
    after_kill = lab.figures("service").recoveries[0]
    if not after_kill:
        return
    has_recovered_before_undo = after_kill.seconds is not None
    if not has_recovered_before_undo:
        failed = f"{after_kill.failed} of {after_kill.samples} requests"
        lab.note(f"the dead worker's node port failed until the undo ({failed} to all workers)")


def _is_not_ready(nodes: Sequence[NodeSnapshot], name: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    return not node.ready, "still Ready" if node.ready else "NotReady"


def _has_taint(nodes: Sequence[NodeSnapshot], name: str, prefix: str) -> CheckResult:
    node = next(node for node in nodes if node.name == name)
    has_taint = any(taint.startswith(prefix) for taint in node.taints)
    return has_taint, f"taints: {', '.join(node.taints) or 'none'}"


def _are_ready_elsewhere(pods: Sequence[PodSnapshot], node: str, wanted_count: int) -> CheckResult:
    ready_count = sum(pod.ready and not pod.deleting and pod.node != node for pod in pods)
    return (
        ready_count >= wanted_count,
        f"{ready_count} of {wanted_count} ready elsewhere ({_describe_placement(pods)})",
    )


def _describe_placement(pods: Sequence[PodSnapshot]) -> str:
    descriptions = []
    for pod in pods:
        suffix = " terminating" if pod.deleting else ""
        descriptions.append(f"{pod.name} on {pod.node or 'no node'}{suffix}")
    return ", ".join(descriptions)

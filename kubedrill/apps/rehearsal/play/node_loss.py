"""Carry out the node and zone failures of a rehearsal."""

import contextlib
import math
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from kubedrill.apps.rehearsal.install import kube_proxy
from kubedrill.apps.rehearsal.install.guards import ObjectKey
from kubedrill.apps.rehearsal.play import shelter
from kubedrill.apps.rehearsal.play.application import POLL_SECONDS, Application
from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.client import NodeSnapshot
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.kube.timers import Timers
from kubedrill.cluster.manifests.metadata import is_deleting, is_owned_by
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.faults.model import Fault
from kubedrill.drill.faults.network import Partition
from kubedrill.drill.judge.services.events import EventPart, Eviction
from kubedrill.drill.judge.services.limits import RECOVERY_SECONDS
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.report.formatting import count
from kubedrill.drill.run.checks import baseline, recovery
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.run.safeguards import bystanders
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

# Seconds between NotReady, the eviction and the node's return, to measure each phase separately.
_PAUSE_SECONDS = 2
# Seconds to wait for new pods if a workload cannot recover without the lost nodes.
_STUCK_WAIT_SECONDS = 12
_CONTROL_PLANE_NOTE = (
    "a lost node was also a control plane, so NotReady may come later than for a worker; "
    "the default limit for the recovery counts from then"
)


def pick_places(app: Application, places: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield places to fail, until each row and each workload has lost its worst place.

    The worst place is the one with most of its pods. Pods move after each failure, so they are
    counted again before each choice.

    Args:
        places: by the name of a node or zone, its nodes.
    """
    covered: set[str] = set()
    while True:
        worst_for = find_worst_places(app, places, covered)
        candidates = [place for place in places if worst_for[place]]
        if not candidates:
            return
        # Take places with local volumes first, because their pods return to them. The place that
        # fails last stays empty, which leaves the next event one place fewer to fail.
        with_volumes = [place for place in candidates if app.has_bound_pods(places[place])]
        next_place = max(with_volumes or candidates, key=lambda place: len(worst_for[place]))
        covered.update(worst_for[next_place])
        yield next_place


def find_worst_places(
    app: Application, places: Mapping[str, Sequence[str]], covered: set[str]
) -> dict[str, list[str]]:
    """Return for each place the rows and workloads that have most of their pods there.

    Those in `covered` have already lost their worst place, and are skipped.
    """
    pods_by_group = app.pods_by_row()
    for workload in app.workloads():
        living = [pod for pod in workload.pods if not is_deleting(pod)]
        pods_by_group[f"{workload.kind} {workload}"] = living
    worst_for: dict[str, list[str]] = {place: [] for place in places}
    for name in pods_by_group.keys() - covered:
        counts = {
            place: len(_select_on_nodes(pods_by_group[name], nodes))
            for place, nodes in places.items()
        }
        for place, pod_count in counts.items():
            if pod_count and pod_count == max(counts.values()):
                worst_for[place].append(name)
    return worst_for


def _find_affected_rows(
    pods_by_row: Mapping[str, Sequence[Object]], lost: Sequence[str]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the rows that lose a pod with some nodes, and those that lose all their pods."""
    losses = {row: len(_select_on_nodes(pods, lost)) for row, pods in pods_by_row.items()}
    hit = tuple(row for row in losses if losses[row])
    wiped = tuple(row for row in hit if losses[row] == len(pods_by_row[row]))
    return hit, wiped


def lose_nodes(
    lab: Lab, app: Application, situation: str, lost: Sequence[str], faults: Sequence[Fault]
) -> Iterator[EventPart]:
    """Inject faults that make nodes NotReady, and undo them once the application has settled.

    Yield the record of this failure first. It is filled in afterwards.

    Args:
        situation: describes the failure in the report, such as 'worker-1 is dead'.
        lost: the names of the nodes.
    """
    has_control_plane = not set(lost).isdisjoint(names(lab.control_planes()))
    if has_control_plane:
        shelter.clear_nodes(lab, app, lost)
        lab.note(_CONTROL_PLANE_NOTE)
    pods_by_row = app.pods_by_row()
    timers = recovery.read_timers(lab)
    # The seconds until a silent node of this cluster is NotReady.
    grace = round(timers.node_grace)
    hit, wiped = _find_affected_rows(pods_by_row, lost)
    part = EventPart(
        situation,
        lab.now(),
        hit,
        wiped,
        lost_nodes=tuple(lost),
        lost_control_plane=has_control_plane,
    )
    yield part
    with lab.fault(*faults, role="runs pods of yours"):
        _await_not_ready(lab, lost, timers, has_control_plane=has_control_plane)
        not_ready_at = lab.now()
        lab.hold(_PAUSE_SECONDS)
        tolerations = _evict(lab, app.pods_on(lost))
        evicted_at = lab.now()
        _await_replacement(lab, app, lost)
        _hold_past_deadline(lab, max(not_ready_at, part.api_trouble[1]))
        stuck_rows: list[str] = []
        for workload in _list_stuck(lab.read(app.inventory), lost):
            stuck_rows += app.rows_of_workload(workload)
        # By row, how much later Kubernetes would have evicted its pods with its default settings.
        delays = {}
        for row in pods_by_row:
            toleration = _shortest_toleration(_select_on_nodes(pods_by_row[row], lost), tolerations)
            if toleration == math.inf:
                stuck_rows.append(row)
            else:
                delays[row] = measure_saved_grace(lab, grace) + toleration - _PAUSE_SECONDS
        part.eviction = Eviction(
            time=evicted_at,
            nodes_returned=lab.now(),
            default_delays=delays,
            stuck=tuple(stuck_rows),
            not_ready=not_ready_at,
        )
    if has_control_plane:  # etcd must have all members, or the next loss would take its quorum
        with _blaming_cluster():
            baseline.await_cluster(lab, lab.cluster)
            recovery.await_members(lab, within=90)
            recovery.await_balancer(lab, within=60)
    _await_return(lab, app, lost, faults)


@contextlib.contextmanager
def _blaming_cluster() -> Iterator[None]:
    """Make a missed expectation inconclusive: the application has no say in it."""
    try:
        yield
    except Unmet as error:
        raise Inconclusive(f"the cluster itself is at fault: {error}") from error


def _await_not_ready(
    lab: Lab, lost: Sequence[str], timers: Timers, *, has_control_plane: bool
) -> None:
    condition = f"{', '.join(lost)} {'is' if len(lost) == 1 else 'are'} NotReady"
    # A controller manager that takes over starts the grace period anew.
    failover = 2 * timers.etcd_timeout + timers.takeover if has_control_plane else 0
    within = failover + 2 * timers.node_grace + 20
    with _blaming_cluster():
        nodes = lab.expect(condition, lab.api.nodes, partial(_are_not_ready, lost), within=within)
    others = [node.name for node in nodes if not node.ready and node.name not in lost]
    if has_control_plane and others:
        lab.doubts.append(f"{', '.join(others)} became NotReady, too, when an API server was lost")


def measure_saved_grace(lab: Lab, grace: float) -> float:
    """Return how much later production marks a node NotReady. A twin has production's timers."""
    return 0 if lab.cluster.spec.imported.is_kubeadms else max(0, NODE_GRACE - grace)


def _hold_past_deadline(lab: Lab, not_ready_at: float) -> None:
    """Keep measuring past the recovery deadline. Only later requests can show that it was met."""
    remaining = not_ready_at + lab.cluster.limit(RECOVERY_SECONDS + _PAUSE_SECONDS) - lab.now()
    lab.hold(max(0, remaining) / lab.cluster.slowdown)


def _await_return(lab: Lab, app: Application, lost: Sequence[str], faults: Sequence[Fault]) -> None:
    """Wait until the restored nodes take pods again, and the application is healthy."""
    was_cut_off = any(isinstance(fault, Partition) for fault in faults)
    if was_cut_off:
        kube_proxy.reconnect(lab, lost)
    lab.expect("the nodes take pods again", lab.api.nodes, _are_schedulable, within=120)
    if was_cut_off:
        lab.hold(_seconds_until_probed(app.pods_on(lost)))
    app.await_healthy("all pods are ready again")


def _seconds_until_probed(pods: Sequence[Object]) -> float:
    """Return the seconds until a restarted kubelet has probed the readiness of its pods.

    Before that, it may report a pod as ready that is not.
    """
    seconds = 0
    for pod in pods:
        if is_deleting(pod):
            continue
        for container in pod["spec"]["containers"]:
            probe = container.get("readinessProbe")
            if probe:
                period = probe.get("periodSeconds", 10)
                timeout = probe.get("timeoutSeconds", 1)
                seconds = max(seconds, period + timeout + _PAUSE_SECONDS)
    return seconds


def _evict(lab: Lab, pods: Sequence[Object]) -> dict[ObjectKey, float]:
    """Delete pods now, as Kubernetes would when their toleration of a lost node expires.

    The pods of StatefulSets are not deleted: nothing would replace them before their node returns.

    Returns:
        The toleration of each pod in seconds, except for pods that tolerate a lost node forever.
    """
    tolerations = {}
    names_by_namespace: dict[str, list[str]] = {}
    for pod in pods:
        seconds = bystanders.unreachable_for(pod)
        if seconds == math.inf:
            continue
        key = ObjectKey.of(pod)
        tolerations[key] = seconds
        if not is_owned_by("StatefulSet", pod):
            names_by_namespace.setdefault(key.namespace, []).append(key.name)
    if names_by_namespace:
        number = count(sum(map(len, names_by_namespace.values())), "pod")
        longest = max(tolerations.values())
        lab.change(f"evicting {number} now; Kubernetes would wait up to {longest:g} s")
    for namespace, pod_names in names_by_namespace.items():
        flags = (f"--namespace={namespace}", "--ignore-not-found", "--wait=false")
        lab.kubectl_retrying("delete", "pods", *flags, *pod_names)
    return tolerations


def _shortest_toleration(
    lost_pods: Sequence[Object], tolerations: Mapping[ObjectKey, float]
) -> float:
    """Return the seconds until Kubernetes evicts a row's first pod; infinite if it never does."""
    if not lost_pods:  # the row may depend on any of the evicted pods
        return min(tolerations.values(), default=0)
    return min(tolerations.get(ObjectKey.of(pod), math.inf) for pod in lost_pods)


def _await_replacement(lab: Lab, app: Application, lost: Sequence[str]) -> None:
    """Wait until the application has recovered as far as it can without the lost nodes."""
    since = lab.now()

    def is_replaced(inventory: Inventory) -> CheckResult:
        waiting = []
        for workload in inventory.workloads:
            settled = _count_ready_elsewhere(workload, lost) + _count_unschedulable(workload)
            if workload.kind == "Deployment" and settled < workload.replicas:
                waiting.append(str(workload))
        waited_enough = lab.now() - since > lab.cluster.limit(_STUCK_WAIT_SECONDS)
        is_hopeless = waited_enough and bool(_list_stuck(inventory, lost))
        return is_hopeless or not waiting, ", ".join(waiting)

    def all_respond(failing: Sequence[str]) -> CheckResult:
        return not failing, f"requests fail: {', '.join(failing)}"

    try:
        timeout = app.timeout / 2
        inventory = lab.poll(app.inventory, is_replaced, within=timeout, every=POLL_SECONDS)
        if _list_stuck(inventory, lost):
            lab.hold(_PAUSE_SECONDS)
        else:  # without a readiness probe, a pod is ready before it serves
            lab.poll(app.failing_rows, all_respond, within=20, every=POLL_SECONDS)
    except TimedOut as error:
        evidence = "; ".join(error.evidence)
        lab.say(f"the application does not recover without the lost nodes: {evidence}")


def _list_stuck(inventory: Inventory, lost: Sequence[str]) -> list[Workload]:
    """Return the workloads that have no ready pod, and cannot get one until the nodes return."""
    stuck = []
    for workload in inventory.workloads:
        if not workload.replicas or _count_ready_elsewhere(workload, lost):
            continue
        # Nothing replaces a StatefulSet's pod on a lost node.
        if workload.kind != "Deployment" or _count_unschedulable(workload):
            stuck.append(workload)
    return stuck


def _select_on_nodes(pods: Sequence[Object], nodes: Sequence[str]) -> list[Object]:
    return [pod for pod in pods if pod["spec"].get("nodeName") in nodes]


def _count_ready_elsewhere(workload: Workload, lost: Sequence[str]) -> int:
    return sum(pod["spec"]["nodeName"] not in lost for pod in workload.ready())


def _count_unschedulable(workload: Workload) -> int:
    without_node = [pod for pod in workload.pods if not pod["spec"].get("nodeName")]
    return sum(bool(objects.why_waiting(pod)) for pod in without_node)


def _are_not_ready(lost: Sequence[str], nodes: Sequence[NodeSnapshot]) -> CheckResult:
    ready = [node.name for node in nodes if node.name in lost and node.ready]
    why = "still Ready" if len(ready) == len(lost) else f"{', '.join(ready)} still Ready"
    return not ready, why


def _are_schedulable(nodes: Sequence[NodeSnapshot]) -> CheckResult:
    unusable = []
    for node in nodes:
        tainted = any("node.kubernetes.io/" in taint for taint in node.taints)
        # A node that the user has cordoned keeps its taint.
        if (tainted and not node.unschedulable) or not node.ready:
            unusable.append(node.name)
    return not unusable, f"{', '.join(unusable)} still NotReady or tainted"

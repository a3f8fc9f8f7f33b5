"""The events of a rehearsal. Each is a part of a drill, aimed at the user's own pods."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from kubedrill.api import (
    NODE_GRACE,
    CheckResult,
    CommandFailed,
    Drain,
    Fault,
    KillNode,
    KubedrillError,
    Lab,
    NodeSnapshot,
    Partition,
    ServiceDown,
    SlowService,
    names,
    recovery,
)
from kubedrill.checkup.workloads import Inventory, Workload
from kubedrill.clusters import drain as draining
from kubedrill.errors import TimedOut
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.application import Application, rolls
from kubedrill.rehearsal.probes import service_of
from kubedrill.report.formatting import count
from kubedrill.scenario import bystanders

# Milliseconds for each round trip to a slow Service, and seconds for which it is down, and slow.
DELAY, LASTS = 250, 3
# Workloads that restart together. A release restarts all, but their starts would take the cores from the probes.
_AT_ONCE = 4
# Seconds between NotReady, the eviction and the return of a node: the samples must tell these apart.
_PAUSE = 2
_DRAIN = ("--ignore-daemonsets", "--delete-emptydir-data", "--force")


@dataclass
class Part:
    """One fault of an event, until all is as before. Times are seconds of the run.

    Args:
        what: the situation, after 'while'.
        hit: the rows whose pods the fault has reached.
        wiped: those of them that had no pod left.
        subject: the Service that is down or slow on purpose.
        held: from when to when it was so on all nodes.
        evicted: when the pods of lost nodes were evicted, which Kubernetes' defaults do `later` by some seconds.
        returned: when these nodes were given back.
        stuck: the rows that could get no pod until then.
        blocked: why the fault could not be carried out.
    """

    what: str
    start: float
    hit: Collection[str] = ()
    wiped: Collection[str] = ()
    subject: str = ""
    slow: bool = False
    held: tuple[float, float] = (0, 0)
    end: float = math.inf
    evicted: float = math.inf
    later: Mapping[str, float] = field(default_factory=dict)
    returned: float = math.inf
    stuck: Collection[str] = ()
    blocked: str = ""


# An event yields each part before its fault, so that the part is known if the event ends with an error.
Event = Callable[[Lab, Application], Iterator[Part]]


def rollout(lab: Lab, app: Application) -> Iterator[Part]:
    """Restart each workload, as a new release does."""
    found = lab.read(app.now).workloads
    for one in (one for one in found if not rolls(one)):
        lab.note(f"{one} is not restarted: it has no pods, or does not update all of them by itself")
    rolling = [*filter(rolls, found)]
    for group in (rolling[first : first + _AT_ONCE] for first in range(0, len(rolling), _AT_ONCE)):
        for one in group:
            yield Part(f"{one} restarts", lab.now(), app.rows_of(one))
            words = ("rollout", "restart", f"--namespace={one.namespace}", f"{one.kind.lower()}/{one.name}")
            lab.change(f"$ kubectl {' '.join(words)}")
            lab.kubectl_retrying(*words)
        app.await_normal("the new pods serve")
    _await_old_pods(lab, app)


def _await_old_pods(lab: Lab, app: Application) -> None:
    """Wait until old pods have ended. Clients that keep their connections notice only that."""

    def going() -> list[str]:
        return [pod["metadata"]["name"] for pod in app.now().pods if "deletionTimestamp" in pod["metadata"]]

    try:
        lab.expect_quietly(going, lambda left: (not left, ", ".join(left)), within=35)
    except TimedOut as error:
        lab.say(f"old pods are still ending: {'; '.join(error.evidence)}")
    app.await_normal("all Services respond")


def drain(lab: Lab, app: Application) -> Iterator[Part]:
    """Drain each worker in turn, as an upgrade does."""
    for node in names(lab.workers()):
        moving = [pod for pod in lab.read(app.now).pods if pod["spec"].get("nodeName") == node and not _stays(pod)]
        if not moving:
            continue
        ids = {pod["metadata"]["uid"] for pod in moving}
        hit = [row for row, pods in app.pods().items() if any(pod["metadata"]["uid"] in ids for pod in pods)]
        yield (part := Part(f"{node} is drained", lab.now(), hit))
        try:
            draining.require_drainable(lab.control_planes()[0], node, _DRAIN, "")
        except KubedrillError as error:
            part.hit, part.blocked = (), error.what
            lab.say(error.what)
            continue
        try:
            with lab.fault(Drain(node, app.timeout, delete_data=True), role="runs pods of yours"):
                lab.hold(1)
        except CommandFailed as error:
            part.blocked = f"the drain of {node} did not end: {error.output.strip().splitlines()[-1]}"
            lab.say(part.blocked)
        app.await_normal("all pods are ready again")


def _stays(pod: Object) -> bool:
    return any(one["kind"] == "DaemonSet" for one in pod["metadata"].get("ownerReferences") or ())


def node_failure(lab: Lab, app: Application) -> Iterator[Part]:
    """Kill workers, one at a time, until each Service has lost a pod."""
    for node, lost in _in_turn(app, {name: [name] for name in names(lab.workers())}):
        yield from _lose(lab, app, f"{node} is dead", lost, [KillNode(node)])


def zone_failure(lab: Lab, app: Application) -> Iterator[Part]:
    """Cut zones off, one at a time, until each Service has lost a pod. Their pods go on running."""
    zones: dict[str, list[str]] = {}
    for node in lab.read(lab.api.nodes):
        if node.zone and node.name in names(lab.workers()):
            zones.setdefault(node.zone, []).append(node.name)
    if len(zones) < 2:
        lab.note("zone-failure is left out: the workers are not in several zones (invoke up --zones 3)")
        return
    for zone, lost in _in_turn(app, zones):
        others = tuple(node.name for node in lab.cluster.nodes if node.name not in lost)
        yield from _lose(lab, app, f"{zone} is cut off", lost, [Partition(name, others) for name in lost])


def _in_turn(app: Application, places: Mapping[str, list[str]]) -> Iterator[tuple[str, list[str]]]:
    """Yield the place whose loss hurts the most Services that it has not yet; those that lose all pods count first."""
    hit, wiped = set[str](), set[str]()
    for _ in places:
        where = app.nodes()
        lost = {place: {row for row, nodes in where.items() if nodes & {*among}} for place, among in places.items()}
        alone = {place: {row for row in lost[place] if where[row] <= {*among}} for place, among in places.items()}
        gain = {place: (len(alone[place] - wiped), len(lost[place] - hit)) for place in places}
        best = max(gain, key=gain.__getitem__)
        if not any(gain[best]):
            return
        hit, wiped = hit | lost[best], wiped | alone[best]
        yield best, places[best]


def _lose(lab: Lab, app: Application, what: str, lost: Sequence[str], faults: Sequence[Fault]) -> Iterator[Part]:
    pods, grace = app.pods(), recovery.node_grace(lab)
    there = {row: [pod for pod in found if pod["spec"].get("nodeName") in lost] for row, found in pods.items()}
    hit = [row for row in there if there[row]]
    yield (part := Part(what, lab.now(), hit, [row for row in hit if there[row] == pods[row]]))
    with lab.fault(*faults, role="runs pods of yours"):
        lab.expect(f"{', '.join(lost)}: NotReady", lab.api.nodes, partial(_unready, lost), within=2 * grace + 20)
        lab.hold(_PAUSE)
        tolerated = _evict(lab, app, lost)
        part.evicted = lab.now()
        usual = min(tolerated.values(), default=0)
        waits = {row: min((tolerated.get(_named(pod), math.inf) for pod in there[row]), default=usual) for row in there}
        part.later = {row: NODE_GRACE - grace + wait - _PAUSE for row, wait in waits.items()}
        _await_replacement(lab, app, lost)
        part.stuck = {row for one in _stuck(lab.read(app.now), lost) for row in app.rows_of(one)}
        part.returned = lab.now()
    lab.expect("the nodes take pods again", lab.api.nodes, _usable, within=120)
    app.await_normal("all pods are ready again")


def _evict(lab: Lab, app: Application, lost: Sequence[str]) -> dict[tuple[str, str], float]:
    """Delete pods now, as Kubernetes does when their toleration ends. Return these tolerations in seconds."""
    pods = [pod for pod in lab.read(app.now).pods if pod["spec"].get("nodeName") in lost]
    found = {_named(pod): seconds for pod in pods if (seconds := bystanders.unreachable_for(pod)) < math.inf}
    longest = max(found.values(), default=0)
    lab.change(f"evicting {count(len(found), 'pod')} now; Kubernetes would wait up to {longest:g} s")
    for namespace in {namespace for namespace, _ in found}:
        going = [name for space, name in found if space == namespace]
        lab.kubectl_retrying("delete", "pods", f"--namespace={namespace}", "--ignore-not-found", "--wait=false", *going)
    return found


def _named(pod: Object) -> tuple[str, str]:
    return pod["metadata"]["namespace"], pod["metadata"]["name"]


def _await_replacement(lab: Lab, app: Application, lost: Sequence[str]) -> None:
    """Wait until the application is as well as it gets without the lost nodes."""
    since = lab.now()

    def replaced(there: Inventory) -> CheckResult:
        waiting = [
            str(one)
            for one in there.workloads
            if one.kind == "Deployment" and _elsewhere(one, lost) + _homeless(one) < one.replicas
        ]
        # New pods may wait for a workload that cannot come back.
        enough = bool(_stuck(there, lost)) and lab.now() - since > lab.cluster.limit(12)
        return not waiting or enough, ", ".join(waiting)

    try:
        if _stuck(lab.expect_quietly(app.now, replaced, within=app.timeout / 2), lost):
            lab.hold(_PAUSE)
        else:  # without a readiness probe, a pod is ready before it serves
            lab.expect_quietly(app.failing, lambda rows: (not rows, f"requests fail: {', '.join(rows)}"), within=20)
    except TimedOut as error:
        lab.say(f"the application does not recover without the lost nodes: {'; '.join(error.evidence)}")


def _stuck(there: Inventory, lost: Sequence[str]) -> list[Workload]:
    """Return the workloads that have no pod, and get none. Nothing replaces a pod of a StatefulSet on a lost node."""
    return [
        one
        for one in there.workloads
        if one.replicas and not _elsewhere(one, lost) and (one.kind != "Deployment" or _homeless(one))
    ]


def _elsewhere(workload: Workload, lost: Sequence[str]) -> int:
    return sum(pod["spec"]["nodeName"] not in lost for pod in workload.ready())


def _homeless(workload: Workload) -> int:
    return sum(not pod["spec"].get("nodeName") and bool(objects.why_waiting(pod)) for pod in workload.pods)


def _unready(lost: Sequence[str], nodes: Sequence[NodeSnapshot]) -> CheckResult:
    ready = [node.name for node in nodes if node.name in lost and node.ready]
    return not ready, f"still Ready: {', '.join(ready) or 'none'}"


def _usable(nodes: Sequence[NodeSnapshot]) -> CheckResult:
    bad = [node.name for node in nodes if not node.ready or any("node.kubernetes.io/" in one for one in node.taints)]
    return not bad, ", ".join(bad) or "all"


def dependency(lab: Lab, app: Application) -> Iterator[Part]:
    """Make one Service after another refuse connections, then slow; the others show who depends on it."""
    pods = {row: {*map(_named, found)} for row, found in app.pods().items()}
    for service, own in {service_of(probe): pods[row] for row, probe in app.probes.items()}.items():
        # Another Service of the same pods, such as that for the peers of a database, is no dependency.
        others = [row for row, probe in app.probes.items() if service_of(probe) != service and not pods[row] & own]
        for slow in (False, True) if others else ():
            fault = SlowService.of(lab.cluster, service, DELAY) if slow else ServiceDown.of(lab.cluster, service)
            what = f"{service} is {f'{DELAY} ms away' if slow else 'down'}"
            yield (part := Part(what, lab.now(), others, subject=service, slow=slow))
            with lab.fault(fault, role="others may depend on it"):
                began = lab.now()
                lab.hold(LASTS)
                part.held = began, lab.now()
            app.await_normal("all Services respond")


EVENTS: Mapping[str, Event] = {
    "rollout": rollout,
    "drain": drain,
    "node-failure": node_failure,
    "zone-failure": zone_failure,
    "dependency": dependency,
}

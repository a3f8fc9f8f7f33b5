"""The events of a rehearsal, in the order in which they are played."""

import contextlib
import inspect
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from kubedrill.apps.rehearsal.install.fitting import SPARED_LABEL
from kubedrill.apps.rehearsal.play import node_loss, places, shelter, webhook_loss
from kubedrill.apps.rehearsal.play.application import POLL_SECONDS, Application
from kubedrill.apps.rehearsal.play.setbacks import EventNotPlayable
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import readiness
from kubedrill.cluster.manifests.metadata import (
    is_deleting,
    is_owned_by,
    namespaced_name,
    selects_pod,
)
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.cluster.operate.membership.drain import DrainFailed
from kubedrill.drill.faults import needs
from kubedrill.drill.faults.delay import SlowService
from kubedrill.drill.faults.model import Fault
from kubedrill.drill.faults.network import Partition
from kubedrill.drill.faults.node.nodes import KillNode
from kubedrill.drill.faults.node.scheduling import Drain
from kubedrill.drill.faults.service_down import ServiceDown
from kubedrill.drill.judge.services.events import Dependency, EventCategory, EventKind, EventPart
from kubedrill.drill.judge.services.record import RowKind
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.run.user_services.watched import should_have_left
from kubedrill.system.errors import CommandFailed, TimedOut
from kubedrill.system.wait import CheckResult

# The most pods that a rollout starts together. A real release restarts all workloads together, but
# here the starting pods would take the CPU from the measurements.
_PODS_AT_ONCE = 5
# Milliseconds that each round trip to a slow Service takes.
_DELAY_MS = 250
# Seconds for which a Service is down, and then slow.
_DEPENDENCY_SECONDS = 3
# Seconds in which the successors of evicted pods get a node, or are found to have none.
_SCHEDULING_SECONDS = 5
# The labels of CoreDNS and of the prerequisites, which stay on a control plane that is drained.
_SPARED_PODS = (shelter.DNS_LABEL, (SPARED_LABEL, "true"))

Player = Callable[[Lab, Application], Iterator[EventPart]]


@dataclass(frozen=True)
class Event:
    """An event, and the function that plays it.

    Args:
        kernel: what its faults need of the nodes' kernel: feature names from drill/faults/needs.py.
    """

    kind: EventKind
    play: Player
    kernel: tuple[str, ...] = ()

    @property
    def needs_old_version(self) -> bool:
        """Whether the event is played only with `--from`."""
        return self.kind.disruption is Disruption.RELEASE

    @property
    def needs_second_node(self) -> bool:
        """Whether the event takes a node from the pods, so that they need another."""
        return self.kind.disruption in (
            Disruption.DRAIN,
            Disruption.NODE_LOSS,
            Disruption.ZONE_LOSS,
        )

    @property
    def needs_webhook(self) -> bool:
        """Whether the event is only for an application with an admission webhook."""
        return self.play is webhook_failure


EVENTS: dict[str, Event] = {}


def event(
    name: str,
    *,
    nature: EventCategory,
    disruption: Disruption,
    kernel: Sequence[str] = (),
) -> Callable[[Player], Player]:
    """Return a decorator that registers an event in `EVENTS`.

    The event is a generator, whose docstring is shown to the user when it begins. Before each fault
    it yields an `EventPart`, so that the record exists even if the event is aborted. `EventKind`
    and `Event` describe the arguments.
    """
    if not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", name):
        raise ValueError(f"the event '{name}' needs a name of lowercase words with hyphens")
    if not isinstance(nature, EventCategory) or not isinstance(disruption, Disruption):
        raise ValueError(f"the event {name} needs a member of EventCategory, and one of Disruption")
    kind = EventKind(name, nature, disruption)
    kernel_features = needs.validate_needs(kernel)

    def register(play: Player) -> Player:
        if name in EVENTS:
            raise ValueError(f"the event {name} is declared twice")
        if not play.__doc__:
            raise ValueError(f"the event {name} needs a docstring")
        if not inspect.isgeneratorfunction(play):
            raise ValueError(f"the event {name} needs to yield an EventPart before each fault")
        EVENTS[name] = Event(kind, play, kernel_features)
        return play

    return register


@event("release", nature=EventCategory.PLANNED, disruption=Disruption.RELEASE)
def release(_: Lab, app: Application) -> Iterator[EventPart]:
    """Go from the old version to the new one, as Helm or kubectl would."""
    assert app.release, "this event needs --from"
    yield from app.release.upgrade()


@event("rollback", nature=EventCategory.PLANNED, disruption=Disruption.RELEASE)
def rollback(_: Lab, app: Application) -> Iterator[EventPart]:
    """Go back to the old version, with the data as the new one left it."""
    assert app.release, "this event needs --from"
    yield from app.release.roll_back()


@event("rollout", nature=EventCategory.PLANNED, disruption=Disruption.ROLLOUT)
def rollout(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Restart each workload, as a new release does."""
    rolling = _list_restartable(lab, app)
    for workload in rolling:
        app.await_turn(partial(_has_room_for, workload))
        yield EventPart(f"{workload} restarts", lab.now(), hit=app.rows_of_workload(workload))
        target = f"{workload.kind.lower()}/{workload.name}"
        arguments = ("rollout", "restart", f"--namespace={workload.namespace}", target)
        lab.change(f"$ kubectl {' '.join(arguments)}")
        lab.kubectl_retrying(*arguments)
    app.await_healthy("the new pods serve")
    app.await_old_pods()
    app.await_healthy("all Services respond")


def _list_restartable(lab: Lab, app: Application) -> list[Workload]:
    """Return the workloads that a rollout restarts, and add a note on each of the others."""
    rolling = []
    for workload in app.workloads():
        if readiness.replaces_all_pods(workload):
            rolling.append(workload)
        else:
            why = "it has no pods, or does not update all of them by itself"
            lab.note(f"{workload} is not restarted: {why}")
    for pod in readiness.list_operated_pods(lab.read(app.inventory)):
        owner = pod["metadata"]["ownerReferences"][0]
        lab.note(f"the {owner['kind']} {owner['name']} is not restarted: only its operator can")
    return rolling


def _has_room_for(workload: Workload, unready: Sequence[Workload]) -> bool:
    """Return whether a workload may restart now, while the `unready` ones are still starting."""
    starting = 0
    for other in (workload, *unready):
        # The other kinds replace one pod at a time.
        starting += other.replicas if other.kind == "Deployment" else 1
    return not unready or starting <= _PODS_AT_ONCE


def _read_budgets(lab: Lab) -> Sequence[Object]:
    return lab.read(lambda: lab.api.items("/apis/policy/v1/poddisruptionbudgets"))


def _list_blocking_budgets(lab: Lab, pods: Sequence[Object]) -> tuple[str, ...]:
    """Return the PodDisruptionBudgets that allow the eviction of none of these pods."""
    blocking = []
    for budget in _read_budgets(lab):
        namespace = budget["metadata"]["namespace"]
        selector = budget["spec"].get("selector")
        if selector is None or budget.get("status", {}).get("disruptionsAllowed"):
            continue
        if any(selects_pod(namespace, selector, pod) for pod in pods):
            blocking.append(f"PodDisruptionBudget {namespaced_name(budget)}")
    return tuple(blocking)


def _record_blocked_drain(lab: Lab, part: EventPart, reason: str, pods: Sequence[Object]) -> None:
    """Record in `part` why a drain was blocked, and by which PodDisruptionBudgets."""
    part.blocked = reason
    part.budgets = _list_blocking_budgets(lab, pods)
    lab.say(reason)


def _find_returned_pods(lab: Lab, app: Application, node: str) -> dict[str, str]:
    """Return by workload a pod that is back on a node that is drained now."""
    inventory = lab.read(app.inventory)
    are_scheduled, _ = _check_scheduled(inventory)
    if not are_scheduled:
        with contextlib.suppress(TimedOut):
            lab.poll(
                app.inventory, _check_scheduled, within=_SCHEDULING_SECONDS, every=POLL_SECONDS
            )
        inventory = lab.read(app.inventory)
    owners: dict[str, str] = {}
    for workload in inventory.workloads:
        owners |= dict.fromkeys(map(namespaced_name, workload.pods), str(workload))
    returned = {}
    for pod in inventory.pods:
        if pod["spec"].get("nodeName") == node and should_have_left(pod):
            name = namespaced_name(pod)
            returned[owners.get(name, name)] = name
    return returned


def _check_scheduled(inventory: Inventory) -> CheckResult:
    """Check that the scheduler has decided on each pod that the workloads need."""
    for workload in inventory.workloads:
        living = [pod for pod in workload.pods if not is_deleting(pod)]
        decided = [pod for pod in living if pod["spec"].get("nodeName") or objects.why_waiting(pod)]
        if len(decided) < workload.replicas:
            return False, str(workload)
    return True, ""


@event("drain", nature=EventCategory.PLANNED, disruption=Disruption.DRAIN)
def drain(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Drain each node in turn, as an upgrade does."""

    # Drain the nodes with local volumes first, because their pods return to them. The node that is
    # drained last stays empty, which leaves the later events one node fewer to kill. If they must
    # spare a node, it is that one.
    def rank(node: str) -> tuple[bool, bool]:
        is_spared = node == app.needs_node or not lab.survives_without(node)
        return is_spared, not app.has_bound_pods([node])

    for node in sorted(places.require_several_nodes(lab, app), key=rank):
        evicted = [pod for pod in app.pods_on([node]) if not is_owned_by("DaemonSet", pod)]
        if not evicted:
            continue
        part = EventPart(f"{node} is drained", lab.now(), hit=app.rows_measuring(evicted))
        yield part
        fault = Drain(node, app.timeout, delete_data=True, spares=_SPARED_PODS)
        try:
            with lab.fault(fault, role="runs pods of yours"):
                # Entering the block drains the node, and leaving it uncordons the node.
                part.returned = _find_returned_pods(lab, app, node)
        except DrainFailed as error:
            remaining = evicted if error.is_hopeless else app.pods_on([node])
            _record_blocked_drain(lab, part, error.what, remaining)
            # The drain was refused before it began, so no pod was evicted.
            if error.is_hopeless:
                part.hit = ()
                continue
        except CommandFailed as error:
            last_line = error.output.strip().rpartition("\n")[2]
            reason = f"the drain of {node} did not end: {last_line}"
            _record_blocked_drain(lab, part, reason, app.pods_on([node]))
        app.await_healthy("all pods are ready again")


@event("node-failure", nature=EventCategory.CRASH, disruption=Disruption.NODE_LOSS)
def node_failure(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Kill nodes, one at a time: for each workload, the one with most of its pods."""
    # Each node is a place of its own.
    nodes = {name: [name] for name in places.require_several_nodes(lab, app)}
    for node in node_loss.pick_places(app, places.select_losable(lab, app, "node-failure", nodes)):
        yield from node_loss.lose_nodes(lab, app, f"{node} is dead", [node], [KillNode(node)])


@event(
    "zone-failure",
    nature=EventCategory.CRASH,
    disruption=Disruption.ZONE_LOSS,
    kernel=["nft_rt"],
)
def zone_failure(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Cut zones off in the same way, one at a time. Their pods go on running."""
    nodes = places.list_nodes(lab, app)
    zones: dict[str, list[str]] = {}
    for node in lab.read(lab.api.nodes):
        if node.zone and node.name in nodes:
            zones.setdefault(node.zone, []).append(node.name)
    if len(zones) < 2:
        raise EventNotPlayable(places.NO_ZONES, kind="zones")
    for zone in node_loss.pick_places(app, places.select_losable(lab, app, "zone-failure", zones)):
        lost = zones[zone]
        others = tuple(name for name in names(lab.cluster.nodes) if name not in lost)
        faults = [Partition(name, others) for name in lost]
        yield from node_loss.lose_nodes(lab, app, f"{zone} is cut off", lost, faults)


@event(
    "dependency",
    nature=EventCategory.DEPENDENCY,
    disruption=Disruption.OTHER,
    kernel=["close_sockets", "delay"],
)
def dependency(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Make one Service after another drop its clients, then slow; others show who needs it."""
    for service, others in _find_possible_dependents(app).items():
        outage = Dependency(service, delay=0)
        down = EventPart(f"{service} is down", lab.now(), hit=others, dependency=outage)
        yield down
        _hold_fault(lab, app, down, ServiceDown.of(lab.cluster, service))
        delayed = Dependency(service, _DELAY_MS / 1000)
        slow = EventPart(f"{service} is {_DELAY_MS} ms away", lab.now(), others, dependency=delayed)
        yield slow
        _hold_fault(lab, app, slow, SlowService.of(lab.cluster, service, _DELAY_MS))


def _find_possible_dependents(app: Application) -> dict[str, tuple[str, ...]]:
    """Return for each Service the rows that might depend on it, if there are any.

    Rows that measure the same pods do not count, such as the headless Service of a database. A
    Service is omitted if all other rows only open connections, because those would notice nothing.
    Ingress controllers are omitted, too, because only routes depend on them.
    """
    calling_rows = [row for row in app.rows.all if row.kind not in (RowKind.PODS, RowKind.SLOW)]
    pods_by_row = app.pods_by_row()
    controllers = {row.controller for row in calling_rows}
    requesting_rows = {row.name for row in calling_rows if row.kind is not RowKind.CONNECTION}
    dependents = {}
    for row in calling_rows:
        is_for_routing = row.kind is RowKind.ROUTE or row.service in controllers
        measures_workloads = row.name in app.rows.workloads_by_client  # and so no Service
        if is_for_routing or measures_workloads:
            continue
        service = row.service
        same_pods = app.rows_measuring(pods_by_row[row.name])
        others = []
        for other in calling_rows:
            if other.service != service and other.name not in same_pods:
                others.append(other.name)
        if requesting_rows.intersection(others):
            dependents[service] = tuple(others)
    return dependents


def _hold_fault(lab: Lab, app: Application, part: EventPart, fault: Fault) -> None:
    """Keep a fault in place for some seconds, record that time span, and wait for the recovery."""
    with lab.fault(fault, role="others may depend on it"):
        start = lab.now()
        lab.hold(_DEPENDENCY_SECONDS)
        part.held = start, lab.now()
    app.await_healthy("all Services respond")


@event("webhook-failure", nature=EventCategory.OUTAGE, disruption=Disruption.OTHER)
def webhook_failure(lab: Lab, app: Application) -> Iterator[EventPart]:
    """Remove all pods of the webhooks at once; they must come back, and admit a new pod."""
    webhooks, pods = app.find_webhooks()
    if not pods:
        raise EventNotPlayable("no pod of the application serves an admission webhook")
    yield EventPart("its webhooks have no pod", lab.now(), hit=app.rows_measuring(pods))
    webhook_loss.remove_webhook_pods(lab, app, webhooks, pods)

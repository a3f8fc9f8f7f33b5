"""The watches of EndpointSlices, Leases and Events, for which two states do not tell the change."""

import math
from collections.abc import Callable, Iterator
from functools import partial

from kubedrill.cluster.kube import snapshots
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import labels_of, namespaced_name
from kubedrill.drill.judge import windows
from kubedrill.drill.results.observed import StateChange
from kubedrill.drill.results.run import ClusterEvent
from kubedrill.drill.run.recording.object_watch import MAX_CHANGES, ObjectWatch

_HEARTBEATS = "kube-node-lease"
# A kubelet renews its Lease four times in the Lease's duration (pkg/kubelet/kubelet.go).
_RENEWALS_IN_DURATION = 4
# Seconds by which a heartbeat may be late on a busy host.
_HEARTBEAT_SLACK = 4


class EndpointWatch(ObjectWatch):
    """Records which pods a Service sends requests to. It may have several EndpointSlices."""

    def __init__(self) -> None:
        super().__init__(self._compare_slices)

    def _compare_slices(self, time: float, old: Object, new: Object) -> Iterator[StateChange]:
        service = _name_service(new or old)
        change = partial(StateChange, time, name=service)
        old_ports, new_ports = _describe_ports(old), _describe_ports(new)
        if old_ports and new_ports and old_ports != new_ports:
            yield change("ports-changed", detail=f"{new_ports} in place of {old_ports}")
        before = _list_endpoints(old)
        after = _list_endpoints(new)
        for target, node in sorted(after - before):
            yield change("endpoint-added", node=node, detail=target)
        removed = sorted(before - after)
        for number, (target, node) in enumerate(removed, 1):
            was_last = number == len(removed) and not self._has_endpoints(service)
            kind = "last-endpoint-removed" if was_last else "endpoint-removed"
            yield change(kind, node=node, detail=target)

    def _has_endpoints(self, service: str) -> bool:
        slices = self._objects_by_uid.values()
        return any(_name_service(item) == service and _list_endpoints(item) for item in slices)


def _name_service(endpoint_slice: Object) -> str:
    metadata = endpoint_slice["metadata"]
    name = labels_of(endpoint_slice).get("kubernetes.io/service-name", metadata["name"])
    return f"{metadata['namespace']}/{name}"


def _describe_ports(endpoint_slice: Object) -> str:
    ports = {item["port"] for item in endpoint_slice.get("ports") or () if item.get("port")}
    return ", ".join(map(str, sorted(ports)))


def _list_endpoints(endpoint_slice: Object) -> set[tuple[str, str]]:
    """Return the pod, or else the address, and the node of each ready endpoint."""
    endpoints = set()
    for endpoint in endpoint_slice.get("endpoints") or ():
        if endpoint.get("conditions", {}).get("ready", True):
            target = endpoint.get("targetRef", {}).get("name") or endpoint["addresses"][0]
            endpoints.add((target, endpoint.get("nodeName", "")))
    return endpoints


class LeaseWatch(ObjectWatch):
    """Records each new leader, and the times in which a node sent no heartbeat."""

    def __init__(self) -> None:
        super().__init__(_compare_leaders)
        self._due_by_node: dict[str, float] = {}
        # The node, when its heartbeat was due, and when the next one came.
        self._silences: list[tuple[str, float, float]] = []

    def list_changes(self, now: float) -> list[StateChange]:
        changes = super().list_changes(now)
        with self._lock:
            open_silences = [(node, due, math.inf) for node, due in self._due_by_node.items()]
            silences = [*self._silences, *open_silences]
        gaps = self.list_gaps(now)
        for node, due, heard_at in silences:
            # After a gap, a kubelet needs up to one more interval to try again.
            observed = windows.subtract([(due, min(heard_at, now))], gaps)
            slack = _HEARTBEAT_SLACK if observed[:1] and observed[0][0] == due else 10
            missed = [start for start, end in observed if end - start > slack]
            if missed:
                changes.append(StateChange(round(missed[0], 2), "node-silent", node, node))
                if heard_at < math.inf:
                    changes.append(StateChange(round(heard_at, 2), "node-heard", node, node))
        return changes

    def _record(self, old: Object, new: Object, now: float) -> None:
        metadata = (new or old)["metadata"]
        if metadata["namespace"] != _HEARTBEATS:
            super()._record(old, new, now)
            return
        node = metadata["name"]
        if not new:
            self._due_by_node.pop(node, None)
        elif new["spec"].get("renewTime") != old.get("spec", {}).get("renewTime"):
            due = self._due_by_node.get(node, now)
            if now - due > _HEARTBEAT_SLACK and len(self._silences) < MAX_CHANGES:
                self._silences.append((node, due, now))
            interval = new["spec"]["leaseDurationSeconds"] / _RENEWALS_IN_DURATION
            self._due_by_node[node] = now + interval


def _compare_leaders(time: float, old: Object, new: Object) -> Iterator[StateChange]:
    # Each API server holds a Lease of its own, which elects nobody.
    if not old or not new or "apiserver.kubernetes.io/identity" in labels_of(new):
        return
    holder = new["spec"].get("holderIdentity") or ""
    if holder != (old["spec"].get("holderIdentity") or ""):
        kind = "leader-elected" if holder else "leader-resigned"
        # client-go writes HOST_UUID.
        yield StateChange(time, kind, namespaced_name(new), node=holder.partition("_")[0])


class EventWatch(ObjectWatch):
    """Records each Event, and each repetition that its sender reports.

    Args:
        to_run_time: converts a Unix timestamp to seconds of the run.
    """

    def __init__(self, to_run_time: Callable[[float], float]) -> None:
        super().__init__()
        self._to_run_time = to_run_time
        self.events: list[ClusterEvent] = []

    def list_gaps(self, now: float) -> list[tuple[float, float]]:
        overflow = [(self.events[-1].time, now)] if len(self.events) >= MAX_CHANGES else []
        return windows.unite([*super().list_gaps(now), *overflow])

    def _record(self, old: Object, new: Object, now: float) -> None:
        is_known = old and new and old["metadata"] == new["metadata"]
        if not new or is_known or len(self.events) >= MAX_CHANGES:
            return
        event = snapshots.event(new)
        # An Event may arrive late. Its own timestamp has whole seconds, so it happened before this.
        latest = self._to_run_time(event.at) + 1
        if latest > 0:
            recorded = ClusterEvent(
                round(min(now, latest), 1),
                event.subject,
                event.reason,
                event.message,
                namespace=new["involvedObject"].get("namespace", ""),
                is_warning=new.get("type") == "Warning",
            )
            self.events.append(recorded)

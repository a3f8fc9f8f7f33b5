"""The state of the dashboard, and how each event changes it, without any I/O."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from kubedrill._renamed import OldName, old_parameters
from kubedrill.dashboard import views
from kubedrill.dashboard.views import LEADERS, NODE_LEASES, EventView, LeaseView, NodeView, PodView
from kubedrill.kube.objects import Object

# The page shows only this many of the newest events.
_EVENTS = 200
# Seconds that a provider needs to kill or pause a node. The journal names a fault before that.
_TAKES_EFFECT = 2.0
UNKNOWN = "unknown"
_VIEWS: Mapping[str, Callable[[Object], Any]] = {
    "nodes": views.node,
    "pods": views.pod,
    "leases": views.lease,
    "events": views.event,
}


@dataclass(frozen=True)
class NodeState:
    """A node as its provider sees it. `state` is running, stopped, paused or gone."""

    name: str
    role: str
    address: str
    state: str
    zone: str = ""


@dataclass(frozen=True)
class Answering:
    """Whether a server answers, since when this has been so (seconds since 1970), and if not,
    why.
    """

    answers: bool
    since: float
    why: str = ""

    def then(self, answers: bool, at: float, why: str = "") -> Answering:
        """Return the state after a later poll. `since` changes only if `answers` does."""
        return Answering(answers, self.since if answers == self.answers else at, why)


@dataclass(frozen=True)
class Member:
    """An etcd member.

    `role` is leads, follows, learner, no leader, no response or unknown; `size` is in bytes.
    """

    node: str
    role: str
    term: int = 0
    size: int = 0
    problems: str = ""


@old_parameters(computers="machines")
@dataclass(frozen=True)
class State:
    """Everything that the dashboard knows about a cluster. Each method returns a new state.

    Its sources are polled at different times. The sections of the page show a value as unknown if
    a newer source has put the value in doubt.

    Args:
        objects: {kind: {uid: view}} of the API's objects.
        lost: {kind: reason} of the watches that do not reach the API.
        api: the state of the API endpoint; None before the first poll.
        servers: {node name: state} of each control plane's own API server.
        etcd: why etcd could not be asked; empty if it was.
        polled_at: when the poll of `machines` began, in seconds since 1970.
        members_read: when the poll of `members` began.
        struck: {node name: when a fault began to kill, stop or pause it}.
    """

    objects: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    lost: Mapping[str, str] = field(default_factory=dict)
    machines: tuple[NodeState, ...] = ()
    api: Answering | None = None
    servers: Mapping[str, Answering] = field(default_factory=dict)
    members: tuple[Member, ...] = ()
    etcd: str = ""
    polled_at: float = math.inf
    members_read: float = math.inf
    struck: Mapping[str, float] = field(default_factory=dict)

    def listed(self, kind: str, items: Sequence[Object]) -> State:
        """Replace all objects of a kind."""
        there = {item["metadata"]["uid"]: _VIEWS[kind](item) for item in items}
        return replace(self._heard(kind), objects={**self.objects, kind: there})

    def changed(self, kind: str, what: str, item: Object) -> State:
        """Apply the change of an object that was ADDED, MODIFIED or DELETED."""
        there = dict(self.objects.get(kind, {}))
        there.pop(item["metadata"]["uid"], None)
        if what != "DELETED":
            there[item["metadata"]["uid"]] = _VIEWS[kind](item)
        return replace(self._heard(kind), objects={**self.objects, kind: there})

    def silent(self, kind: str, why: str) -> State:
        """Note that the watch of a kind does not reach the API. Its known objects stay."""
        return replace(self, lost={**self.lost, kind: why})

    @old_parameters(computers="machines")
    def with_machines(self, machines: tuple[NodeState, ...], read: float = math.inf) -> State:
        """Replace the nodes that the provider sees.

        No API server responds on a node that is off.
        """
        servers = dict(self.servers)
        for node in machines:
            server = servers.get(node.name)
            if server and server.answers and node.state != "running":
                servers[node.name] = Answering(False, read, f"its node is {node.state}")
        return replace(self, machines=machines, polled_at=read, servers=servers)

    def with_etcd(self, members: tuple[Member, ...], why: str, read: float = math.inf) -> State:
        """Replace the members of etcd, or the reason why etcd could not be asked."""
        return replace(self, members=members, etcd=why, members_read=read)

    def with_struck(self, struck: Mapping[str, float]) -> State:
        """Replace the nodes that active faults kill, stop or pause."""
        return replace(self, struck=struck)

    def asked(
        self, api: tuple[bool, str], servers: Mapping[str, tuple[bool, str]], at: float
    ) -> State:
        """Apply a poll of the API endpoint and of each API server: (whether it answers,
        why not).
        """

        def then(before: Answering | None, seen: tuple[bool, str]) -> Answering:
            return (before or Answering(seen[0], at)).then(seen[0], at, seen[1])

        each = {name: then(self.servers.get(name), seen) for name, seen in servers.items()}
        return replace(self, api=then(self.api, api), servers=each)

    def _heard(self, kind: str) -> State:
        return replace(self, lost={other: why for other, why in self.lost.items() if other != kind})

    # Names of earlier releases.
    computers = OldName("machines")
    with_computers = OldName("with_machines")


def nodes(state: State) -> list[dict[str, Any]]:
    """Return the nodes as rows: first the provider's, each with its Node object,
    then those that only the API knows.
    """
    known: dict[str, NodeView] = {
        node.name: node for node in state.objects.get("nodes", {}).values()
    }
    rows = []
    for machine in state.machines:
        node = known.pop(machine.name, None)
        row = {**asdict(machine), "node": asdict(node) if node else None}
        is_outdated = _last_failure(state, machine.name) > state.polled_at
        if machine.state == "running" and is_outdated:
            row["state"] = UNKNOWN
        rows.append(row)
    for node in sorted(known.values(), key=lambda node: node.name):
        rows.append(
            {"name": node.name, "role": "", "address": "", "state": "gone", "node": asdict(node)}
        )
    return rows


def _last_failure(state: State, node: str) -> float:
    """Return the last time at which a node may have gone down. Earlier polls say nothing of it."""
    times = [0.0]
    if node in state.struck:
        times.append(state.struck[node] + _TAKES_EFFECT)
    server = state.servers.get(node)
    if server and not server.answers:
        times.append(server.since)
    return max(times)


def _members(state: State) -> list[Member]:
    """Return the members of etcd. The loss of one member can change the role of every other."""
    off = {node.name for node in state.machines if node.state != "running"}
    is_outdated = False
    for member in state.members:
        died_since = member.node in off and member.role != "no response"
        if died_since or _last_failure(state, member.node) > state.members_read:
            is_outdated = True
    members = []
    for member in state.members:
        if member.node in off:
            members.append(Member(member.node, "no response"))
        elif is_outdated:
            members.append(Member(member.node, UNKNOWN))
        else:
            members.append(member)
    return members


def pods(state: State) -> list[dict[str, Any]]:
    """Return all pods, sorted by namespace and name."""
    found: list[PodView] = list(state.objects.get("pods", {}).values())
    return [asdict(pod) for pod in sorted(found, key=lambda pod: (pod.namespace, pod.name))]


def leases(state: State) -> dict[str, list[dict[str, Any]]]:
    """Return the leases of the leading controller manager and scheduler,
    and those of the nodes' kubelets.
    """
    found: list[LeaseView] = sorted(
        state.objects.get("leases", {}).values(), key=lambda lease: lease.name
    )
    return {
        # The holder's name in client-go's leader election is NODE_uuid.
        "leaders": [
            {**asdict(lease), "holder": lease.holder.rpartition("_")[0] or lease.holder}
            for lease in found
            if lease.namespace == "kube-system" and lease.name in LEADERS
        ],
        "nodes": [asdict(lease) for lease in found if lease.namespace == NODE_LEASES],
    }


def events(state: State) -> list[dict[str, Any]]:
    """Return the newest events, the newest first."""
    found: list[EventView] = list(state.objects.get("events", {}).values())
    return [asdict(event) for event in sorted(found, key=lambda event: -event.at)[:_EVENTS]]


def control(state: State) -> dict[str, Any]:
    """Return the state of the API endpoint, each API server, etcd and the broken watches.

    `last_failure` is the last time at which something went down: an older success of a probe says
    nothing about the present.
    """
    failures = [_last_failure(state, node) for node in (*state.servers, *state.struck)]
    if state.api and not state.api.answers:
        failures.append(state.api.since)
    return {
        "last_failure": max(failures, default=0.0),
        "api": asdict(state.api) if state.api else None,
        "servers": [{"node": name, **asdict(server)} for name, server in state.servers.items()],
        "members": [asdict(member) for member in _members(state)],
        "etcd": state.etcd,
        "lost": dict(sorted(state.lost.items())),
    }


SECTIONS: Mapping[str, Callable[[State], Any]] = {
    "nodes": nodes,
    "pods": pods,
    "leases": leases,
    "events": events,
    "control": control,
}


# Name of earlier releases.
Computer = NodeState

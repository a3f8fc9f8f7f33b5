"""Collect changes from the API, the nodes, the API servers, etcd and the running drill,
and pass them to the hub.
"""

from __future__ import annotations

import re
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kubedrill.clusters import cluster
from kubedrill.clusters.cluster import Cluster
from kubedrill.dashboard import etcd
from kubedrill.dashboard.follow import Follower
from kubedrill.dashboard.hub import Hub
from kubedrill.dashboard.state import SECTIONS, NodeState, State
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.faults.undo.journal import Journal
from kubedrill.kube.objects import Object
from kubedrill.kube.watch import Watches
from kubedrill.probes.access import Access, access
from kubedrill.probes.http import Unanswered, ask_once
from kubedrill.providers.base import Node, Provider
from kubedrill.system import connection_errors

# Seconds between two polls of nodes, API servers and the drill, and between two polls of etcd. No
# provider can watch nodes, /readyz or the roles of etcd's members. A poll costs under 2 % of a
# core; that of etcd runs a command in a node.
LOOK = 1.0
ETCD = 4.0
_ANSWER = 2.0


class Feed:
    """Background threads that pass the state of a cluster to a hub until stopped.

    They only read.
    """

    def __init__(self, provider: Provider, name: str, runs: Path, hub: Hub) -> None:
        self._provider, self._name, self._hub = provider, name, hub
        self._follower = Follower(name, runs, Journal.of(name))
        self._lock = threading.Lock()
        self._state = State()
        self._stop = threading.Event()
        self._cluster: Cluster | None = None
        self._access: Access | None = None
        self._watches: Watches | None = None
        self._removed = 0.0
        self._seen: object = None
        self._asking = ThreadPoolExecutor(6, thread_name_prefix="dashboard-ask")
        self._threads = [
            threading.Thread(
                target=self._ticking, args=(every, look), name=f"dashboard-{name}", daemon=True
            )
            for name, every, look in (
                ("cluster", LOOK, self._look),
                ("etcd", ETCD, self._look_at_etcd),
                ("drill", LOOK, self._look_at_drill),
            )
        ]

    def start(self) -> None:
        """Start the threads."""
        cluster.attach(self._provider, self._name)
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        """Stop the threads, and close the hub."""
        self._stop.set()
        self._hub.close()
        if self._watches is not None:
            self._watches.stop()
        for thread in self._threads:
            thread.join(_ANSWER + 1)
        # A thread may hang because Docker does not answer, and still need the pool later. It is a
        # daemon thread, so it ends with this process.
        if not self._threads[0].is_alive():
            self._asking.shutdown()

    # --- called by the watches (kube.watch.Sink)

    def listed(self, kind: str, items: Sequence[Object]) -> None:
        """Receive all objects of a kind."""
        self._next(lambda state: state.listed(kind, items), kind)

    def changed(self, kind: str, what: str, item: Object) -> None:
        """Receive an object that has changed."""
        self._next(lambda state: state.changed(kind, what, item), kind)

    def lost(self, kind: str, why: str) -> None:
        """Receive the reason why the API does not answer a watch."""
        self._next(lambda state: state.silent(kind, why), "control")

    # --- polling

    def _ticking(self, every: float, look: Callable[[], None]) -> None:
        # This is a clock that runs until the end, like a sampler's. wait.until does not fit,
        # because no condition is awaited.
        while not self._stop.is_set():
            look()
            self._stop.wait(every)

    def _look(self) -> None:
        began = time.time()
        try:
            found = cluster.attach(self._provider, self._name)
            nodes = tuple(
                NodeState(
                    node.name, node.role, node.address, _state(node), found.spec.zone_of(node.name)
                )
                for node in found.nodes
            )
        except NotFound:
            self._gone()
            return
        except KubedrillError as error:
            self._about(f"{error.what}: {'; '.join(error.evidence)}"[:200])
            return
        self._removed = 0.0
        if self._cluster is not None and found.server != self._cluster.server:
            self._disconnect()  # the API endpoint has moved: a load balancer was added or removed
        self._cluster = found
        self._about()
        self._next(lambda state: state.with_machines(nodes, began), "nodes")
        if self._access is None:
            self._connect(found)
        if self._access is not None:
            self._ask(found, self._access, nodes)

    def _connect(self, found: Cluster) -> None:
        try:
            admin = found.admin_conf()
            self._access = access(admin)
        except KubedrillError:
            return  # the first control plane has no admin.conf yet: the next poll tries again
        self._watches = Watches(admin, self)
        self._watches.start()

    def _gone(self) -> None:
        """Forget everything about a removed cluster,
        so that a new one of the same name starts with a clean page.
        """
        self._removed = self._removed or time.time()
        self._disconnect()
        self._cluster = None
        self._about()
        self._next(lambda _: State(), *SECTIONS)

    def _disconnect(self) -> None:
        if self._watches is not None:
            self._watches.stop()
        self._access = self._watches = None

    def _about(self, problem: str = "") -> None:
        about = {"name": self._name, "problem": problem, "removed": self._removed, "kubernetes": ""}
        if self._cluster is not None:
            about["kubernetes"] = self._cluster.spec.version()
        self._hub.publish("cluster", about)

    def _ask(self, found: Cluster, way: Access, nodes: tuple[NodeState, ...]) -> None:
        planes = [node for node in found.nodes if node.role == "control-plane"]
        urls = ["", *(f"https://{node.address}:6443" for node in planes)]
        said = list(self._asking.map(lambda url: _ready(way, url), urls))
        servers = {node.name: answer for node, answer in zip(planes, said[1:], strict=True)}
        self._next(lambda state: state.asked(said[0], servers, time.time()), "nodes")
        # A connection to a dead node stays silent, and looks like one without changes. So the
        # watches reconnect whenever the state of a node or API server has changed.
        seen = (nodes, [answers for answers, _ in said])
        if self._seen not in (None, seen) and self._watches is not None:
            self._watches.reconnect()
        self._seen = seen

    def _look_at_etcd(self) -> None:
        found = self._cluster
        if found is not None:
            began = time.time()
            members, why = etcd.ask(found.nodes)
            if self._cluster is not None:
                self._next(lambda state: state.with_etcd(members, why, began), "control")

    def _look_at_drill(self) -> None:
        drill = self._follower.look(time.time())
        struck = {node: fault["since"] for fault in drill["broken"] for node in fault["nodes"]}
        self._next(lambda state: state.with_struck(struck), "nodes")
        self._hub.publish("drill", drill)

    def _next(self, step: Callable[[State], State], *sections: str) -> None:
        with self._lock:
            if self._stop.is_set():
                return
            self._state = step(self._state)
            # `control` lists the broken watches, and any message may show that one works again.
            for section in {*sections, "control"}:
                self._hub.publish(section, SECTIONS[section](self._state))


def _state(node: Node) -> str:
    try:
        return node.state()
    except NotFound:
        return "gone"


def _ready(way: Access, url: str) -> tuple[bool, str]:
    """Return whether an API server reports that it is ready, and if not, why."""
    try:
        answer = ask_once(way.endpoint(url), "GET", "/readyz", _ANSWER)
    except Unanswered as error:
        return False, connection_errors.plain(error.what)
    if answer.status == 200:
        return True, ""
    # A failing check has the form "[-]etcd failed: reason withheld".
    failing = re.findall(r"^\[-\](\S+)", answer.body.decode(errors="replace"), re.MULTILINE)
    if not failing:
        return False, f"HTTP status {answer.status}"
    more = f" and {len(failing) - 2} more" if len(failing) > 2 else ""
    return False, f"failing readiness checks: {', '.join(failing[:2])}{more}"

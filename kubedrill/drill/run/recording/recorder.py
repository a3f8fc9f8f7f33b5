"""Record which nodes, etcd members and pods were up or down during a drill."""

from __future__ import annotations

import contextlib
import math
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain

from kubedrill.cluster.kube import namespaces, selectors
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import timelines, windows
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateSpan
from kubedrill.drill.results.run import Window
from kubedrill.drill.run.recording import pod_watch
from kubedrill.drill.run.recording.node_watch import NodeWatch
from kubedrill.drill.run.recording.pod_watch import PodWatch

_States = tuple[StateSpan, ...]


@dataclass(frozen=True)
class ServiceSelector:
    """The pods behind the Service that a probe calls."""

    probe: str
    namespace: str
    labels: Mapping[str, str]

    @property
    def is_users(self) -> bool:
        return self.namespace != namespaces.DRILLS and self.probe != DNS_PROBE

    def selects(self, pod: Object) -> bool:
        metadata = pod["metadata"]
        has_labels = selectors.match_labels(self.labels, metadata.get("labels") or {})
        return metadata["namespace"] == self.namespace and has_labels


class HistoryRecorder:
    """The watches of one run. They begin with `start`, and end with `stop`.

    Attributes:
        services: the Services whose pods are recorded. Set this before `start`.
    """

    def __init__(self, cluster: Cluster, now: Callable[[], float]) -> None:
        self._cluster = cluster
        self._now = now
        self.services: list[ServiceSelector] = []
        self._node_watches: dict[str, NodeWatch] = {}
        self._pod_watches: list[PodWatch] = []
        # By node: its downtimes and those of its etcd, as a witness in the node has seen them.
        self._witnessed: dict[str, tuple[Sequence[Window], Sequence[Window]]] = {}
        self._stop = threading.Event()
        self._stopped_at = math.inf

    def start(self) -> None:
        """Start to poll the nodes, and to watch the pods of `services`."""
        cluster = self._cluster
        # Do not poll the nodes of a shared cluster: the API cannot tell whether a machine is off.
        # Their state stays unknown.
        nodes = () if cluster.is_shared else cluster.nodes
        members = [node.name for node in etcd.etcd_nodes(nodes)]
        for node in nodes:
            self._node_watches[node.name] = NodeWatch(
                node,
                self._now,
                has_etcd=node.name in members,
                node_count=len(nodes),
                slowness=cluster.slowdown,
            )
            self._node_watches[node.name].start()
        self._watch_services()

    def reuse_pod_watch(self, watch: PodWatch) -> None:
        """Reuse the caller's watch of the user's pods. Call this before `start`."""
        self._pod_watches.append(watch)

    def stop(self) -> None:
        """End all watches. A second call is harmless."""
        self._stopped_at = min(self._stopped_at, self._now())
        self._stop.set()
        for watch in self._node_watches.values():
            watch.stop()

    @contextlib.contextmanager
    def polling_often(self, nodes: Collection[str]) -> Iterator[None]:
        """Poll some nodes more often while a block breaks or repairs them."""
        watches = [watch for name, watch in self._node_watches.items() if name in nodes]
        if self._stop.is_set():
            watches = []
        for watch in watches:
            watch.begin_change()
        try:
            yield
        finally:
            for watch in watches:
                watch.end_change()

    def add_witness(self, node: str, down: Sequence[Window], etcd_down: Sequence[Window]) -> None:
        """Use a witness's exact downtimes of a node and its etcd, instead of the polled ones."""
        self._witnessed[node] = (down, etcd_down)

    def shorten_node_name(self, node: str) -> str:
        """Return a node's name without the cluster's prefix, as the history uses it."""
        return node.removeprefix(f"{self._cluster.spec.name}-")

    def read(self) -> ClusterHistory:
        """Return the history so far."""
        until = self._find_end()
        etcd_nodes = [node.name for node in etcd.etcd_nodes(self._cluster.nodes)]
        nodes = {}
        members = {}
        for node in self._cluster.nodes:
            node_states, etcd_states = self._read_states(node.name, until)
            nodes[self.shorten_node_name(node.name)] = node_states
            if node.name in etcd_nodes:
                members[self.shorten_node_name(node.name)] = etcd_states
        unknown_periods = []
        for watch in self._pod_watches:
            unknown_periods += watch.list_unknown(until)
        # Merge the periods in which pods were not watched, and clip them to the run.
        unknown_periods = windows.overlap(windows.unite(unknown_periods), [(0.0, until)])
        return ClusterHistory(nodes, members, self._list_pods(until), tuple(unknown_periods))

    def _find_end(self) -> float:
        """Return the last moment that the history covers."""
        end = min(self._now(), self._stopped_at)
        # A witness has its own clock, which may be a little ahead.
        for node_down, etcd_down in self._witnessed.values():
            for moment in chain(*node_down, *etcd_down):
                if moment < math.inf:
                    end = max(end, moment)
        return end

    def _read_states(self, node: str, until: float) -> tuple[_States, _States]:
        """Return the states of a node, and those of its member of etcd."""
        if node in self._witnessed:
            node_down, etcd_down = self._witnessed[node]
            whole_run = [(0.0, math.inf)]
            node_states = timelines.build_spans_from_windows(
                up=whole_run, down=node_down, until=until
            )
            etcd_states = timelines.build_spans_from_windows(
                up=whole_run, down=etcd_down, until=until
            )
            return node_states, etcd_states
        watch = self._node_watches.get(node)
        if watch:
            return watch.read_node(until), watch.read_etcd(until)
        unknown_states = timelines.build_spans_from_windows(up=(), down=(), until=until)
        return unknown_states, unknown_states

    def _watch_services(self) -> None:
        services = self.services
        # A reused watch covers the user's pods, so only the others need a new one.
        has_reused_watch = bool(self._pod_watches)
        if has_reused_watch:
            services = [service for service in services if not service.is_users]
        if not services:
            return
        # Use a separate client, so that no request of the drill waits for a watch's connection.
        api = Kube(self._cluster.admin_conf(), timeout=self._cluster.limit(2))
        queries = set()
        for service in services:
            labels = ",".join(f"{key}={value}" for key, value in service.labels.items())
            queries.add((f"/api/v1/namespaces/{service.namespace}/pods", labels))
        for path, labels in queries:
            watch = PodWatch()
            read_changes = partial(
                api.changes, path, "", seconds=pod_watch.REQUEST_SECONDS, labels=labels
            )
            watch.follow(read_changes, self._now, self._stop)
            self._pod_watches.append(watch)

    def _list_pods(self, until: float) -> tuple[ObservedPod, ...]:
        """Return the recorded pods that are behind the Service of at least one probe."""
        pods = {}
        seen_pods = []
        for watch in self._pod_watches:
            seen_pods += watch.list_seen()
        for seen_pod in seen_pods:
            probes = tuple(
                service.probe for service in self.services if service.selects(seen_pod.pod)
            )
            if probes:
                pods[seen_pod.pod["metadata"]["uid"]] = ObservedPod(
                    name=namespaced_name(seen_pod.pod),
                    node=self.shorten_node_name(seen_pod.pod["spec"].get("nodeName", "")),
                    probes=probes,
                    ready=seen_pod.list_ready_times(until),
                    stopping=seen_pod.find_stopping_time(until),
                )
        return tuple(pods.values())

"""Record what was up or down during a drill, and what changed in the API."""

import contextlib
import math
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

from kubedrill.cluster.kube import namespaces, selectors
from kubedrill.cluster.kube.client import Kube
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import windows
from kubedrill.drill.results.observed import ClusterHistory, ObservedPod, StateChange, StateSpan
from kubedrill.drill.results.run import ClusterEvent, Window
from kubedrill.drill.run.recording import comparisons, timelines
from kubedrill.drill.run.recording.node_watch import NodeWatch
from kubedrill.drill.run.recording.object_watch import REQUEST_SECONDS, ObjectWatch
from kubedrill.drill.run.recording.pod_watch import PodWatch, SeenPod
from kubedrill.drill.run.recording.watches import EndpointWatch, EventWatch, LeaseWatch

_States = tuple[StateSpan, ...]
_API_GROUPS = {
    "nodes": "/api/v1",
    "pods": "/api/v1",
    "events": "/api/v1",
    "endpointslices": "/apis/discovery.k8s.io/v1",
    "leases": "/apis/coordination.k8s.io/v1",
    "poddisruptionbudgets": "/apis/policy/v1",
}


@dataclass(frozen=True)
class ServiceSelector:
    """The pods behind the Service that a probe calls."""

    probe: str
    namespace: str
    labels: Mapping[str, str]
    name: str = ""

    def selects(self, pod: Object) -> bool:
        metadata = pod["metadata"]
        has_labels = selectors.match_labels(self.labels, metadata.get("labels") or {})
        return metadata["namespace"] == self.namespace and has_labels


class HistoryRecorder:
    """The watches of one run.

    The API is watched from `watching_api` on. Nodes are polled, and the judge's pods are recorded,
    only while the probes sample: from `start` to `stop`.

    Attributes:
        services: the Services that the probes call. Set this before `start`.
        watches: by resource, such as 'pods', the watches of the API.
    """

    def __init__(self, cluster: Cluster, now: Callable[[], float]) -> None:
        self._cluster = cluster
        self._now = now
        self.services: list[ServiceSelector] = []
        self._node_watches: dict[str, NodeWatch] = {}
        self.watches: dict[str, list[ObjectWatch]] = {}
        self._api: Kube | None = None
        self._to_run_time: Callable[[float], float] = float
        self._close = threading.Event()
        # By node: its downtimes and those of its etcd, as a witness in the node has seen them.
        self._witnessed: dict[str, tuple[Sequence[Window], Sequence[Window]]] = {}
        self._stop = threading.Event()
        self._started_at = 0.0
        self._stopped_at = math.inf

    @contextlib.contextmanager
    def watching_api(self, to_run_time: Callable[[float], float]) -> Iterator[None]:
        """Record changes during a block. On a shared cluster, only those of our own namespace.

        Args:
            to_run_time: converts a Unix timestamp to seconds of the run.
        """
        # Use a separate client, so that no request of the drill waits for a watch's connection.
        self._api = self._cluster.open_api(timeout=2)
        self._to_run_time = to_run_time
        namespace = namespaces.PROBES if self._cluster.is_shared else ""
        self._watch("pods", PodWatch(), namespace)
        self._watch("endpointslices", EndpointWatch(), namespace)
        self._watch("events", EventWatch(to_run_time), namespace)
        if not self._cluster.is_shared:
            self._watch("nodes", ObjectWatch(comparisons.compare_nodes))
            self._watch("leases", LeaseWatch())
            self._watch("poddisruptionbudgets", ObjectWatch(comparisons.compare_budgets))
        try:
            yield
        finally:
            self._close.set()

    def start(self) -> None:
        """Start to poll the nodes. On a shared cluster, watch `services` instead."""
        cluster = self._cluster
        self._started_at = self._now()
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
        if cluster.is_shared:
            self._watch_services()

    def stop(self) -> None:
        """End the polls. A second call is harmless."""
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
        unknown_periods = [(0.0, self._started_at)]
        for watch in self.watches.get("pods", ()):
            unknown_periods += watch.list_unknown(until)
        # Merge the periods in which pods were not watched, and clip them to the run.
        unknown_periods = windows.overlap(windows.unite(unknown_periods), [(0.0, until)])
        return ClusterHistory(nodes, members, self._list_pods(until), tuple(unknown_periods))

    def read_with_changes(self) -> ClusterHistory:
        """Return the whole record, for the report."""
        now = self._now()
        changes: list[StateChange] = []
        gaps = {}
        for resource, watches in self.watches.items():
            changes += chain.from_iterable(watch.list_changes(now) for watch in watches)
            periods = chain.from_iterable(watch.list_gaps(now) for watch in watches)
            gaps[resource] = tuple(windows.unite(periods))
        shorten = self.shorten_node_name
        changes = [
            replace(change, name=shorten(change.name), node=shorten(change.node))
            if change.name == change.node
            else replace(change, node=shorten(change.node))
            for change in changes
        ]
        ordered = sorted(changes, key=lambda change: change.time)
        return replace(self.read(), changes=tuple(ordered), gaps=gaps)

    def list_events(self) -> tuple[ClusterEvent, ...]:
        """Return the Events so far, in order. Of other people's, only those of the watched pods."""
        watches = self.watches.get("events", ())
        events = [
            event for watch in watches if isinstance(watch, EventWatch) for event in watch.events
        ]
        if self._cluster.is_shared:
            pods = {namespaced_name(seen_pod.pod) for seen_pod in self._list_seen_pods()}
            events = [
                event
                for event in events
                if event.namespace == namespaces.PROBES
                or f"{event.namespace}/{event.subject.removeprefix('Pod ')}" in pods
            ]
        return tuple(sorted(events, key=lambda event: event.time))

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
        services = {(service.namespace, service.name): service for service in self.services}
        for (namespace, name), service in services.items():
            labels = ",".join(f"{key}={value}" for key, value in service.labels.items())
            self._watch("pods", PodWatch(), namespace, labels)
            service_label = f"kubernetes.io/service-name={name}"
            self._watch("endpointslices", EndpointWatch(), namespace, service_label)
        for namespace in {service.namespace for service in self.services} - {namespaces.PROBES}:
            self._watch("events", EventWatch(self._to_run_time), namespace)

    def _watch(
        self, resource: str, watch: ObjectWatch, namespace: str = "", labels: str = ""
    ) -> None:
        assert self._api, "enter `watching_api` first"
        scope = f"/namespaces/{namespace}" if namespace else ""
        path = f"{_API_GROUPS[resource]}{scope}/{resource}"
        read_changes = partial(self._api.changes, path, "", seconds=REQUEST_SECONDS, labels=labels)
        read_version = partial(self._api.read_version, path)
        watch.follow(read_changes, read_version, self._now, self._close)
        self.watches.setdefault(resource, []).append(watch)

    def _list_seen_pods(self) -> list[SeenPod]:
        watches = [watch for watch in self.watches.get("pods", ()) if isinstance(watch, PodWatch)]
        return [seen_pod for watch in watches for seen_pod in watch.list_seen()]

    def _list_pods(self, until: float) -> tuple[ObservedPod, ...]:
        """Return the pods that were behind the Service of a probe while it sampled."""
        pods = {}
        for seen_pod in self._list_seen_pods():
            probes = tuple(
                service.probe for service in self.services if service.selects(seen_pod.pod)
            )
            if not probes or seen_pod.gone < self._started_at:
                continue
            is_stopping = seen_pod.deleted is not None and seen_pod.deleted <= until
            pods[seen_pod.pod["metadata"]["uid"]] = ObservedPod(
                name=namespaced_name(seen_pod.pod),
                node=self.shorten_node_name(seen_pod.pod["spec"].get("nodeName", "")),
                probes=probes,
                ready=tuple(windows.overlap(seen_pod.ready, [(self._started_at, until)])),
                stopping=seen_pod.find_stopping_time(until) if is_stopping else None,
            )
        return tuple(pods.values())

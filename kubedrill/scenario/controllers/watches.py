"""Compare the watches that were open before a fault with those that are opened after it. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.kube.client import PodSnapshot
from kubedrill.results.controllers import ControllerRow, DeafPod
from kubedrill.scenario.controllers.audit_log import KUBELET, ApiRequest

# Seconds that a watch must stay open to count. The API server grants a watch from a revision that
# is too old or too new, and ends it with an error within 3 s.
LASTING = 4.0


@dataclass(frozen=True)
class Interruption:
    """What a fault did to watches. Times are seconds of the run.

    Args:
        since: no watch from before this moment works any more.
        zero: from this moment, controllers could watch again.
        restored: the revision of the snapshot that etcd went back to, if it did.
        frozen: if only some clients lost their watches, these. Any pod of their workloads may
            take over.
    """

    since: float
    zero: float
    restored: int | None = None
    frozen: tuple[str, ...] = ()


def name_workloads(pods: Iterable[PodSnapshot]) -> dict[str, str]:
    """Return NAMESPACE/NAME of the workload of each pod that has not ended."""
    workloads = {}
    for pod in pods:
        kind, _, name = pod.owner.partition("/")
        if kind == "ReplicaSet":
            name = name.removesuffix(f"-{pod.labels.get('pod-template-hash')}")
        elif kind == "Node":
            name = pod.name.removesuffix(f"-{name}")
        if pod.phase not in ("Succeeded", "Failed") and not pod.deleting:
            workloads[f"{pod.namespace}/{pod.name}"] = f"{pod.namespace}/{name or pod.name}"
    return workloads


def list_open(requests: Iterable[ApiRequest]) -> list[ApiRequest]:
    """Return the open watches, without those that a kubelet has for the volumes of its pods."""
    watches = []
    for request in requests:
        is_for_pod = request.client.startswith(KUBELET) and request.namespace
        if request.verb == "watch" and request.end is None and not is_for_pod:
            watches.append(request)
    return watches


class WatchComparison:
    """The watches of all controllers before a fault.

    Args:
        workloads: of `name_workloads`.
        kinds: the plural of the kind of each resource.
    """

    def __init__(
        self, before: Sequence[ApiRequest], workloads: Mapping[str, str], kinds: Mapping[str, str]
    ) -> None:
        self._workloads = dict(workloads)
        self._kinds = kinds
        self._before = [watch for watch in before if self._find_workload(watch.client)]
        self._had = {(watch.client, _target(watch)) for watch in self._before}

    def list_rows(
        self,
        requests: Sequence[ApiRequest],
        workloads: Mapping[str, str],
        fault: Interruption,
        *,
        now: float,
        limit: float,
    ) -> list[ControllerRow]:
        """Return a row for each workload that watched something and still has a pod."""
        self._workloads |= workloads
        living = {KUBELET, *workloads.values()}
        by_workload: dict[str, list[ApiRequest]] = {}
        for watch in self._before:
            name = self._find_workload(watch.client)
            if name in living and (not fault.frozen or watch.client in fault.frozen):
                by_workload.setdefault(name, []).append(watch)
        rows = []
        for name, watches in sorted(by_workload.items()):
            own = [item for item in requests if self._find_workload(item.client) == name]
            lasting = [item for item in own if _is_lasting_watch(item, now)]
            delays = []
            deaf: dict[str, list[tuple[ApiRequest, bool]]] = {}
            for watch in watches:
                is_gone = name != KUBELET and watch.client not in workloads
                later = [item for item in lasting if self._replaces(item, watch, fault, is_gone)]
                fresh = [item for item in later if _is_fresh(item, own, fault)]
                if fresh:
                    delays.append(max(0.0, fresh[0].start - fault.zero))
                else:
                    deaf.setdefault(watch.client, []).append((watch, bool(later)))
            pods = tuple(self._describe_deaf(lost) for lost in deaf.values())
            after = None if deaf else round(max(delays), 1)
            rows.append(ControllerRow(name, self._list_kinds(watches), after, limit, deaf=pods))
        return rows

    def _find_workload(self, client: str) -> str:
        return KUBELET if client.startswith(f"{KUBELET} ") else self._workloads.get(client, "")

    def _replaces(
        self, new: ApiRequest, old: ApiRequest, fault: Interruption, is_gone: bool
    ) -> bool:
        """Another pod counts if it has become the leader, but not if it has always watched."""
        if _target(new) != _target(old):
            return False
        if fault.frozen and new.client not in fault.frozen:
            return new.end is None or new.start >= fault.since
        has_taken_over = is_gone or (new.client, _target(new)) not in self._had
        return new.start >= fault.since and (new.client == old.client or has_taken_over)

    def _describe_deaf(self, lost: Sequence[tuple[ApiRequest, bool]]) -> DeafPod:
        first = lost[0][0]
        kinds = self._list_kinds([watch for watch, _ in lost])
        return DeafPod(first.client, kinds, first.agent, all(is_stale for _, is_stale in lost))

    def _list_kinds(self, watches: Sequence[ApiRequest]) -> tuple[str, ...]:
        # Operators watch CRDs and Namespaces only to find their real subjects, which come first.
        def rank(kind: str) -> tuple[bool, str]:
            return kind in ("CustomResourceDefinitions", "Namespaces"), kind

        kinds = {self._kinds.get(watch.resource, watch.resource) for watch in watches}
        return tuple(sorted(kinds, key=rank))


def _target(request: ApiRequest) -> tuple[str, str, str]:
    return request.resource, request.namespace, request.name


def _is_lasting_watch(request: ApiRequest, now: float) -> bool:
    end = now if request.end is None else request.end
    return request.verb == "watch" and end - request.start >= LASTING


def _is_fresh(watch: ApiRequest, requests: Sequence[ApiRequest], fault: Interruption) -> bool:
    """After a restore, a watch is worth nothing if it goes on from a cache of the lost history."""
    if fault.restored is None or watch.revision <= fault.restored:
        return True
    for request in requests:
        is_same = (request.client, _target(request)) == (watch.client, _target(watch))
        has_all_objects = request.verb == "list" or not request.revision
        if is_same and has_all_objects and fault.since <= request.start <= watch.start:
            return True
    return False


def read_kinds(api_resources: str) -> dict[str, str]:
    """Return the plural of each kind by its resource, from `kubectl api-resources --no-headers`."""
    kinds = {}
    for line in api_resources.splitlines():
        plural, *_, version, _, kind = line.split()
        resource = ".".join(filter(None, [plural, version.rpartition("/")[0]]))
        stem = kind[:-1]  # 'NetworkPolic' and 'ies'
        kinds[resource] = stem + plural[len(stem) :] if plural.startswith(stem.lower()) else plural
    return kinds

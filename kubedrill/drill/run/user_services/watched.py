"""Track the pods behind the user's Services during a drill."""

import contextlib
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.client import ApiUnavailable, Kube
from kubedrill.cluster.kube.diagnosis import unreachable
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import is_deleting
from kubedrill.drill.faults.model import Target
from kubedrill.drill.probes import manifest, own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.run.recording.recorder import ServiceSelector
from kubedrill.drill.run.user_services.diagnosis import list_selected_pods
from kubedrill.system.wait import CheckResult


@dataclass
class _ServicePods:
    """One Service, and the state of its pods.

    Args:
        service: the Service as the user has named it on the command line.
        service_object: the Service in the API; None if the user may not read it.
        initial_pods: the ready pods before the first fault; None if they are unknown.
        were_pods_rechecked: whether the last check for hits could read the present pods.
    """

    service: UserService
    service_object: Object | None
    initial_pods: list[Object] | None = None
    is_hit: bool = False
    were_pods_rechecked: bool = False

    @property
    def name(self) -> str:
        """The Service's NAMESPACE/NAME."""
        return "/".join(own_service.read_namespace_and_name(self.service))

    @property
    def initial_nodes(self) -> set[str]:
        return {pod["spec"]["nodeName"] for pod in self.initial_pods or ()}

    @property
    def selector(self) -> dict[str, str] | None:
        """The labels of the Service's pods; None if it has no selector, or is unknown."""
        if not self.service_object:
            return None
        return self.service_object["spec"].get("selector") or None

    def count_pods_outside(self, node: str) -> int:
        """Return how many of the pods would survive the loss of a node."""
        return sum(pod["spec"]["nodeName"] != node for pod in self.initial_pods or ())

    def read_ready_pods(self, api: Kube) -> list[Object] | None:
        """Return the ready pods; None if they cannot be known now."""
        if self.service_object and self.selector:
            with contextlib.suppress(ApiUnavailable):
                return unreachable.select_serving_pods(list_selected_pods(api, self.service_object))
        return None


class WatchedServices:
    """The user's Services that a run measures, by the name of their probe.

    Attributes:
        was_asked_for_target: whether the drill has called `choose_target_node`.
        hit_nodes: the nodes that were stopped, rebooted or cut off.
        has_drained: whether the drill has drained a node.
        placement: for each Service, its number of ready pods on each node before the first fault. A
            Service is missing if its pods are unknown.
    """

    def __init__(self) -> None:
        self._services: dict[str, _ServicePods] = {}
        self._objects: dict[str, Object | None] = {}
        self.hit_nodes: set[str] = set()
        self.has_drained = False
        self.was_asked_for_target = False
        self.placement: dict[str, dict[str, int]] = {}

    def add(self, service: UserService, service_object: Object | None) -> None:
        """Add a Service. `service_object` is None if the user may not read it from the API."""
        self._objects[service.probe_name] = service_object
        namespace, _ = own_service.read_namespace_and_name(service)
        # The probe of a route calls kubedrill's ingress controller, which is not under test.
        if namespace != manifest.NAMESPACE:
            self._services[service.probe_name] = _ServicePods(service, service_object)

    def get_service_object(self, probe: str) -> Object | None:
        """Return the Service object of a probe; None if the user may not read it."""
        return self._objects[probe]

    def record_ready_pods(self, api: Kube) -> None:
        """Record the ready pods of each Service. Call this before any fault."""
        for service in self._services.values():
            service.initial_pods = service.read_ready_pods(api)
            if service.initial_pods is not None:
                nodes = Counter(pod["spec"]["nodeName"] for pod in service.initial_pods)
                self.placement.setdefault(service.name, dict(nodes))

    def choose_target_node(self, api: Kube, nodes: Sequence[str]) -> Target | None:
        """Choose the node for a fault: the one that runs pods of the most Services.

        In a tie, choose the node whose loss leaves a Service with the fewest pods. Return None if
        no node has such a pod.
        """
        self.was_asked_for_target = True
        self.record_ready_pods(api)

        candidates = [node for node in nodes if self.had_pod_on(node)]
        if not candidates:
            return None
        target = min(candidates, key=self._rank_as_target)
        names = dict.fromkeys(service.name for service in self._list_services_on(target))
        return Target(target, f"runs a pod of {', '.join(names)}")

    def _rank_as_target(self, node: str) -> tuple[int, int]:
        """Return a sort key that is lowest for the node whose loss does the most harm."""
        services = self._list_services_on(node)
        fewest_survivors = min(service.count_pods_outside(node) for service in services)
        return -len(services), fewest_survivors

    def _list_services_on(self, node: str) -> list[_ServicePods]:
        return [service for service in self._services.values() if node in service.initial_nodes]

    def had_pod_on(self, node: str) -> bool:
        """Return whether a node had a pod of one of the Services before the first fault."""
        return bool(self._list_services_on(node))

    def mark_nodes_hit(self, nodes: Collection[str]) -> None:
        """Mark the Services that had a pod on one of these nodes as hit."""
        self.hit_nodes.update(nodes)
        for service in self._services.values():
            if not service.initial_nodes.isdisjoint(nodes):
                service.is_hit = True

    def mark_service_hit(self, service: str) -> None:
        """Mark the Service NAMESPACE/NAME as hit, by a fault that slows or blocks it as a whole."""
        for service_pods in self._services.values():
            if service_pods.name == service:
                service_pods.is_hit = True

    def detect_hits(self, api: Kube) -> None:
        """Mark a Service as hit if one of its pods is gone, has restarted, or was ever unready."""
        for service in self._services.values():
            if not service.initial_pods or service.is_hit:
                continue
            present_pods = service.read_ready_pods(api)
            service.were_pods_rechecked = present_pods is not None
            if present_pods is not None:
                present_fingerprints = {_fingerprint(pod) for pod in present_pods}
                service.is_hit = any(
                    _fingerprint(pod) not in present_fingerprints for pod in service.initial_pods
                )

    def check_pods_returned(self, api: Kube) -> CheckResult:
        """Return whether all Services have their ready pods back, and which ones do not."""
        incomplete_services = []
        for service in self._services.values():
            if not service.initial_pods:
                continue
            ready_pods = service.read_ready_pods(api) or []
            if len(ready_pods) < len(service.initial_pods):
                incomplete_services.append(service.name)
        return not incomplete_services, ", ".join(dict.fromkeys(incomplete_services))

    def list_selectors(self) -> list[ServiceSelector]:
        """Return the selector of each probe's Service, if it is known and has one."""
        selectors = []
        for probe, service in self._services.items():
            if service.service_object and service.selector:
                namespace, _, name = service.name.partition("/")
                selectors.append(ServiceSelector(probe, namespace, service.selector, name))
        return selectors

    def locate_pods(self, api: Kube) -> dict[str, list[str]]:
        """Return the node of each ready pod, by Service."""
        nodes = {}
        for service in self._services.values():
            ready_pods = service.read_ready_pods(api) or []
            nodes[service.name] = [pod["spec"]["nodeName"] for pod in ready_pods]
        return nodes

    def list_pods_on(self, api: Kube, nodes: Collection[str]) -> list[tuple[str, Object]]:
        """Return the live pods on some nodes with their Services' names, but for DaemonSets."""
        found = {}
        for service in self._services.values():
            if not service.service_object or not service.selector:
                continue
            with contextlib.suppress(ApiUnavailable):
                for pod in list_selected_pods(api, service.service_object):
                    if pod["spec"].get("nodeName") in nodes and should_have_left(pod):
                        found[pod["metadata"]["uid"]] = (service.name, pod)
        return list(found.values())

    def was_hit(self, probe: str) -> bool:
        """Return whether a fault is known to have hit a pod of a probe's Service."""
        return probe in self._services and self._services[probe].is_hit

    def explain_unknown_hits(self) -> dict[str, str]:
        """Return by Service why nobody knows whether a fault has hit its pods."""
        reasons = {}
        for service in self._services.values():
            seems_spared = bool(service.initial_pods) and not service.is_hit
            is_unconfirmed = seems_spared and not service.were_pods_rechecked
            if service.initial_pods is None or is_unconfirmed:
                lacks_selector = service.service_object and not service.selector
                reasons[service.name] = (
                    "it has no selector" if lacks_selector else "cannot list pods"
                )
        return reasons


def should_have_left(pod: Object) -> bool:
    owners = {owner["kind"] for owner in pod["metadata"].get("ownerReferences", ())}
    has_ended = pod.get("status", {}).get("phase") in ("Succeeded", "Failed")
    return not (is_deleting(pod) or has_ended or owners & {"DaemonSet", "Node"})


def _fingerprint(pod: Object) -> tuple[str, int, str]:
    """Return values that change if a pod is replaced, restarts, or is not ready for a while."""
    return (
        pod["metadata"]["uid"],
        objects.count_restarts(pod),
        objects.find_ready_condition(pod).get("lastTransitionTime", ""),
    )

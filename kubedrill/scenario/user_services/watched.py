"""The pods behind the user's Services during a run: where they are,
and whether a fault has hit them.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from kubedrill.faults.model import Target
from kubedrill.kube import objects
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.diagnosis import unreachable
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.scenario.recording.recorder import ServiceSelector
from kubedrill.scenario.user_services.diagnosis import pods_of
from kubedrill.system.wait import CheckResult


@dataclass
class _ServicePods:
    """What is known of a Service's pods.

    Args:
        found: the Service object; None if the user may not read it.
        pods: the ready pods before the first fault; None if they are unknown.
        compared: whether the newest attempt to compare these pods with the present ones has worked.
    """

    service: OwnService
    found: Object | None
    pods: list[Object] | None = None
    hit: bool = False
    compared: bool = False

    @property
    def name(self) -> str:
        return "/".join(own_service.place(self.service))

    @property
    def nodes(self) -> set[str]:
        return {pod["spec"]["nodeName"] for pod in self.pods or ()}

    def read(self, api: Kube) -> list[Object] | None:
        """Return the ready pods; None if they cannot be known now."""
        if self.found and self.found["spec"].get("selector"):
            with contextlib.suppress(ApiUnavailable):
                return unreachable.serving(pods_of(api, self.found))
        return None


class Watched:
    """The user's Services that pods sample.

    Attributes:
        aimed: whether the drill has tried to choose the node of its fault by their pods.
        has_drained: whether the drill has drained a node.
        placement: as in `Run.placement`. A Service is missing if its pods are unknown.
    """

    def __init__(self) -> None:
        self._seen: dict[str, _ServicePods] = {}
        self.has_drained = False
        self.aimed = False
        self.placement: dict[str, dict[str, int]] = {}

    def add(self, service: OwnService, found: Object | None) -> None:
        """Add a Service with its object; None if the user may not read it."""
        self._seen[service.probe_name] = _ServicePods(service, found)

    def found(self, probe: str) -> Object | None:
        """Return the Service object of a probe; None if the user may not read it."""
        return self._seen[probe].found

    def begin(self, api: Kube) -> None:
        """Note the ready pods before anything is broken."""
        for seen in self._seen.values():
            seen.pods = seen.read(api)
            if seen.pods is not None:
                nodes = Counter(pod["spec"]["nodeName"] for pod in seen.pods)
                self.placement.setdefault(seen.name, dict(nodes))

    def aim(self, api: Kube, nodes: Sequence[str]) -> Target | None:
        """Return the node that runs pods of the most Services; of several,
        the one that leaves the fewest pods.
        """
        self.aimed = True
        self.begin(api)

        def there(node: str) -> list[_ServicePods]:
            return [seen for seen in self._seen.values() if node in seen.nodes]

        def left(node: str) -> int:
            return min(
                sum(pod["spec"]["nodeName"] != node for pod in service.pods or ())
                for service in there(node)
            )

        node = min(
            filter(there, nodes), key=lambda node: (-len(there(node)), left(node)), default=None
        )
        if node is None:
            return None
        return Target(
            node,
            f"runs a pod of {', '.join(dict.fromkeys(service.name for service in there(node)))}",
            "",
        )

    def on(self, node: str) -> bool:
        """Return whether a node had a pod of one of the Services before the first fault."""
        return any(node in seen.nodes for seen in self._seen.values())

    def struck(self, nodes: Collection[str]) -> None:
        """Record a fault that concerns all pods of some nodes."""
        for seen in self._seen.values():
            seen.hit = seen.hit or not seen.nodes.isdisjoint(nodes)

    def slowed(self, service: str) -> None:
        """Record a fault that concerns the Service NAMESPACE/NAME as a whole."""
        for seen in self._seen.values():
            seen.hit = seen.hit or seen.name == service

    def look(self, api: Kube) -> None:
        """Record which Services have a pod that is gone, has restarted,
        or was not ready for a while.
        """
        for seen in self._seen.values():
            if seen.pods and not seen.hit:
                now = seen.read(api)
                seen.compared = now is not None
                seen.hit = now is not None and not set(map(_state, seen.pods)) <= set(
                    map(_state, now)
                )

    def back(self, api: Kube) -> CheckResult:
        """Return whether each Service has as many ready pods as before the first fault."""
        few = [
            seen.name
            for seen in self._seen.values()
            if seen.pods and len(seen.read(api) or ()) < len(seen.pods)
        ]
        return not few, ", ".join(dict.fromkeys(few))

    def list_selectors(self) -> list[ServiceSelector]:
        """Return the pods behind each probe,
        as far as the Services are known and have selectors.
        """
        found = []
        for probe, seen in self._seen.items():
            if seen.found and (labels := seen.found["spec"].get("selector")):
                found.append(ServiceSelector(probe, seen.found["metadata"]["namespace"], labels))
        return found

    def locate_pods(self, api: Kube) -> dict[str, list[str]]:
        """Return the node of each ready pod, by Service."""
        nodes = {}
        for seen in self._seen.values():
            nodes[seen.name] = [pod["spec"]["nodeName"] for pod in seen.read(api) or ()]
        return nodes

    def was_hit(self, probe: str) -> bool:
        """Return whether a fault is known to have hit a pod of a probe's Service."""
        return probe in self._seen and self._seen[probe].hit

    def missed(self, probe: str) -> bool:
        """Return whether the drill aimed at the pods of a probe's Service,
        and has hit no pod of any Service.
        """
        known = probe in self._seen and self._seen[probe].compared
        return self.aimed and known and not any(seen.hit for seen in self._seen.values())

    def spared(self, *, only_unknown: bool = False, disturbed: Collection[str] = ()) -> list[str]:
        """Return a sentence for each Service whose pods no fault is known to have hit.

        Args:
            disturbed: the probes of Services of which a pod was seen to stop, also before any
                fault.
        """
        told = []
        for seen in (seen for probe, seen in self._seen.items() if probe not in disturbed):
            if seen.pods is None or (seen.pods and not seen.hit and not seen.compared):
                lacks_selector = seen.found and not seen.found["spec"].get("selector")
                why = "it has no selector" if lacks_selector else "cannot list pods"
                told.append(f"it is unknown whether a pod of {seen.name} was hit ({why})")
            elif seen.pods and not seen.hit and not only_unknown:
                told.append(f"no pod of {seen.name} was hit (none was stopped, evicted or cut off)")
        return list(dict.fromkeys(told))


def _state(pod: Object) -> tuple[str, int, str]:
    return (
        pod["metadata"]["uid"],
        objects.restarts(pod),
        objects.ready(pod).get("lastTransitionTime", ""),
    )

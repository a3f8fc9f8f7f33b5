"""Find the port, and the container, through which clients use a workload. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.kube.objects import Object

_METRICS = re.compile(r"metric|prometheus|telemetry|monitoring")
_DEBUG = re.compile(r"debug|jdwp|jmx|pprof|admin")
_WEB = re.compile(r"http|web|api|server")


@dataclass(frozen=True)
class Port:
    """A TCP port of a Service, and where it leads in a pod.

    Args:
        port: an entry of the Service's `ports`.
        pod: the spec of the pods behind the Service.
    """

    service: Object
    port: Object
    pod: Object

    @property
    def target(self) -> int | str:
        """The pod's port as the Service names it: a number, or the name of a container's port."""
        target: int | str = self.port.get("targetPort", self.port["port"])
        return target

    @property
    def container(self) -> Object:
        """The container or native sidecar that declares the port; empty if none does."""
        return next((one for one in (*self.pod["containers"], *sidecars(self.pod)) if self._in(one)), {})

    @property
    def names(self) -> list[int | str]:
        """All ways to name the pod's port: by number, and by the name in the container."""
        declared = self._in(self.container)
        return [self.target, *(declared[key] for key in ("containerPort", "name") if key in declared)]

    @property
    def server(self) -> Object:
        """The regular container that has to respond, perhaps behind a native sidecar; empty if that is unknown."""
        regular: Sequence[Object] = self.pod["containers"]
        if self.container in regular:
            return self.container
        return regular[0] if len(regular) == 1 else {}

    @property
    def for_metrics(self) -> bool:
        """Whether only a monitoring system uses the port."""
        return bool(_METRICS.search(self._words)) or self.service["metadata"]["name"].endswith("-metrics")

    def probes(self, *kinds: str) -> list[Object]:
        """Return the probes of these kinds, of any container, that connect to the port."""
        found = [one[kind] for one in (*self.pod["containers"], *sidecars(self.pod)) for kind in kinds if kind in one]
        ways = ("httpGet", "tcpSocket", "grpc")
        return [probe for probe in found if any(probe.get(way, {}).get("port") in self.names for way in ways)]

    @property
    def probed(self) -> bool:
        """Whether any probe connects to the port."""
        return bool(self.probes("readinessProbe", "livenessProbe", "startupProbe"))

    @property
    def rank(self) -> tuple[bool, ...]:
        """A key that sorts the port which clients most likely use first."""
        return (
            self.for_metrics,
            bool(_DEBUG.search(self._words)),
            not self.container,
            not self.probed,
            not any(_WEB.fullmatch(word) for word in re.split(r"[- ]", self._words)),
        )

    @property
    def _words(self) -> str:
        return " ".join(str(name) for name in (self.port.get("name", ""), *self.names))

    def _in(self, container: Object) -> Object:
        return next((one for one in tcp(container) if self.target in (one["containerPort"], one.get("name"))), {})


def ranked(services: Sequence[Object], pod: Object) -> list[Port]:
    """Return the TCP ports of Services, the one that clients most likely use first."""
    found = [Port(service, port, pod) for service in services for port in tcp(service["spec"])]
    return sorted(found, key=lambda one: (one.rank, one.service["spec"].get("clusterIP") == "None"))


def why_not_probed(ports: Sequence[Port]) -> str:
    """Return why a probe of the first port might never succeed; '' if the server surely listens there."""
    best = ports[0]
    if not best.server:
        return f"no container declares port {best.target}, so it is unknown which one serves"
    if best.container and best.container != best.server:
        return f"port {best.target} belongs to the sidecar {best.container['name']}, not to the application"
    if not best.container and (tcp(best.server) or isinstance(best.target, str)):
        return f"the container {best.server['name']} does not declare port {best.target}"
    if _DEBUG.search(str(best.port.get("name", ""))):
        return f"port {best.target} may be switched off"
    # A declared port may be switched off, too. One that the kubelet checks already is open.
    if not best.probed and any(one.rank == best.rank and one.target not in best.names for one in ports):
        return "its Services have several ports, and nothing shows which one is surely open"
    return ""


def tcp(holder: Object) -> list[Object]:
    """Return the TCP ports of a container, or of a Service's spec."""
    return [one for one in holder.get("ports") or () if one.get("protocol", "TCP") == "TCP"]


def sidecars(pod: Object) -> list[Object]:
    """Return the native sidecars in the spec of a pod: init containers that keep running."""
    return [one for one in pod.get("initContainers") or () if one.get("restartPolicy") == "Always"]

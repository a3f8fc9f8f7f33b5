"""Plan how a rehearsal measures the application's Ingresses and HTTPRoutes.

A rehearsal (the `rehearse` command) installs the user's application in a test cluster, disrupts it
with events such as a rollout, a drain or a node failure, and measures the downtime. A "door"
(`PlannedRoute`) is one rule of an Ingress or HTTPRoute, with the ingress controller that serves it.
That is the application's own controller if the manifests have one, or else a Traefik that kubedrill
starts.

Each door becomes a row of the result table. Its probe (an `OwnService`) describes the request that
is sent again and again. An inventory is the application's Kubernetes objects, with each workload
linked to its pods, Services and PodDisruptionBudgets. This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.application import ports, routes, settings, shapes
from kubedrill.application.metadata import named
from kubedrill.application.objects import Located
from kubedrill.application.requests import GOOD
from kubedrill.application.routes import RouteRule
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.kube import namespaces
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.evidence import RowKind, TableRow
from kubedrill.rehearsal.plan.rows import Rows
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.report.formatting import count

MAX_ROUTES = 20
# The name of kubedrill's own Traefik pod, of its Service and of its ingress class.
TRAEFIK = "front-door"
_TRAEFIK_SERVICE = f"{namespaces.PROBES}/{TRAEFIK}"
_HTTP = 80
_HTTPS = 443


@dataclass(frozen=True)
class PlannedRoute:
    """A rule of a route, with the Service of the controller that users call.

    Args:
        backend_port: the port of the rule's Service.
        controller: NAMESPACE/NAME of the ingress controller's Service.
        port: the port of the controller.
        has_tls_port: whether the controller has port 443, too.
    """

    rule: RouteRule
    backend_port: int
    controller: str = _TRAEFIK_SERVICE
    port: int = _HTTP
    has_tls_port: bool = False

    def over_tls(self) -> PlannedRoute:
        """Return the same door at port 443, if its controller has one."""
        return replace(self, port=_HTTPS) if self.has_tls_port else self

    @property
    def name(self) -> str:
        """The name of its row, such as shop.example/cart."""
        return f"{self.rule.host or '*'}{self.rule.path}"

    @property
    def backend(self) -> str:
        """NAMESPACE/NAME of the rule's Service."""
        return f"{self.rule.backend.namespace}/{self.rule.backend.name}"

    @property
    def needs_traefik(self) -> bool:
        """Whether kubedrill's Traefik serves the door, for lack of another controller."""
        return self.controller == _TRAEFIK_SERVICE


@dataclass(frozen=True)
class PlannedRoutes:
    """The doors of an application, and the rules that cannot be measured.

    Args:
        notes: a message for each rule that is skipped.
        broken: a message for each rule that cannot work in any cluster.
    """

    all: tuple[PlannedRoute, ...] = ()
    notes: tuple[str, ...] = ()
    broken: tuple[str, ...] = ()


def find_doors(
    files: Inventory, services: Sequence[Object], installed: Sequence[Inventory]
) -> PlannedRoutes:
    """Return a door for each rule of the routes in an application's files.

    Args:
        files: the application's manifests.
        services: the Services that the rules may lead to.
        installed: the sets of manifests in which to look for an ingress controller.
    """
    services_by_name = {named(service): service for service in services}
    doors: dict[str, PlannedRoute] = {}
    notes = []
    broken = []
    # The custom resources include the ReferenceGrants of the Gateway API.
    custom_objects = [item for inventory in (files, *installed) for item in inventory.unexamined]
    for route in files.routes:
        controller = next(_find_controllers(route["kind"], installed), None)
        other_rules = routes.count_other_rules(route)
        if other_rules:
            subject = f"{count(other_rules, 'rule')} of the {route['kind']} {named(route)}"
            notes.append(f"not measured, since no Service responds there: {subject}")
        for rule in _read_rules(route):
            # This preliminary door only supplies the names. The port is resolved below.
            door = PlannedRoute(rule, backend_port=0)
            title = f"the route {door.name} of the {route['kind']} {named(route)}"
            service = services_by_name.get(door.backend)
            port = _resolve_port(rule, service) if service else None
            if rule.condition:
                notes.append(f"{title} is not measured: it is only for {rule.condition}")
            elif service is None or service["spec"].get("type") == "ExternalName":
                notes.append(f"{title} is not measured: {door.backend} is not in your files")
            elif not routes.is_granted(route, rule.backend, custom_objects):
                broken.append(
                    f"{title} has no ReferenceGrant for {door.backend} in your files or --needs"
                )
            elif port is None:
                broken.append(
                    f"{title} leads to port {rule.backend.port}, which {door.backend} lacks"
                )
            elif len(doors) == MAX_ROUTES and door.name not in doors:
                notes.append(f"{title} is not measured: a rehearsal takes {MAX_ROUTES} routes")
            else:
                doors.setdefault(door.name, _with_controller(PlannedRoute(rule, port), controller))
    return PlannedRoutes(tuple(doors.values()), tuple(dict.fromkeys(notes)), tuple(broken))


def _read_rules(route: Object) -> list[RouteRule]:
    try:
        return list(routes.find_rules(route))
    except shapes.Misshapen as error:
        assert isinstance(route, Located), "routes come from files"
        raise route.invalid(f"the {route['kind']} {route.name}: {error}") from None


def _resolve_port(rule: RouteRule, service: Object) -> int | None:
    """Return the number of the Service port that a rule leads to; None if there is no such port."""
    for port in ports.tcp(service["spec"]):
        if rule.backend.port in (port["port"], port.get("name"), None):
            return int(port["port"])
    return None


def _with_controller(door: PlannedRoute, controller: Object | None) -> PlannedRoute:
    """Return the door with the Service of the application's own controller, if there is one."""
    if controller is None:
        return door
    numbers = [port["port"] for port in ports.tcp(controller["spec"])]
    # On port 80, a host with a certificate would only show its redirect.
    uses_tls = _HTTPS in numbers and (door.rule.tls or _HTTP not in numbers)
    door = replace(door, controller=named(controller), has_tls_port=_HTTPS in numbers)
    return door.over_tls() if uses_tls else door


def _find_controllers(kind: str, installed: Sequence[Inventory]) -> Iterator[Object]:
    """Yield the Services that expose an ingress controller for a kind of route."""
    resource = "ingresses" if kind == "Ingress" else f"{kind.lower()}s"
    for inventory in installed:
        for workload in inventory.serving:
            if not _may_watch(workload, inventory, resource):
                continue
            for service in workload.services:
                numbers = {port["port"] for port in ports.tcp(service["spec"])}
                is_public = service["spec"].get("type") in ("LoadBalancer", "NodePort")
                has_class = any(item["kind"] == "IngressClass" for item in inventory.others)
                if (_HTTP in numbers and has_class) or (is_public and numbers & {_HTTP, _HTTPS}):
                    yield service


def _may_watch(workload: Workload, inventory: Inventory, resource: str) -> bool:
    """Return whether a workload has the permissions of a controller for a kind of route.

    A dashboard may watch routes, too. Only a controller also writes their status.
    """
    permitted: set[str] = set()
    for permission in settings.list_permissions(workload, inventory):
        permitted.update(permission.get("resources") or ())
    return f"{resource}/status" in permitted


def probe_of(door: PlannedRoute, wanted: Settings, expected: int = 0) -> OwnService:
    """Return the probe of a door.

    Args:
        wanted: the rehearsal's settings, with the headers to send and the statuses to accept.
        expected: one more HTTP status that counts as a success; 0 for none.
    """
    good = wanted.good or GOOD
    if expected:
        good += f",{expected}"
    address = f"{door.controller}:{door.port}{door.rule.path}"
    probe = own_service.of_service(address, good, wanted.header, door.rule.host)
    return replace(probe, secure=door.port == _HTTPS, label=door.name)


def rows_of(doors: Sequence[PlannedRoute], wanted: Settings, expected: Sequence[int] = ()) -> Rows:
    """Return a row for each door. `expected` has each door's extra status for `probe_of`."""
    rows = []
    probes: dict[str, OwnService] = {}
    for door, status in zip(doors, expected or [0] * len(doors), strict=True):
        # `beside` numbers the probe if another one has the same name.
        probe = own_service.beside(probe_of(door, wanted, status), probes.values())
        controller = "kubedrill's Traefik" if door.needs_traefik else door.controller
        request = f"GET through {controller}"
        if status:
            request += f", which gives {status}"
        probes[door.name] = probe
        own_controller = "" if door.needs_traefik else door.controller
        rows.append(
            TableRow(
                door.name, door.backend, probe.probe_name, request, RowKind.ROUTE, own_controller
            )
        )
    return Rows(tuple(rows), probes)

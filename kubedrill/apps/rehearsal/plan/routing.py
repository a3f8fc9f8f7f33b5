"""Plan how a rehearsal measures the application's Ingresses and HTTPRoutes.

A route is served by the application's own ingress controller if the manifests have one, or else by
a Traefik that kubedrill starts.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.kube import namespaces
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import ports, routes, shapes
from kubedrill.cluster.manifests import settings as pod_settings
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.objects import Located
from kubedrill.cluster.manifests.requests import KUBELET_SUCCESS_CODES
from kubedrill.cluster.manifests.routes import RouteRule
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.judge.services.record import RowKind, TableRow
from kubedrill.drill.probes import own_service
from kubedrill.drill.probes.own_service import UserService
from kubedrill.drill.report.formatting import count
from kubedrill.drill.results.doubts import Doubt
from kubedrill.system.terminal.console import join_first

MAX_ROUTES = 20
# The name of kubedrill's own Traefik pod, of its Service and of its ingress class.
TRAEFIK = "front-door"
_TRAEFIK_SERVICE = f"{namespaces.PROBES}/{TRAEFIK}"
_HTTP_PORT = 80
_HTTPS_PORT = 443


@dataclass(frozen=True)
class PlannedRoute:
    """A rule of an Ingress or HTTPRoute, with the Service of the controller that users call.

    Args:
        backend_port: the port of the rule's Service.
        controller: NAMESPACE/NAME of the ingress controller's Service.
        port: the port of the controller.
        has_tls_port: whether the controller has port 443, too.
    """

    rule: RouteRule
    backend_port: int
    controller: str = _TRAEFIK_SERVICE
    port: int = _HTTP_PORT
    has_tls_port: bool = False

    def over_tls(self) -> PlannedRoute:
        """Return the same route at port 443, if its controller has one."""
        return replace(self, port=_HTTPS_PORT) if self.has_tls_port else self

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
        """Whether kubedrill's Traefik serves the route, for lack of another controller."""
        return self.controller == _TRAEFIK_SERVICE


@dataclass(frozen=True)
class PlannedRoutes:
    """The routes of an application, and the rules that cannot be measured.

    Args:
        omissions: the rules that are skipped.
        broken: a message for each rule that cannot work in any cluster.
    """

    all: tuple[PlannedRoute, ...] = ()
    omissions: tuple[Doubt, ...] = ()
    broken: tuple[str, ...] = ()


def plan_routes(
    files: Inventory, services: Sequence[Object], installed: Sequence[Inventory]
) -> PlannedRoutes:
    """Return a route for each rule of the Ingresses and HTTPRoutes in an application's files.

    Args:
        files: the application's manifests.
        services: the Services that the rules may lead to.
        installed: the sets of manifests in which to look for an ingress controller.
    """
    services_by_name = {namespaced_name(service): service for service in services}
    planned_routes: dict[str, PlannedRoute] = {}
    unsendable = []
    surplus = []
    broken = []
    # The custom resources include the ReferenceGrants of the Gateway API.
    custom_objects = [item for inventory in (files, *installed) for item in inventory.unexamined]
    for route_object in files.routes:
        controller = next(_find_controllers(route_object["kind"], installed), None)
        object_title = f"{route_object['kind']} {namespaced_name(route_object)}"
        other_rules = routes.count_other_rules(route_object)
        if other_rules:
            subject = f"{count(other_rules, 'rule')} of the {object_title}"
            unsendable.append(f"not measured, since no Service responds there: {subject}")
        for rule in _read_rules(route_object):
            # This preliminary route only supplies the names. The port is resolved below.
            route = PlannedRoute(rule, backend_port=0)
            title = f"the route {route.name} of the {object_title}"
            service = services_by_name.get(route.backend)
            port = _resolve_port(rule, service) if service else None
            if rule.condition:
                unsendable.append(f"{title} is not measured: it is only for {rule.condition}")
            elif service is None or service["spec"].get("type") == "ExternalName":
                unsendable.append(f"{title} is not measured: {route.backend} is not in your files")
            elif not routes.is_granted(route_object, rule.backend, custom_objects):
                broken.append(
                    f"{title} has no ReferenceGrant for {route.backend} in your files or --needs"
                )
            elif port is None:
                broken.append(
                    f"{title} leads to port {rule.backend.port}, which {route.backend} lacks"
                )
            elif len(planned_routes) == MAX_ROUTES and route.name not in planned_routes:
                surplus.append(route.name)
            else:
                route = _with_controller(PlannedRoute(rule, port), controller)
                planned_routes.setdefault(route.name, route)
    omissions = [Doubt("request", text) for text in dict.fromkeys(unsendable)]
    if surplus:
        names = join_first(list(dict.fromkeys(surplus)))
        text = f"not measured, since a rehearsal takes {MAX_ROUTES} routes: {names}"
        omissions.append(Doubt("untested", text, "more-routes"))
    return PlannedRoutes(tuple(planned_routes.values()), tuple(omissions), tuple(broken))


def _read_rules(route_object: Object) -> list[RouteRule]:
    try:
        return list(routes.find_rules(route_object))
    except shapes.Misshapen as error:
        assert isinstance(route_object, Located), "routes come from files"
        raise route_object.invalid(
            f"the {route_object['kind']} {route_object.name}: {error}"
        ) from None


def _resolve_port(rule: RouteRule, service: Object) -> int | None:
    """Return the number of the Service port that a rule leads to; None if there is no such port."""
    for port in ports.list_tcp_ports(service["spec"]):
        if rule.backend.port in (port["port"], port.get("name"), None):
            return int(port["port"])
    return None


def _with_controller(route: PlannedRoute, controller: Object | None) -> PlannedRoute:
    """Return the route with the Service of the application's own controller, if there is one."""
    if controller is None:
        return route
    port_numbers = [port["port"] for port in ports.list_tcp_ports(controller["spec"])]
    # On port 80, a host with a certificate would only show its redirect.
    uses_tls = _HTTPS_PORT in port_numbers and (route.rule.tls or _HTTP_PORT not in port_numbers)
    route = replace(
        route, controller=namespaced_name(controller), has_tls_port=_HTTPS_PORT in port_numbers
    )
    return route.over_tls() if uses_tls else route


def _find_controllers(kind: str, installed: Sequence[Inventory]) -> Iterator[Object]:
    """Yield the Services that expose an ingress controller for a kind of route."""
    resource = "ingresses" if kind == "Ingress" else f"{kind.lower()}s"
    for inventory in installed:
        for workload in inventory.serving:
            if not _has_controller_permissions(workload, inventory, resource):
                continue
            for service in workload.services:
                port_numbers = {port["port"] for port in ports.list_tcp_ports(service["spec"])}
                is_public = service["spec"].get("type") in ("LoadBalancer", "NodePort")
                has_class = any(item["kind"] == "IngressClass" for item in inventory.others)
                has_web_port = bool(port_numbers & {_HTTP_PORT, _HTTPS_PORT})
                if (_HTTP_PORT in port_numbers and has_class) or (is_public and has_web_port):
                    yield service


def _has_controller_permissions(workload: Workload, inventory: Inventory, resource: str) -> bool:
    """Return whether a workload has the permissions of a controller for a kind of route.

    A dashboard may watch routes, too. Only a controller also writes their status.
    """
    permitted: set[str] = set()
    for permission in pod_settings.list_permissions(workload, inventory):
        permitted.update(permission.get("resources") or ())
    return f"{resource}/status" in permitted


def build_probe(route: PlannedRoute, settings: Settings, expected: int = 0) -> UserService:
    """Return the probe of a route.

    Args:
        expected: one more HTTP status that counts as a success; 0 for none.
    """
    good = settings.good or KUBELET_SUCCESS_CODES
    if expected:
        good += f",{expected}"
    address = f"{route.controller}:{route.port}{route.rule.path}"
    probe = own_service.parse_service_flag(address, good, settings.header, route.rule.host)
    return replace(probe, secure=route.port == _HTTPS_PORT, label=route.name)


def build_rows(
    planned_routes: Sequence[PlannedRoute], settings: Settings, expected: Sequence[int] = ()
) -> Rows:
    """Return a row for each route. `expected` has each route's extra status for `build_probe`."""
    extra_statuses = expected or [0] * len(planned_routes)
    rows = []
    probes: dict[str, UserService] = {}
    for route, status in zip(planned_routes, extra_statuses, strict=True):
        probe = own_service.make_name_unique(build_probe(route, settings, status), probes.values())
        controller = "kubedrill's Traefik" if route.needs_traefik else route.controller
        request = f"GET through {controller}"
        if status:
            request += f", which gives {status}"
        probes[route.name] = probe
        own_controller = "" if route.needs_traefik else route.controller
        rows.append(
            TableRow(
                route.name, route.backend, probe.probe_name, request, RowKind.ROUTE, own_controller
            )
        )
    return Rows(tuple(rows), probes)

"""Check which Ingress and HTTPRoute rules work, before a rehearsal measures them."""

import contextlib
import json
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import repeat
from typing import Any, NamedTuple

from kubedrill.apps.rehearsal.install import adjustments
from kubedrill.apps.rehearsal.install.site import Site
from kubedrill.apps.rehearsal.plan import routing
from kubedrill.apps.rehearsal.plan.routing import TRAEFIK, PlannedRoute
from kubedrill.apps.rehearsal.plan.rows import Rows
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.images.nodes.store import HELLO
from kubedrill.cluster.kube.access import rbac
from kubedrill.cluster.operate.add_ons import conda_tools, traefik
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.probes import manifest
from kubedrill.drill.probes.resources import build_resources
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.run.lab import Lab
from kubedrill.system.errors import BuildFailed, TimedOut
from kubedrill.system.terminal import command_log
from kubedrill.system.wait import CheckResult

_TRAEFIK_PORT = 8000
_TRAEFIK_ARGUMENTS = (
    f"--entryPoints.web.address=:{_TRAEFIK_PORT}",
    f"--providers.kubernetesIngress.ingressClass={TRAEFIK}",
    # Respond with 503 for a Service without pods. The default 404 could be mistaken for the
    # application's own response.
    "--providers.kubernetesIngress.allowEmptyServices",
    "--providers.providersThrottleDuration=200ms",
    "--serversTransport.insecureSkipVerify",
    "--global.checkNewVersion=false",
    "--log.level=ERROR",
)
# Seconds in which a controller must start, and learn the routes.
_START_SECONDS = 30
_NOT_FOUND = 404
_SERVER_ERROR = 500


class Statuses(NamedTuple):
    """The HTTP statuses of a route's two test requests; 0 if there was no response.

    Args:
        via_controller: the status through the ingress controller.
        direct: the status directly from the backend Service.
    """

    via_controller: int
    direct: int

    @property
    def is_redirected(self) -> bool:
        """Whether the controller itself redirects, which shows nothing about the pods."""
        return 300 <= self.via_controller < 400 and self.via_controller != self.direct


@contextlib.contextmanager
def open_routes(
    lab: Lab, site: Site, routes: Sequence[PlannedRoute], settings: Settings, *, has_rules: bool
) -> Iterator[Rows]:
    """Yield the rows of the routes that work, with an omission for each that does not.

    Traefik runs until the `with` block ends.

    Args:
        has_rules: whether the Ingresses from `copy_rule` are already in the cluster.

    Raises:
        Unmet: the application responds to a route with a server error. This fails the run.
    """
    node = adjustments.find_undisturbed_node(lab)
    omissions = []
    traefik_routes = [route for route in routes if route.needs_traefik]
    try:
        if traefik_routes:
            # Download the Traefik binary, and copy it to the node.
            conda_tools.send("traefik", traefik.BINARY, [node], site.console)
            text = "Traefik serves your routes, without their annotations and filters"
            omissions.append(Doubt("request", text))
    except BuildFailed as error:
        text = f"routes without a controller are not measured: {error.what}"
        omissions.append(Doubt("untested", text, "traefik"))
        routes = [route for route in routes if not route.needs_traefik]
        traefik_routes = []
    if not routes:
        yield Rows(omissions=tuple(omissions))
        return
    objects = build_test_objects(traefik_routes, node.name)
    if has_rules:
        objects = [item for item in objects if item["kind"] != "Ingress"]
    with adjustments.add_objects(lab, site.console, objects):
        statuses = _test_routes(lab, site, routes, settings)
        # If a controller redirects, it probably wants HTTPS. Try those routes again on port 443.
        pairs = zip(routes, statuses, strict=True)
        tls_routes = [route.over_tls() if codes.is_redirected else route for route, codes in pairs]
        if tls_routes != list(routes):
            statuses = _test_routes(lab, site, tls_routes, settings)
        rows = judge_routes(tls_routes, statuses, settings)
        yield replace(rows, omissions=(*omissions, *rows.omissions))


def build_test_objects(routes: Sequence[PlannedRoute], node: str) -> list[dict[str, Any]]:
    """Return the pod from which curl tests the routes, and the objects that it needs.

    If `routes` is not empty, the pod also runs Traefik for them. It uses the image of the sample
    application `hello`, which has curl, and mounts the Traefik binary from the node.
    """
    if not routes:
        return [adjustments.build_helper_pod(TRAEFIK, node, {"name": "idle", "image": HELLO})]
    identity = rbac.service_account_with_role(
        f"kubedrill-{TRAEFIK}", manifest.NAMESPACE, traefik.INGRESS_RULES
    )
    copies = [copy_rule(route, number) for number, route in enumerate(routes, 1)]
    return [*identity, *copies, *_build_traefik(TRAEFIK, node)]


@contextlib.contextmanager
def move_traefik(
    lab: Lab, site: Site, routes: Sequence[PlannedRoute], settings: Settings, node: str
) -> Iterator[None]:
    """Let a Traefik on another node take all new connections, once it knows the routes.

    The old pod stays, so that it cuts no connection of the probes.
    """
    name = f"{TRAEFIK}-{secrets.token_hex(3)}"
    service, pod = _build_traefik(name, node)
    conda_tools.send("traefik", traefik.BINARY, [lab.node(node)], site.console)
    with adjustments.add_objects(lab, site.console, [service, pod]):
        statuses = _test_routes(lab, site, routes, settings, name)
        if not all(map(_works, routes, statuses, repeat(settings))):
            raise Inconclusive(f"kubedrill's Traefik does not serve your routes on {node}")
        patch = json.dumps({"spec": {"selector": service["spec"]["selector"]}})
        namespace = f"--namespace={manifest.NAMESPACE}"
        lab.kubectl_retrying("patch", "service", TRAEFIK, namespace, f"--patch={patch}")
        yield


def _build_traefik(name: str, node: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a Service and its pod, which runs Traefik."""
    container = {
        "name": "traefik",
        "image": HELLO,
        "command": ["/traefik", *_TRAEFIK_ARGUMENTS],
        "volumeMounts": [{"name": "binary", "mountPath": "/traefik", "readOnly": True}],
        "resources": build_resources(mebibytes=128, is_busy=True),
    }
    pod = adjustments.build_helper_pod(name, node, container)
    pod["spec"] |= {
        "serviceAccountName": f"kubedrill-{TRAEFIK}",
        "automountServiceAccountToken": True,
        "volumes": [{"name": "binary", "hostPath": {"path": traefik.BINARY, "type": "File"}}],
    }
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": manifest.NAMESPACE},
        "spec": {
            "selector": pod["metadata"]["labels"],
            "ports": [{"port": 80, "targetPort": _TRAEFIK_PORT}],
        },
    }
    return service, pod


def copy_rule(route: PlannedRoute, number: int) -> dict[str, Any]:
    """Return an Ingress for kubedrill's Traefik with only this route's rule.

    The user's own Ingress or HTTPRoute is meant for another controller.
    """
    backend = route.rule.backend
    service = {"name": backend.name, "port": {"number": route.backend_port}}
    path = {"path": route.rule.path, "pathType": "Prefix", "backend": {"service": service}}
    rule: dict[str, Any] = {"http": {"paths": [path]}}
    if route.rule.host:
        rule["host"] = route.rule.host
    metadata = {
        "name": f"kubedrill-{TRAEFIK}-{number}",
        "namespace": backend.namespace,
        "annotations": {"kubernetes.io/ingress.class": TRAEFIK},
    }
    header = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata}
    return {**header, "spec": {"rules": [rule]}}


def _test_routes(
    lab: Lab, site: Site, routes: Sequence[PlannedRoute], settings: Settings, pod: str = TRAEFIK
) -> list[Statuses]:
    """Test the routes from a pod until all work or the time runs out. Return the last statuses."""
    statuses = [Statuses(0, 0)] * len(routes)
    requests = []
    for route in routes:
        controller = f"{manifest.NAMESPACE}/{pod}" if route.needs_traefik else route.controller
        requests.append(_build_curl_config(route, controller, route.port, settings))
        requests.append(_build_curl_config(route, route.backend, route.backend_port, settings))
    kubectl_exec = ("exec", "--stdin", f"--namespace={manifest.NAMESPACE}", pod)
    curl = (*kubectl_exec, "--", "curl", "-K", "-")

    def send() -> list[Statuses]:
        # Keep the command out of the run's log, because a header may hold a token.
        with command_log.keeping_nothing():
            lines = lab.kubectl(*curl, stdin="next\n".join(requests), check=False).stdout.split()
        codes = [int(line) for line in lines if line.isdecimal()]
        if len(codes) == len(requests):
            # Each route has two requests: through its controller, and to its Service.
            controller_codes = codes[0::2]
            direct_codes = codes[1::2]
            statuses[:] = map(Statuses, controller_codes, direct_codes, strict=True)
        return statuses

    def all_work(newest: Sequence[Statuses]) -> CheckResult:
        pairs = zip(routes, newest, strict=True)
        return all(_is_final(route, status_pair, settings) for route, status_pair in pairs), ""

    # A timeout is no error here: `judge_routes` reports each route that does not work.
    with contextlib.suppress(TimedOut):
        lab.poll(send, all_work, within=_START_SECONDS, every=0.1)
    return statuses


def _build_curl_config(route: PlannedRoute, service: str, port: int, settings: Settings) -> str:
    """Return the lines of curl's configuration for one request."""
    namespace, _, name = service.partition("/")
    scheme = "https" if port == 443 else "http"
    address = f"{name}.{namespace}"
    host = route.rule.host or address
    options = [
        ("url", f"{scheme}://{host}:{port}{route.rule.path}"),
        ("connect-to", f"::{address}:"),
        ("header", f"Host: {host}"),
        *(("header", header) for header in settings.header),
        ("output", "/dev/null"),
        ("max-time", "2"),
        ("write-out", "%{http_code}\n"),
    ]
    lines = [f"{option} = {json.dumps(value, ensure_ascii=False)}\n" for option, value in options]
    return "".join([*lines, "silent\ninsecure\ngloboff\n"])


def _is_final(route: PlannedRoute, statuses: Statuses, settings: Settings) -> bool:
    """Return whether a route needs no further tries: it works, or its controller redirects."""
    return _works(route, statuses, settings) or (statuses.is_redirected and bool(statuses.direct))


def _works(route: PlannedRoute, statuses: Statuses, settings: Settings) -> bool:
    if statuses.is_redirected:
        return False
    probe = routing.build_probe(route, settings)
    return probe.is_good(statuses.via_controller) or _is_refused_by_application(route, statuses)


def _is_refused_by_application(route: PlannedRoute, statuses: Statuses) -> bool:
    """Return whether a 4xx status comes from the application, as it does without a login."""
    # A controller other than our Traefik may itself give 404 for a Service without pods.
    is_ambiguous = statuses.via_controller == _NOT_FOUND and not route.needs_traefik
    return (
        statuses.via_controller == statuses.direct
        and 400 <= statuses.via_controller < 500
        and not is_ambiguous
    )


def judge_routes(
    routes: Sequence[PlannedRoute], statuses: Sequence[Statuses], settings: Settings
) -> Rows:
    """Return the rows of the routes that work, with an omission for each that does not.

    A 404 of the application shows no page. Such a route is measured, and is an omission as well.

    Raises:
        Unmet: the application responds to a route with a server error. This fails the run.
    """
    working = []
    # For each working route, a 4xx status that its probe must also accept; 0 for none.
    expected = []
    omissions = []
    for route, codes in zip(routes, statuses, strict=True):
        name = f"route:{route.name}"
        if _works(route, codes, settings):
            working.append(route)
            is_good = routing.build_probe(route, settings).is_good(codes.via_controller)
            expected.append(0 if is_good else codes.via_controller)
            if not is_good and codes.via_controller == _NOT_FOUND:
                text = f"before any fault, {route.backend} responds to {route.name} with 404"
                omissions.append(Doubt("untested", text, name))
        elif codes.via_controller >= _SERVER_ERROR and codes.direct >= _SERVER_ERROR:
            raise Unmet(
                f"before any fault, {route.backend} responds to {route.name} with {codes.direct}"
            )
        else:
            via_controller = codes.via_controller or "no response"
            direct = codes.direct or "no response"
            why = f"its controller gives {via_controller}, and {route.backend} itself {direct}"
            text = f"the route {route.name} is not measured: before any fault, {why}"
            omissions.append(Doubt("untested", text, name))
    return replace(routing.build_rows(working, settings, expected), omissions=tuple(omissions))

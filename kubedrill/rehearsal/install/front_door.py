"""Check which Ingress and HTTPRoute rules work, before a rehearsal measures them.

A rehearsal (the `rehearse` command) installs the user's application in a test cluster, disrupts it
with events such as a rollout, a drain or a node failure, and measures the downtime. A "door"
(`PlannedRoute`) is one rule of an Ingress or HTTPRoute, with the ingress controller that serves it.
Each door that works becomes a row of the result table.

If the application has no ingress controller, kubedrill runs Traefik for it. Each door is tested
with two curl requests: one through the controller, and one directly to the backend Service. `lab`
is the current run's handle on the cluster: it calls the API, waits, and logs progress.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from kubedrill.clusters.add_ons import conda_tools, traefik
from kubedrill.errors import BuildFailed, TimedOut
from kubedrill.images.nodes.store import HELLO
from kubedrill.judge.verdict import Unmet
from kubedrill.kube.access import rbac
from kubedrill.probes import manifest
from kubedrill.rehearsal.install import adjustments
from kubedrill.rehearsal.install.site import Site
from kubedrill.rehearsal.plan import routing
from kubedrill.rehearsal.plan.routing import TRAEFIK, PlannedRoute
from kubedrill.rehearsal.plan.rows import Rows
from kubedrill.rehearsal.plan.settings import Settings
from kubedrill.scenario.lab import Lab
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
    """The HTTP statuses of a door's two test requests; 0 if there was no response.

    Args:
        door: the status through the ingress controller.
        direct: the status directly from the backend Service.
    """

    door: int
    direct: int

    @property
    def is_redirected(self) -> bool:
        """Whether the controller itself redirects, which shows nothing about the pods."""
        return 300 <= self.door < 400 and self.door != self.direct


@contextlib.contextmanager
def open_doors(
    lab: Lab, site: Site, doors: Sequence[PlannedRoute], wanted: Settings, *, has_rules: bool
) -> Iterator[Rows]:
    """Yield the rows of the doors that work, with a note for each door that does not.

    Traefik runs until the `with` block ends.

    Args:
        wanted: the rehearsal's settings, with the headers to send and the statuses to accept.
        has_rules: whether the Ingresses from `copy_rule` are already in the cluster.

    Raises:
        Unmet: the application responds to a route with a server error. This fails the run.
    """
    node = adjustments.find_spared_node(lab)
    notes = []
    traefik_doors = [door for door in doors if door.needs_traefik]
    try:
        if traefik_doors:
            # Download the Traefik binary, and copy it to the node.
            conda_tools.send("traefik", traefik.BINARY, [node], site.console)
            notes.append("Traefik serves your routes, without their annotations and filters")
    except BuildFailed as error:
        notes.append(f"routes without a controller are not measured: {error.what}")
        doors = [door for door in doors if not door.needs_traefik]
        traefik_doors = []
    if not doors:
        yield Rows(notes=tuple(notes))
        return
    objects = objects_for(traefik_doors, node.name)
    if has_rules:
        objects = [item for item in objects if item["kind"] != "Ingress"]
    with adjustments.add_objects(lab, site.console, objects):
        statuses = _try_doors(lab, site, doors, wanted)
        # If a controller redirects, it probably wants HTTPS. Try those doors again on port 443.
        pairs = zip(doors, statuses, strict=True)
        tls_doors = [door.over_tls() if codes.is_redirected else door for door, codes in pairs]
        if tls_doors != list(doors):
            statuses = _try_doors(lab, site, tls_doors, wanted)
        rows = judge_doors(tls_doors, statuses, wanted)
        yield replace(rows, notes=(*notes, *rows.notes))


def objects_for(doors: Sequence[PlannedRoute], node: str) -> list[dict[str, Any]]:
    """Return the pod from which curl tests the routes, and the objects that it needs.

    If `doors` is not empty, the pod also runs Traefik for them. It uses the image of the sample
    application `hello`, which has curl, and mounts the Traefik binary from the node.
    """
    if not doors:
        return [adjustments.outside_events(TRAEFIK, node, {"name": "idle", "image": HELLO})]
    container = {
        "name": "traefik",
        "image": HELLO,
        "command": ["/traefik", *_TRAEFIK_ARGUMENTS],
        "volumeMounts": [{"name": "binary", "mountPath": "/traefik", "readOnly": True}],
    }
    pod = adjustments.outside_events(TRAEFIK, node, container)
    pod["spec"] |= {
        "serviceAccountName": f"kubedrill-{TRAEFIK}",
        "automountServiceAccountToken": True,
        "volumes": [{"name": "binary", "hostPath": {"path": traefik.BINARY, "type": "File"}}],
    }
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": TRAEFIK, "namespace": manifest.NAMESPACE},
        "spec": {
            "selector": pod["metadata"]["labels"],
            "ports": [{"port": 80, "targetPort": _TRAEFIK_PORT}],
        },
    }
    identity = rbac.identity(f"kubedrill-{TRAEFIK}", manifest.NAMESPACE, traefik.FOR_INGRESSES)
    copies = [copy_rule(door, number) for number, door in enumerate(doors, 1)]
    return [*identity, *copies, service, pod]


def copy_rule(door: PlannedRoute, number: int) -> dict[str, Any]:
    """Return an Ingress for kubedrill's Traefik with only this door's rule.

    The user's own Ingress or HTTPRoute is meant for another controller.
    """
    backend = door.rule.backend
    service = {"name": backend.name, "port": {"number": door.backend_port}}
    path = {"path": door.rule.path, "pathType": "Prefix", "backend": {"service": service}}
    rule: dict[str, Any] = {"http": {"paths": [path]}}
    if door.rule.host:
        rule["host"] = door.rule.host
    metadata = {
        "name": f"kubedrill-{TRAEFIK}-{number}",
        "namespace": backend.namespace,
        "annotations": {"kubernetes.io/ingress.class": TRAEFIK},
    }
    header = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata}
    return {**header, "spec": {"rules": [rule]}}


def _try_doors(
    lab: Lab, site: Site, doors: Sequence[PlannedRoute], wanted: Settings
) -> list[Statuses]:
    """Test the doors until all work or the time runs out. Return their latest statuses."""
    statuses = [Statuses(0, 0)] * len(doors)
    requests = []
    for door in doors:
        requests.append(_request(door, door.controller, door.port, wanted))
        requests.append(_request(door, door.backend, door.backend_port, wanted))
    kubectl_exec = ("exec", "--stdin", f"--namespace={manifest.NAMESPACE}", TRAEFIK)
    curl = (*kubectl_exec, "--", "curl", "-K", "-")

    def send() -> list[Statuses]:
        # Keep the command out of the run's log, because a header may hold a token.
        with site.console.keeping_no_commands():
            lines = lab.kubectl(*curl, stdin="next\n".join(requests), check=False).stdout.split()
        codes = [int(line) for line in lines if line.isdecimal()]
        if len(codes) == len(requests):
            # Each door has two requests: through its controller, and to its Service.
            statuses[:] = map(Statuses, codes[::2], codes[1::2])
        return statuses

    def all_work(newest: Sequence[Statuses]) -> CheckResult:
        pairs = zip(doors, newest, strict=True)
        return all(_is_final(door, status_pair, wanted) for door, status_pair in pairs), ""

    # A timeout is no error here: `judge_doors` reports each door that does not work.
    with contextlib.suppress(TimedOut):
        lab.expect_quietly(send, all_work, within=_START_SECONDS, every=0.1)
    return statuses


def _request(door: PlannedRoute, service: str, port: int, wanted: Settings) -> str:
    """Return the lines of curl's configuration for one request."""
    namespace, _, name = service.partition("/")
    scheme = "https" if port == 443 else "http"
    address = f"{name}.{namespace}"
    host = door.rule.host or address
    options = [
        ("url", f"{scheme}://{host}:{port}{door.rule.path}"),
        ("connect-to", f"::{address}:"),
        ("header", f"Host: {host}"),
        *(("header", header) for header in wanted.header),
        ("output", "/dev/null"),
        ("max-time", "2"),
        ("write-out", "%{http_code}\n"),
    ]
    lines = [f"{option} = {json.dumps(value, ensure_ascii=False)}\n" for option, value in options]
    return "".join([*lines, "silent\ninsecure\ngloboff\n"])


def _is_final(door: PlannedRoute, statuses: Statuses, wanted: Settings) -> bool:
    """Return whether a door needs no further tries: it works, or its controller redirects."""
    return _works(door, statuses, wanted) or (statuses.is_redirected and bool(statuses.direct))


def _works(door: PlannedRoute, statuses: Statuses, wanted: Settings) -> bool:
    if statuses.is_redirected:
        return False
    return routing.probe_of(door, wanted).is_good(statuses.door) or _is_own_refusal(door, statuses)


def _is_own_refusal(door: PlannedRoute, statuses: Statuses) -> bool:
    """Return whether a 4xx status comes from the application, as it does without a login."""
    # A controller other than our Traefik may itself give 404 for a Service without pods.
    is_ambiguous = statuses.door == _NOT_FOUND and not door.needs_traefik
    return statuses.door == statuses.direct and 400 <= statuses.door < 500 and not is_ambiguous


def judge_doors(
    doors: Sequence[PlannedRoute], statuses: Sequence[Statuses], wanted: Settings
) -> Rows:
    """Return the rows of the doors that work, with a note for each door that does not.

    Raises:
        Unmet: the application responds to a route with a server error. This fails the run.
    """
    working = []
    # For each working door, a 4xx status that its probe must also accept; 0 for none.
    expected = []
    notes = []
    for door, codes in zip(doors, statuses, strict=True):
        if _works(door, codes, wanted):
            working.append(door)
            is_good = routing.probe_of(door, wanted).is_good(codes.door)
            expected.append(0 if is_good else codes.door)
        # Both requests got a server error.
        elif min(codes) >= _SERVER_ERROR:
            raise Unmet(
                f"before any fault, {door.backend} responds to {door.name} with {codes.direct}"
            )
        else:
            at_door = codes.door or "no response"
            direct = codes.direct or "no response"
            why = f"its controller gives {at_door}, and {door.backend} itself {direct}"
            notes.append(f"the route {door.name} is not measured: before any fault, {why}")
    return replace(routing.rows_of(working, wanted, expected), notes=tuple(notes))

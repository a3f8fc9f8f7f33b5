"""Find how to probe each Service in the user's manifests. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from urllib.parse import quote

from kubedrill.checkup import ports
from kubedrill.checkup.findings import named
from kubedrill.checkup.ports import Port
from kubedrill.checkup.proof import GOOD
from kubedrill.checkup.workloads import Inventory, sends_to
from kubedrill.errors import InvalidSpec
from kubedrill.kube.objects import Object
from kubedrill.probes import own_service
from kubedrill.probes.own_service import OwnService
from kubedrill.rehearsal.settings import Settings
from kubedrill.scenario.watching import Watching
from kubedrill.spec import nearest

# One pod samples all Services, and the dependency event takes its time for each.
MAX_PROBES = 40
_LOCAL = re.compile(r"(https://)?(?:localhost|127\.0\.0\.1):(\d+)(/[\w./?&=%-]*)")


def of(there: Inventory, settings: Settings, *, operators: bool) -> tuple[dict[str, OwnService], list[str]]:
    """Return the probes by the names of their rows, and a note for each Service that is left out.

    Args:
        operators: whether the files have custom resources, from which further Services may come.

    Raises:
        InvalidSpec: `--service` names none of the Services, or there is nothing to probe.
    """
    asked = {"good": settings.good, "headers": settings.header, "host": settings.host}
    given = list(Watching.of((), settings.service, **asked).services) if settings.service else []  # type: ignore[arg-type]
    known = {named(one): one for one in there.services}
    for one in given:
        if service_of(one) in known:
            own_service.located(one, known[service_of(one)])  # raises if it has no such port
        elif not operators:
            guess = nearest(service_of(one), [*known]) if known else ""
            raise InvalidSpec(f"the manifests have no Service {service_of(one)}{guess}")
    found, notes = [], []
    for name, service in known.items():
        best = _best_port(service, there)
        if chosen := [one for one in given if service_of(one) == name]:
            found += chosen
        elif best is None or best.for_metrics:
            notes.append(f"{name} is not probed: it {'is for metrics' if best else 'has no TCP port of these pods'}")
        else:
            found.append(_probe(name, best, settings))
    found += [one for one in given if service_of(one) not in known]
    if not 0 < len(found) <= MAX_PROBES:
        raise InvalidSpec(
            f"a rehearsal probes 1 to {MAX_PROBES} Services, but the manifests have {len(found)} with pods",
            evidence=notes,
            todo=["name the files of one application, with its Services"],
        )
    return _rows(found), notes


def service_of(probe: OwnService) -> str:
    """Return NAMESPACE/NAME of the Service that a probe calls."""
    return "/".join(own_service.place(probe))


def _rows(found: Sequence[OwnService]) -> dict[str, OwnService]:
    rows: dict[str, OwnService] = {}
    names = [*map(service_of, found)]
    for name, one in zip(names, found, strict=True):
        probe = own_service.beside(one, rows.values())
        rows[name if names.count(name) == 1 else probe.name] = probe
    return rows


def _best_port(service: Object, there: Inventory) -> Port | None:
    pods = [one.template for one in there.behind(service)]
    pods += [{"containers": [], **pod["spec"]} for pod in there.strays if sends_to(service, pod)]
    return next(iter(ports.ranked([service], pods[0])), None) if pods else None


def _probe(name: str, port: Port, settings: Settings) -> OwnService:
    """Return the request with which the kubelet checks a port; without one, a connection."""
    text, secure, headers = f"{name}:{port.port['port']}", None, dict[str, str]()
    probes = [
        one for kind in ("readinessProbe", "livenessProbe") for one in port.probes(kind) if "tcpSocket" not in one
    ]
    command = " ".join(port.server.get("readinessProbe", {}).get("exec", {}).get("command", ()))
    if probes and "grpc" in probes[0]:
        text, secure = f"{text}:grpc{_path(probes[0]['grpc'].get('service')).rstrip('/')}", False
    elif probes:
        asked: Mapping[str, str] = probes[0]["httpGet"]
        text, secure = text + _path(asked.get("path")), asked.get("scheme") == "HTTPS"
        headers = {one["name"].lower(): one.get("value", "") for one in probes[0]["httpGet"].get("httpHeaders", ())}
    elif "grpc_health_probe" in command and any(f":{one}" in command for one in port.names):
        text, secure = f"{text}:grpc", "-tls" in command
    elif (local := _LOCAL.search(command)) and int(local[2]) in port.names:
        text, secure = text + local[3], bool(local[1])
    host = headers.pop("host", "")
    sent = [*(f"{key}: {value}" for key, value in headers.items()), *settings.header]
    return replace(own_service.of_service(text, settings.good or GOOD, sent, settings.host or host), secure=secure)


def _path(text: str | None) -> str:
    return "/" + quote((text or "").removeprefix("/"), safe="/?&=%:@!$'()*+,;")

"""The Services to which an Ingress or a route of the Gateway API sends requests. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from kubedrill.application.objects import FieldPath
from kubedrill.kube.objects import Object

KINDS = ("Ingress", "HTTPRoute", "GRPCRoute")


class Backend(NamedTuple):
    """A reference to a Service. `port` is a number, a name, or None if the reference has none."""

    namespace: str
    name: str
    port: int | str | None
    field: FieldPath


def find_backends(route: Object) -> Iterator[Backend]:
    """Yield the Services that an object of one of KINDS names."""
    namespace = route["metadata"]["namespace"]
    if route["kind"] != "Ingress":
        yield from _find_references(route["spec"], namespace)
        return
    for backend, path in _find_ingress_backends(route["spec"]):
        if "service" not in backend:
            continue
        port = backend["service"].get("port", {})
        # With this port, the load balancer controller of AWS takes the name for an action.
        if port.get("name") != "use-annotation":
            wanted = port.get("number") or port.get("name")
            yield Backend(namespace, backend["service"]["name"], wanted, (*path, "service"))


def _find_ingress_backends(spec: Object) -> Iterator[tuple[Object, FieldPath]]:
    yield spec.get("defaultBackend", {}), ("spec", "defaultBackend")
    for number, rule in enumerate(spec.get("rules", ())):
        for index, path in enumerate(rule.get("http", {}).get("paths", ())):
            field = ("spec", "rules", number, "http", "paths", index, "backend")
            yield path.get("backend", {}), field


def _find_references(spec: Object, own_namespace: str) -> Iterator[Backend]:
    for number, rule in enumerate(spec.get("rules", ())):
        for index, reference in enumerate(rule.get("backendRefs", ())):
            kind = (reference.get("group", ""), reference.get("kind", "Service"))
            if kind == ("", "Service") and reference.get("weight") != 0:
                namespace = reference.get("namespace", own_namespace)
                field = ("spec", "rules", number, "backendRefs", index)
                yield Backend(namespace, reference["name"], reference.get("port"), field)

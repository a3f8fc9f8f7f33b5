"""What the API refuses although its schemas allow it: fields that contradict each other. Pure.

The rules are in pkg/apis/*/validation of Kubernetes. Only those of the model's fields are here.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator

from kubedrill.application.metadata import labels_of
from kubedrill.application.objects import FieldPath
from kubedrill.application.pods import grace_period
from kubedrill.application.ports import port_of
from kubedrill.application.schemas import Refusal
from kubedrill.application.workloads import CONTROLLERS
from kubedrill.config.quantities import parse_quantity
from kubedrill.kube import selectors
from kubedrill.kube.objects import Object

_PORT_NAME = re.compile(r"(?=.*[a-z])(?=.{1,15}$)[a-z0-9]+(-[a-z0-9]+)*")


def check_spec(kind: str, spec: Object) -> Iterator[Refusal]:
    """Yield the refusals of a spec that has its shape and its defaults."""
    if kind in CONTROLLERS:
        yield from _check_controller(spec)
        yield from _check_containers(spec)
    elif kind == "Service":
        yield from _check_service(spec)
    elif kind == "PodDisruptionBudget" and {"minAvailable", "maxUnavailable"} <= spec.keys():
        yield ("spec", "minAvailable"), "it has both minAvailable and maxUnavailable"
    elif kind == "HorizontalPodAutoscaler" and spec["maxReplicas"] < spec.get("minReplicas", 1):
        yield ("spec", "maxReplicas"), "its maxReplicas is below its minReplicas"


def _check_controller(spec: Object) -> Iterator[Refusal]:
    if not any(spec["selector"].values()):
        yield ("spec", "selector"), "its selector is empty"
    if not selectors.match_selector(spec["selector"], labels_of(spec["template"])):
        yield ("spec", "selector"), "its selector does not match the labels of its pod template"
    if spec["template"]["spec"].get("restartPolicy") not in (None, "", "Always"):
        yield ("spec", "template", "spec", "restartPolicy"), "its restartPolicy must be Always"
    match spec.get("strategy"):
        case {"type": "Recreate", "rollingUpdate": _}:
            yield ("spec", "strategy"), "the strategy Recreate cannot have a rollingUpdate"
        case {"rollingUpdate": {"maxSurge": 0 | "0%", "maxUnavailable": 0 | "0%"}}:
            yield ("spec", "strategy"), "maxSurge and maxUnavailable cannot both be 0"


def _check_containers(spec: Object) -> Iterator[Refusal]:
    pod = spec["template"]["spec"]
    volumes = [volume["name"] for volume in pod.get("volumes", ())]
    volumes += [claim["metadata"]["name"] for claim in spec.get("volumeClaimTemplates", ())]
    names = set()
    for index, container in enumerate(pod["containers"]):
        path = ("spec", "template", "spec", "containers", index)
        if container["name"] in names:
            yield path, f"two containers have the name {container['name']}"
        names.add(container["name"])
        yield from _check_container(container, pod, path)
        for mount in container.get("volumeMounts", ()):
            if mount["name"] not in volumes:
                yield (*path, "volumeMounts"), f"its pods have no volume {mount['name']} to mount"


def _check_container(container: Object, pod: Object, path: FieldPath) -> Iterator[Refusal]:
    title = f"the container {container['name']}"
    if not container.get("image"):
        yield (*path, "image"), f"{title} has no image"
    for port in container.get("ports", ()):
        yield from _check_port(port["containerPort"], (*path, "ports"))
        yield from _check_port(port.get("name"), (*path, "ports"))
    for probe in ("readinessProbe", "livenessProbe", "startupProbe"):
        yield from _check_port(port_of(container.get(probe, {})), (*path, probe))
    match container.get("lifecycle"):
        case {"preStop": {"sleep": {"seconds": int(seconds)}}} if seconds > grace_period(pod):
            yield (*path, "lifecycle"), f"{title} sleeps longer than the grace period"
    resources = container.get("resources", {})
    for name, quantity in resources.get("limits", {}).items():
        limit = parse_quantity(quantity)
        request = parse_quantity(resources.get("requests", {}).get(name))
        if limit and request > limit and not math.isclose(request, limit):
            yield (*path, "resources"), f"{title} requests more {name} than its limit"


def _check_service(spec: Object) -> Iterator[Refusal]:
    ports = spec.get("ports", ())
    if not ports and spec.get("clusterIP") != "None" and spec.get("type") != "ExternalName":
        yield ("spec", "ports"), "it has no port"
    names = {port["name"] for port in ports if "name" in port}
    if len(ports) > 1 and len(names) < len(ports):
        yield ("spec", "ports"), "each of several ports needs a name of its own"
    for index, port in enumerate(ports):
        for key in ("port", "targetPort"):
            yield from _check_port(port.get(key), ("spec", "ports", index, key))


def _check_port(port: int | str | None, path: FieldPath) -> Iterator[Refusal]:
    if isinstance(port, int) and not 1 <= port <= 65535:
        yield path, f"port {port} is not from 1 to 65535"
    elif isinstance(port, str) and port.isdecimal():
        yield path, f"the port number {port} is in quotes"
    elif isinstance(port, str) and not _PORT_NAME.fullmatch(port):
        yield path, f"the port name {port} must be up to 15 lowercase letters, digits and hyphens"

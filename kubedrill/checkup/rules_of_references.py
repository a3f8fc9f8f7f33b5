"""Rules about objects that name others: Services, Ingresses and autoscalers. Pure."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace

from kubedrill.checkup.findings import Finding, finding, named
from kubedrill.checkup.patch_file import APPLIED
from kubedrill.checkup.workloads import CONTROLLERS, Inventory, sends_to
from kubedrill.kube.objects import Object

_POD, _INDEX = "statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"


def no_endpoints(there: Inventory) -> Iterator[Finding]:
    """A Service whose selector or named port matches nothing."""
    for service in there.services:
        spec = service["spec"]
        if not spec.get("selector") or spec.get("type") == "ExternalName":
            continue
        behind = there.behind(service) or [one for one in there.workloads if sends_to(service, one.new_pod)]
        ports = [port for one in behind for port in one.ports if port.service is service]
        if ports and all(isinstance(one.target, str) and not one.container for one in ports):
            what = f"no container behind this Service has a port named {ports[0].target}"
        elif not behind and not any(sends_to(service, pod) for pod in (*there.pods, *_member(service, there))):
            what = f"this Service selects no pod{_here(there)}: {','.join(map('='.join, spec['selector'].items()))}"
        else:
            continue
        hurts, why = "each request to it fails", "compare it with the pods that you mean, or delete it"
        yield Finding("no-endpoints", named(service), what, hurts, {}, no_patch=why, subject=service)


def _member(service: Object, there: Inventory) -> Iterator[Object]:
    """Yield the pods of StatefulSets in files that a Service may mean by the labels that the controller adds."""
    selector = service["spec"]["selector"]
    number = selector.get(_INDEX) or selector.get(_POD, "").rpartition("-")[2]
    for one in there.workloads if there.of_files and number.isdecimal() else ():
        first = one.item["spec"].get("ordinals", {}).get("start", 0)
        if one.kind == "StatefulSet" and first <= int(number) < first + max(one.replicas, one.fewest):
            about = one.new_pod["metadata"]
            yield {"metadata": {**about, "labels": {**about["labels"], _POD: f"{one.name}-{number}", _INDEX: number}}}


def no_target(there: Inventory) -> Iterator[Finding]:
    """An Ingress, an autoscaler or a StatefulSet names an object that does not exist."""
    services = {named(one): one for one in there.services}
    known = {(one.kind, str(one)) for one in there.workloads}

    def missing(item: Object, what: str, hurts: str, *, note: bool = False) -> Finding:
        what, why = f"this {item['kind']} names {what}, which is missing{_here(there)}", "correct the name, or add it"
        return Finding("no-target", named(item), what, hurts, {}, no_patch=why, note=note, subject=item)

    for item in there.ingresses:
        paths = [path for rule in item["spec"].get("rules") or () for path in rule.get("http", {}).get("paths") or ()]
        backends = [item["spec"].get("defaultBackend", {}), *(path.get("backend", {}) for path in paths)]
        # With the port 'use-annotation', the load balancer controller of AWS takes the name for an action.
        names = [one["service"]["name"] for one in backends if "service" in one and "use-annotation" not in str(one)]
        for name in dict.fromkeys(names):
            if f"{item['metadata']['namespace']}/{name}" not in services:
                yield missing(item, f"the Service {name}", "each request for that path fails")
    for item in there.autoscalers:
        kind, name = (item["spec"]["scaleTargetRef"][key] for key in ("kind", "name"))
        if kind in CONTROLLERS and (kind, f"{item['metadata']['namespace']}/{name}") not in known:
            yield missing(item, f"the {kind} {name}", "nothing is scaled under load")
    for workload in there.workloads:
        name = workload.item["spec"].get("serviceName")
        if name and services.get(f"{workload.namespace}/{name}", {}).get("spec", {}).get("clusterIP") != "None":
            yield missing(workload.item, f"the headless Service {name}", "its pods have no names in DNS", note=True)


def fixed_replicas(there: Inventory) -> Iterator[Finding]:
    """A manifest sets the replicas that an autoscaler owns."""
    for workload in there.workloads:
        applied = workload.item if there.of_files else _last_applied(workload.item)
        if workload.autoscaler and applied.get("spec", {}).get("replicas") is not None:
            found = finding(
                "fixed-replicas",
                workload,
                "its manifest sets replicas, although it has an autoscaler",
                "each apply ends the pods that the autoscaler has added",
                hazard="removing the field scales to one pod, unless you first run: kubectl apply edit-last-applied",
            )
            yield replace(found, note=True)


def _last_applied(item: Object) -> Object:
    try:
        found = json.loads((item["metadata"].get("annotations") or {}).get(APPLIED, "{}"))
    except ValueError:
        return {}
    return found if isinstance(found, dict) and isinstance(found.get("spec"), dict) else {}


def _here(there: Inventory) -> str:
    return " in these files" if there.of_files else ""

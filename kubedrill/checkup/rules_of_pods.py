"""Rules about how many pods serve clients, where they run, and how they start and end. Pure."""

from __future__ import annotations

import copy
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from kubedrill.checkup import hazards, ports, state
from kubedrill.checkup.findings import Finding, finding, part
from kubedrill.checkup.hazards import HOST, ZONE
from kubedrill.checkup.workloads import Inventory, Workload
from kubedrill.kube import objects
from kubedrill.kube.objects import Object

# Seconds for which a pod goes on serving after it is told to end. Until then all nodes have removed it from Services.
_LINGER = 5
_GRACE = 30
# Seconds after which a pod that is not ready no longer counts as starting.
_STARTING = 60
_LOST = "nobody is served if that {} fails, until the pods run elsewhere: six minutes later at best"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
_FAILING = (("Progressing", "False"), ("ReplicaFailure", "True"))


def service_of(workload: Workload, there: Inventory) -> tuple[Object, list[Workload]]:
    """Return the Service for clients that depends most on a workload, and all workloads behind that Service."""
    used = [one.service for one in workload.ports if not one.for_metrics] or [workload.ports[0].service]
    return min(((one, there.behind(one)) for one in used), key=lambda pair: sum(one.fewest for one in pair[1]))


def speaks_for_team(workload: Workload, there: Inventory) -> bool:
    """Return whether findings about all workloads behind a Service name this one, so that each is reported once."""
    team = service_of(workload, there)[1]
    peers = [one for one in team if not one.ports[0].for_metrics and service_of(one, there)[1] == team]
    return workload is next(iter(peers), workload)


def is_single(workload: Workload, there: Inventory) -> bool:
    """Return whether a Service may depend on a single pod of this workload."""
    return workload.kind != "DaemonSet" and sum(one.fewest for one in service_of(workload, there)[1]) == 1


def gets_second_pod(workload: Workload, there: Inventory) -> bool:
    """Return whether a check-up advises a second pod, by a patch or to the workload's owner."""
    if not workload.services or workload.ports[0].for_metrics or not is_single(workload, there):
        return False
    return not any(one.accepted or not (one.patch or one.by_hand) for one in one_replica(workload, there))


def not_ready(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """No pod serves, or one has been unready for long, as in a rollout that hangs."""
    if there.of_files:
        return
    unready = [pod for pod in workload.pods if not objects.is_ready(pod) and "deletionTimestamp" not in pod["metadata"]]
    stuck = [pod for pod in unready if time.time() - _unready_since(pod) > _STARTING]
    conditions = workload.item.get("status", {}).get("conditions") or ()
    failing = [one for one in conditions if (one["type"], one["status"]) in _FAILING]
    if workload.ready() and not stuck and not failing:
        old = workload.replicas - workload.item.get("status", {}).get("updatedReplicas", 0)
        if workload.item["spec"].get("paused") and old > 0:
            hurts = "the other rules have examined its pod template, but these pods serve"
            what = f"its rollout is paused, and {old} of its pods have an older template"
            yield finding("not-ready", workload, what, hurts, hazard="resume the rollout, or undo it")
        return
    why = [*filter(None, map(objects.why_waiting, stuck or unready)), *(one.get("message") for one in failing)]
    served = any(one.ready() for one in service_of(workload, there)[1])
    what = f"its pod {stuck[0]['metadata']['name']} is not ready" if stuck else "it cannot get all of its pods"
    yield finding(
        "not-ready",
        workload,
        what if workload.ready() else "it has no ready pod",
        "a rollout may hang, and fewer pods serve than should" if served else "nobody is served now",
        hazard=str(why[0]) if why else "see the events and logs of its pods",
    )


def _unready_since(pod: Object) -> float:
    return objects.moment(objects.ready(pod).get("lastTransitionTime") or pod["metadata"].get("creationTimestamp"))


def split_store(workload: Workload, _there: Inventory) -> Iterator[Finding]:
    """Several pods of a database that do not know of each other."""
    if workload.kind == "Deployment" and workload.replicas > 1 and (name := state.unreplicated(workload)):
        yield finding(
            "split-store",
            workload,
            f"its {workload.replicas} pods each run {name}, and nothing shows that they replicate",
            "a client may write to one pod and read from another",
            hazard="removing a pod loses its data; move the data to one pod, or set up replication",
        )


def one_replica(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """A single pod serves."""
    if not is_single(workload, there):
        return
    scaler = workload.autoscaler
    what = f"its autoscaler {scaler['metadata']['name']} has minReplicas 1" if scaler else "it has one pod"
    what += " and maxReplicas 1" if scaler and scaler["spec"]["maxReplicas"] == 1 else ""
    if workload.ports[0].for_metrics:
        hurts = "its Services are only for metrics, so no client notices when the pod moves"
        hazard = hazards.second_pod(workload, there) or "two pods of a controller or worker may do the same work twice"
        yield replace(finding("one-replica", workload, what, hurts, hazard=hazard), note=True)
        return
    hurts = "nobody is served while its only pod moves to another node, at each drain or crash"
    if hazard := hazards.second_pod(workload, there):
        lost = ", and its data may be lost" if state.volatile(workload) else ""
        yield finding("one-replica", workload, what, hurts + lost, hazard=hazard)
        return
    spread = {} if _spreads(workload, HOST) or _template_hazard(workload, there) else _spread(workload, there, HOST)
    if scaler:
        most = {"maxReplicas": 2} if scaler["spec"]["maxReplicas"] == 1 else {}
        changes = [part(scaler, {"minReplicas": 2, **most}), *([part(workload.item, spread)] if spread else [])]
    else:
        changes = [part(workload.item, {"replicas": 2, **spread})]
    yield finding("one-replica", workload, what, hurts, *changes, touches=scaler)


def shared_volume(workload: Workload, _there: Inventory) -> Iterator[Finding]:
    """An update starts a second pod while the only one still writes."""
    rolls = workload.kind == "Deployment" and workload.fewest == 1 and not hazards.never_two(workload)
    if rolls and (sign := state.kept(workload)):
        yield finding(
            "shared-volume",
            workload,
            f"an update starts a second pod on the same volume: {sign}",
            "both pods write the same files, or the new one waits for the volume for ever",
            part(workload.item, {"strategy": {"type": "Recreate", "rollingUpdate": None}}),
            hazard="with Recreate, nobody is served during an update; only you know whether two pods may write",
        )


def all_at_once(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """An update may end all pods before new ones serve."""
    if workload.kind == "StatefulSet" or not hazards.all_at_once(workload) or len(service_of(workload, there)[1]) > 1:
        return
    hazard, crowded = "", hazards.no_room(workload, there)
    if workload.kind == "DaemonSet":
        if workload.fewest == 1 and "%" not in str(workload.item["spec"].get("updateStrategy")):
            return
        change = {"updateStrategy": _rolling(1, 0)}
    elif workload.fewest == 1 and (hazards.never_two(workload) or state.holds(workload) or crowded):
        return  # the finding about its only pod says so
    else:
        sign = hazards.never_two(workload) or state.holds(workload)
        hazard = f"{sign}, so an old and a new pod may have to be kept apart" if sign else ""
        change = {"strategy": _rolling(1, 0) if crowded else _rolling(0, 1)}
    yield finding(
        "all-at-once",
        workload,
        "an update may end all of its pods before new ones serve",
        "nobody is served during each update, until the first new pod is ready",
        part(workload.item, change),
        hazard=hazard,
    )


def _rolling(unavailable: int, surge: int) -> dict[str, Any]:
    return {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": unavailable, "maxSurge": surge}}


def one_node(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """All pods of a Service run on one node, although there are more."""
    return _one_place("one-node", workload, there, HOST)


def one_zone(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """All pods of a Service run in one zone, although there are more."""
    return _one_place("one-zone", workload, there, ZONE)


def _one_place(rule: str, workload: Workload, there: Inventory, key: str) -> Iterator[Finding]:
    service, team = service_of(workload, there)
    if there.of_files:
        yield from _may_share(rule, workload, there, key) if len(team) == 1 else ()
        return
    nodes = [pod["spec"].get("nodeName", "") for one in team for pod in one.ready()]
    zones = {one["metadata"]["name"]: one["metadata"].get("labels", {}).get(ZONE, "") for one in there.nodes}
    used = set(nodes) if key == HOST else {zones.get(node, "") for node in nodes}
    usable = sum(map(hazards.takes_pods, there.nodes)) if key == HOST else len(hazards.places(there.nodes, ZONE))
    if len(nodes) < 2 or len(used) > 1 or "" in used or usable < 2 or not speaks_for_team(workload, there):
        return
    whose = "its pods" if len(team) == 1 else f"the pods of the Service {service['metadata']['name']}"
    place = "node" if key == HOST else "zone"
    where = f"on {used.pop()}" if key == HOST else f"in zone {used.pop()}, although the cluster has {usable} zones"
    hurts = _LOST.format(place)
    if workload.kind == "DaemonSet" or len(team) > 1:
        hazard = f"let the {'DaemonSet' if len(team) == 1 else 'workloads behind the Service'} run in another {place}"
    elif not (hazard := hazards.pinned(workload, there, key)) and _spreads(workload, key):
        hazard = f"it has a spread constraint already, but no other {place} took its pods; a new pod may go elsewhere"
    changes = [] if hazard else [part(workload.item, _spread(workload, there, key))]
    what = f"all of {whose} are {where}"
    yield finding(rule, workload, what, hurts, *changes, hazard=hazard or _template_hazard(workload, there))


def _may_share(rule: str, workload: Workload, there: Inventory, key: str) -> Iterator[Finding]:
    """Judge by the pod template, since nobody knows where the pods will run."""
    pod, place = workload.template, "node" if key == HOST else "zone"
    if workload.kind == "DaemonSet" or workload.fewest < 2:
        return
    if key in (pod.get("nodeSelector") or {}) or (key == HOST and pod.get("nodeName")) or _requires_one(pod, key):
        why = hazards.pinned(workload, there, key)
        yield finding(rule, workload, f"all of its pods must run in one {place}", _LOST.format(place), hazard=why)
    elif key == HOST and not any(_spreads(workload, one) for one in (HOST, ZONE)) and not hazards.own_node(workload):
        hazard = hazards.pinned(workload, there, HOST) or _template_hazard(workload, there)
        what, change = (
            "nothing keeps its pods from sharing one node",
            part(workload.item, _spread(workload, there, key)),
        )
        yield finding(rule, workload, what, _LOST.format(place), change, hazard=hazard)


def _requires_one(pod: Object, key: str) -> bool:
    """Return whether a required node affinity names a single value of a label."""
    required = pod.get("affinity", {}).get("nodeAffinity", {}).get(hazards.REQUIRED)
    terms = required.get("nodeSelectorTerms") if isinstance(required, dict) else None
    match terms:
        case [{"matchExpressions": list(expressions)}]:
            return any(_is_one_of(one, key) for one in expressions)
    return False


def _is_one_of(expression: object, key: str) -> bool:
    match expression:
        case {"key": named, "operator": "In", "values": [_]}:
            return bool(named == key)
    return False


def _spreads(workload: Workload, key: str) -> bool:
    pod = workload.template
    return key in str([pod.get("topologySpreadConstraints"), pod.get("affinity", {}).get("podAntiAffinity")])


def _spread(workload: Workload, there: Inventory, key: str) -> dict[str, Any]:
    # The API refuses a key that the selector has, too.
    hashed = workload.kind == "Deployment" and "pod-template-hash" not in str(workload.selector)
    pods = {"labelSelector": workload.selector, **({"matchLabelKeys": ["pod-template-hash"]} if hashed else {})}
    if there.of_files:
        # The cluster may have zones or not. A constraint for nodes alone would end the default spread over zones, and
        # one for zones is ignored, with all others, on nodes without a zone. Anti-affinity does neither.
        before = workload.template.get("affinity", {}).get("podAntiAffinity", {}).get(_PREFERRED, [])
        term = {"weight": 100, "podAffinityTerm": {"topologyKey": key, **pods}}
        return _pods({"affinity": {"podAntiAffinity": {_PREFERRED: copy.deepcopy([*before, term])}}})
    keys = [key]
    # The scheduler spreads over nodes and zones by default, but only pods without any constraint of their own.
    if not workload.template.get("topologySpreadConstraints") and len(hazards.places(there.nodes, ZONE)) > 1:
        keys = [HOST, ZONE]
    spread = {"whenUnsatisfiable": "ScheduleAnyway", **pods}
    return _pods(
        {"topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": one, **copy.deepcopy(spread)} for one in keys]}
    )


def no_readiness(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """Nothing tells Kubernetes when the serving container listens."""
    port = workload.ports[0]
    # If the server is unknown, a command in any container may check it.
    commands = ["exec" in one.get("readinessProbe", {}) for one in workload.template["containers"] if not port.server]
    if "readinessProbe" in port.server or port.probes("readinessProbe") or any(commands):
        return
    doubt = ports.why_not_probed(workload.ports)
    probe = {"tcpSocket": {"port": port.target}, "periodSeconds": 1}
    changes = [] if doubt else [_container(workload, {"readinessProbe": probe})]
    others = any("readinessProbe" in one for one in (*workload.template["containers"], port.container))
    yield finding(
        "no-readiness",
        workload,
        f"its {'serving container has' if others else 'pods have'} no readiness probe",
        "a new pod gets requests before it listens, so some fail at each update, drain or crash",
        *changes,
        hazard=f"{doubt}; a wrong probe would hang the rollout" if doubt else _template_hazard(workload, there),
    )


def abrupt_end(workload: Workload, there: Inventory) -> Iterator[Finding]:
    """Pods stop serving before all nodes have removed them from Services."""
    server = workload.ports[0].server
    grace = workload.template.get("terminationGracePeriodSeconds", _GRACE)
    hooked = any(
        "preStop" in one.get("lifecycle", {}) for one in ([server] if server else workload.template["containers"])
    )
    # CoreDNS goes on serving by itself: `lameduck` in its configuration. Nobody takes over from a pod that stays alone.
    alone = is_single(workload, there) and (hazards.never_two(workload) or state.holds(workload))
    if workload.is_dns or alone or (hooked and grace > _LINGER):
        return
    # The hook's time is a part of the grace period, and the server keeps what it had.
    longer = {} if grace == _GRACE else {"terminationGracePeriodSeconds": max(grace + _LINGER, _GRACE)}
    changes, hazard = [], _template_hazard(workload, there)
    if hooked:
        changes = [part(workload.item, _pods(longer))]
    elif server:
        changes = [_container(workload, {"lifecycle": {"preStop": {"sleep": {"seconds": _LINGER}}}}, longer)]
    else:
        hazard = ports.why_not_probed(workload.ports)
    yield finding(
        "abrupt-end",
        workload,
        f"its pods have {grace} s to end" if grace <= _LINGER else "its pods have no preStop hook",
        "requests still arrive for a moment after SIGTERM; they fail, unless the server goes on serving by itself",
        *changes,
        hazard=hazard,
    )


def same_probes(workload: Workload, _there: Inventory) -> Iterator[Finding]:
    """A container is restarted for the same reason for which it only should get no requests."""
    checks = [(_check(one, "readinessProbe"), _check(one, "livenessProbe")) for one in workload.template["containers"]]
    if any(ready and ready == alive for ready, alive in checks):
        hurts = "if the check fails under load or with a dependency, all pods are restarted at once"
        why = "only you know what the check does; the liveness probe should test the process alone"
        found = finding("same-probes", workload, "its liveness and readiness probes are the same", hurts, hazard=why)
        yield replace(found, note=True)


def _check(container: Object, kind: str) -> dict[str, Object]:
    """Return what a probe checks, without its timing and headers."""
    probe = container.get(kind, {})
    return {way: {**probe[way], "httpHeaders": ()} for way in ("httpGet", "tcpSocket", "grpc", "exec") if way in probe}


def _template_hazard(workload: Workload, there: Inventory) -> str:
    """Return why a new pod template might hurt, after the fix of the update strategy that comes with it."""
    owner = hazards.owner(workload.item)
    fixed = any(not one.accepted and one.no_patch in ("", owner) for one in all_at_once(workload, there))
    return hazards.new_template(workload, there, strategy_is_fixed=fixed)


def _container(workload: Workload, fields: Object, of_pod: Object | None = None) -> dict[str, Any]:
    container = {"name": workload.ports[0].server["name"], **fields}
    return part(workload.item, _pods({**(of_pod or {}), "containers": [container]}))


def _pods(spec: Object) -> dict[str, Any]:
    return {"template": {"spec": dict(spec)}}

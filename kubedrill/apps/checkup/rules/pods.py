"""Rules about the pods behind a Service: whether they are ready, and whether there are enough."""

import time
from collections.abc import Iterator
from dataclasses import replace

from kubedrill.apps.checkup import placement, state
from kubedrill.apps.checkup.declaration import NAMESPACE_ADVICE, POD_SPEC_PATH, Problem, rule
from kubedrill.apps.checkup.findings import Culprit
from kubedrill.apps.checkup.fixes import hazards
from kubedrill.apps.checkup.fixes.changes import change_spec, in_template
from kubedrill.apps.checkup.placement import HOST_LABEL
from kubedrill.apps.checkup.rules.updates import find_template_hazard
from kubedrill.apps.checkup.teams import (
    find_team,
    has_clients,
    is_only_pod_of_service,
    list_workloads_with_clients,
)
from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests import autoscalers, ports
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption

# Seconds after which a pod that is not ready no longer counts as starting.
_STARTUP_SECONDS = 60
# The type and status of conditions with which a controller reports that it cannot get its pods.
_FAILURE_CONDITIONS = (("Progressing", "False"), ("ReplicaFailure", "True"))
_REPLICAS_PATH = ("spec", "replicas")


@rule(
    "not-ready",
    rank=20,
    severity="error",
    about="Pods are not ready",
    fix="",
    explains=(),
    provable=None,
)
def not_ready(inventory: Inventory) -> Iterator[Problem]:
    """Find workloads without a ready pod, or with a pod that has long been unready."""
    for workload in inventory.serving:
        if inventory.is_from_files:
            yield from _find_impossible_probes(workload)
        elif not workload.ready() or _list_stuck_pods(workload) or _list_failure_messages(workload):
            yield _report_missing_pods(workload, inventory)
        elif workload.item["spec"].get("paused") and _count_outdated_pods(workload) > 0:
            yield _report_paused_rollout(workload)


def _find_impossible_probes(workload: Workload) -> Iterator[Problem]:
    """Yield a problem for each probe that names a port which its own container lacks."""
    for index, container in enumerate(workload.template["containers"]):
        declared = [port.get("name") for port in container.get("ports", ())]
        for probe in ("startupProbe", "readinessProbe"):
            port = ports.port_of(container.get(probe, {}))
            if isinstance(port, str) and not port.isdecimal() and port not in declared:
                summary = f"its {probe} names the port {port}, which that container does not have"
                yield Problem(
                    workload,
                    summary=summary,
                    impact="no new pod ever gets ready",
                    advice="correct the name, or write the port's number",
                    field=(*POD_SPEC_PATH, "containers", index, probe),
                    case=[port],
                )


def _list_unready_pods(workload: Workload) -> list[Object]:
    staying = [pod for pod in workload.pods if "deletionTimestamp" not in pod["metadata"]]
    return [pod for pod in staying if not objects.is_ready(pod)]


def _list_stuck_pods(workload: Workload) -> list[Object]:
    return [pod for pod in _list_unready_pods(workload) if _seconds_unready(pod) > _STARTUP_SECONDS]


def _seconds_unready(pod: Object) -> float:
    last_change = objects.find_ready_condition(pod).get("lastTransitionTime")
    since = last_change or pod["metadata"].get("creationTimestamp")
    return time.time() - objects.parse_time(since)


def _list_failure_messages(workload: Workload) -> list[str]:
    """Return the message of each condition that says that the controller cannot get its pods."""
    messages = []
    for condition in workload.item.get("status", {}).get("conditions") or ():
        if (condition["type"], condition["status"]) in _FAILURE_CONDITIONS:
            messages.append(condition.get("message", ""))
    return messages


def _count_outdated_pods(workload: Workload) -> int:
    updated: int = workload.item.get("status", {}).get("updatedReplicas", 0)
    return workload.replicas - updated


def _report_missing_pods(workload: Workload, inventory: Inventory) -> Problem:
    stuck = _list_stuck_pods(workload)
    if not workload.ready():
        summary = "it has no ready pod"
    elif stuck:
        summary = f"its pod {stuck[0]['metadata']['name']} is not ready"
    else:
        summary = "it cannot get all of its pods"
    impact = "the Service is down now"
    if find_team(workload, inventory).ready_pods():
        impact = "a rollout may hang, and fewer pods serve than should"
    causes = [objects.why_waiting(pod) for pod in stuck or _list_unready_pods(workload)]
    causes += _list_failure_messages(workload)
    cause = next(filter(None, causes), "see the events and logs of its pods")
    return Problem(workload, summary, impact, advice=cause)


def _report_paused_rollout(workload: Workload) -> Problem:
    outdated = _count_outdated_pods(workload)
    return Problem(
        workload,
        summary=f"its rollout is paused, and {outdated} of its pods have an older template",
        impact="the other rules have examined its pod template, but these pods serve",
        advice="resume the rollout, or undo it",
    )


@rule(
    "split-store",
    rank=30,
    severity="error",
    about="Pods of a database do not replicate",
    fix="",
    explains=(),
    provable=None,
)
def split_store(inventory: Inventory) -> Iterator[Problem]:
    """Find Deployments with several pods of a database that do not know of each other."""
    for workload in list_workloads_with_clients(inventory):
        count = max(workload.replicas, workload.min_replicas)
        if workload.kind != "Deployment" or count < 2:
            continue
        database = state.find_unreplicated_database(workload)
        if database:
            pods = f"its {count} pods each run {database}"
            yield Problem(
                workload,
                summary=f"{pods}, and nothing shows that they replicate",
                impact="a client may write to one pod and read from another",
                field=_REPLICAS_PATH,
                advice=(
                    "removing a pod loses its data; move the data to one pod, or set up replication"
                ),
                case=[count, database],
            )


@rule(
    "one-replica",
    rank=40,
    severity="error",
    about="A single pod serves",
    fix="two replicas on different nodes",
    explains={
        Disruption.ROLLOUT,
        Disruption.DRAIN,
        Disruption.NODE_LOSS,
        Disruption.ZONE_LOSS,
        Disruption.OTHER,
    },
    provable=Disruption.DRAIN,
)
def one_replica(inventory: Inventory) -> Iterator[Problem]:
    """Find Services that depend on a single pod."""
    for workload in inventory.serving:
        if not is_only_pod_of_service(workload, inventory):
            continue
        if has_clients(workload):
            yield _report_single_server(workload, inventory)
        else:
            yield _report_single_worker(workload, inventory)


def gets_second_pod(workload: Workload, inventory: Inventory) -> bool:
    """Return whether the patch of `one-replica` will add a second pod. Other rules depend on it."""
    if not has_clients(workload) or not is_only_pod_of_service(workload, inventory):
        return False
    if one_replica.is_accepted_for(workload) or not one_replica.is_allowed_for(workload.item):
        return False
    return bool(_report_single_server(workload, inventory).changes)


def _report_single_server(workload: Workload, inventory: Inventory) -> Problem:
    """Return the problem of a single pod that clients use, with a patch if a second pod is safe."""
    summary = _describe_single_pod(workload)
    impact = "the Service is down at each drain or crash, until the pod runs on another node"
    hazard = hazards.find_second_pod_hazard(workload, inventory)
    if not hazard:
        hazard = _find_stray_autoscaler(workload, inventory)
    suspected_risk = hazards.guess_second_pod_risk(workload, inventory)
    culprit = _find_replica_field(workload)
    problem = Problem(workload, summary, impact, field=_REPLICAS_PATH, field_to_edit=culprit)
    if hazard or (suspected_risk and not one_replica.is_allowed_for(workload.item)):
        return replace(problem, advice=hazard, suspected_risk=suspected_risk)
    return replace(
        problem,
        changes=_add_second_pod(workload, inventory),
        also_changes=workload.autoscaler or workload.rollout,
        safe_if="it keeps no data in memory and needs no leader",
        # A workload that can run two pods gets through a rollout: the new pod starts first.
        harmless_if_patchable={Disruption.ROLLOUT},
    )


def _find_replica_field(workload: Workload) -> Culprit:
    """Return the object and the field that set the workload's minimum number of pods."""
    if workload.autoscaler:
        minimum_field, _ = autoscalers.FIELDS[workload.autoscaler["kind"]]
        return workload.autoscaler, ("spec", minimum_field)
    return workload.scale_target, _REPLICAS_PATH


def _report_single_worker(workload: Workload, inventory: Inventory) -> Problem:
    """Return the note for a single pod that no client uses."""
    duplicate_work_risk = "two pods of a controller or worker may do the same work twice"
    hazard = hazards.find_second_pod_hazard(workload, inventory)
    return Problem(
        workload,
        summary=_describe_single_pod(workload),
        impact="its Services are for metrics or are placeholders, so no client notices a move",
        advice=hazard or hazards.guess_second_pod_risk(workload, inventory) or duplicate_work_risk,
        is_note=True,
        field=_REPLICAS_PATH,
    )


def _find_stray_autoscaler(workload: Workload, inventory: Inventory) -> str:
    """Return advice if an autoscaler in another namespace may be meant for this workload, or ''."""
    # If only some manifests name a namespace, two namespaces may turn out to be the same.
    for namespace in inventory.list_possible_namespaces(workload.item):
        autoscaler = inventory.autoscalers_by_target.get((workload.kind, namespace, workload.name))
        if autoscaler:
            name = namespaced_name(autoscaler)
            return f"the autoscaler {name} may be meant for it; {NAMESPACE_ADVICE}"
    return ""


def _describe_single_pod(workload: Workload) -> str:
    if workload.autoscaler:
        return autoscalers.describe_minimum(workload.autoscaler)
    if workload.rollout:
        return f"its Rollout {workload.rollout['metadata']['name']} has one pod"
    return "it has one pod"


def _add_second_pod(workload: Workload, inventory: Inventory) -> list[Object]:
    """Return the changes for two pods, spread over nodes if a new pod template is safe."""
    spread: Object = {}
    is_spread_already = placement.has_spread(workload, HOST_LABEL)
    if not is_spread_already and not find_template_hazard(workload, inventory):
        spread = in_template(placement.build_spread_fields(workload, inventory, HOST_LABEL))
    autoscaler = workload.autoscaler
    if autoscaler:
        minimum_field, maximum_field = autoscalers.FIELDS[autoscaler["kind"]]
        limits = {minimum_field: 2}
        if autoscalers.allows_only_one(autoscaler):
            limits[maximum_field] = 2
        changes = [change_spec(autoscaler, limits)]
    elif workload.rollout:
        changes = [change_spec(workload.rollout, {"replicas": 2})]
    else:
        return [change_spec(workload.item, {"replicas": 2, **spread})]
    if spread:
        changes.append(change_spec(workload.item, spread))
    return changes

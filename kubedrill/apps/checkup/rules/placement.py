"""Rules about workloads whose pods share one node or zone, or return to a drained node."""

from collections.abc import Iterator

from kubedrill.apps.checkup import placement, state
from kubedrill.apps.checkup.declaration import ALWAYS_SAFE, POD_SPEC_PATH, Problem, rule
from kubedrill.apps.checkup.fixes import hazards
from kubedrill.apps.checkup.fixes.changes import change_pods
from kubedrill.apps.checkup.placement import HOST_LABEL, PLACE_NAMES, ZONE_LABEL
from kubedrill.apps.checkup.rules.updates import add_template_hazards, find_template_hazard
from kubedrill.apps.checkup.teams import (
    Team,
    find_team,
    list_workloads_with_clients,
    represents_team,
)
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.workloads import Inventory, Workload
from kubedrill.drill.results.disruption import Disruption

# The key of the taint that a cordon sets, with the effect NoSchedule.
_CORDON_TAINT = "node.kubernetes.io/unschedulable"


@rule(
    "one-node",
    rank=100,
    severity="warning",
    about="All pods may be on one node",
    fix="a spread over nodes",
    explains={Disruption.DRAIN, Disruption.NODE_LOSS, Disruption.ZONE_LOSS},
    provable=Disruption.DRAIN,
)
def one_node(inventory: Inventory) -> Iterator[Problem]:
    """Find Services whose pods all run on one node, although there are more."""
    for workload in list_workloads_with_clients(inventory):
        if inventory.is_from_files:
            yield from _check_pod_template(workload, inventory, HOST_LABEL)
        else:
            yield from _check_running_nodes(workload, inventory)


@rule(
    "one-zone",
    rank=110,
    severity="warning",
    about="All pods are in one zone",
    fix="a spread over zones",
    explains={Disruption.ZONE_LOSS},
    provable=None,
)
def one_zone(inventory: Inventory) -> Iterator[Problem]:
    """Find Services whose pods all run in one zone, although there are more."""
    for workload in list_workloads_with_clients(inventory):
        if inventory.is_from_files:
            yield from _check_pod_template(workload, inventory, ZONE_LABEL)
        else:
            yield from _check_running_zones(workload, inventory)


def _check_running_nodes(workload: Workload, inventory: Inventory) -> Iterator[Problem]:
    if not represents_team(workload, inventory):
        return
    node = _find_common_place(_list_pod_nodes(find_team(workload, inventory)))
    if not node:
        return
    if len(placement.index_nodes(inventory).open_names) > 1:
        yield _report_shared_place(workload, inventory, HOST_LABEL, f"on {node}")


def _check_running_zones(workload: Workload, inventory: Inventory) -> Iterator[Problem]:
    if not represents_team(workload, inventory):
        return
    zone_by_node = placement.index_nodes(inventory).zone_by_name
    nodes = _list_pod_nodes(find_team(workload, inventory))
    zone = _find_common_place([zone_by_node.get(name) for name in nodes])
    if not zone:
        return
    zone_count = placement.index_nodes(inventory).count_places(ZONE_LABEL)
    if zone_count > 1:
        where = f"in zone {zone}, although the cluster has {zone_count} zones"
        yield _report_shared_place(workload, inventory, ZONE_LABEL, where)


def _list_pod_nodes(team: Team) -> list[str | None]:
    """Return the node of each ready pod."""
    return [pod["spec"].get("nodeName") for pod in team.ready_pods()]


def _find_common_place(places: list[str | None]) -> str | None:
    """Return the pods' common place, given each pod's; None if they differ, or there is one pod."""
    if len(places) > 1 and len(set(places)) == 1:
        return places[0]
    return None


def _report_shared_place(workload: Workload, inventory: Inventory, key: str, where: str) -> Problem:
    """Return the problem that all pods run `where`, with a patch that spreads them if possible."""
    team = find_team(workload, inventory)
    summary = f"all of its pods are {where}"
    if team.is_shared:
        summary = f"all of the pods of the Service {team.service['metadata']['name']} are {where}"
    reason = _explain_useless_spread(workload, inventory, key)
    if reason:
        return Problem(workload, summary, _describe_impact(key), advice=reason)
    change = change_pods(workload, placement.build_spread_fields(workload, inventory, key))
    problem = Problem(workload, summary, _describe_impact(key), [change], safe_if=ALWAYS_SAFE)
    return add_template_hazards(problem, inventory)


def _explain_useless_spread(workload: Workload, inventory: Inventory, key: str) -> str:
    """Return why a new spread constraint would not move the pods of a workload on a cluster."""
    place = PLACE_NAMES[key]
    if find_team(workload, inventory).is_shared:
        return f"let the workloads behind the Service run in another {place}"
    if workload.kind == "DaemonSet":
        return f"let the DaemonSet run in another {place}"
    pinned = placement.explain_pinning(workload, inventory, key)
    if pinned:
        return pinned
    if placement.has_spread(workload, key):
        return (
            f"it has a spread constraint already, but no other {place} took its pods; "
            "a new pod may go elsewhere"
        )
    return ""


def _check_pod_template(workload: Workload, inventory: Inventory, key: str) -> Iterator[Problem]:
    """Yield a problem if the template lets all pods share a place. Files show no running pods."""
    if workload.kind == "DaemonSet" or workload.min_replicas < 2:
        return
    # Skip a Service with several workloads. Also skip pods that share a ReadWriteOnce claim: no
    # spread would help them, and the rule `shared-volume` reports that.
    if find_team(workload, inventory).is_shared:
        return
    if state.find_claim_for_one_node(workload, inventory):
        return
    pinned = placement.explain_pinning(workload, inventory, key)
    if placement.is_confined(workload, key):
        summary = f"all of its pods must run in one {PLACE_NAMES[key]}"
        yield Problem(
            workload,
            summary,
            _describe_impact(key),
            advice=pinned,
            field=(*POD_SPEC_PATH, "nodeSelector"),
        )
    elif key == HOST_LABEL and not _keeps_pods_apart(workload):
        yield Problem(
            workload,
            summary="nothing keeps its pods from sharing one node",
            impact=_describe_impact(key),
            changes=[
                change_pods(workload, placement.build_spread_fields(workload, inventory, key))
            ],
            advice=pinned or find_template_hazard(workload, inventory),
            safe_if=ALWAYS_SAFE,
            field=(*POD_SPEC_PATH, "affinity"),
            suspected_risk=hazards.guess_restart_risk(workload, inventory),
        )


def _keeps_pods_apart(workload: Workload) -> bool:
    # Any spread counts, except one over regions: a cluster usually has only one region.
    spreads = any(not key.endswith("/region") for key in placement.list_spread_keys(workload))
    return spreads or bool(placement.find_host_port(workload))


def _describe_impact(key: str) -> str:
    return (
        f"if that {PLACE_NAMES[key]} fails, the Service is down until the pods run elsewhere, "
        "which takes six minutes or more"
    )


@rule(
    "wrong-spread",
    rank=115,
    severity="warning",
    about="A spread selects none of the pods",
    fix="",
    explains={Disruption.NODE_LOSS, Disruption.ZONE_LOSS},
    provable=None,
)
def wrong_spread(inventory: Inventory) -> Iterator[Problem]:
    """Find spread constraints that miss their own pods, and anti-affinities that miss all pods."""
    for workload in list_workloads_with_clients(inventory):
        for index, constraint in enumerate(placement.list_spread_constraints(workload)):
            if not placement.selects_own_pods(constraint, workload):
                yield Problem(
                    workload,
                    summary=f"its spread over {constraint['topologyKey']} selects none of its pods",
                    impact="it spreads nothing, and switches off the scheduler's default spread",
                    advice="give its labelSelector the labels of the pod template",
                    field=(*POD_SPEC_PATH, "topologySpreadConstraints", index, "labelSelector"),
                    case=[constraint["topologyKey"]],
                )
        for term in placement.list_anti_affinity_terms(workload):
            if _selects_no_pod(term, workload, inventory):
                yield Problem(
                    workload,
                    summary=f"its anti-affinity for {term['topologyKey']} selects no examined pod",
                    impact="it does not keep the workload's pods apart",
                    advice="unless it means another application, correct its labelSelector",
                    is_note=True,
                    field=(*POD_SPEC_PATH, "affinity", "podAntiAffinity"),
                    case=[term["topologyKey"]],
                )


def _selects_no_pod(term: Object, workload: Workload, inventory: Inventory) -> bool:
    """Return whether an anti-affinity term certainly matches no examined pod."""
    if term.get("namespaces") or "namespaceSelector" in term:
        return False
    selector = term.get("labelSelector")
    workloads = inventory.workload_index.select(workload.namespace, selector)
    pods = inventory.unowned_pod_index.select(workload.namespace, selector)
    return not (workloads or pods or placement.selects_own_pods(term, workload))


@rule(
    "ignores-cordon",
    rank=116,
    severity="warning",
    about="Evicted pods return to the drained node",
    fix="",
    explains=(),
    provable=None,
)
def ignores_cordon(inventory: Inventory) -> Iterator[Problem]:
    """Find pods that tolerate the taint of a cordoned node, or name their node."""
    impact = "an evicted pod may return to the drained node, and dies when that is switched off"
    for workload in inventory.workloads:
        if workload.kind == "DaemonSet" or not workload.replicas:
            continue
        tolerations = workload.template.get("tolerations")
        if workload.template.get("nodeName"):
            yield Problem(
                workload,
                summary="its pods have a nodeName, which a cordon does not stop",
                impact=impact,
                advice="choose the node with a nodeSelector",
                field=(*POD_SPEC_PATH, "nodeName"),
            )
        elif isinstance(tolerations, list) and any(map(_tolerates_cordon, tolerations)):
            yield Problem(
                workload,
                summary=f"its pods tolerate {_CORDON_TAINT}, the taint of a cordon",
                impact=impact,
                advice="tolerate only the taints that they need, each by its key",
                field=(*POD_SPEC_PATH, "tolerations"),
            )


def _tolerates_cordon(toleration: object) -> bool:
    if not isinstance(toleration, dict) or toleration.get("effect") not in (None, "", "NoSchedule"):
        return False
    if toleration.get("operator") == "Exists":
        return toleration.get("key") in (None, "", _CORDON_TAINT)
    return toleration.get("key") == _CORDON_TAINT and not toleration.get("value")

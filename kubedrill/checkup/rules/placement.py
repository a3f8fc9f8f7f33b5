"""Rules about workloads whose pods all run on one node or in one zone.

Each function with `@rule` is one check of the `checkup` command, which inspects manifests or a live
cluster (`inventory.of_files` tells which). The check yields a `Problem` for each case: `what` is
wrong, and how that `hurts` clients. `changes` is the proposed patch. It is withheld if there is a
`hazard`, which holds the reason or the advice. If it is only `safe_if` some condition holds, or a
`guess` speaks against it, the user must confirm it with `--allow`.

A "place" is a node or a zone, and `key` is the node label that identifies it: `HOST` or `ZONE`. A
"team" is all workloads behind one Service; it `is_shared` if there are several. A problem of a team
is reported once, for the member that `speaks_for_team`. `workload.fewest` is the number of
replicas, or the minimum of the workload's autoscaler.
"""

from __future__ import annotations

from collections.abc import Iterator

from kubedrill.application.metadata import labels_of
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.checkup import placement, state
from kubedrill.checkup.declaration import ANY_PROGRAM, POD_SPEC, Problem, rule
from kubedrill.checkup.findings import Disruption
from kubedrill.checkup.fixes import hazards
from kubedrill.checkup.fixes.changes import change_pods
from kubedrill.checkup.placement import HOST, PLACE, ZONE
from kubedrill.checkup.rules.updates import add_template_hazards, template_hazard
from kubedrill.checkup.teams import Team, speaks_for_team, team_of, with_clients
from kubedrill.kube.objects import Object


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
    for workload in with_clients(inventory):
        if inventory.of_files:
            yield from _may_share_place(workload, inventory, HOST)
        else:
            yield from _shares_node(workload, inventory)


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
    for workload in with_clients(inventory):
        if inventory.of_files:
            yield from _may_share_place(workload, inventory, ZONE)
        else:
            yield from _shares_zone(workload, inventory)


def _shares_node(workload: Workload, inventory: Inventory) -> Iterator[Problem]:
    node = _only_place(_nodes_of(team_of(workload, inventory)))
    if not node or not speaks_for_team(workload, inventory):
        return
    if sum(map(placement.takes_pods, inventory.nodes)) > 1:
        yield _shared_place(workload, inventory, HOST, f"on {node}")


def _shares_zone(workload: Workload, inventory: Inventory) -> Iterator[Problem]:
    zone_of = {node["metadata"]["name"]: labels_of(node).get(ZONE) for node in inventory.nodes}
    nodes = _nodes_of(team_of(workload, inventory))
    zone = _only_place([zone_of.get(name) for name in nodes])
    if not zone or not speaks_for_team(workload, inventory):
        return
    zones = len(placement.places(inventory.nodes, ZONE))
    if zones > 1:
        where = f"in zone {zone}, although the cluster has {zones} zones"
        yield _shared_place(workload, inventory, ZONE, where)


def _nodes_of(team: Team) -> list[str | None]:
    """Return the node of each ready pod."""
    return [pod["spec"].get("nodeName") for pod in team.ready_pods()]


def _only_place(places: list[str | None]) -> str | None:
    """Return the pods' common place, given each pod's; None if they differ, or there is one pod."""
    if len(places) > 1 and len(set(places)) == 1:
        return places[0]
    return None


def _shared_place(workload: Workload, inventory: Inventory, key: str, where: str) -> Problem:
    """Return the problem that all pods run `where`, with a patch that spreads them if possible."""
    team = team_of(workload, inventory)
    what = f"all of its pods are {where}"
    if team.is_shared:
        what = f"all of the pods of the Service {team.service['metadata']['name']} are {where}"
    reason = _why_no_spread(workload, inventory, key)
    if reason:
        return Problem(workload, what, _impact(key), hazard=reason)
    change = change_pods(workload, placement.spread_fields(workload, inventory, key))
    problem = Problem(workload, what, _impact(key), [change], safe_if=ANY_PROGRAM)
    return add_template_hazards(problem, inventory)


def _why_no_spread(workload: Workload, inventory: Inventory, key: str) -> str:
    """Return why a new spread constraint would not move the pods of a workload on a cluster."""
    place = PLACE[key]
    if team_of(workload, inventory).is_shared:
        return f"let the workloads behind the Service run in another {place}"
    if workload.kind == "DaemonSet":
        return f"let the DaemonSet run in another {place}"
    pinned = placement.why_pinned(workload, inventory, key)
    if pinned:
        return pinned
    if placement.spreads(workload, key):
        return (
            f"it has a spread constraint already, but no other {place} took its pods; "
            "a new pod may go elsewhere"
        )
    return ""


def _may_share_place(workload: Workload, inventory: Inventory, key: str) -> Iterator[Problem]:
    """Judge by the pod template, since files do not say where the pods will run."""
    if workload.kind == "DaemonSet" or workload.fewest < 2:
        return
    # Skip a Service with several workloads. Also skip pods that share a ReadWriteOnce claim: no
    # spread would help them, and the rule `shared-volume` reports that.
    if team_of(workload, inventory).is_shared or state.find_claim_for_one_node(workload, inventory):
        return
    pinned = placement.why_pinned(workload, inventory, key)
    if placement.is_confined(workload, key):
        what = f"all of its pods must run in one {PLACE[key]}"
        yield Problem(
            workload, what, _impact(key), hazard=pinned, field=(*POD_SPEC, "nodeSelector")
        )
    elif key == HOST and not _keeps_pods_apart(workload):
        yield Problem(
            workload,
            what="nothing keeps its pods from sharing one node",
            hurts=_impact(key),
            changes=[change_pods(workload, placement.spread_fields(workload, inventory, key))],
            hazard=pinned or template_hazard(workload, inventory),
            safe_if=ANY_PROGRAM,
            field=(*POD_SPEC, "affinity"),
            guess=hazards.guess_against_restart(workload, inventory),
        )


def _keeps_pods_apart(workload: Workload) -> bool:
    # Any spread counts, except one over regions: a cluster usually has only one region.
    spreads = any(not key.endswith("/region") for key in placement.spread_keys(workload))
    return spreads or bool(placement.find_host_port(workload))


def _impact(key: str) -> str:
    return (
        f"if that {PLACE[key]} fails, the Service is down until the pods run elsewhere, "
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
    for workload in with_clients(inventory):
        for index, constraint in enumerate(placement.constraints(workload)):
            if not placement.selects_own_pods(constraint, workload):
                yield Problem(
                    workload,
                    what=f"its spread over {constraint['topologyKey']} selects none of its pods",
                    hurts="it spreads nothing, and switches off the scheduler's default spread",
                    hazard="give its labelSelector the labels of the pod template",
                    field=(*POD_SPEC, "topologySpreadConstraints", index, "labelSelector"),
                )
        for term in placement.anti_affinity_terms(workload):
            if _selects_no_pod(term, workload, inventory):
                yield Problem(
                    workload,
                    what=f"its anti-affinity for {term['topologyKey']} selects no examined pod",
                    hurts="it does not keep the workload's pods apart",
                    hazard="unless it means another application, correct its labelSelector",
                    note=True,
                    field=(*POD_SPEC, "affinity", "podAntiAffinity"),
                )


def _selects_no_pod(term: Object, workload: Workload, inventory: Inventory) -> bool:
    """Return whether an anti-affinity term certainly matches no examined pod."""
    if term.get("namespaces") or "namespaceSelector" in term:
        return False
    selector = term.get("labelSelector")
    workloads = inventory.workload_index.select(workload.namespace, selector)
    pods = inventory.stray_index.select(workload.namespace, selector)
    return not (workloads or pods or placement.selects_own_pods(term, workload))

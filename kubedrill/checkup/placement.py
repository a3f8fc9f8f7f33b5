"""Where a workload's pods may run: what keeps them together or apart. Pure."""

from __future__ import annotations

import copy
from collections.abc import Iterable

from kubedrill.application.metadata import labels_of
from kubedrill.application.workloads import Inventory, Workload
from kubedrill.kube import objects, selectors
from kubedrill.kube.objects import Object

HOST = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
PLACE = {HOST: "node", ZONE: "zone"}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
_HASH = "pod-template-hash"


def takes_pods(node: Object) -> bool:
    """Return whether a node takes pods that tolerate no taints."""
    is_open = all(taint.endswith("PreferNoSchedule") for taint in objects.taints(node))
    return is_open and objects.is_ready(node)


def places(nodes: Iterable[Object], key: str) -> set[str]:
    """Return the values of a label on the nodes that take pods."""
    return {labels_of(node).get(key, "") for node in nodes if takes_pods(node)} - {""}


def select_nodes(workload: Workload, inventory: Inventory) -> list[Object]:
    """Return the nodes that a workload's nodeSelector allows."""
    wanted = workload.template.get("nodeSelector") or {}
    return [node for node in inventory.nodes if selectors.match_labels(wanted, labels_of(node))]


def why_pinned(workload: Workload, inventory: Inventory, key: str) -> str:
    """Return what may keep all pods on one node or in one zone; '' if nothing does."""
    pod = workload.template
    if pod.get("nodeName"):
        return f"its nodeName keeps it on {pod['nodeName']}"
    allowed = places(select_nodes(workload, inventory), key)
    is_narrowed = len(allowed) == 1 and len(places(inventory.nodes, key)) > 1
    if is_narrowed or key in (pod.get("nodeSelector") or {}):
        return f"its nodeSelector allows only one {PLACE[key]}"
    for kind in ("nodeAffinity", "podAffinity"):
        if key in str(_affinity(workload, kind).get(_REQUIRED)):
            return "its required affinity decides where it runs"
    return ""


def why_own_node(workload: Workload) -> str:
    """Return why each pod may need a node of its own; '' if pods can share one."""
    exclusive = find_host_port(workload)
    if exclusive:
        return f"it uses {exclusive}, so only one pod fits on a node"
    if _affinity(workload, "podAntiAffinity").get(_REQUIRED):
        return "its required anti-affinity may leave no node for a further pod"
    return ""


def find_host_port(workload: Workload) -> str:
    """Name the port or the network of its node that a pod uses; '' if it uses none."""
    for container in workload.template["containers"]:
        for port in container.get("ports") or ():
            if port.get("hostPort"):
                return f"host port {port['hostPort']}"
    return "the host network" if workload.template.get("hostNetwork") else ""


def _affinity(workload: Workload, kind: str) -> Object:
    affinity: Object = workload.template.get("affinity", {}).get(kind, {})
    return affinity


def is_confined(workload: Workload, key: str) -> bool:
    """Return whether the pod template allows only one value of a label of nodes."""
    pod = workload.template
    if key in (pod.get("nodeSelector") or {}):
        return True
    if key == HOST and pod.get("nodeName"):
        return True
    match _affinity(workload, "nodeAffinity").get(_REQUIRED):
        case {"nodeSelectorTerms": [{"matchExpressions": list(expressions)}]}:
            return any(_allows_one_value(expression, key) for expression in expressions)
    return False


def _allows_one_value(expression: object, key: str) -> bool:
    match expression:
        case {"key": label, "operator": "In", "values": [_]}:
            return bool(label == key)
    return False


def spreads(workload: Workload, key: str) -> bool:
    """Return whether the pod template spreads the pods over the values of a label of nodes."""
    return key in spread_keys(workload)


def spread_keys(workload: Workload) -> set[str]:
    """Return the labels of nodes over which the pod template spreads the workload's own pods."""
    terms = [*constraints(workload), *anti_affinity_terms(workload)]
    return {term["topologyKey"] for term in terms if selects_own_pods(term, workload)}


def constraints(workload: Workload) -> list[Object]:
    """Return the topologySpreadConstraints of the pod template."""
    return list(workload.template.get("topologySpreadConstraints", ()))


def anti_affinity_terms(workload: Workload) -> list[Object]:
    """Return the required and the preferred terms of the pods' anti-affinity."""
    anti_affinity = _affinity(workload, "podAntiAffinity")
    preferred = [entry["podAffinityTerm"] for entry in anti_affinity.get(_PREFERRED, ())]
    return [*anti_affinity.get(_REQUIRED, ()), *preferred]


def selects_own_pods(term: Object, workload: Workload) -> bool:
    """Return whether a constraint or a term of anti-affinity counts the workload's pods."""
    if "labelSelector" not in term:
        return False
    namespaces = term.get("namespaces") or [workload.namespace]
    if workload.namespace not in namespaces and "namespaceSelector" not in term:
        return False
    return selectors.match_selector(term["labelSelector"], labels_of(workload.new_pod))


def spread_fields(workload: Workload, inventory: Inventory, key: str) -> Object:
    """Return the fields of a pod's spec that spread the pods over the values of a label."""
    # On a cluster, a new constraint would be merged into the user's own of that key.
    is_taken = any(constraint["topologyKey"] == key for constraint in constraints(workload))
    if inventory.of_files or is_taken:
        # The cluster may have zones or not. A constraint for nodes alone would end the default
        # spread over zones. One for zones is ignored, with all others, on nodes without a zone.
        # Anti-affinity does neither.
        return {"affinity": {"podAntiAffinity": {_PREFERRED: _preferences(workload, key)}}}
    keys = [key]
    # The scheduler spreads over nodes and zones by default, but only pods without any constraint.
    has_zones = len(places(inventory.nodes, ZONE)) > 1
    if has_zones and not constraints(workload):
        keys = [HOST, ZONE]
    return {"topologySpreadConstraints": [_constraint(workload, label) for label in keys]}


def _preferences(workload: Workload, key: str) -> list[Object]:
    """Return the user's preferred anti-affinities and a new one: a patch replaces this list."""
    existing = copy.deepcopy(_affinity(workload, "podAntiAffinity").get(_PREFERRED, []))
    term = {"topologyKey": key, **_own_pods(workload)}
    return [*existing, {"weight": 100, "podAffinityTerm": term}]


def _constraint(workload: Workload, key: str) -> Object:
    return {
        "maxSkew": 1,
        "topologyKey": key,
        "whenUnsatisfiable": "ScheduleAnyway",
        **_own_pods(workload),
    }


def _own_pods(workload: Workload) -> Object:
    """Return the fields that select a workload's pods; for a Deployment, those of one revision."""
    # A copy, so that YAML has no aliases.
    fields: dict[str, object] = {"labelSelector": copy.deepcopy(workload.selector)}
    # The API refuses a key that the selector has, too.
    if workload.kind == "Deployment" and _HASH not in str(workload.selector):
        fields["matchLabelKeys"] = [_HASH]
    return fields

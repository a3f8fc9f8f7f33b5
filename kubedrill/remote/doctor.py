"""The dry run for a cluster that kubedrill did not create:
what its platform and the user's rights allow.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence

from kubedrill._renamed import old_signature
from kubedrill.host.doctor import DoctorFinding
from kubedrill.kube import objects, snapshots
from kubedrill.kube.objects import Object
from kubedrill.remote import obstacles, rights
from kubedrill.remote.platform import platforms
from kubedrill.remote.rights import Kubectl, Right, Rule
from kubedrill.remote.safeguards import is_control_plane, refusals, unready
from kubedrill.terminal.console import several

# Nodes that a line names.
_NAMED = 3
_LIST_NODES = Right("list", "", "nodes")


def examine(kubectl: Kubectl, where: str, *, on_nodes: bool) -> list[DoctorFinding]:
    """Return what is possible in a cluster, and why the rest is not. This changes nothing.

    Args:
        where: the flags that name the cluster, for hints.
        on_nodes: whether the user allows faults on nodes.
    """
    needed = {**rights.BY_API, **(rights.ON_NODES if on_nodes else {})}
    lacking = rights.missing(kubectl, (rule for rules in needed.values() for rule in rules))
    nodes = [] if _LIST_NODES in lacking else list_nodes(kubectl)
    allowed = [name for name, rules in needed.items() if nodes and not _wanting(rules, lacking)]
    found = {name: obstacles.obstacle(kubectl, name, nodes) for name in allowed}
    return judge(nodes, lacking, found, where, on_nodes=on_nodes)


def list_nodes(kubectl: Kubectl) -> list[Object]:
    """Return all Node objects."""
    found: list[Object] = json.loads(kubectl("get", "nodes", "-o", "json").stdout)["items"]
    return found


@old_signature("kubedrill._compat.old_forms:judge_remote_cluster")
def judge(
    nodes: Sequence[Object],
    lacking: Sequence[Right],
    hindered: Mapping[str, str],
    where: str,
    *,
    on_nodes: bool,
) -> list[DoctorFinding]:
    """Return the rows of the dry run. This function is pure.

    Args:
        nodes: all Node objects; empty if the user may not list them.
        hindered: what keeps a drill from running, by its name.
    """
    rbac = f"invoke doctor {where}{' --allow nodes' if on_nodes else ''} --rbac"
    ask = f"print the permissions for an administrator: {rbac}"
    rows = (
        _about(nodes)
        if nodes
        else [DoctorFinding("platform", "unknown: you may not list nodes", "fail", ask)]
    )
    rows += [_drill(name, rules, lacking, hindered, ask) for name, rules in rights.BY_API.items()]
    if on_nodes:
        victims = _victims(nodes)
        able = victims.verdict == "ok"
        rows += [
            _drill(name, rules, lacking, hindered, ask)
            if able
            else DoctorFinding(name, "not possible", "fail", "see: faults on nodes")
            for name, rules in rights.ON_NODES.items()
        ]
    else:
        victims = DoctorFinding(
            "faults on nodes",
            "not allowed",
            "warn",
            f"for {' and '.join(rights.ON_NODES)}: --allow nodes",
        )
    return [
        *rows,
        _by_api(lacking),
        victims,
        DoctorFinding(
            "other faults",
            "not possible: kill, pause, power off",
            "warn",
            "they need the provider's API",
        ),
        DoctorFinding(
            "lanes",
            "API: reads, writes, watch; inside: Service, DNS",
            "ok",
            "no Service from outside",
        ),
    ]


def _about(nodes: Sequence[Object]) -> list[DoctorFinding]:
    found = platforms(nodes).values()
    count = Counter(kind.name for kind in found)
    planes = sum(map(is_control_plane, nodes))
    all_nodes = several(len(nodes), "node")
    size = (
        f"{planes}+{len(nodes) - planes} nodes"
        if planes
        else f"{all_nodes}, and a control plane out of sight"
    )
    kinds = ", ".join(
        f"{name} ({several(number, 'node')})" if len(count) > 1 else name
        for name, number in count.items()
    )
    versions = ", ".join(sorted({objects.kubelet_version(node) for node in nodes}))
    besides = "; ".join(dict.fromkeys(kind.besides for kind in found if kind.besides))
    broken = unready([snapshots.node(node) for node in nodes])
    return [
        DoctorFinding("platform", f"{kinds}; {size}; Kubernetes {versions}", "ok", besides),
        DoctorFinding(
            "nodes", f"not Ready: {', '.join(broken)}", "fail", "drills begin on healthy clusters"
        )
        if broken
        else DoctorFinding("nodes", "all Ready", "ok"),
    ]


def _drill(
    name: str,
    rules: Sequence[Rule],
    lacking: Sequence[Right],
    hindered: Mapping[str, str],
    ask: str,
) -> DoctorFinding:
    if wanting := _wanting(rules, lacking):
        return DoctorFinding(name, f"you may not {rights.described(wanting)}", "fail", ask)
    if why := hindered.get(name):
        return DoctorFinding(name, f"not possible: {why}", "fail")
    return DoctorFinding(name, "possible", "ok")


def _wanting(rules: Sequence[Rule], lacking: Sequence[Right]) -> list[Right]:
    """Return the rights of these rules that the user lacks."""
    needed = {right for rule in rules for right in rule.rights()}
    return [right for right in lacking if right in needed]


def _by_api(lacking: Sequence[Right]) -> DoctorFinding:
    """Return which faults the API allows."""
    possible = [name for name, rules in rights.FAULTS.items() if not _wanting(rules, lacking)]
    rest = [name for name in rights.FAULTS if name not in possible]
    return DoctorFinding(
        "faults by the API",
        ", ".join(possible) or "none",
        "warn" if rest else "ok",
        f"not possible without more permissions: {', '.join(rest)}" if rest else "",
    )


def _victims(nodes: Sequence[Object]) -> DoctorFinding:
    """Return on which nodes a fault is possible. If there are none, return why."""
    reasons = refusals(nodes)
    possible = [name for name, why in reasons.items() if not why]
    if possible:
        more = f" and {len(possible) - _NAMED} more" if len(possible) > _NAMED else ""
        where = ", ".join(possible[:_NAMED]) + more
        return DoctorFinding(
            "faults on nodes", f"stop the kubelet, add a static pod: on {where}", "ok"
        )
    why = "; ".join(dict.fromkeys(reasons.values())) or "you may not list nodes"
    return DoctorFinding("faults on nodes", f"not possible: {why}", "fail")

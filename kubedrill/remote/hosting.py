"""Tell whether a cluster can run the nodes of a lab as pods:
`invoke doctor --provider kubernetes --context CTX`.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from kubedrill.config.spec import ClusterSpec
from kubedrill.host.doctor import DoctorFinding
from kubedrill.host.kubectl import has_constraints
from kubedrill.kube import snapshots
from kubedrill.kube.objects import Object
from kubedrill.providers.kubernetes import objects
from kubedrill.providers.kubernetes.host_cluster import addresses_of, reachable
from kubedrill.remote import rights
from kubedrill.remote.doctor import list_nodes
from kubedrill.remote.platform import platforms
from kubedrill.remote.rights import Kubectl, Right, Rule
from kubedrill.remote.safeguards import hosts, name_of
from kubedrill.terminal.console import several

_ALL = ("get", "list", "create", "delete")
# What a user needs who brings labs up. Whoever makes a Role must have its rights: here, to watch
# pods.
RULES = (
    Rule("", ("nodes",), ("list",)),
    Rule("", ("namespaces", "pods"), (*_ALL, "watch")),
    Rule("", ("configmaps", "services"), (*_ALL, "update")),
    Rule("apps", ("deployments",), ("create",)),
    Rule("", ("pods/exec",), ("get", "create")),
    Rule("", ("pods/log",), ("get",)),
    Rule("rbac.authorization.k8s.io", ("roles", "rolebindings"), ("create",)),
)
# On OpenShift, what lets pods be privileged. Whoever gives the lab's pods this right must have it.
_CONSTRAINT = Rule(
    "security.openshift.io", ("securitycontextconstraints",), ("use",), names=("privileged",)
)
# Platforms that run no privileged pods.
_UNABLE = ("Windows", "virtual node", "EKS Fargate", "GKE Autopilot")


def rules(kubectl: Kubectl) -> tuple[Rule, ...]:
    """Return the rights that bringing up labs takes in a cluster."""
    return (*RULES, _CONSTRAINT) if has_constraints(kubectl) else RULES


def examine(kubectl: Kubectl, spec: ClusterSpec) -> list[DoctorFinding]:
    """Return whether a lab fits, and what an administrator must allow. This changes nothing."""
    lacking = rights.missing(kubectl, rules(kubectl))
    nodes = [] if Right("list", "", "nodes") in lacking else list_nodes(kubectl)
    home = kubectl(
        "create",
        "--dry-run=server",
        "--filename=-",
        stdin=json.dumps(objects.home("doctor", "kubedrill-doctor")),
        check=False,
    )
    return judge(
        spec,
        nodes,
        lacking,
        reachable(addresses_of(nodes)),
        "" if home.status == 0 else home.output.strip(),
    )


def judge(
    spec: ClusterSpec,
    nodes: Sequence[Object],
    lacking: Sequence[Right],
    answering: Sequence[str],
    refusal: str,
) -> list[DoctorFinding]:
    """Return the rows of the dry run. This function is pure.

    Args:
        nodes: all Node objects; empty if the user may not list them.
        answering: addresses of nodes that this host reaches.
        refusal: why the cluster refuses the namespace of a lab; '' if it does not.
    """
    ask = "print them for an administrator: the same command with --rbac"
    return [
        DoctorFinding("rights", f"you may not {rights.described(lacking)}", "fail", ask)
        if lacking
        else DoctorFinding("rights", "all that a cluster of pods needs", "ok"),
        DoctorFinding(
            "namespace",
            refusal.splitlines()[-1],
            "fail",
            "it needs the Pod Security level 'privileged'",
        )
        if refusal
        else DoctorFinding(
            "namespace", "can be created, with the Pod Security level 'privileged'", "ok"
        ),
        *(_about(spec, nodes) if nodes else []),
        DoctorFinding(
            "way to the nodes",
            f"your machine reaches {answering[0]}",
            "ok",
            "node ports must be open, too",
        )
        if answering
        else DoctorFinding(
            "way to the nodes",
            "no kubelet responds",
            "warn",
            "their node ports must be open to your machine",
        ),
    ]


def _about(spec: ClusterSpec, nodes: Sequence[Object]) -> list[DoctorFinding]:
    kinds, there = platforms(nodes), {node.name for node in hosts(list(map(snapshots.node, nodes)))}
    able = [
        node
        for node in nodes
        if name_of(node) in there and kinds[name_of(node)].name not in _UNABLE
    ]
    names = ", ".join(sorted({kind.name for kind in kinds.values()}))
    if not able:
        return [
            DoctorFinding(
                "hosts", f"{names}: no node takes privileged pods", "fail", "use another cluster"
            )
        ]
    needed, room = objects.requests(spec), [objects.allocatable(node) for node in able]
    cores, memory = (sum(amount[index] for amount in room) for index in (0, 1))
    fits = needed[0] <= cores and needed[1] <= memory
    return [
        DoctorFinding("hosts", f"{names}; {several(len(able), 'node')} take pods", "ok"),
        DoctorFinding(
            "room",
            f"{cores:g} cores and {memory:.0f} GiB, of which other pods use a part",
            "ok" if fits else "fail",
            f"{spec.control_planes}+{spec.workers} nodes request {needed[0]:g} cores and "
            f"{needed[1]:.1f} GiB",
        ),
    ]

"""Find out what in a cluster keeps a drill from running.

The dry run and the drill itself ask here.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence

from kubedrill.errors import KubedrillError
from kubedrill.kube import snapshots
from kubedrill.kube.client import HOLLOW
from kubedrill.kube.objects import Object
from kubedrill.remote.platform import platforms
from kubedrill.remote.rights import CHECKUP, Kubectl
from kubedrill.remote.safeguards import hosts, is_control_plane, name_of, needed, refusals

_DEPLOYMENT, _DNS_PODS = "coredns", "kube-dns"
# How the cluster-proportional-autoscaler, which GKE, AKS and others run, is told what to scale.
_TARGET = re.compile(rf"--target[= ]\S*deployment/{_DEPLOYMENT}\b", re.IGNORECASE)


def require_none(kubectl: Kubectl, drill: str) -> None:
    """Raise if something in the cluster keeps a drill from running. Nothing is changed."""
    nodes = json.loads(kubectl("get", "nodes", "-o", "json").stdout)["items"]
    if why := obstacle(kubectl, drill, nodes):
        raise KubedrillError(
            f"the drill {drill} is not possible in this cluster: {why}",
            todo=["see which drills are: invoke doctor --context NAME"],
        )


def obstacle(kubectl: Kubectl, drill: str, nodes: Sequence[Object]) -> str:
    """Return what keeps a drill from running; '' if nothing does."""
    known = [
        snapshots.node(node)
        for node in nodes
        if HOLLOW not in (node["metadata"].get("labels") or {})
    ]
    there = hosts(known)
    if drill == "hello":
        # With a single worker, its pods also run on control planes.
        single = sum(not node.control_plane for node in known) == 1
        return (
            ""
            if len(hosts(known, control_planes=single)) > 1
            else "it needs two nodes that take its pods"
        )
    if not there:
        return "no node takes its pods, which tolerate no taints"
    if drill in ("drain", CHECKUP):
        return next((why for node in there if (why := needed(known, node.name))), "")
    return (
        _of_dns(kubectl)
        if drill == "dns"
        else _of_nodes(drill, nodes, [node.name for node in there])
    )


def _of_nodes(drill: str, nodes: Sequence[Object], there: Sequence[str]) -> str:
    """Return why no worker can bear the fault of a drill."""
    reasons, kinds = refusals(nodes), platforms(nodes)
    workers = [name_of(node) for node in nodes if not is_control_plane(node)]
    able = [name for name in workers if not reasons[name]]
    if not able:
        return "; ".join(dict.fromkeys(reasons[name] for name in workers)) or "there are no workers"
    if drill == "static-pods" and not kinds[able[0]].static_pods:
        return f"the directory of static pods is unknown on {kinds[able[0]].name}"
    if drill == "node-failure" and not set(able) & set(there):
        return f"{', '.join(able)} could bear the fault, but take no pods"
    return ""


def _of_dns(kubectl: Kubectl) -> str:
    """Return why CoreDNS cannot be scaled here: it is no Deployment, has a single pod,
    or is scaled by others.
    """
    where = ("--namespace", "kube-system", "-o", "json")
    pods: list[Object] = json.loads(kubectl("get", "pods", *where).stdout)["items"]
    servers = [
        pod for pod in pods if (pod["metadata"].get("labels") or {}).get("k8s-app") == _DNS_PODS
    ]
    # A ReplicaSet has the name of its Deployment, and a hash.
    owners = {
        owner["name"].rpartition("-")[0]
        for pod in servers
        for owner in pod["metadata"].get("ownerReferences", [])
    }
    if owners != {_DEPLOYMENT}:
        return (
            f"names come from {', '.join(sorted(owners)) or 'elsewhere'}, "
            f"not from a Deployment {_DEPLOYMENT}"
        )
    if len(servers) < 2:
        return "CoreDNS has a single pod, and names would fail without it"
    for pod in pods:
        if any(
            _TARGET.search(" ".join(_command(container)))
            for container in pod["spec"].get("containers", [])
        ):
            return f"the autoscaler {pod['metadata']['name']} sets the number of CoreDNS's pods"
    # Few users may list these. Then nobody knows.
    said = kubectl("get", "horizontalpodautoscalers", *where, check=False)
    scalers: list[Object] = (
        json.loads(said.stdout)["items"] if said.status == 0 and said.stdout else []
    )
    if any(scaler["spec"]["scaleTargetRef"]["name"] == _DEPLOYMENT for scaler in scalers):
        return "a HorizontalPodAutoscaler sets the number of CoreDNS's pods"
    return ""


def _command(container: Object) -> list[str]:
    return [*(container.get("command") or []), *(container.get("args") or [])]

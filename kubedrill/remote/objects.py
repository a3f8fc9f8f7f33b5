"""Adapt the objects of drills to a cluster that others use, too, and remove them."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from kubedrill.host import facts
from kubedrill.kube.namespace_removal import NamespaceRemover
from kubedrill.probes.in_pod import SECRET
from kubedrill.probes.manifest import NAMESPACE, RUN_LABEL
from kubedrill.probes.manifest import OWNER as OWNER
from kubedrill.remote.cluster import ForeignCluster
from kubedrill.remote.rights import Kubectl

# What the Pod Security level `restricted` demands.
# https://kubernetes.io/docs/concepts/security/pod-security-standards/#restricted
_POD = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
# The image names no user. OpenShift chooses one for each namespace, and refuses any other.
_USER = {"runAsUser": 65532}
_CONTAINER = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


def adapted(
    made: Mapping[str, Any], cluster: ForeignCluster, prefer: Sequence[str] = ()
) -> dict[str, Any]:
    """Return an object for kubedrill's namespace.

    Pods pass the Pod Security level `restricted` and use the user's image. Services take no port of
    the nodes.

    Args:
        prefer: names of the nodes that the pods of a Deployment prefer.
    """
    changed = copy.deepcopy(dict(made))
    changed["metadata"] = {**changed["metadata"], "namespace": NAMESPACE}
    _own(changed)
    if changed["kind"] == "Service":
        changed["spec"]["type"] = "ClusterIP"
        for port in changed["spec"]["ports"]:
            port.pop("nodePort", None)
    if changed["kind"] == "Pod":
        _restrict(changed["spec"], cluster)
    elif "template" in changed.get("spec", {}):
        _own(changed["spec"]["template"])
        _restrict(changed["spec"]["template"]["spec"], cluster)
    if changed["kind"] == "Deployment" and prefer:
        fields = [[{"key": "metadata.name", "operator": "In", "values": [name]}] for name in prefer]
        terms = [{"weight": 100, "preference": {"matchFields": field}} for field in fields]
        affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
        changed["spec"]["template"]["spec"].setdefault("affinity", affinity)
    return changed


def own_pods(app: str) -> str:
    """Return the selector of a drill's pods.

    A drain applies it to all namespaces, where others use `app`, too.
    """
    return ",".join(f"{key}={value}" for key, value in {"app": app, **OWNER}.items())


def remove(kubectl: Kubectl, say: Callable[[str], None] = lambda _: None) -> None:
    """Remove all objects of kubedrill, and their namespace if kubedrill created it."""
    said = kubectl(
        "get", "namespace", NAMESPACE, "--ignore-not-found", "--output=json", check=False
    )
    if not said.status and not said.stdout:
        return
    labels = json.loads(said.stdout)["metadata"].get("labels") or {} if not said.status else {}
    where, ours = (
        ("--namespace", NAMESPACE),
        ",".join(f"{key}={value}" for key, value in OWNER.items()),
    )
    # A user who may not delete the Secret could not create it.
    kubectl("delete", "secret", SECRET, *where, "--ignore-not-found", "--wait=false", check=False)
    kinds = "deployments,poddisruptionbudgets,services,pods,configmaps"
    kubectl("delete", kinds, *where, f"--selector={ours}", "--cascade=foreground", "--timeout=60s")
    kubectl("delete", "configmaps", *where, f"--selector={RUN_LABEL}", "--timeout=60s")
    if OWNER.items() <= labels.items():
        NamespaceRemover(kubectl, say).remove(NAMESPACE)


def _own(made: dict[str, Any]) -> None:
    made["metadata"]["labels"] = {**made["metadata"].get("labels", {}), **OWNER}


def _restrict(pod: dict[str, Any], cluster: ForeignCluster) -> None:
    pod["securityContext"] = _POD if cluster.chooses_users else {**_POD, **_USER}
    # The image was built for this host's processor.
    pod["nodeSelector"] = {"kubernetes.io/os": "linux", "kubernetes.io/arch": facts.architecture()}
    pod["automountServiceAccountToken"] = False
    if cluster.pull_secret:
        pod["imagePullSecrets"] = [{"name": cluster.pull_secret}]
    for container in pod["containers"]:
        container |= {
            "image": cluster.image,
            "imagePullPolicy": "IfNotPresent",
            "securityContext": _CONTAINER,
        }

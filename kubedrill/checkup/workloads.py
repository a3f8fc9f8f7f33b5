"""Read the workloads of a cluster, each with its pods, Services, PodDisruptionBudgets and autoscaler."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any
from urllib.parse import quote

from kubedrill.checkup import ports
from kubedrill.checkup.ports import Port
from kubedrill.clusters.drain import Budget
from kubedrill.errors import CommandFailed, InvalidSpec, NotFound
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.remote.rights import Kubectl
from kubedrill.spec import nearest

# Namespaces of Kubernetes, its add-ons and kubedrill. Of these only CoreDNS is examined, unless a user names one.
_SYSTEM = ("kube-system", "kube-flannel", "kubedrill", "kubedrill-nodes", "local-path-storage", "metallb-system")
# The kinds that a check-up cannot do without, as kubectl names them.
KINDS = ("deployments", "statefulsets", "services", "pods", "poddisruptionbudgets")
# Roles that older releases printed do not allow reading these.
AUTOSCALERS = "horizontalpodautoscalers"
_OPTIONAL = ("daemonsets", "cronjobs", AUTOSCALERS, "resourcequotas", "ingresses")
# Reasons of a Deployment's condition Progressing during a rollout.
_ROLLING = ("NewReplicaSetCreated", "FoundNewReplicaSet", "ReplicaSetUpdated")
CONTROLLERS = ("Deployment", "StatefulSet", "DaemonSet")


@dataclass(frozen=True)
class Workload:
    """A Deployment, StatefulSet or DaemonSet, with what belongs to it.

    Args:
        item: the object from the API.
        services: those that send requests to its pods, over TCP.
        budgets: the disruption budgets of its pods.
        shares: whether its selector also selects pods of other workloads.
        autoscaler: its HorizontalPodAutoscaler, if it has one.
        other_budgets: the rest of those in its namespace, whose names a new one must not take.
    """

    item: Object
    pods: tuple[Object, ...] = ()
    services: tuple[Object, ...] = ()
    budgets: tuple[Budget, ...] = ()
    shares: bool = False
    autoscaler: Object | None = None
    other_budgets: tuple[Budget, ...] = ()

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def kind(self) -> str:
        """Deployment, StatefulSet or DaemonSet."""
        return str(self.item["kind"])

    @property
    def name(self) -> str:
        """Its name in its namespace."""
        return str(self.item["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """Its namespace."""
        return str(self.item["metadata"]["namespace"])

    @property
    def replicas(self) -> int:
        """Number of pods that it should have."""
        if self.kind == "DaemonSet":
            return int(self.item.get("status", {}).get("desiredNumberScheduled", len(self.pods)))
        return int(self.item["spec"].get("replicas", 1))

    @property
    def fewest(self) -> int:
        """Number of pods that it has when its autoscaler has scaled it down."""
        return max(1, int(self.autoscaler["spec"].get("minReplicas", 1))) if self.autoscaler else self.replicas

    @cached_property
    def new_pod(self) -> Object:
        """The metadata of a pod as the workload would create it, to match selectors."""
        labels = self.item["spec"]["template"]["metadata"].get("labels") or {}
        return {"metadata": {"namespace": self.namespace, "labels": labels}}

    @property
    def template(self) -> Object:
        """The spec of its pods."""
        spec: Object = self.item["spec"]["template"]["spec"]
        return spec

    @property
    def selector(self) -> Object:
        """The selector of its pods."""
        found: Object = self.item["spec"]["selector"]
        return found

    @property
    def is_dns(self) -> bool:
        """Whether this is the cluster's DNS."""
        return self.namespace == "kube-system" and self.selector.get("matchLabels", {}).get("k8s-app") == "kube-dns"

    @property
    def has_disk(self) -> bool:
        """Whether all of its pods have the same volumes, so that a second pod could write the files of the first."""
        volumes = self.template.get("volumes") or ()
        return self.kind == "Deployment" and any("persistentVolumeClaim" in one for one in volumes)

    @property
    def rolling(self) -> bool:
        """Whether a rollout is under way, or its controller has not yet seen the last change."""
        status = self.item.get("status", {})
        unseen = status.get("observedGeneration", 0) < self.item["metadata"].get("generation", 0)
        return unseen or any(one.get("reason") in _ROLLING for one in status.get("conditions") or ())

    def ready(self) -> list[Object]:
        """Return the pods that serve."""
        return [pod for pod in self.pods if objects.is_ready(pod) and not pod["metadata"].get("deletionTimestamp")]

    @cached_property
    def ports(self) -> list[Port]:
        """The ports of its Services, the one that clients most likely use first."""
        return ports.ranked(self.services, self.template)

    def target_port(self) -> int | str:
        """Return the port at which clients reach the pods: a number, or the name of a container's port."""
        return self.ports[0].target

    def address(self) -> str:
        """Return the Service as `--service` takes it, with the path that the kubelet requests, if there is one."""
        used, asked = self.ports[0], self._asked()
        text = f"{self.namespace}/{used.service['metadata']['name']}:{used.port['port']}"
        path = quote(str(asked.get("path") or "").removeprefix("/"), safe="/?&=%:@!$'()*+,;")
        return f"{text}/{path}" if asked else text

    @property
    def secure(self) -> bool | None:
        """Whether the kubelet asks over TLS; None if it does not ask by HTTP."""
        asked = self._asked()
        return asked.get("scheme") == "HTTPS" if asked else None

    def _asked(self) -> Object:
        """Return the HTTP request with which the kubelet checks the port of the Service; empty if there is none."""
        probes = [one for kind in ("readinessProbe", "livenessProbe") for one in self.ports[0].probes(kind)]
        return next((one["httpGet"] for one in probes if "httpGet" in one), {})


@dataclass(frozen=True)
class Inventory:
    """Everything that a check-up has read.

    Args:
        workloads: all of them, also those without a Service or without pods.
        unread: the kinds that the user may not read, as kubectl names them.
        skipped: the namespaces of the system that were left out.
        of_files: whether the objects come from files, so that pods and nodes are unknown.
    """

    workloads: tuple[Workload, ...] = ()
    services: tuple[Object, ...] = ()
    budgets: tuple[Budget, ...] = ()
    pods: tuple[Object, ...] = ()
    quotas: tuple[Object, ...] = ()
    nodes: tuple[Object, ...] = ()
    cron_jobs: tuple[Object, ...] = ()
    unread: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()
    autoscalers: tuple[Object, ...] = ()
    ingresses: tuple[Object, ...] = ()
    of_files: bool = False

    @cached_property
    def serving(self) -> list[Workload]:
        """The workloads that should have pods, and that a Service sends requests to."""
        return [one for one in self.workloads if one.services and one.replicas]

    @cached_property
    def strays(self) -> list[Object]:
        """The pods that belong to none of the workloads, such as those of Jobs and operators."""
        owned = {id(pod) for one in self.workloads for pod in one.pods}
        return [pod for pod in self.pods if id(pod) not in owned]

    @property
    def items(self) -> list[Object]:
        """The objects that findings are about."""
        others = (*self.services, *self.autoscalers, *self.ingresses)
        return [*(one.item for one in self.workloads), *(one.item for one in self.budgets), *others]

    @cached_property
    def by_key(self) -> dict[tuple[str, ...], Object]:
        """The `items` by their kind, namespace and name."""
        return {(one["kind"], one["metadata"]["namespace"], one["metadata"]["name"]): one for one in self.items}

    def behind(self, service: Object) -> list[Workload]:
        """Return the workloads that serve a Service."""
        return self._behind.get(id(service), [])

    def on_node(self, name: str) -> list[Object]:
        """Return the pods on a node."""
        return self._on_node.get(name, [])

    @cached_property
    def _on_node(self) -> dict[str, list[Object]]:
        found: dict[str, list[Object]] = {}
        for pod in self.pods:
            found.setdefault(pod["spec"].get("nodeName", ""), []).append(pod)
        return found

    @cached_property
    def _behind(self) -> dict[int, list[Workload]]:
        found: dict[int, list[Workload]] = {}
        for workload in self.serving:
            for service in workload.services:
                found.setdefault(id(service), []).append(workload)
        return found


def take(kubectl: Kubectl, namespace: str = "") -> Inventory:
    """Read one namespace, or all that are not the system's.

    Raises:
        CommandFailed: the API does not respond, or the user may not read one of KINDS.
    """
    where = f"--namespace={namespace}" if namespace else "--all-namespaces"

    def listed(*kinds: str) -> list[Object]:
        said = kubectl("get", ",".join(kinds), where, "--output=json", "--show-managed-fields")
        return list(json.loads(said.stdout)["items"])

    unread: list[str] = []

    def allowed(*kinds: str) -> list[Object] | None:
        try:
            return listed(*kinds)
        except CommandFailed as error:
            if "forbidden" not in error.output:
                raise
            unread.extend(kinds if len(kinds) == 1 else ())
            return None

    if (found := allowed(*KINDS, *_OPTIONAL, "nodes")) is None:
        found = listed(*KINDS) + [one for kind in (*_OPTIONAL, "nodes") for one in allowed(kind) or ()]
    system = [] if namespace else [one for one in found if one["metadata"].get("namespace") in _SYSTEM]
    left_out = {id(one) for one in system if not _of_dns(one)}
    skipped = sorted({one["metadata"]["namespace"] for one in system})
    return replace(inventory(one for one in found if id(one) not in left_out), unread=(*unread,), skipped=(*skipped,))


def read(kubectl: Kubectl, namespace: str = "") -> list[Workload]:
    """Return the workloads that serve users. See `take`."""
    return take(kubectl, namespace).serving


def inventory(found: Iterable[Mapping[str, Any]]) -> Inventory:
    """Sort objects of the API, and relate them to their workloads. This function is pure."""
    kinds: dict[str, list[Object]] = {}
    spaces: dict[str, dict[str, list[Object]]] = {}
    for one in found:
        if one["kind"] != "Pod" or one.get("status", {}).get("phase") not in ("Succeeded", "Failed"):
            kinds.setdefault(one["kind"], []).append(one)
            spaces.setdefault(one["metadata"].get("namespace", ""), {}).setdefault(one["kind"], []).append(one)
    items = [item for kind in CONTROLLERS for item in kinds.get(kind, ())]
    bare: dict[str, list[Workload]] = {}
    every = [Workload(item) for item in items]
    for workload in every:
        bare.setdefault(workload.namespace, []).append(workload)
    return Inventory(
        tuple(_related(one, spaces[one.namespace], bare[one.namespace]) for one in every),
        tuple(kinds.get("Service", ())),
        tuple(map(Budget, kinds.get("PodDisruptionBudget", ()))),
        tuple(kinds.get("Pod", ())),
        tuple(kinds.get("ResourceQuota", ())),
        tuple(kinds.get("Node", ())),
        tuple(kinds.get("CronJob", ())),
        autoscalers=tuple(kinds.get("HorizontalPodAutoscaler", ())),
        ingresses=tuple(kinds.get("Ingress", ())),
    )


def of_objects(found: Iterable[Mapping[str, Any]]) -> list[Workload]:
    """Return the workloads that serve users among objects of the API. This function is pure."""
    return inventory(found).serving


def _related(workload: Workload, near: Mapping[str, Sequence[Object]], others: Sequence[Workload]) -> Workload:
    """Return a workload with what belongs to it among the objects of its namespace."""
    pod, own = workload.new_pod, selecting(workload.namespace, workload.selector)
    budgets = [Budget(one) for one in near.get("PodDisruptionBudget", ())]
    scalers = [
        one
        for one in near.get("HorizontalPodAutoscaler", ())
        if [one["spec"]["scaleTargetRef"][key] for key in ("kind", "name")] == [workload.kind, workload.name]
    ]
    return Workload(
        workload.item,
        tuple(one for one in near.get("Pod", ()) if _owned(one, workload.item)),
        tuple(one for one in near.get("Service", ()) if sends_to(one, pod) and ports.tcp(one["spec"])),
        tuple(one for one in budgets if one.selects(pod)),
        sum(own.selects(other.new_pod) for other in others) > 1,
        scalers[0] if scalers else None,
        tuple(one for one in budgets if not one.selects(pod)),
    )


def find(workloads: Sequence[Workload], name: str) -> Workload:
    """Return the workload NAMESPACE/NAME.

    Raises:
        InvalidSpec: the name has another form.
        NotFound: there is no such workload behind a Service.
    """
    if name.count("/") != 1:
        raise InvalidSpec(f"'{name}' names no workload", todo=["write NAMESPACE/NAME, such as shop/cart"])
    known = [str(one) for one in workloads]
    if name not in known:
        raise NotFound(
            f"there is no workload {name} behind a Service{nearest(name, known) if known else ''}",
            evidence=[f"in that namespace: {', '.join(known) or 'none'}"],
        )
    return workloads[known.index(name)]


def selecting(namespace: str, selector: Object) -> Budget:
    """Return a budget with a label selector, to see which pods the selector covers."""
    return Budget({"metadata": {"namespace": namespace}, "spec": {"selector": selector}})


def sends_to(service: Object, pod: Object) -> bool:
    """Return whether a Service selects a pod."""
    wanted = (service["spec"].get("selector") or {}).items()
    same = service["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return bool(wanted) and same and wanted <= (pod["metadata"].get("labels") or {}).items()


def _of_dns(item: Object) -> bool:
    """Return whether an object of the system's namespaces has to do with the cluster's DNS."""
    selector = item.get("spec", {}).get("selector") or {}
    labels = (item["metadata"].get("labels") or {}, selector, selector.get("matchLabels") or {})
    target = item.get("spec", {}).get("scaleTargetRef", {}).get("name")
    return target in ("coredns", "kube-dns") or any(one.get("k8s-app") == "kube-dns" for one in labels)


def _owned(pod: Object, item: Object) -> bool:
    """Return whether a pod belongs to a workload. A ReplicaSet has the name of its Deployment, and a hash."""
    for owner in pod["metadata"].get("ownerReferences") or ():
        name = owner["name"].rpartition("-")[0] if owner["kind"] == "ReplicaSet" else owner["name"]
        kind = "Deployment" if owner["kind"] == "ReplicaSet" else owner["kind"]
        if (kind, name) == (item["kind"], item["metadata"]["name"]):
            return True
    return False

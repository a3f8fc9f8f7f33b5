"""Why a workload is as it is: the reasons for which a change might hurt. Each function returns one, or ''. Pure."""

from __future__ import annotations

import math
import re

from kubedrill.checkup import state
from kubedrill.checkup.workloads import AUTOSCALERS, Inventory, Workload
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.manifest_objects import Located

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
# Labels and annotations of tools that would undo a change, or fail on it.
_MARKS = {
    "argocd.argoproj.io/tracking-id": "Argo CD",
    "argocd.argoproj.io/instance": "Argo CD",
    "kustomize.toolkit.fluxcd.io/name": "Flux",
    "config.k8s.io/owning-inventory": "Config Sync or kpt",
    "kapp.k14s.io/app": "kapp",
    "objectset.rio.cattle.io/hash": "k3s or Fleet",
}
# Field managers of such tools that leave no label.
_MANAGERS = {"helm": "Helm", "argocd": "Argo CD", "terraform": "Terraform", "pulumi": "Pulumi"}
_QUANTITY = re.compile(r"((?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?)([numkKMGTPE]?)(i?)")


def owner(item: Object) -> str:
    """Return which tool owns an object, and where changes belong."""
    about = item["metadata"]
    marks = {**(about.get("labels") or {}), **(about.get("annotations") or {})}
    what = f"the {item['kind']} {about['name']}"
    for one in about.get("ownerReferences") or ():
        return f"the operator of the {one['kind']} {one['name']} owns {what}: change it there"
    if isinstance(item, Located):  # a patch of a file changes the source, which these tools read
        return ""
    manager = marks.get("app.kubernetes.io/managed-by", "")
    if (release := marks.get("meta.helm.sh/release-name")) or manager.lower() == "helm":
        return f"Helm owns {what}{f' (release {release})' if release else ''}: change the chart or its values"
    tools = [tool for mark, tool in _MARKS.items() if mark in marks]
    writers = [str(one.get("manager", "")).lower() for one in about.get("managedFields") or ()]
    tools += [tool for name, tool in _MANAGERS.items() if any(one.startswith(name) for one in writers)]
    if marks.get("addonmanager.kubernetes.io/mode") == "Reconcile":
        tools.append("the add-on manager")
    if manager and not manager.startswith(("kustomize", "kubectl")):
        tools.append(manager)
    return f"{tools[0]} owns {what}: change it at its source" if tools else ""


def second_pod(workload: Workload, there: Inventory) -> str:
    """Return why a workload with one pod must not simply get a second one."""
    if sign := state.holds(workload):
        return f"{sign}; a second pod might have other data, or write the same files"
    if never_two(workload):
        return f"{never_two(workload)}, so probably only one pod may run"
    if re.search(r"leader.?elect\w*[= ]false", str(workload.template["containers"]), re.IGNORECASE):
        return "its leader election is switched off, so probably only one pod may run"
    if AUTOSCALERS in there.unread:
        return "you may not read autoscalers, and one may own the number of pods"
    return no_room(workload, there) or pinned(workload, there, HOST)


def never_two(workload: Workload) -> str:
    """Return the setting with which a Deployment ends its old pods before it starts new ones."""
    strategy = workload.item["spec"].get("strategy", {})
    if strategy.get("type") == "Recreate":
        return "its strategy is Recreate"
    surge = strategy.get("rollingUpdate", {}).get("maxSurge")
    return "its maxSurge is 0" if workload.fewest == 1 and surge in (0, "0%") else ""


def no_room(workload: Workload, there: Inventory) -> str:
    """Return why a further pod, beside those that run, might never start."""
    return own_node(workload) or _full_quota(workload, there) or _full_nodes(workload, there)


def own_node(workload: Workload) -> str:
    """Return why each pod may need a node of its own."""
    pod = workload.template
    taken = [port["hostPort"] for one in pod["containers"] for port in one.get("ports") or () if port.get("hostPort")]
    if taken or pod.get("hostNetwork"):
        return f"it uses {f'host port {taken[0]}' if taken else 'the host network'}, so only one pod fits on a node"
    if pod.get("affinity", {}).get("podAntiAffinity", {}).get(REQUIRED):
        return "its required anti-affinity may leave no node for a further pod"
    return ""


def new_template(workload: Workload, there: Inventory, *, strategy_is_fixed: bool = False) -> str:
    """Return why a change of the pod template, which replaces all pods, might hurt."""
    if sign := state.volatile(workload):
        return f"a new pod template ends its pods, and their data with them: {sign}"
    if sign := state.holds(workload):
        return f"a new pod template restarts its pods, and {sign}"
    if workload.item["spec"].get("paused"):
        return "its rollout is paused, so a new pod template would not reach its pods"
    if strategy_is_fixed:
        return ""
    if all_at_once(workload):
        return "a new pod template would end all of its pods at once"
    if workload.kind == "Deployment" and not unavailable(workload) and (why := no_room(workload, there)):
        return f"the rollout of a new pod template could hang: {why}"
    return ""


def unavailable(workload: Workload) -> int:
    """Return how many pods an update may end before their successors are ready."""
    spec = workload.item["spec"]
    strategy = spec.get("strategy") or spec.get("updateStrategy") or {}
    if strategy.get("type") in ("Recreate", "OnDelete"):
        return workload.fewest if strategy["type"] == "Recreate" else 0
    rolling, deployment = strategy.get("rollingUpdate", {}), workload.kind == "Deployment"
    most = str(rolling.get("maxUnavailable", "25%" if deployment else 1))
    rounded = math.floor if deployment else math.ceil
    found = int(rounded(workload.fewest * int(most[:-1]) / 100)) if most.endswith("%") else int(most)
    return max(found, int(deployment and rolling.get("maxSurge") in (0, "0%")))


def all_at_once(workload: Workload) -> bool:
    """Return whether an update may end all pods before new ones serve."""
    return unavailable(workload) >= workload.fewest


def pinned(workload: Workload, there: Inventory, key: str) -> str:
    """Return what keeps all pods in one place.

    Args:
        key: the label of nodes that names the place, such as HOST.
    """
    pod = workload.template
    if pod.get("nodeName"):
        return f"its nodeName keeps it on {pod['nodeName']}"
    wanted = (pod.get("nodeSelector") or {}).items()
    fitting = [one for one in there.nodes if wanted <= (one["metadata"].get("labels") or {}).items()]
    if key in dict(wanted) or len(places(fitting, key)) == 1 < len(places(there.nodes, key)):
        return f"its nodeSelector allows only one {'node' if key == HOST else 'zone'}"
    affinity = pod.get("affinity", {})
    if any(key in str(affinity.get(kind, {}).get(REQUIRED)) for kind in ("nodeAffinity", "podAffinity")):
        return "its required affinity decides where it runs"
    return ""


def places(nodes: tuple[Object, ...] | list[Object], key: str) -> set[str]:
    """Return the values of a label on the nodes that take pods."""
    return {(one["metadata"].get("labels") or {}).get(key, "") for one in nodes if takes_pods(one)} - {""}


def takes_pods(node: Object) -> bool:
    """Return whether a node takes pods that tolerate no taints."""
    return objects.is_ready(node) and all(one.endswith("PreferNoSchedule") for one in objects.taints(node))


def _full_quota(workload: Workload, there: Inventory) -> str:
    """Name a quota without room for all that one file of patches may add: a replica and a surge of each workload."""
    near = [one for one in there.serving if one.namespace == workload.namespace]
    for quota in there.quotas:
        used = quota.get("status", {}).get("used", {})
        if there.of_files:
            mine = [one for one in there.workloads if one.namespace == workload.namespace]
            used = {
                name: sum(one.fewest * _demand(one, name) for one in mine) for name in quota["spec"].get("hard", ())
            }
        for name, most in quota["spec"].get("hard", {}).items() if _shares_namespace(quota, workload) else ():
            needed = 2 * sum(_demand(one, name) for one in near)
            if _demand(workload, name) and _number(used.get(name, 0)) + needed > _number(most):
                return f"the ResourceQuota {quota['metadata']['name']} has little room left for {name}"
    return ""


def _full_nodes(workload: Workload, there: Inventory) -> str:
    """Say if the nodes lack room for a surge, and a second replica. Only the pods that the check-up has read count."""
    used, wanted = {pod["spec"].get("nodeName") for pod in workload.pods}, workload.template.get("nodeSelector") or {}
    nodes = [
        one
        for one in there.nodes
        if "allocatable" in one["status"]
        and (takes_pods(one) or one["metadata"]["name"] in used)
        and wanted.items() <= (one["metadata"].get("labels") or {}).items()
    ]
    for resource in _requests(workload.template) if nodes else ():
        slots = 0.0
        for node in nodes:
            taken = sum(_requests(pod["spec"]).get(resource, 0) for pod in there.on_node(node["metadata"]["name"]))
            free = _number(node["status"]["allocatable"].get(resource, 0)) - taken
            slots += max(0, free // _requests(workload.template)[resource])
        if slots < (2 if workload.fewest == 1 else 1):
            return f"the nodes have too little {resource} left for further pods of it"
    return ""


def _requests(pod: Object) -> dict[str, float]:
    """Return what the containers in a pod's spec request. A limit without a request counts as one."""
    found: dict[str, float] = {}
    for container in pod.get("containers", ()):
        given = container.get("resources", {})
        for resource, quantity in {**given.get("limits", {}), **given.get("requests", {})}.items():
            found[resource] = found.get(resource, 0) + _number(quantity)
    return {resource: amount for resource, amount in found.items() if amount}


def _shares_namespace(item: Object, workload: Workload) -> bool:
    return bool(item["metadata"]["namespace"] == workload.namespace)


def _demand(workload: Workload, name: str) -> float:
    """Return how much of a quota's resource one pod takes. Only a real pod has the defaults of a LimitRange."""
    if name in ("pods", "count/pods"):
        return 1
    side, resource = name.split(".", 1) if name.startswith(("requests.", "limits.")) else ("requests", name)
    containers = (workload.pods[0]["spec"] if workload.pods else workload.template).get("containers", ())
    return sum(_number(one.get("resources", {}).get(side, {}).get(resource, 0)) for one in containers)


def _number(quantity: object) -> float:
    """Convert a quantity of the API, such as 500m or 2Gi."""
    parts = _QUANTITY.fullmatch(str(quantity))
    if parts is None:
        return 0
    power = "num kMGTPE".index(parts[2].replace("K", "k") or " ") - 3
    return float(parts[1]) * float(1024 if parts[3] else 1000) ** power

"""Choose the nodes of a twin from those of a running cluster, and find their hand edits. Pure."""

from __future__ import annotations

import collections
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kubedrill.config import production
from kubedrill.config.edits import KUBELET, Edit
from kubedrill.config.node_settings import CONTROL_PLANE_TAINT
from kubedrill.config.twins import twin_directory
from kubedrill.config.twins.twin_directory import MOST_WORKER_KINDS, Twin, TwinNode
from kubedrill.kube import plugins
from kubedrill.kube.settings import comparison, static_pods
from kubedrill.kube.settings.static_pods import Settings
from kubedrill.terminal.console import several
from kubedrill.twin.source_nodes import SourceNode
from kubedrill.twin.survey import SourceSurvey

# A cluster of kubedrill has this many, if the source's nodes cannot be listed.
_USUAL_WORKERS = 2


@dataclass(frozen=True)
class Outline:
    """A twin, and what it must not hold because it tells of the source's network.

    Args:
        models: for each node of the twin, the names of the source's nodes that it stands for.
        addresses: for each address of the source's API and pods, the placeholder that stands for
            it.
    """

    twin: Twin
    models: dict[str, list[str]]
    addresses: dict[str, str]


@dataclass(frozen=True)
class _WorkerKind:
    """Workers of the source that are alike, and the one node that stands for them in the twin."""

    twin_node: TwinNode
    names: list[str]


def make(survey: SourceSurvey, context: str, changes: Sequence[str] = ()) -> Outline:
    """Return the twin of a cluster. `changes` are those that the caller has made."""
    nodes = _list_nodes(survey)
    control_planes = [node for node in nodes if _is_control_plane(node, survey)]
    workers = [node for node in nodes if node not in control_planes and node.is_linux]
    kinds = _group_workers(workers, survey)
    chosen_kinds = kinds[:MOST_WORKER_KINDS]
    control_planes = control_planes[: twin_directory.MOST_CONTROL_PLANES]

    twin_workers = [kind.twin_node for kind in chosen_kinds]
    if survey.nodes is None:
        twin_workers = [TwinNode()] * _USUAL_WORKERS
    usual_control_plane = TwinNode(taints=(CONTROL_PLANE_TAINT,))
    twin_control_planes = [_as_twin_node(node, survey) for node in control_planes]
    twin = Twin.model_validate(
        {
            "format": 1,
            "source": context,
            "plugin": plugins.name_known(survey.daemon_sets or ()),
            "kubeProxy": _has_kube_proxy(survey),
            "endpoint": _find_endpoint(survey, control_planes),
            "unread": [*survey.unread, *_list_unread(survey, control_planes)],
            "changes": [*_list_changes(survey, nodes, kinds[MOST_WORKER_KINDS:]), *changes],
            "controlPlanes": twin_control_planes or [usual_control_plane],
            "workers": twin_workers,
        }
    )
    models = {}
    for number, node in enumerate(control_planes, 1):
        models[f"control-plane-{number}"] = [node.name]
    for number, kind in enumerate(chosen_kinds, 1):
        models[f"worker-{number}"] = kind.names
    return Outline(twin, models, _list_addresses(survey, control_planes))


def _list_nodes(survey: SourceSurvey) -> Sequence[SourceNode]:
    if survey.nodes is not None:
        return survey.nodes
    names = sorted(survey.mirror_pods or ())
    return [SourceNode(name, True, taints=(CONTROL_PLANE_TAINT,)) for name in names]


def _is_control_plane(node: SourceNode, survey: SourceSurvey) -> bool:
    mirror_pods = (survey.mirror_pods or {}).get(node.name, {})
    return node.is_control_plane or "kube-apiserver" in mirror_pods


def _group_workers(workers: Sequence[SourceNode], survey: SourceSurvey) -> list[_WorkerKind]:
    """Return each kind of worker with its nodes: those without taints first, then the commonest.

    A worker whose kubelet was not read counts among the first kind of its zone and taints.
    """
    kinds: dict[str, _WorkerKind] = {}
    first_kinds: dict[object, str] = {}
    for node in sorted(workers, key=lambda node: node.name not in survey.kubelets):
        twin_node = _as_twin_node(node, survey)
        identity = twin_node.model_dump_json()
        first_kind = first_kinds.setdefault(node.placement, identity)
        if node.name not in survey.kubelets:
            identity = first_kind
        kind = kinds.setdefault(identity, _WorkerKind(twin_node, []))
        kind.names.append(node.name)

    def rank(kind: _WorkerKind) -> tuple[bool, int, list[str]]:
        return bool(kind.twin_node.taints), -len(kind.names), kind.names

    return sorted(kinds.values(), key=rank)


def _as_twin_node(node: SourceNode, survey: SourceSurvey) -> TwinNode:
    edits = []
    mirror_pods = (survey.mirror_pods or {}).get(node.name, {})
    for component, pod in sorted(mirror_pods.items()):
        configured = None
        if survey.cluster is not None:
            configured = static_pods.read_configuration(component, survey.cluster)
        edits += _list_edits(component, static_pods.read_pod(component, pod), configured)
    if node.name in survey.kubelets:
        configured = None if survey.kubelet is None else comparison.read_kubelet(survey.kubelet)
        edits += _list_edits(KUBELET, survey.kubelets[node.name], configured)
    return TwinNode(zone=node.zone, taints=node.taints, edits=tuple(map(_withhold, edits)))


def _list_edits(component: str, live: Settings, configured: Settings | None) -> list[Edit]:
    edits = comparison.list_edits(component, live, configured or {})
    if configured is not None:
        return edits
    # Without the ConfigMap, nothing shows that a setting is a hand edit.
    with_values = [edit for edit in edits if edit.value is not None]
    return [edit.model_copy(update={"survives": True}) for edit in with_values]


def _withhold(edit: Edit) -> Edit:
    if edit.value is None or not edit.why_left_out():
        return edit
    return edit.model_copy(update={"value": production.WITHHELD})


def _has_kube_proxy(survey: SourceSurvey) -> bool:
    if survey.daemon_sets is None:
        return survey.proxy != {}
    return "kube-proxy" in survey.daemon_sets


def _read_section(survey: SourceSurvey, name: str) -> Mapping[str, Any]:
    """Return a section of the ClusterConfiguration; empty if it is missing."""
    return (survey.cluster or {}).get(name) or {}


def _read_endpoint_host(survey: SourceSurvey) -> str:
    endpoint = str((survey.cluster or {}).get("controlPlaneEndpoint") or "")
    return re.sub(r":\d+$", "", endpoint).strip("[]")


def _list_addresses(survey: SourceSurvey, control_planes: Sequence[SourceNode]) -> dict[str, str]:
    addresses = {}
    pod_subnets = _read_section(survey, "networking").get("podSubnet") or ""
    for subnet in filter(None, pod_subnets.split(",")):
        addresses[subnet] = "POD_SUBNET"
    # Without the nodes' addresses, the endpoint may be one control plane.
    if survey.nodes is not None and (host := _read_endpoint_host(survey)):
        addresses[host] = "API_ENDPOINT"
    for number, node in enumerate(control_planes, 1):
        addresses |= dict.fromkeys((node.name, *node.addresses), f"CONTROL_PLANE_{number}")
    return addresses


def _find_endpoint(survey: SourceSurvey, control_planes: Sequence[SourceNode]) -> str:
    if survey.has_kube_vip:
        return "kube-vip"
    if survey.cluster is None:
        return ""
    host = _read_endpoint_host(survey)
    is_one_node = any(host in (node.name, *node.addresses) for node in control_planes)
    return "control-plane" if is_one_node or not host else "load-balancer"


def _list_unread(survey: SourceSurvey, control_planes: Sequence[SourceNode]) -> Iterator[str]:
    has_external_etcd = bool(_read_section(survey, "etcd").get("external"))
    if has_external_etcd:
        yield "the settings of etcd, which is external and has no mirror pods"
    if survey.mirror_pods is None:
        return
    for number, node in enumerate(control_planes, 1):
        for component in static_pods.COMPONENTS:
            is_expected = component != "etcd" or not has_external_etcd
            if is_expected and component not in survey.mirror_pods.get(node.name, ()):
                yield f"{component} of control-plane-{number}, which has no mirror pod"


def _list_changes(
    survey: SourceSurvey,
    nodes: Sequence[SourceNode],
    further_kinds: Sequence[_WorkerKind],
) -> Iterator[str]:
    if survey.proxy == {} and _has_kube_proxy(survey):
        yield "kube-proxy has kubeadm's defaults, since your cluster has no ConfigMap of it"
    if further_kinds:
        workers = several(sum(len(kind.names) for kind in further_kinds), "worker")
        yield f"left out {workers}: a twin has at most {MOST_WORKER_KINDS} kinds of workers"
    if count := sum(not node.is_linux for node in nodes):
        yield f"left out {several(count, 'node')} that do not run Linux"
    versions = collections.Counter(node.version for node in nodes if node.name in survey.kubelets)
    for version, count in sorted(versions.items()):
        if version != survey.version:
            yield f"all kubelets of the twin have one version; yours: {count} with {version}"
    yield from dict.fromkeys(_list_unread_parts_of_pods(survey))


def _list_unread_parts_of_pods(survey: SourceSurvey) -> Iterator[str]:
    for pods in (survey.mirror_pods or {}).values():
        for component, pod in sorted(pods.items()):
            container = static_pods.find_container(component, pod)
            variables = container.get("env") or ()
            names = [variable["name"] for variable in variables if variable.get("value")]
            if names:
                yield f"left out the variables of {component}: {', '.join(names)}"
            if static_pods.has_changed_liveness(component, pod):
                yield f"left out the changed liveness probe of {component}; the twin has kubeadm's"
            init_containers = pod["spec"].get("initContainers") or ()
            for other in (*pod["spec"]["containers"], *init_containers):
                if other is not container:
                    yield f"left out the container {other['name']} of {component}"

"""Read from a running cluster all the settings that its twin needs.

Every request is a GET, and none is for a Secret. A missing permission is recorded, and is normally
no error.
"""

import itertools
import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubedrill.cluster.config.edits import SourcePart, UnreadPart
from kubedrill.cluster.kube.client import ApiForbidden, ApiUnavailable, Kube
from kubedrill.cluster.twin.components import live
from kubedrill.cluster.twin.components.static_pods import Settings
from kubedrill.production.survey import source_nodes
from kubedrill.production.survey.source_nodes import SourceNode
from kubedrill.system import parallel
from kubedrill.system.documents import loading
from kubedrill.system.documents.limits import Allowance, Malformed
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import several

# The timeout for one kubelet, in seconds.
KUBELET_SECONDS = 3
# After this many seconds in total, no more kubelets are queried.
_ALL_KUBELETS_SECONDS = 4
_PARALLEL_REQUESTS = 16
_TRIES = 2
# The factor by which the timeout of all other requests exceeds KUBELET_SECONDS.
_TIMEOUT_FACTOR = 10
_CONFIG_MAPS_PATH = "/api/v1/namespaces/kube-system/configmaps"
_CONFIG_MAP_PARTS: dict[str, SourcePart] = {
    "kubeadm-config": "kubeadm-config",
    "kubelet-config": "kubelet-config",
}


@dataclass
class SourceSurvey:
    """All that was read of a cluster. It still holds addresses, and may hold secrets.

    A part is None if a permission is missing, and empty if the cluster does not have it.

    Args:
        cluster_config: kubeadm's ClusterConfiguration.
        kubelet_config: the KubeletConfiguration in the ConfigMap kubelet-config.
        proxy_config: the KubeProxyConfiguration in the ConfigMap kube-proxy.
        mirror_pods: the control plane's static pods, by node and component.
        live_kubelet_settings: the live settings of those kubelets that responded, by node.
        unread: each part that could not be read.
    """

    version: str
    cluster_config: Mapping[str, Any] | None = None
    kubelet_config: Mapping[str, Any] | None = None
    proxy_config: Mapping[str, Any] | None = None
    corefile: str | None = None
    nodes: Sequence[SourceNode] | None = None
    mirror_pods: live.MirrorPods | None = None
    daemon_sets: Sequence[str] | None = None
    has_kube_vip: bool = False
    live_kubelet_settings: dict[str, Settings] = field(default_factory=dict)
    unread: list[UnreadPart] = field(default_factory=list)

    @property
    def lacks_proxy_config(self) -> bool:
        """Whether the cluster is known to have no configuration of kube-proxy."""
        return self.proxy_config == {}


def read(api: Kube, context: str) -> SourceSurvey:
    """Return what the user's permissions show of a cluster.

    Raises:
        ApiUnavailable: the API does not respond.
        KubedrillError: kubeadm did not make the cluster.
    """
    version = (api.read("/version", patience=_TIMEOUT_FACTOR) or {}).get("gitVersion", "")
    survey = SourceSurvey(str(version))

    survey.cluster_config = _read_yaml(api, survey, "kubeadm-config", "ClusterConfiguration")
    survey.mirror_pods = _read_if_permitted(
        survey,
        "hand edits of the static pods",
        "list pods in kube-system",
        lambda: live.read_mirror_pods(api, patience=_TIMEOUT_FACTOR),
        "static-pods",
    )
    _require_kubeadm(survey, context)
    if survey.mirror_pods:
        survey.has_kube_vip = _has_kube_vip(api, next(iter(survey.mirror_pods)))
    survey.kubelet_config = _read_yaml(api, survey, "kubelet-config", "kubelet")
    survey.proxy_config = _read_yaml(api, survey, "kube-proxy", "config.conf")
    survey.corefile = _read_config_map_key(api, survey, "coredns", "Corefile")
    survey.daemon_sets = _read_if_permitted(
        survey, "the network plugin", "list daemonsets", lambda: _list_daemon_sets(api)
    )
    survey.nodes = _read_if_permitted(
        survey,
        "the workers, zones, taints and hand edits of kubelets",
        "list nodes",
        lambda: source_nodes.from_items(api.items("/api/v1/nodes", patience=_TIMEOUT_FACTOR)),
        "nodes",
    )
    if survey.nodes:
        _read_if_permitted(
            survey,
            "hand edits of the kubelets",
            "get nodes/proxy",
            lambda: _read_kubelets(api, survey),
            "kubelets",
        )
    return survey


def _read_if_permitted[T](
    survey: SourceSurvey,
    what: str,
    permission: str,
    request: Callable[[], T],
    part: SourcePart = "",
) -> T | None:
    """Return the result of a request. If it is forbidden, record that, and return None.

    Args:
        what: what the request reads, in words.
        permission: the permission that it needs, in words.
    """
    try:
        return request()
    except ApiForbidden:
        text = f"{what}, for lack of the permission to {permission}"
        survey.unread.append(UnreadPart(text=text, part=part))
        return None


def _read_config_map_key(api: Kube, survey: SourceSurvey, name: str, key: str) -> str | None:
    """Return one key of a ConfigMap in kube-system; '' if it is missing, None if forbidden."""

    def request() -> str:
        config_map = api.read(f"{_CONFIG_MAPS_PATH}/{name}", patience=_TIMEOUT_FACTOR) or {}
        return str((config_map.get("data") or {}).get(key, ""))

    return _read_if_permitted(
        survey, f"the ConfigMap {name}", "get it", request, _CONFIG_MAP_PARTS.get(name, "")
    )


def _read_yaml(api: Kube, survey: SourceSurvey, name: str, key: str) -> Mapping[str, Any] | None:
    """Return the parsed YAML in one key of a ConfigMap; None if reading it is forbidden."""
    text = _read_config_map_key(api, survey, name, key)
    if text is None:
        return None
    try:
        return dict(loading.load(text, Allowance(f"the ConfigMap {name}")) or {})
    except Malformed, TypeError, ValueError:
        # Hide the parser's message, because it would quote the text, which may hold a secret.
        raise KubedrillError(
            f"the ConfigMap {name} does not hold valid YAML, so kubeadm cannot read it either",
            todo=[f"see: kubectl --namespace kube-system get configmap {name} --output yaml"],
        ) from None


def _require_kubeadm(survey: SourceSurvey, context: str) -> None:
    """Raise unless the ConfigMap or the static pods show that kubeadm has made the cluster."""
    if survey.cluster_config:
        return
    is_config_forbidden = survey.cluster_config is None
    if is_config_forbidden and _has_pod_of_kubeadm(survey.mirror_pods):
        return
    todo = [
        f"check your workloads there: kubedrill checkup --context {shlex.quote(context)}",
        "run the drills that need no control plane: "
        f"kubedrill scenario drain --context {shlex.quote(context)}",
        "rehearse failures of your application: kubedrill rehearse --filename MANIFESTS",
    ]
    are_pods_forbidden = survey.mirror_pods is None
    if is_config_forbidden and are_pods_forbidden:
        raise KubedrillError(
            f"cannot tell whether kubeadm made '{context}': you may not read kube-system",
            todo=["get the permissions in docs/reference/your-files.md"],
        )
    raise KubedrillError(
        f"kubeadm did not make '{context}', so kubedrill cannot build its control plane",
        evidence=["it shows no configuration of kubeadm; managed clusters, k3s and RKE2 have none"],
        todo=todo,
    )


def _has_pod_of_kubeadm(mirror_pods: live.MirrorPods | None) -> bool:
    for pods in (mirror_pods or {}).values():
        for pod in pods.values():
            if any(name.startswith("kubeadm.") for name in pod["metadata"]["annotations"]):
                return True
    return False


def _has_kube_vip(api: Kube, control_plane: str) -> bool:
    selector = f"spec.nodeName={control_plane}"
    pods = api.items(live.SYSTEM_PODS_PATH, patience=_TIMEOUT_FACTOR, fieldSelector=selector)
    return any(pod["metadata"]["name"].startswith("kube-vip") for pod in pods)


def _list_daemon_sets(api: Kube) -> list[str]:
    items = api.items("/apis/apps/v1/daemonsets", patience=_TIMEOUT_FACTOR)
    return [item["metadata"]["name"] for item in items]


def _read_kubelets(api: Kube, survey: SourceSurvey) -> None:
    """Fill `survey.live_kubelet_settings` with the settings of as many kubelets as time allows."""
    nodes = [node for node in survey.nodes or () if node.has_linux_kubelet]
    names = _order_by_turns(nodes)
    deadline = time.monotonic() + _ALL_KUBELETS_SECONDS
    refusals: list[ApiForbidden] = []

    def read_kubelet(node: str) -> None:
        if node in survey.live_kubelet_settings or refusals or time.monotonic() > deadline:
            return
        try:
            survey.live_kubelet_settings[node] = live.read_kubelet(api, node)
        except ApiForbidden as error:
            refusals.append(error)
        except ApiUnavailable:
            return  # counted below

    # Query one kubelet alone first, so that a missing permission causes only one refused request.
    for name in names[:1]:
        read_kubelet(name)
    for _ in range(_TRIES):
        parallel.each(read_kubelet, names, limit=_PARALLEL_REQUESTS)
    if refusals and not survey.live_kubelet_settings:
        raise refusals[0]
    unread = [node for node in nodes if node.name not in survey.live_kubelet_settings]
    ready_count = sum(node.is_ready for node in unread)
    if ready_count:
        kubelets = several(ready_count, "kubelet")
        text = f"hand edits of {kubelets} of {len(nodes)}, for lack of a response in time"
        survey.unread.append(UnreadPart(text=text, part="kubelets"))
    # No permission and no second try would help with these, so they leave no verdict open.
    if len(unread) > ready_count:
        text = f"the kubelet of {several(len(unread) - ready_count, 'NotReady node')}"
        survey.unread.append(UnreadPart(text=text))


def _order_by_turns(nodes: Sequence[SourceNode]) -> list[str]:
    """Return the nodes' names in an order that covers each group early, in case time runs out.

    Each control plane node is a group of its own, and workers are grouped by zone and taints.
    """
    groups: dict[object, list[str]] = {}
    # Put NotReady nodes last in their group, because their requests may hang.
    for node in sorted(nodes, key=lambda node: not node.is_ready):
        group = node.name if node.is_control_plane else node.placement
        groups.setdefault(group, []).append(node.name)
    turns = itertools.chain.from_iterable(itertools.zip_longest(*groups.values()))
    return list(filter(None, turns))

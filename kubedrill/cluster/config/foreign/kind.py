"""Translate a configuration file of kind: https://kind.sigs.k8s.io/docs/user/configuration/"""

import json
from collections import Counter
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Any, NamedTuple

from kubedrill.cluster.config import versions
from kubedrill.cluster.config.foreign import mounts
from kubedrill.cluster.config.foreign.translation import (
    IPV4_FIRST_REMARK,
    Keys,
    Part,
    Translation,
    find_ipv4_subnet,
    find_version,
    format_flag_value,
)
from kubedrill.cluster.config.node_settings import CONTROL_PLANE_TAINT, MAX_KUBELET_SKEW

_FIRST_NODE = "control-plane-1"
# kind's defaults. A key with its default value is dropped without a message.
_KIND_DEFAULTS = {
    "apiServerAddress": "127.0.0.1",
    "propagation": "none",
    "kubeProxyMode": "iptables",
}
# Messages for keys that kubedrill does not support.
_UNSUPPORTED_REASONS = {
    "apiServerAddress": "kubedrill chooses the address of the API",
    "apiServerPort": "the API gets a free port",
    "containerdConfigPatches": "set up registries with `kubedrill registry`",
    "kubeProxyMode": "use iptables or nftables",
}


class KubeletFlag(NamedTuple):
    """The value of a kubelet's flag, and where the file sets it."""

    value: Any
    origin: Keys


# A kubelet's flags, by name.
Flags = dict[str, KubeletFlag]
# {section of kubeadm's ClusterConfiguration: kubedrill's name for the component}
COMPONENTS = {
    "apiServer": "apiserver",
    "controllerManager": "controllerManager",
    "scheduler": "scheduler",
}
# Fields of a KubeletConfiguration, and the kubelet's flags for them:
# cmd/kubelet/app/options/options.go.
_KUBELET_FLAGS = {
    "allowedUnsafeSysctls": "allowed-unsafe-sysctls",
    "containerLogMaxFiles": "container-log-max-files",
    "containerLogMaxSize": "container-log-max-size",
    "cpuManagerPolicy": "cpu-manager-policy",
    "featureGates": "feature-gates",
    "kubeReserved": "kube-reserved",
    "maxPods": "max-pods",
    "podPidsLimit": "pod-max-pids",
    "registryBurst": "registry-burst",
    "registryPullQPS": "registry-qps",
    "serializeImagePulls": "serialize-image-pulls",
    "systemReserved": "system-reserved",
    "topologyManagerPolicy": "topology-manager-policy",
}
# Fields of a KubeletConfiguration with which a kubelet might not start in kubedrill's nodes.
_HOST_SPECIFIC_FIELDS = ("cgroupDriver", "containerRuntimeEndpoint", "failCgroupV1", "failSwapOn")


def translate(translation: Translation) -> None:
    top = translation.top
    top.take("kind")
    top.take("apiVersion")
    name = top.take_text("name")
    if name:
        translation.put(("name",), name, ("name",))
    _translate_networking(translation, top.take_part("networking"))
    gates = top.take("featureGates")
    if gates:
        translation.put(("featureGates",), gates, ("featureGates",))
    apis = top.take("runtimeConfig")
    if apis:
        translation.put(
            ("extraArgs", "apiserver", "runtime-config"),
            format_flag_value(apis),
            ("runtimeConfig",),
        )
    nodes = _translate_node_list(translation, top.take_parts("nodes"))
    kubelet_flags: dict[str, Flags] = {key: {} for key in nodes}
    for patch in _select_newest(top.take_documents("kubeadmConfigPatches")):
        _translate_patch(translation, patch, list(nodes), kubelet_flags)
    for key, node in nodes.items():
        _translate_node(translation, key, node)
        for patch in _select_newest(node.take_documents("kubeadmConfigPatches")):
            _translate_patch(translation, patch, [key], kubelet_flags)
        translation.leave_out_rest(node, _UNSUPPORTED_REASONS, _KIND_DEFAULTS)
    _put_common_kubelet_flags(translation, list(kubelet_flags.values()))
    translation.leave_out_rest(top, _UNSUPPORTED_REASONS, _KIND_DEFAULTS)


def _translate_networking(translation: Translation, part: Part) -> None:
    family = part.take_text("ipFamily", "ipv4").lower()
    if family != "ipv4":
        translation.put(("ipFamily",), family, (*part.path, "ipFamily"))
    for key in ("podSubnet", "serviceSubnet"):
        _translate_subnets(translation, part, key, family)
    has_own_plugin = part.take_text("disableDefaultCNI").lower() == "true"
    # iptables is the default anyway. Only another network plugin can do without kube-proxy.
    proxy_modes = ("nftables", "none") if has_own_plugin else ("nftables",)
    part.require_value("kubeProxyMode")
    if str(part.remaining.get("kubeProxyMode", "")).lower() in proxy_modes:
        translation.put(("proxyMode",), part.take("kubeProxyMode"), (*part.path, "kubeProxyMode"))
    if has_own_plugin:
        translation.put(("network",), "none", (*part.path, "disableDefaultCNI"))
    translation.leave_out_rest(part, _UNSUPPORTED_REASONS, _KIND_DEFAULTS)


def _translate_subnets(translation: Translation, part: Part, key: str, family: str) -> None:
    """Translate podSubnet or serviceSubnet, which has one subnet, or two with a comma between."""
    written = part.take_text(key)
    origin = (*part.path, key)
    has_ipv6 = ":" in written
    is_ipv6_first = ":" in written.partition(",")[0]
    if family == "dual" and is_ipv6_first:
        translation.report_difference(origin, IPV4_FIRST_REMARK)
    if family == "ipv4" and has_ipv6:
        translation.report_difference(origin, "the IPv6 subnet is not used without ipFamily: dual")
    subnets = find_ipv4_subnet(written) if family == "ipv4" else written
    if subnets:
        translation.put((key,), subnets, origin)


def _translate_node_list(translation: Translation, parts: list[Part]) -> dict[str, Part]:
    """Set the numbers and versions of the nodes, and return each node's `Part` by its key."""
    counts: Counter[str] = Counter()
    nodes = {}
    if not parts:
        # Without nodes, kind creates one control plane. An empty `Part` stands for it.
        parts = [translation.top.take_part("nodes")]
    for part in parts:
        role = part.take_text("role", "control-plane").lower()
        counts[role] += 1
        key = f"{role}-{counts[role]}"
        nodes[key] = part
        translation.put(("nodes", key), {}, part.path)
    translation.put(("controlPlanes",), counts["control-plane"], ("nodes",))
    translation.put(("workers",), counts["worker"], ("nodes",))
    _translate_images(translation, nodes)
    return nodes


def _translate_images(translation: Translation, nodes: dict[str, Part]) -> None:
    """Take the cluster's version from the first node's image, and workers' from their own."""
    images = {key: node.take_text("image") for key, node in nodes.items()}
    first_image = images.get(_FIRST_NODE, "")
    if first_image:
        translation.put_version(first_image, (*nodes[_FIRST_NODE].path, "image"))
    cluster_version = find_version(first_image)
    for key, image in images.items():
        has_own_image = bool(image) and image != first_image
        if has_own_image:
            origin = (*nodes[key].path, "image")
            _translate_node_version(translation, key, find_version(image), cluster_version, origin)


def _translate_node_version(
    translation: Translation, key: str, version: str, cluster_version: str, origin: Keys
) -> None:
    """Give a worker the kubelet of its image's minor version, if Kubernetes allows that."""
    newest = _minor_number(cluster_version or versions.newest_minor())
    oldest = max(newest - MAX_KUBELET_SKEW, _minor_number(versions.OLDEST_MINOR))
    is_worker_with_version = key.startswith("worker") and bool(version)
    if is_worker_with_version and oldest <= _minor_number(version) < newest:
        translation.put(("nodes", key, "kubernetes"), versions.minor_of(version), origin)
    else:
        exception = f"only a worker may have an older minor version, from 1.{oldest} on"
        translation.leave_out(origin, f"all nodes have the version of {_FIRST_NODE}; {exception}")


def _minor_number(version: str) -> int:
    """Return 34 for '1.34.3'."""
    return versions.number(version)[1]


def _translate_node(translation: Translation, key: str, node: Part) -> None:
    for name, value in node.take_pairs("labels").items():
        translation.put(("nodes", key, "labels", name), value, (*node.path, "labels", name))
    for mount in node.take_parts("extraMounts"):
        read_only = mount.take_text("readOnly").lower() == "true"
        host_path = mount.take_text("hostPath")
        node_path = mount.take_text("containerPath")
        mounts.translate(translation, key, host_path, node_path, mount.path, read_only=read_only)
        translation.leave_out_rest(mount, _UNSUPPORTED_REASONS, _KIND_DEFAULTS)
    for port in node.take_parts("extraPortMappings"):
        _translate_port(translation, key, port)


def _translate_port(translation: Translation, key: str, port: Part) -> None:
    node_port = port.take_text("containerPort")
    host_port = port.take_text("hostPort")
    protocol = port.take_text("protocol", "tcp")
    address = port.take_text("listenAddress")
    if host_port in ("", "0", "-1"):  # kind would choose a random port
        translation.leave_out(port.path, f"write a hostPort for port {node_port}")
    elif protocol.lower() == "sctp":
        translation.leave_out(port.path, "only TCP and UDP ports can be published")
    else:
        mapping = {"nodePort": node_port, "hostPort": host_port, "protocol": protocol}
        translation.publish_port(key, mapping, address, port.path)
    translation.leave_out_rest(port, _UNSUPPORTED_REASONS, _KIND_DEFAULTS)


def _select_newest(patches: list[Part]) -> list[Part]:
    """Keep, for each kind of kubeadm document, only the patches for the newest apiVersion.

    The tool kind applies a patch only if its apiVersion matches, so users repeat a patch for
    several versions. A patch without an apiVersion always applies.
    """
    newest_by_kind: dict[str, str] = {}
    for patch in patches:
        kind = str(patch.remaining.get("kind"))
        version = str(patch.remaining.get("apiVersion", ""))
        newest_by_kind[kind] = max(newest_by_kind.get(kind, ""), version)
    selected = []
    for patch in patches:
        newest = newest_by_kind[str(patch.remaining.get("kind"))]
        if patch.remaining.get("apiVersion", newest) == newest:
            selected.append(patch)
    return selected


def _translate_patch(
    translation: Translation, patch: Part, nodes: Sequence[str], kubelet_flags: dict[str, Flags]
) -> None:
    """Translate one of the kubeadmConfigPatches, given the keys of the nodes that it is for.

    A JoinConfiguration takes effect on all nodes except the first control plane. Every other kind
    of document takes effect only there, because `kubeadm init` reads it.
    """
    kind = patch.take_text("kind")
    patch.take("apiVersion")
    patch.take("metadata")
    if kind == "JoinConfiguration":
        patched_nodes = [key for key in nodes if key != _FIRST_NODE]
    else:
        patched_nodes = [key for key in nodes if key == _FIRST_NODE]
    if not patched_nodes:
        is_for_one_joining_node = len(nodes) == 1 and nodes[0] != _FIRST_NODE
        if is_for_one_joining_node:
            translation.leave_out(patch.path, f"kubeadm reads no {kind} on {nodes[0]}")
        return
    if kind in ("InitConfiguration", "JoinConfiguration"):
        registration = patch.take_part("nodeRegistration")
        translate_registration(translation, registration, patched_nodes, kubelet_flags)
        translation.leave_out_rest(registration, reasons={}, usual={})
    elif kind == "ClusterConfiguration":
        _translate_cluster_patch(translation, patch)
    elif kind == "KubeletConfiguration":
        _translate_kubelet_patch(translation, patch)
    elif kind == "KubeProxyConfiguration":
        _translate_proxy_patch(translation, patch)
    translation.leave_out_rest(
        patch, reasons={"mode": _UNSUPPORTED_REASONS["kubeProxyMode"]}, usual={}
    )


def _translate_cluster_patch(translation: Translation, patch: Part) -> None:
    for key, component in COMPONENTS.items():
        _translate_component(translation, patch.take_part(key), component)
    etcd = patch.take_part("etcd")
    _translate_component(translation, etcd.take_part("local"), "etcd")
    translation.leave_out_rest(etcd, reasons={}, usual={})


def _translate_kubelet_patch(translation: Translation, patch: Part) -> None:
    for field in _KUBELET_FLAGS.keys() & patch.remaining.keys():
        value = format_flag_value(patch.take(field))
        translation.put(("extraArgs", "kubelet", _KUBELET_FLAGS[field]), value, patch.path)
    for field in list(patch.remaining):
        value = json.dumps(patch.take(field))
        is_path = value.startswith('"/')  # a JSON string that begins with a slash
        if field in _HOST_SPECIFIC_FIELDS or is_path:
            translation.leave_out(
                (*patch.path, field), "kubedrill's nodes have their own cgroups and files"
            )
        else:
            translation.put(("extraArgs", "kubeletConfig", field), value, patch.path)


def _translate_proxy_patch(translation: Translation, patch: Part) -> None:
    if str(patch.remaining.get("mode", "")).lower() in ("iptables", "nftables"):
        translation.put(("proxyMode",), patch.take("mode"), patch.path)
    for field in patch.remaining.keys() - {"mode"}:
        # kube-proxy's arguments are fields of its file, written as YAML.
        translation.put(
            ("extraArgs", "kubeProxy", field), json.dumps(patch.take(field)), patch.path
        )


def _translate_component(translation: Translation, part: Part, component: str) -> None:
    # The extraVolumes of a kind file are not translated. A flag that names a file in one of them
    # must be dropped too, or the component would not start.
    mount_paths = [volume.take_text("mountPath") for volume in part.take_parts("extraVolumes")]
    if mount_paths:
        translation.leave_out((*part.path, "extraVolumes"), "kubedrill has no such setting")
    for flag, value in part.take_flags("extraArgs").items():
        file = PurePosixPath(str(value))
        if any(file.is_relative_to(directory) for directory in mount_paths if directory):
            reason = "its file is in an extraVolume, which kubedrill does not mount"
            translation.leave_out((*part.path, "extraArgs", flag), reason)
        else:
            translation.put(("extraArgs", component, flag), value, (*part.path, "extraArgs"))
    translation.leave_out_rest(part, reasons={}, usual={})


def translate_registration(
    translation: Translation, part: Part, nodes: Sequence[str], kubelet_flags: dict[str, Flags]
) -> None:
    """Translate a nodeRegistration: set labels and taints, and add the rest to `kubelet_flags`."""
    flags = part.take_flags("kubeletExtraArgs")
    labels = _split_list(flags.pop("node-labels", ""))
    taints_of_flag = _split_list(flags.pop("register-with-taints", ""))
    taints = [_format_taint(taint) for taint in part.take_parts("taints")]
    for key in nodes:
        for label in labels:
            name, _, value = label.partition("=")
            translation.put(("nodes", key, "labels", name.strip()), value.strip(), part.path)
        # A `taints` list, even an empty one, replaces earlier lists and the default taint of a
        # control plane. A trailing "-" removes a taint.
        if part.has("taints"):
            removals = [f"{CONTROL_PLANE_TAINT}-"] if key.startswith("control-plane") else []
            translation.put(("nodes", key, "taints"), [*removals, *taints], part.path)
        for taint in taints_of_flag:
            translation.add(("nodes", key, "taints"), taint, part.path)
        for flag, value in flags.items():
            kubelet_flags[key][flag] = KubeletFlag(value, (*part.path, "kubeletExtraArgs", flag))


def _split_list(flag_value: object) -> list[str]:
    return [item for item in str(flag_value).split(",") if item]


def _format_taint(taint: Part) -> str:
    key = taint.take_text("key")
    value = taint.take_text("value")
    effect = taint.take_text("effect")
    return f"{key}={value}:{effect}" if value else f"{key}:{effect}"


def _put_common_kubelet_flags(translation: Translation, flags_by_node: Sequence[Flags]) -> None:
    """Set the flags that are equal on all kubelets. kubedrill has no kubelet flags per node."""
    all_flags: Flags = {}
    for flags in flags_by_node:
        all_flags |= flags
    for flag, (value, origin) in all_flags.items():
        values = [flags[flag].value for flags in flags_by_node if flag in flags]
        is_on_all_nodes = len(values) == len(flags_by_node)
        if is_on_all_nodes and all(node_value == value for node_value in values):
            translation.put(("extraArgs", "kubelet", flag), value, origin)
        else:
            translation.leave_out(origin, "kubelets have the same flags on all nodes")

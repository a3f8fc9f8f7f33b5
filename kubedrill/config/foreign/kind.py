"""Translate a configuration of kind: https://kind.sigs.k8s.io/docs/user/configuration/."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Any

from kubedrill.config import versions
from kubedrill.config.foreign import mounts
from kubedrill.config.foreign.translation import (
    IPV4_FIRST,
    Keys,
    Part,
    Translation,
    find_version,
    ipv4,
    joined,
)
from kubedrill.config.node_settings import CONTROL_PLANE_TAINT, SKEW

_FIRST = "control-plane-1"
_USUAL = {
    "apiServerAddress": "127.0.0.1",
    "propagation": "none",
    "kubeProxyMode": "iptables",
}
_REASONS = {
    "apiServerAddress": "kubedrill chooses the address of the API",
    "apiServerPort": "the API gets a free port",
    "containerdConfigPatches": "set up registries with: invoke registry",
    "kubeProxyMode": "use iptables or nftables",
}
# Flags of a kubelet, with the place where each comes from.
Flags = dict[str, tuple[Any, Keys]]
# Components in a ClusterConfiguration of kubeadm.
COMPONENTS = {
    "apiServer": "apiserver",
    "controllerManager": "controllerManager",
    "scheduler": "scheduler",
}
# Fields of a KubeletConfiguration, and the kubelet's flags for them:
# cmd/kubelet/app/options/options.go.
_KUBELET = {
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
_OF_THE_NODE = ("cgroupDriver", "containerRuntimeEndpoint", "failCgroupV1", "failSwapOn")


def translate(to: Translation) -> None:
    """Translate the whole file."""
    top = to.top
    top.take("kind"), top.take("apiVersion")
    if name := top.text("name"):
        to.put(("name",), name, ("name",))
    _networking(to, top.part("networking"))
    if gates := top.take("featureGates"):
        to.put(("featureGates",), gates, ("featureGates",))
    if apis := top.take("runtimeConfig"):
        to.put(("extraArgs", "apiserver", "runtime-config"), joined(apis), ("runtimeConfig",))
    nodes = _nodes(to, top.parts("nodes"))
    kubelet: dict[str, Flags] = {key: {} for key in nodes}
    for patch in _newest(top.documents("kubeadmConfigPatches")):
        _patch(to, patch, list(nodes), kubelet)
    for key, node in nodes.items():
        _node(to, key, node)
        for patch in _newest(node.documents("kubeadmConfigPatches")):
            _patch(to, patch, [key], kubelet)
        to.leave_out_rest(node, _REASONS, _USUAL)
    _kubelet_flags(to, list(kubelet.values()))
    to.leave_out_rest(top, _REASONS, _USUAL)


def _networking(to: Translation, part: Part) -> None:
    family = part.text("ipFamily", "ipv4").lower()
    if family != "ipv4":
        to.put(("ipFamily",), family, (*part.path, "ipFamily"))
    for key in ("podSubnet", "serviceSubnet"):
        written = part.text(key)
        if family == "dual" and ":" in written.partition(",")[0]:
            to.tell((*part.path, key), IPV4_FIRST)
        if family == "ipv4" and ":" in written:
            to.tell((*part.path, key), "the IPv6 subnet is not used without ipFamily: dual")
        if subnets := ipv4(written) if family == "ipv4" else written:
            to.put((key,), subnets, (*part.path, key))
    has_own_plugin = part.text("disableDefaultCNI").lower() == "true"
    proxy_modes = ("nftables", "none") if has_own_plugin else ("nftables",)
    if str(part.left.get("kubeProxyMode", "")).lower() in proxy_modes:
        to.put(("proxyMode",), part.take("kubeProxyMode"), (*part.path, "kubeProxyMode"))
    if has_own_plugin:
        to.put(("network",), "none", (*part.path, "disableDefaultCNI"))
    to.leave_out_rest(part, _REASONS, _USUAL)


def _nodes(to: Translation, parts: list[Part]) -> dict[str, Part]:
    """Set the number of nodes, and return the nodes by name.

    Without nodes, kind creates one control plane.
    """
    counts: Counter[str] = Counter()
    nodes = {}
    for part in parts or [to.top.part("nodes")]:
        role = part.text("role", "control-plane").lower()
        counts[role] += 1
        key = f"{role}-{counts[role]}"
        nodes[key] = part
        to.put(("nodes", key), {}, part.path)
    to.put(("controlPlanes",), counts["control-plane"], ("nodes",))
    to.put(("workers",), counts["worker"], ("nodes",))
    images = {key: node.text("image") for key, node in nodes.items()}
    first = images.get(_FIRST, "")
    if first:
        to.kubernetes(first, (*nodes[_FIRST].path, "image"))
    for key, image in images.items():
        if image not in ("", first):
            _own_version(
                to, key, find_version(image), find_version(first), (*nodes[key].path, "image")
            )
    return nodes


def _own_version(to: Translation, key: str, version: str, of_cluster: str, origin: Keys) -> None:
    """Give a worker the kubelet of its image's minor version, if Kubernetes allows that."""
    newest = versions.number(of_cluster or versions.newest_minor())[1]
    oldest = max(newest - SKEW, versions.number(versions.OLDEST_MINOR)[1])
    if key.startswith("worker") and version and oldest <= versions.number(version)[1] < newest:
        to.put(("nodes", key, "kubernetes"), versions.minor_of(version), origin)
    else:
        exception = f"only a worker may have an older minor version, from 1.{oldest} on"
        to.leave_out(origin, f"all nodes have the version of {_FIRST}; {exception}")


def _node(to: Translation, key: str, node: Part) -> None:
    for name, value in node.pairs("labels").items():
        to.put(("nodes", key, "labels", name), value, (*node.path, "labels", name))
    for mount in node.parts("extraMounts"):
        read_only = mount.text("readOnly").lower() == "true"
        mounts.translate(
            to,
            key,
            mount.text("hostPath"),
            mount.text("containerPath"),
            mount.path,
            read_only=read_only,
        )
        to.leave_out_rest(mount, _REASONS, _USUAL)
    for port in node.parts("extraPortMappings"):
        target, host, protocol = (
            port.text("containerPort"),
            port.text("hostPort"),
            port.text("protocol", "tcp"),
        )
        address = port.text("listenAddress")
        if host in ("", "0", "-1"):
            to.leave_out(port.path, f"write a hostPort for port {target}")
        elif protocol.lower() == "sctp":
            to.leave_out(port.path, "only TCP and UDP ports can be published")
        else:
            mapping = {"nodePort": target, "hostPort": host, "protocol": protocol}
            to.port(key, mapping, address, port.path)
        to.leave_out_rest(port, _REASONS, _USUAL)


def _newest(patches: list[Part]) -> list[Part]:
    """Return patches without those for older versions of kubeadm's configuration.

    kind applies a patch only to its own version, so files have the same patch for several. One
    without a version is for all of them.
    """
    newest: dict[str, str] = {}
    for patch in patches:
        kind = str(patch.left.get("kind"))
        newest[kind] = max(newest.get(kind, ""), str(patch.left.get("apiVersion", "")))
    return [
        patch
        for patch in patches
        if patch.left.get("apiVersion", newest[str(patch.left.get("kind"))])
        == newest[str(patch.left.get("kind"))]
    ]


def _patch(to: Translation, patch: Part, nodes: Sequence[str], kubelet: dict[str, Flags]) -> None:
    """Translate a patch of kubeadm's configuration for these nodes.

    kubeadm reads an InitConfiguration on the first control plane, and a JoinConfiguration on all
    others. The other kinds are for the whole cluster, and the first control plane has them.
    """
    kind = patch.text("kind")
    patch.take("apiVersion"), patch.take("metadata")
    reads = [key for key in nodes if (key == _FIRST) != (kind == "JoinConfiguration")]
    if not reads:
        if len(nodes) == 1 and nodes[0] != _FIRST:
            to.leave_out(patch.path, f"kubeadm reads no {kind} on {nodes[0]}")
        return
    if kind in ("InitConfiguration", "JoinConfiguration"):
        registration = patch.part("nodeRegistration")
        register(to, registration, reads, kubelet)
        to.leave_out_rest(registration, {}, {})
    elif kind == "ClusterConfiguration":
        for part, component in COMPONENTS.items():
            _component(to, patch.part(part), component)
        etcd = patch.part("etcd")
        _component(to, etcd.part("local"), "etcd")
        to.leave_out_rest(etcd, {}, {})
    elif kind == "KubeletConfiguration":
        for field in _KUBELET.keys() & patch.left.keys():
            to.put(("extraArgs", "kubelet", _KUBELET[field]), joined(patch.take(field)), patch.path)
        for field in list(patch.left):
            value = json.dumps(patch.take(field))
            if field in _OF_THE_NODE or value.startswith('"/'):
                to.leave_out(
                    (*patch.path, field), "kubedrill's nodes have their own cgroups and files"
                )
            else:
                to.put(("extraArgs", "kubeletConfig", field), value, patch.path)
    elif kind == "KubeProxyConfiguration":
        if str(patch.left.get("mode", "")).lower() in ("iptables", "nftables"):
            to.put(("proxyMode",), patch.take("mode"), patch.path)
        for field in patch.left.keys() - {"mode"}:
            # kube-proxy's arguments are fields of its file, written as YAML.
            to.put(("extraArgs", "kubeProxy", field), json.dumps(patch.take(field)), patch.path)
    to.leave_out_rest(patch, {"mode": _REASONS["kubeProxyMode"]}, {})


def _component(to: Translation, part: Part, component: str) -> None:
    # kubedrill mounts no directories into these pods, so flags with files in them would keep the
    # component from starting.
    mounted = [volume.text("mountPath") for volume in part.parts("extraVolumes")]
    if mounted:
        to.leave_out((*part.path, "extraVolumes"), "kubedrill has no such setting")
    for flag, value in part.flags("extraArgs").items():
        if any(
            directory and PurePosixPath(str(value)).is_relative_to(directory)
            for directory in mounted
        ):
            to.leave_out(
                (*part.path, "extraArgs", flag),
                "its file is in an extraVolume, which kubedrill does not mount",
            )
            continue
        to.put(("extraArgs", component, flag), value, (*part.path, "extraArgs"))
    to.leave_out_rest(part, {}, {})


def register(to: Translation, part: Part, nodes: Sequence[str], kubelet: dict[str, Flags]) -> None:
    """Set labels and taints of nodes, and gather the other flags of their kubelets."""
    flags = part.flags("kubeletExtraArgs")
    labels = [
        label.partition("=") for label in str(flags.pop("node-labels", "")).split(",") if label
    ]
    more = [taint for taint in str(flags.pop("register-with-taints", "")).split(",") if taint]
    listed, taints = part.has("taints"), []
    for taint in part.parts("taints"):
        value = taint.text("value")
        taints.append(
            taint.text("key") + (f"={value}" if value else "") + ":" + taint.text("effect")
        )
    for key in nodes:
        for name, _, value in labels:
            to.put(("nodes", key, "labels", name.strip()), value.strip(), part.path)
        # Such a list, even an empty one, replaces earlier ones and the control plane's own taint.
        if listed:
            usual = [f"{CONTROL_PLANE_TAINT}-"] if key.startswith("control-plane") else []
            to.put(("nodes", key, "taints"), [*usual, *taints], part.path)
        for text in more:
            to.add(("nodes", key, "taints"), text, part.path)
        kubelet[key] |= {
            flag: (value, (*part.path, "kubeletExtraArgs", flag)) for flag, value in flags.items()
        }


def _kubelet_flags(to: Translation, nodes: Sequence[Flags]) -> None:
    """Set the flags that all kubelets have. kubedrill has none for single nodes."""
    for flag, (value, origin) in {
        name: found for node in nodes for name, found in node.items()
    }.items():
        if all(flag in node and node[flag][0] == value for node in nodes):
            to.put(("extraArgs", "kubelet", flag), value, origin)
        else:
            to.leave_out(origin, "kubelets have the same flags on all nodes")

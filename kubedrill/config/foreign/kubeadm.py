"""Translate kubeadm's documents:
https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/.

Flags and files are taken as they are here. `file_collector.py` then removes what must not run.
"""

from __future__ import annotations

import ipaddress
import json
import re
from typing import Any

from kubedrill.config import file_kinds, production, versions
from kubedrill.config.foreign import kind
from kubedrill.config.foreign.translation import Part, Translation, dotted, ipv4
from kubedrill.config.value_types import nearest
from kubedrill.errors import InvalidSpec

_VERSIONS = ("kubeadm.k8s.io/v1beta3", "kubeadm.k8s.io/v1beta4")
# The first kubeadm that refuses v1beta3 (cmd/kubeadm/app/util/config/common.go).
_WITHOUT_V1BETA3 = (1, 37)
_KINDS = {
    "kubeadm.k8s.io": " ".join(
        f"{name}Configuration" for name in ("Cluster", "Init", "Join", "Reset", "Upgrade")
    ),
    "kubelet.config.k8s.io": "KubeletConfiguration CredentialProviderConfig",
    "kubeproxy.config.k8s.io": "KubeProxyConfiguration",
}
# By IP version, the prefixes that spec.py accepts, and that have room for the five nodes of a
# drill.
_PREFIXES = {
    ("podSubnet", 4): range(8, 22),
    ("podSubnet", 6): range(48, 62),
    ("serviceSubnet", 4): range(12, 23),
    ("serviceSubnet", 6): range(108, 121),
}
_OWN_WAY = "kubedrill installs and joins nodes its own way"
_ADD_ONS = "the cluster gets kube-proxy, CoreDNS and flannel"
# kubeadm's fields without a counterpart, by the reason.
_FIELDS = {
    "controlPlaneEndpoint certSANs serverCertSANs peerCertSANs "
    "localAPIEndpoint": production.ADDRESSES,
    "name": "kubedrill names the nodes",
    "imageRepository imageTag imagePullPolicy imagePullSerial": production.IMAGES,
    "certificatesDir encryptionAlgorithm certificateValidityPeriod": production.CERTIFICATES,
    "caCertificateValidityPeriod caCertPath bootstrapTokens "
    "certificateKey discovery": production.CERTIFICATES,
    "timeouts timeoutForControlPlane ignorePreflightErrors dryRun featureGates "
    "controlPlane": _OWN_WAY,
    "skipPhases disabled": _ADD_ONS,
    "criSocket": "nodes run containerd",
    "dataDir": production.USUAL_PATHS,
    "extraEnvs": "variables may hold proxies and credentials",
    "clusterName": "--name names the cluster",
}
_REASONS = {field: reason for fields, reason in _FIELDS.items() for field in fields.split()}
_TRANSLATED = (
    "networking podSubnet serviceSubnet dnsDomain kubernetesVersion etcd local external extraArgs"
)
_KNOWN = [
    *_REASONS,
    *kind.COMPONENTS,
    *_TRANSLATED.split(),
    "extraVolumes",
    "nodeRegistration",
    "kubeletExtraArgs",
]
# kubeadm's defaults, in lower case. Nobody chose them, so they are not reported.
USUAL = {
    "caCertificateValidityPeriod": "87600h0m0s",
    "certificateValidityPeriod": "8760h0m0s",
    "encryptionAlgorithm": "rsa-2048",
    "imageRepository": "registry.k8s.io",
    "certificatesDir": "/etc/kubernetes/pki",
    "clusterName": "kubernetes",
    "dataDir": "/var/lib/etcd",
    "criSocket": "unix:///var/run/containerd/containerd.sock",
}


def translate(to: Translation) -> None:
    """Translate all documents. The file's content has them by their kinds."""
    documents = {name: to.top.part(name) for name in list(to.top.left)}
    for document in documents.values():
        _require_version(to, document)
    empty = to.top.part("")
    registrations: list[kind.Flags] = []
    for name, role in (("InitConfiguration", "control-plane"), ("JoinConfiguration", "worker")):
        registrations.append(_translate_node(to, documents.pop(name, empty), role))
    # Nodes of both roles get the same flags. Those that only one role has are no less the user's.
    for flag, (value, origin) in {
        key: item for flags in registrations for key, item in flags.items()
    }.items():
        to.put(("extraArgs", "kubelet", flag), value, origin)
    _translate_fields(to, documents.pop("KubeletConfiguration", empty), "kubeletConfig")
    _translate_proxy(to, documents.pop("KubeProxyConfiguration", empty))
    _translate_cluster(to, documents.pop("ClusterConfiguration", empty))
    for name in documents:
        to.leave_out((name,), "it is no part of a new cluster")


def _require_version(to: Translation, document: Part) -> None:
    version, origin = document.text("apiVersion"), (*document.path, "apiVersion")
    name, known = document.text("kind"), _KINDS.get(version.partition("/")[0], "").split()
    document.take("metadata")
    if version.startswith("kubeadm.k8s.io/") and version not in _VERSIONS:
        raise InvalidSpec(
            f"{to.file.name} is a file of kubeadm, but kubedrill reads only v1beta3 and v1beta4",
            evidence=[f"line {to.file.line(origin)}: apiVersion: {version}"],
            todo=["convert it: kubeadm config migrate", file_kinds.USE_LIKE],
        )
    for group, kinds in _KINDS.items():
        if known and name not in known and name in kinds.split():
            raise InvalidSpec(
                f"{to.file.locate(origin)}: {name} belongs to {group}, not to {version}"
            )
    if known and name not in known:
        raise InvalidSpec(
            f"{to.file.locate(origin)}: {version} has no kind {name}{nearest(name, known)}"
        )
    _check_form_of_flags(to, document.left, document.path, version)


def _check_form_of_flags(
    to: Translation, fields: dict[str, Any], path: tuple[object, ...], version: str
) -> None:
    """Say if flags have the form of kubeadm's other version. kubedrill reads both."""
    form = "map" if version.endswith("v1beta3") else "list"
    for key, value in fields.items():
        if (
            key in ("extraArgs", "kubeletExtraArgs")
            and value
            and isinstance(value, dict) != (form == "map")
        ):
            to.tell(
                (*path, key), f"kubeadm itself would refuse this: in {version}, {key} is a {form}"
            )
        elif isinstance(value, dict):
            _check_form_of_flags(to, value, (*path, key), version)


def _translate_node(to: Translation, document: Part, role: str) -> kind.Flags:
    role = "control-plane" if document.has("controlPlane") else role
    registration, patches = document.part("nodeRegistration"), document.part("patches")
    flags: dict[str, kind.Flags] = {role: {}}
    kind.register(to, registration, [role], flags)
    _translate_patches(to, patches)
    _finish(to, registration, patches, document)
    return flags[role]


def _translate_patches(to: Translation, patches: Part) -> None:
    """Take the patches of the first control plane, or else those of joining nodes."""
    directory = patches.text("directory")
    earlier = to.get("patches")
    if directory and not earlier:
        to.put(("patches",), directory, patches.path)
    elif directory and directory.rstrip("/") != earlier.rstrip("/"):
        to.leave_out(patches.path, f"all nodes get the patches in {earlier}; move these there")


def _translate_cluster(to: Translation, cluster: Part) -> None:
    _translate_version(to, cluster.text("kubernetesVersion"), (*cluster.path, "kubernetesVersion"))
    networking, etcd = cluster.part("networking"), cluster.part("etcd")
    for key in ("podSubnet", "serviceSubnet"):
        if subnets := networking.text(key):
            _translate_subnets(to, key, subnets, (*networking.path, key))
    if domain := networking.text("dnsDomain"):
        to.put(
            ("extraArgs", "kubeletConfig", "clusterDomain"),
            json.dumps(domain),
            (*networking.path, "dnsDomain"),
        )
    if etcd.take("external"):
        to.put(("etcd",), "external", (*etcd.path, "external"))
        to.tell(
            (*etcd.path, "external"), "three new nodes of this cluster replace the external etcd"
        )
    parts = {component: cluster.part(key) for key, component in kind.COMPONENTS.items()} | {
        "etcd": etcd.part("local")
    }
    for component, part in parts.items():
        for flag, value in part.flags("extraArgs").items():
            to.put(
                ("extraArgs", component, flag),
                "" if value is None else value,
                (*part.path, "extraArgs", flag),
            )
        if component != "etcd" and (volumes := part.take("extraVolumes")):
            to.put(("extraVolumes", component), volumes, (*part.path, "extraVolumes"))
    _finish(
        to, networking, etcd, *parts.values(), cluster.part("dns"), cluster.part("proxy"), cluster
    )


def _translate_subnets(to: Translation, key: str, subnets: str, origin: tuple[object, ...]) -> None:
    if _is_usable(key, subnets):
        to.subnets(key, subnets, origin)
    elif _is_usable(key, ipv4(subnets)):
        to.subnets(key, ipv4(subnets), origin)
        to.tell(
            origin,
            f"of {key}, only {ipv4(subnets)} stays: "
            "kubedrill's nodes need another size of IPv6 subnet",
        )
    else:
        to.leave_out(origin, f"{subnets} is no subnet with room for all nodes")


def _is_usable(key: str, subnets: str) -> bool:
    try:
        networks = [ipaddress.ip_network(subnet.strip()) for subnet in subnets.split(",")]
    except ValueError:
        return False
    return all(network.prefixlen in _PREFIXES[key, network.version] for network in networks)


def _translate_version(to: Translation, written: str, origin: tuple[object, ...]) -> None:
    found = re.search(r"1\.\d+(\.\d+)?", written)
    if not found:
        if written:
            to.leave_out(origin, "it names no version; choose one with --kubernetes")
        return
    version = found[0]
    to.put(("imported", "kubernetes"), version, origin)
    if versions.number(version) < versions.number(versions.OLDEST_MINOR):
        to.put(("kubernetes",), versions.OLDEST_MINOR, origin)
        to.tell(
            origin,
            f"kubedrill cannot run Kubernetes {version}; "
            f"the nearest version is {versions.OLDEST_MINOR}",
        )
    else:
        to.kubernetes(version, origin)
    if versions.number(version) >= _WITHOUT_V1BETA3:
        _warn_of_v1beta3(to, version)


def _warn_of_v1beta3(to: Translation, version: str) -> None:
    remark = (
        f"kubeadm {version} itself would refuse v1beta3; with an older one, run: "
        "kubeadm config migrate"
    )
    for name, document in to.file.content.items():
        if document.get("apiVersion") == _VERSIONS[0]:
            to.tell((name, "apiVersion"), remark)


def _translate_proxy(to: Translation, proxy: Part) -> None:
    mode, origin = proxy.text("mode"), (*proxy.path, "mode")
    if mode in ("iptables", "nftables"):
        to.put(("proxyMode",), mode, origin)
    elif mode:
        to.leave_out(origin, "kube-proxy runs with iptables or nftables")
    _translate_fields(to, proxy, "kubeProxy")


def _translate_fields(to: Translation, document: Part, component: str) -> None:
    """kubeadm itself checks these fields, in the first node.

    Printed ones hold zeros for defaults.
    """
    for field, value in document.left.items():
        if value not in ("", "0s"):
            to.put(("extraArgs", component, field), json.dumps(value), (*document.path, field))


def _finish(to: Translation, *parts: Part) -> None:
    """Report the fields without a counterpart, and refuse those that kubeadm does not have."""
    for part in parts:
        for field in part.left.keys() - _REASONS.keys():
            origin = (*part.path, field)
            raise InvalidSpec(
                f"invalid cluster configuration ({to.file.name})",
                evidence=[
                    f"line {to.file.line(origin)}: "
                    f"kubeadm has no field {dotted(origin)}{_suggest(field)}"
                ],
                todo=["nothing was created; correct the file and run the command again"],
            )
        to.leave_out_rest(part, _REASONS, USUAL)


def _suggest(field: str) -> str:
    if field in _KNOWN:
        return "; it belongs at another place"
    hint = nearest(field, _KNOWN)
    return hint if hint.endswith("?") else ""

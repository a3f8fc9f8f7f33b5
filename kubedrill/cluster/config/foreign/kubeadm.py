"""Translate a kubeadm configuration file.

Flags are passed on unfiltered; `adapting/file_collector.py` removes the unsafe ones later.
Reference: https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/
"""

import ipaddress
import json
import re
from typing import Any

from kubedrill.cluster.config import file_kinds, versions
from kubedrill.cluster.config.adapting import production
from kubedrill.cluster.config.foreign import kind
from kubedrill.cluster.config.foreign.translation import (
    Keys,
    Part,
    Translation,
    find_ipv4_subnet,
    format_key_path,
)
from kubedrill.cluster.config.value_types import did_you_mean, suggest_similar
from kubedrill.system.errors import InvalidSpec

_V1BETA3 = "kubeadm.k8s.io/v1beta3"
_SUPPORTED_API_VERSIONS = (_V1BETA3, "kubeadm.k8s.io/v1beta4")
# The first kubeadm that refuses v1beta3 (cmd/kubeadm/app/util/config/common.go).
_FIRST_WITHOUT_V1BETA3 = (1, 37)
# The valid kinds of each API group.
_KINDS_BY_GROUP = {
    "kubeadm.k8s.io": (
        "ClusterConfiguration",
        "InitConfiguration",
        "JoinConfiguration",
        "ResetConfiguration",
        "UpgradeConfiguration",
    ),
    "kubelet.config.k8s.io": ("KubeletConfiguration", "CredentialProviderConfig"),
    "kubeproxy.config.k8s.io": ("KubeProxyConfiguration",),
}
# {(setting, IP version): usable prefix lengths}. They must pass the validation in spec.py, and
# leave room for the five nodes that kubedrill's drills use.
_USABLE_PREFIXES = {
    ("podSubnet", 4): range(8, 22),
    ("podSubnet", 6): range(48, 62),
    ("serviceSubnet", 4): range(12, 23),
    ("serviceSubnet", 6): range(108, 121),
}
_WHY_NO_JOIN_SETTINGS = "kubedrill installs and joins nodes its own way"
_WHY_NO_ADD_ON_SETTINGS = "the cluster gets kube-proxy, CoreDNS and flannel"
# Valid kubeadm fields that kubedrill ignores, each with the reason that the user is shown.
_UNSUPPORTED_REASONS = {
    "controlPlaneEndpoint": production.WHY_NO_ADDRESSES,
    "certSANs": production.WHY_NO_ADDRESSES,
    "serverCertSANs": production.WHY_NO_ADDRESSES,
    "peerCertSANs": production.WHY_NO_ADDRESSES,
    "localAPIEndpoint": production.WHY_NO_ADDRESSES,
    "name": "kubedrill names the nodes",
    "imageRepository": production.WHY_NO_IMAGES,
    "imageTag": production.WHY_NO_IMAGES,
    "imagePullPolicy": production.WHY_NO_IMAGES,
    "imagePullSerial": production.WHY_NO_IMAGES,
    "certificatesDir": production.WHY_NO_CERTIFICATES,
    "encryptionAlgorithm": production.WHY_NO_CERTIFICATES,
    "certificateValidityPeriod": production.WHY_NO_CERTIFICATES,
    "caCertificateValidityPeriod": production.WHY_NO_CERTIFICATES,
    "caCertPath": production.WHY_NO_CERTIFICATES,
    "bootstrapTokens": production.WHY_NO_CERTIFICATES,
    "certificateKey": production.WHY_NO_CERTIFICATES,
    "discovery": production.WHY_NO_CERTIFICATES,
    "timeouts": _WHY_NO_JOIN_SETTINGS,
    "timeoutForControlPlane": _WHY_NO_JOIN_SETTINGS,
    "ignorePreflightErrors": _WHY_NO_JOIN_SETTINGS,
    "dryRun": _WHY_NO_JOIN_SETTINGS,
    "featureGates": _WHY_NO_JOIN_SETTINGS,
    "controlPlane": _WHY_NO_JOIN_SETTINGS,
    "skipPhases": _WHY_NO_ADD_ON_SETTINGS,
    "disabled": _WHY_NO_ADD_ON_SETTINGS,
    "criSocket": "nodes run containerd",
    "dataDir": production.WHY_NO_PATHS,
    "extraEnvs": "variables may hold proxies and credentials",
    "clusterName": production.WHY_NO_NAME,
}
# All field names, for suggestions after a typo.
_KNOWN_FIELDS = [
    *_UNSUPPORTED_REASONS,
    *kind.COMPONENTS,
    "networking",
    "podSubnet",
    "serviceSubnet",
    "dnsDomain",
    "kubernetesVersion",
    "etcd",
    "local",
    "external",
    "extraArgs",
    "extraVolumes",
    "nodeRegistration",
    "kubeletExtraArgs",
]
# kubeadm's defaults, in lower case. A field with its default value is dropped without a message.
KUBEADM_DEFAULTS = {
    "caCertificateValidityPeriod": "87600h0m0s",
    "certificateValidityPeriod": "8760h0m0s",
    "encryptionAlgorithm": "rsa-2048",
    "imageRepository": "registry.k8s.io",
    "certificatesDir": "/etc/kubernetes/pki",
    "clusterName": "kubernetes",
    "dataDir": "/var/lib/etcd",
    "criSocket": "unix:///var/run/containerd/containerd.sock",
}


def translate(translation: Translation) -> None:
    """Translate all documents of the file, whose content is the mapping {kind: document}."""
    documents = {name: translation.top.take_part(name) for name in list(translation.top.remaining)}
    for document in documents.values():
        _require_version(translation, document)
    empty = translation.top.take_part("")  # stands in for a missing document
    # kubedrill has one set of kubelet flags for all nodes, so merge those of both roles.
    kubelet_flags = _translate_node(
        translation, documents.pop("InitConfiguration", empty), "control-plane"
    )
    kubelet_flags |= _translate_node(
        translation, documents.pop("JoinConfiguration", empty), "worker"
    )
    for flag, (value, origin) in kubelet_flags.items():
        translation.put(("extraArgs", "kubelet", flag), value, origin)
    _translate_fields(translation, documents.pop("KubeletConfiguration", empty), "kubeletConfig")
    _translate_proxy(translation, documents.pop("KubeProxyConfiguration", empty))
    _translate_cluster(translation, documents.pop("ClusterConfiguration", empty))
    for name in documents:
        translation.leave_out((name,), "it is no part of a new cluster")


def _require_version(translation: Translation, document: Part) -> None:
    """Raise unless kubedrill reads the document's apiVersion, and that version has its kind."""
    version = document.take_text("apiVersion")
    name = document.take_text("kind")
    document.take("metadata")
    origin = (*document.path, "apiVersion")
    if version.startswith("kubeadm.k8s.io/") and version not in _SUPPORTED_API_VERSIONS:
        raise InvalidSpec(
            f"{translation.file.name} is a file of kubeadm, "
            "but kubedrill reads only v1beta3 and v1beta4",
            evidence=[translation.file.at_line(origin, f"apiVersion: {version}")],
            todo=["convert it: kubeadm config migrate", file_kinds.LIKE_FLAG_ADVICE],
        )
    valid_kinds = _KINDS_BY_GROUP.get(version.partition("/")[0])
    if valid_kinds and name not in valid_kinds:
        place = translation.file.locate(origin)
        for group, kinds in _KINDS_BY_GROUP.items():
            if name in kinds:
                raise InvalidSpec(f"{place}: {name} belongs to {group}, not to {version}")
        raise InvalidSpec(f"{place}: {version} has no kind {name}{did_you_mean(name, valid_kinds)}")
    _check_form_of_flags(translation, document.remaining, document.path, version)


def _check_form_of_flags(
    translation: Translation, fields: dict[str, Any], path: Keys, version: str
) -> None:
    """Warn if extraArgs has the wrong form for the apiVersion. kubedrill itself reads both."""
    valid_form = "map" if version.endswith("v1beta3") else "list"
    for key, value in fields.items():
        form = "map" if isinstance(value, dict) else "list"
        if key in ("extraArgs", "kubeletExtraArgs") and value and form != valid_form:
            remark = f"kubeadm itself would refuse this: in {version}, {key} is a {valid_form}"
            translation.report_difference((*path, key), remark)
        elif isinstance(value, dict):
            _check_form_of_flags(translation, value, (*path, key), version)


def _translate_node(translation: Translation, document: Part, role: str) -> kind.Flags:
    """Translate an InitConfiguration or a JoinConfiguration, and return the kubelet's flags."""
    if document.has("controlPlane"):  # a JoinConfiguration for a further control plane
        role = "control-plane"
    registration = document.take_part("nodeRegistration")
    patches = document.take_part("patches")
    flags: dict[str, kind.Flags] = {role: {}}
    kind.translate_registration(translation, registration, [role], flags)
    _translate_patches(translation, patches)
    _report_remaining_fields(translation, registration, patches, document)
    return flags[role]


def _translate_patches(translation: Translation, patches: Part) -> None:
    """Take the patches of the first control plane, or else those of joining nodes."""
    directory = patches.take_text("directory")
    earlier = translation.get("patches")
    if directory and not earlier:
        translation.put(("patches",), directory, patches.path)
    elif directory and directory.rstrip("/") != earlier.rstrip("/"):
        translation.leave_out(
            patches.path, f"all nodes get the patches in {earlier}; move these there"
        )


def _translate_cluster(translation: Translation, cluster: Part) -> None:
    _translate_version(
        translation, cluster.take_text("kubernetesVersion"), (*cluster.path, "kubernetesVersion")
    )
    networking = cluster.take_part("networking")
    etcd = cluster.take_part("etcd")
    _translate_networking(translation, networking)
    if etcd.take("external"):
        origin = (*etcd.path, "external")
        translation.put(("etcd",), "external", origin)
        translation.report_difference(
            origin, "three new nodes of this cluster replace the external etcd"
        )
    components = {component: cluster.take_part(key) for key, component in kind.COMPONENTS.items()}
    components["etcd"] = etcd.take_part("local")
    for component, part in components.items():
        _translate_component(translation, part, component)
    add_ons = (cluster.take_part("dns"), cluster.take_part("proxy"))
    _report_remaining_fields(translation, networking, etcd, *components.values(), *add_ons, cluster)


def _translate_networking(translation: Translation, networking: Part) -> None:
    for key in ("podSubnet", "serviceSubnet"):
        subnets = networking.take_text(key)
        if subnets:
            _translate_subnets(translation, key, subnets, (*networking.path, key))
    domain = networking.take_text("dnsDomain")
    if domain:
        setting = ("extraArgs", "kubeletConfig", "clusterDomain")
        translation.put(setting, json.dumps(domain), (*networking.path, "dnsDomain"))


def _translate_component(translation: Translation, part: Part, component: str) -> None:
    for flag, value in part.take_flags("extraArgs").items():
        origin = (*part.path, "extraArgs", flag)
        translation.put(("extraArgs", component, flag), "" if value is None else value, origin)
    if component == "etcd":  # kubeadm has no extraVolumes for etcd
        return
    volumes = part.take("extraVolumes")
    if volumes:
        translation.put(("extraVolumes", component), volumes, (*part.path, "extraVolumes"))


def _translate_subnets(translation: Translation, key: str, subnets: str, origin: Keys) -> None:
    ipv4_subnet = find_ipv4_subnet(subnets)
    if _has_usable_size(key, subnets):
        translation.put_subnets(key, subnets, origin)
    elif _has_usable_size(key, ipv4_subnet):
        translation.put_subnets(key, ipv4_subnet, origin)
        translation.report_difference(
            origin,
            f"of {key}, only {ipv4_subnet} stays: "
            "kubedrill's nodes need another size of IPv6 subnet",
        )
    else:
        translation.leave_out(origin, f"{subnets} is no subnet with room for all nodes")


def _has_usable_size(key: str, subnets: str) -> bool:
    try:
        networks = [ipaddress.ip_network(subnet.strip()) for subnet in subnets.split(",")]
    except ValueError:
        return False
    return all(network.prefixlen in _USABLE_PREFIXES[key, network.version] for network in networks)


def _translate_version(translation: Translation, written: str, origin: Keys) -> None:
    match = re.search(r"1\.\d+(\.\d+)?", written)
    if not match:
        if written:
            translation.leave_out(origin, "it names no version; choose one with --kubernetes")
        return
    version = match[0]
    # Remember the file's own version, since the cluster may have to run another one.
    translation.put(("imported", "kubernetes"), version, origin)
    if versions.number(version) < versions.number(versions.OLDEST_MINOR):
        translation.put(("kubernetes",), versions.OLDEST_MINOR, origin)
        translation.report_difference(
            origin,
            f"kubedrill cannot run Kubernetes {version}; "
            f"the nearest version is {versions.OLDEST_MINOR}",
        )
    else:
        translation.put_version(version, origin)
    if versions.number(version) >= _FIRST_WITHOUT_V1BETA3:
        _warn_of_v1beta3(translation, version)


def _warn_of_v1beta3(translation: Translation, version: str) -> None:
    remark = (
        f"kubeadm {version} itself would refuse v1beta3; with an older one, run: "
        "kubeadm config migrate"
    )
    for name, document in translation.file.content.items():
        if document.get("apiVersion") == _V1BETA3:
            translation.report_difference((name, "apiVersion"), remark)


def _translate_proxy(translation: Translation, proxy: Part) -> None:
    mode = proxy.take_text("mode")
    origin = (*proxy.path, "mode")
    if mode in ("iptables", "nftables"):
        translation.put(("proxyMode",), mode, origin)
    elif mode == "ipvs":
        translation.leave_out(origin, production.WHY_NO_IPVS)
    elif mode:
        translation.leave_out(origin, "kube-proxy runs with iptables or nftables")
    _translate_fields(translation, proxy, "kubeProxy")


def _translate_fields(translation: Translation, document: Part, component: str) -> None:
    """Pass on the fields of the kubelet or kube-proxy as JSON text. kubeadm validates them later.

    "" and "0s" are skipped: in a configuration that kubeadm has printed, they mean "not set".
    """
    for field, value in document.remaining.items():
        if value not in ("", "0s"):
            translation.put(
                ("extraArgs", component, field), json.dumps(value), (*document.path, field)
            )


def _report_remaining_fields(translation: Translation, *parts: Part) -> None:
    """Report the fields without a counterpart, and refuse those that kubeadm does not have."""
    for part in parts:
        unknown_fields = part.remaining.keys() - _UNSUPPORTED_REASONS.keys()
        if unknown_fields:
            raise _unknown_field_error(translation, part, next(iter(unknown_fields)))
        translation.leave_out_rest(part, _UNSUPPORTED_REASONS, KUBEADM_DEFAULTS)


def _unknown_field_error(translation: Translation, part: Part, field: str) -> InvalidSpec:
    origin = (*part.path, field)
    problem = f"kubeadm has no field {format_key_path(origin)}{_suggest_field(field)}"
    return InvalidSpec(
        f"invalid cluster configuration ({translation.file.name})",
        evidence=[translation.file.at_line(origin, problem)],
        todo=["nothing was created; correct the file and run the command again"],
    )


def _suggest_field(field: str) -> str:
    if field in _KNOWN_FIELDS:
        return "; it belongs at another place"
    return suggest_similar(field, _KNOWN_FIELDS)

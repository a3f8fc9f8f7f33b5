"""Translate a kubeadm configuration file into kubedrill's settings, for `invoke up --config`.

A `Part` is one mapping of the file. Reading a key (`take`, `text`, `part`) removes it from
`Part.remaining`, so that untranslated keys can be reported at the end. The `Translation` collects
the result: `put(path, value, origin)` sets a kubedrill setting, `leave_out` reports an unsupported
one, and `tell` reports any other difference. An origin (type `Keys`) is the key's path in the file.

Flags are passed on unfiltered; `file_collector.py` removes the unsafe ones later. The imported
module `kind` is the translator for the tool kind, whose files embed kubeadm documents.
Reference: https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/
"""

from __future__ import annotations

import ipaddress
import json
import re
from typing import Any

from kubedrill.config import file_kinds, production, versions
from kubedrill.config.foreign import kind
from kubedrill.config.foreign.translation import Keys, Part, Translation, dotted, ipv4
from kubedrill.config.value_types import nearest
from kubedrill.errors import InvalidSpec

_VERSIONS = ("kubeadm.k8s.io/v1beta3", "kubeadm.k8s.io/v1beta4")
# The first kubeadm that refuses v1beta3 (cmd/kubeadm/app/util/config/common.go).
_WITHOUT_V1BETA3 = (1, 37)
# The valid kinds of each API group.
_KINDS = {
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
# leave room for the five nodes that kubedrill's failure tests use.
_PREFIXES = {
    ("podSubnet", 4): range(8, 22),
    ("podSubnet", 6): range(48, 62),
    ("serviceSubnet", 4): range(12, 23),
    ("serviceSubnet", 6): range(108, 121),
}
_OWN_WAY = "kubedrill installs and joins nodes its own way"
_ADD_ONS = "the cluster gets kube-proxy, CoreDNS and flannel"
# Valid kubeadm fields that kubedrill ignores, each with the reason that the user is shown.
_REASONS = {
    "controlPlaneEndpoint": production.ADDRESSES,
    "certSANs": production.ADDRESSES,
    "serverCertSANs": production.ADDRESSES,
    "peerCertSANs": production.ADDRESSES,
    "localAPIEndpoint": production.ADDRESSES,
    "name": "kubedrill names the nodes",
    "imageRepository": production.IMAGES,
    "imageTag": production.IMAGES,
    "imagePullPolicy": production.IMAGES,
    "imagePullSerial": production.IMAGES,
    "certificatesDir": production.CERTIFICATES,
    "encryptionAlgorithm": production.CERTIFICATES,
    "certificateValidityPeriod": production.CERTIFICATES,
    "caCertificateValidityPeriod": production.CERTIFICATES,
    "caCertPath": production.CERTIFICATES,
    "bootstrapTokens": production.CERTIFICATES,
    "certificateKey": production.CERTIFICATES,
    "discovery": production.CERTIFICATES,
    "timeouts": _OWN_WAY,
    "timeoutForControlPlane": _OWN_WAY,
    "ignorePreflightErrors": _OWN_WAY,
    "dryRun": _OWN_WAY,
    "featureGates": _OWN_WAY,
    "controlPlane": _OWN_WAY,
    "skipPhases": _ADD_ONS,
    "disabled": _ADD_ONS,
    "criSocket": "nodes run containerd",
    "dataDir": production.USUAL_PATHS,
    "extraEnvs": "variables may hold proxies and credentials",
    "clusterName": "--name names the cluster",
}
# All field names, for suggestions after a typo.
_KNOWN_FIELDS = [
    *_REASONS,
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


def translate(translation: Translation) -> None:
    """Translate all documents of the file, whose content is the mapping {kind: document}."""
    documents = {name: translation.top.part(name) for name in list(translation.top.remaining)}
    for document in documents.values():
        _require_version(translation, document)
    empty = translation.top.part("")  # stands in for a missing document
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
    version = document.text("apiVersion")
    name = document.text("kind")
    document.take("metadata")
    origin = (*document.path, "apiVersion")
    if version.startswith("kubeadm.k8s.io/") and version not in _VERSIONS:
        raise InvalidSpec(
            f"{translation.file.name} is a file of kubeadm, "
            "but kubedrill reads only v1beta3 and v1beta4",
            evidence=[f"line {translation.file.line(origin)}: apiVersion: {version}"],
            todo=["convert it: kubeadm config migrate", file_kinds.USE_LIKE],
        )
    valid_kinds = _KINDS.get(version.partition("/")[0])
    if valid_kinds and name not in valid_kinds:
        place = translation.file.locate(origin)
        for group, kinds in _KINDS.items():
            if name in kinds:
                raise InvalidSpec(f"{place}: {name} belongs to {group}, not to {version}")
        raise InvalidSpec(f"{place}: {version} has no kind {name}{nearest(name, valid_kinds)}")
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
            translation.tell((*path, key), remark)
        elif isinstance(value, dict):
            _check_form_of_flags(translation, value, (*path, key), version)


def _translate_node(translation: Translation, document: Part, role: str) -> kind.Flags:
    """Translate an InitConfiguration or a JoinConfiguration, and return the kubelet's flags."""
    role = "control-plane" if document.has("controlPlane") else role
    registration = document.part("nodeRegistration")
    patches = document.part("patches")
    flags: dict[str, kind.Flags] = {role: {}}
    kind.translate_registration(translation, registration, [role], flags)
    _translate_patches(translation, patches)
    _report_remaining_fields(translation, registration, patches, document)
    return flags[role]


def _translate_patches(translation: Translation, patches: Part) -> None:
    """Take the patches of the first control plane, or else those of joining nodes."""
    directory = patches.text("directory")
    earlier = translation.get("patches")
    if directory and not earlier:
        translation.put(("patches",), directory, patches.path)
    elif directory and directory.rstrip("/") != earlier.rstrip("/"):
        translation.leave_out(
            patches.path, f"all nodes get the patches in {earlier}; move these there"
        )


def _translate_cluster(translation: Translation, cluster: Part) -> None:
    _translate_version(
        translation, cluster.text("kubernetesVersion"), (*cluster.path, "kubernetesVersion")
    )
    networking = cluster.part("networking")
    etcd = cluster.part("etcd")
    _translate_networking(translation, networking)
    if etcd.take("external"):
        origin = (*etcd.path, "external")
        translation.put(("etcd",), "external", origin)
        translation.tell(origin, "three new nodes of this cluster replace the external etcd")
    components = {component: cluster.part(key) for key, component in kind.COMPONENTS.items()}
    components["etcd"] = etcd.part("local")
    for component, part in components.items():
        _translate_component(translation, part, component)
    add_ons = (cluster.part("dns"), cluster.part("proxy"))
    _report_remaining_fields(translation, networking, etcd, *components.values(), *add_ons, cluster)


def _translate_networking(translation: Translation, networking: Part) -> None:
    for key in ("podSubnet", "serviceSubnet"):
        if subnets := networking.text(key):
            _translate_subnets(translation, key, subnets, (*networking.path, key))
    if domain := networking.text("dnsDomain"):
        setting = ("extraArgs", "kubeletConfig", "clusterDomain")
        translation.put(setting, json.dumps(domain), (*networking.path, "dnsDomain"))


def _translate_component(translation: Translation, part: Part, component: str) -> None:
    for flag, value in part.flags("extraArgs").items():
        origin = (*part.path, "extraArgs", flag)
        translation.put(("extraArgs", component, flag), "" if value is None else value, origin)
    if component == "etcd":  # kubeadm has no extraVolumes for etcd
        return
    if volumes := part.take("extraVolumes"):
        translation.put(("extraVolumes", component), volumes, (*part.path, "extraVolumes"))


def _translate_subnets(translation: Translation, key: str, subnets: str, origin: Keys) -> None:
    if _is_usable(key, subnets):
        translation.put_subnets(key, subnets, origin)
    elif _is_usable(key, ipv4(subnets)):
        translation.put_subnets(key, ipv4(subnets), origin)
        translation.tell(
            origin,
            f"of {key}, only {ipv4(subnets)} stays: "
            "kubedrill's nodes need another size of IPv6 subnet",
        )
    else:
        translation.leave_out(origin, f"{subnets} is no subnet with room for all nodes")


def _is_usable(key: str, subnets: str) -> bool:
    try:
        networks = [ipaddress.ip_network(subnet.strip()) for subnet in subnets.split(",")]
    except ValueError:
        return False
    return all(network.prefixlen in _PREFIXES[key, network.version] for network in networks)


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
        translation.tell(
            origin,
            f"kubedrill cannot run Kubernetes {version}; "
            f"the nearest version is {versions.OLDEST_MINOR}",
        )
    else:
        translation.put_version(version, origin)
    if versions.number(version) >= _WITHOUT_V1BETA3:
        _warn_of_v1beta3(translation, version)


def _warn_of_v1beta3(translation: Translation, version: str) -> None:
    remark = (
        f"kubeadm {version} itself would refuse v1beta3; with an older one, run: "
        "kubeadm config migrate"
    )
    for name, document in translation.file.content.items():
        if document.get("apiVersion") == _VERSIONS[0]:
            translation.tell((name, "apiVersion"), remark)


def _translate_proxy(translation: Translation, proxy: Part) -> None:
    mode = proxy.text("mode")
    origin = (*proxy.path, "mode")
    if mode in ("iptables", "nftables"):
        translation.put(("proxyMode",), mode, origin)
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
        # Any field that is neither translated nor in _REASONS is unknown. Raise for the first.
        for field in part.remaining.keys() - _REASONS.keys():
            origin = (*part.path, field)
            raise InvalidSpec(
                f"invalid cluster configuration ({translation.file.name})",
                evidence=[
                    f"line {translation.file.line(origin)}: "
                    f"kubeadm has no field {dotted(origin)}{_suggest(field)}"
                ],
                todo=["nothing was created; correct the file and run the command again"],
            )
        translation.leave_out_rest(part, _REASONS, USUAL)


def _suggest(field: str) -> str:
    if field in _KNOWN_FIELDS:
        return "; it belongs at another place"
    hint = nearest(field, _KNOWN_FIELDS)
    # Keep "did you mean ...?", but not the alternative, a list of all known fields.
    return hint if hint.endswith("?") else ""

"""Write a cluster's ConfigMaps as one file of kubeadm, without addresses and secrets. Pure.

A value that must not leave the cluster becomes `production.WITHHELD`. So the translation still
sees the setting, and reports that it is left out.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import yaml

from kubedrill.config import production
from kubedrill.config.foreign import kind, kubeadm
from kubedrill.config.value_types import as_arguments, as_text
from kubedrill.kube.settings import node_agents
from kubedrill.twin.survey import SourceSurvey

_HEADER = """\
# The ConfigMaps kubeadm-config, kubelet-config and kube-proxy, without defaults, addresses and
# secrets. To try an upgrade with a hand edit moved into a ConfigMap, add the setting here.
"""
_API = "kubeadm.k8s.io/v1beta4"
_KUBELET = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"}
_PROXY = {"apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration"}
# Of a ClusterConfiguration, only these fields keep their values.
_KEPT = ("networking", "extraVolumes")
# The sections that are cleaned field by field, each with the component whose flags it has.
_SECTIONS = {**kind.COMPONENTS, "etcd": "", "local": "etcd", "dns": ""}


def render(survey: SourceSurvey) -> str:
    """Return the text of a twin's kubeadm.yaml."""
    cluster = {
        "apiVersion": _API,
        "kind": "ClusterConfiguration",
        # After an upgrade that broke off, the ConfigMap has another version than the cluster.
        "kubernetesVersion": survey.version,
    }
    for name, value in _clean_section(survey.cluster or {}, "").items():
        if name != "proxy":  # twin.yaml says whether the cluster has kube-proxy
            cluster.setdefault(name, value)
    documents = [cluster]
    if kubelet := _clean_fields(survey.kubelet, "kubeletConfig", node_agents.KUBELET):
        documents.append(_KUBELET | kubelet)
    if proxy := _clean_fields(survey.proxy, "kubeProxy", node_agents.KUBE_PROXY):
        documents.append(_PROXY | proxy)
    return _HEADER + yaml.safe_dump_all(documents, sort_keys=False, width=200)


def _clean_section(section: Mapping[str, Any], component: str) -> dict[str, Any]:
    cleaned: dict[str, Any] = {}
    for name, value in section.items():
        if not value or str(value).lower() == kubeadm.USUAL.get(name):
            continue
        if name in _KEPT:
            cleaned[name] = value
        elif name == "extraArgs":
            cleaned[name] = _clean_flags(value, component)
        elif name in _SECTIONS and isinstance(value, dict):
            cleaned[name] = _clean_section(value, _SECTIONS[name])
        else:
            cleaned[name] = production.WITHHELD
    return {name: value for name, value in cleaned.items() if value}


def _clean_flags(extra_args: object, component: str) -> list[dict[str, str]]:
    flags = as_arguments(extra_args)
    assert isinstance(flags, dict)
    cleaned = []
    for name, values in flags.items():
        repetitions = values if isinstance(values, list) else [values]
        for value in repetitions:
            text = "" if value is None else str(as_text(value))
            is_private = production.why_left_out(component, name, text)
            cleaned.append({"name": name, "value": production.WITHHELD if is_private else text})
    return cleaned


def _clean_fields(
    document: Mapping[str, Any] | None, component: str, defaults: node_agents.Fields
) -> dict[str, Any]:
    chosen = {}
    for path, value in node_agents.flatten(document or {}).items():
        if path in node_agents.OF_NETWORKING:
            continue
        if not node_agents.is_default(path, value, defaults):
            chosen[path] = value
    cleaned = node_agents.nest(chosen)
    for name, value in cleaned.items():
        if production.why_left_out(component, name, json.dumps(value, default=str)):
            cleaned[name] = production.WITHHELD
    return cleaned

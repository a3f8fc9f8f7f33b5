"""Check that a cluster's parts, such as etcd, allow an upgrade, and list its parts afterwards."""

from __future__ import annotations

from typing import Any

import yaml

from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.membership import endpoint
from kubedrill.config import parts, versions
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.images.build import Built
from kubedrill.kube.components import static_manifest
from kubedrill.kube.components.etcd import DataDirectory
from kubedrill.providers.nodes import of_role


def require_etcd_serves(cluster: Cluster, wanted: str) -> None:
    """Raise if the cluster keeps an etcd that cannot start with the flags of the wanted kubeadm.

    kubeadm's configuration tells the version, because clusters of older releases have no list of
    parts.
    """
    tag = str(_read_local_etcd_settings(cluster).get("imageTag") or "")
    if tag and not versions.etcd_serves(tag, wanted):
        name = cluster.spec.name
        raise InvalidSpec(
            f"{name} has etcd {tag}, which Kubernetes {wanted} cannot start; nothing was changed",
            evidence=[
                "an upgrade keeps this cluster's etcd, "
                "and that kubeadm sets flags which it does not know"
            ],
            todo=[f"create a new cluster: invoke up --kubernetes {wanted} --name NAME"],
        )


def require_etcd_in_place(cluster: Cluster) -> None:
    """Raise if a member of etcd has its data elsewhere than kubeadm's configuration says.

    kubeadm writes etcd's manifest from that configuration, so the member would start with old data,
    or with none.
    """
    configured = _read_local_etcd_settings(cluster).get("dataDir", "").rstrip("/")
    if not configured:
        return
    for node in of_role(cluster.nodes, "control-plane"):
        manifest = static_manifest.find(node, "etcd")
        directory = DataDirectory.of(manifest).on_node if manifest else configured
        if directory != configured:
            raise KubedrillError(
                f"etcd on {node.name} has its data in {directory}, "
                f"and kubeadm would start it with {configured}; "
                "nothing was changed",
                todo=[
                    f"move the data back to {configured}, "
                    "or set etcd.local.dataDir for all control planes: "
                    "kubectl --namespace kube-system edit configmap kubeadm-config"
                ],
            )


def _read_local_etcd_settings(cluster: Cluster) -> dict[str, Any]:
    """Return `etcd.local` of kubeadm's ClusterConfiguration; empty for an external etcd."""
    control_plane = of_role(cluster.nodes, "control-plane")[0]
    configuration = yaml.safe_load(control_plane.run(endpoint.READ, timeout=60, show=False).stdout)
    return (configuration.get("etcd") or {}).get("local") or {}


def require_official(cluster: Cluster, built: Built, command: str) -> None:
    """Raise if kubeadm would install the official etcd and CoreDNS, and the build lacks them."""
    if cluster.pulls and built.store.etcd_tag:
        raise KubedrillError(
            f"{cluster.spec.name} runs the official images, "
            f"and those of Kubernetes {built.store.kubernetes} are not "
            "available; nothing was changed",
            todo=[f"when the official sites or the mirror respond again: {command}"],
        )


def list_upgraded_parts(before: parts.Parts, built: Built) -> parts.Parts:
    """Return the parts of an upgraded cluster.

    kubeadm upgrades etcd and CoreDNS only if they are the official ones.
    """
    upgraded_names = {parts.KUBERNETES}
    for part in before:
        if part.name in (parts.ETCD, parts.COREDNS) and part.origin == parts.OFFICIAL:
            upgraded_names.add(part.name)
    new_parts = {part.name: part for part in built.store.parts if part.name in upgraded_names}
    return tuple(new_parts.get(part.name, part) for part in before)

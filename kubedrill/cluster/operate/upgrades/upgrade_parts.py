"""Check that a cluster's software allows an upgrade, and list that software afterwards.

A part, such as etcd, is "official" if it is upstream's own release, rather than compiled here or
taken from Debian.
"""

from typing import Any

from kubedrill.cluster.config import parts, versions
from kubedrill.cluster.images.build import Built
from kubedrill.cluster.kube.components import static_manifest
from kubedrill.cluster.kube.components.etcd import DataDirectory
from kubedrill.cluster.nodes.nodes import filter_by_role
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.membership import endpoint
from kubedrill.system import generated_yaml
from kubedrill.system.errors import InvalidSpec, KubedrillError


def require_compatible_etcd(cluster: Cluster, wanted: str) -> None:
    """Raise if the cluster's etcd is too old for the kubeadm of the Kubernetes version `wanted`.

    An etcd that is not the official image keeps its version during an upgrade, but the new kubeadm
    may give it flags that it does not know. The etcd version is read from kubeadm's configuration,
    because clusters of older releases have no list of parts.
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
            todo=[f"create a new cluster: kubedrill up --kubernetes {wanted} --name NAME"],
        )


def require_configured_etcd_directory(cluster: Cluster) -> None:
    """Raise if an etcd member's data directory differs from the one in kubeadm's configuration.

    kubeadm rewrites etcd's manifest from that configuration, so the member would start with old
    data, or with none.
    """
    configured = _read_local_etcd_settings(cluster).get("dataDir", "").rstrip("/")
    if not configured:  # as with an external etcd, whose manifests kubeadm does not write
        return
    for node in filter_by_role(cluster.nodes, "control-plane"):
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
    control_plane = filter_by_role(cluster.nodes, "control-plane")[0]
    configuration = generated_yaml.load(
        control_plane.run(endpoint.READ_CLUSTER_CONFIG, timeout=60, show=False).stdout
    )
    return (configuration.get("etcd") or {}).get("local") or {}


def require_official_images(cluster: Cluster, built: Built, command: str) -> None:
    """Raise if the cluster runs the official images, but the new build does not have them.

    kubeadm would then install official etcd and CoreDNS images that the nodes cannot get.

    Args:
        command: the command that the user should run again later.
    """
    is_cluster_official = cluster.pulls  # only nodes of the official build pull their images
    is_build_official = not built.store.etcd_tag  # only other builds override kubeadm's etcd
    if is_cluster_official and not is_build_official:
        raise KubedrillError(
            f"{cluster.spec.name} runs the official images, "
            f"and those of Kubernetes {built.store.kubernetes} are not "
            "available; nothing was changed",
            todo=[f"when the official sites or the mirror respond again: {command}"],
        )


def list_upgraded_parts(old_parts: parts.Parts, built: Built) -> parts.Parts:
    """Return the parts of an upgraded cluster.

    kubeadm upgrades etcd and CoreDNS only if they are the official ones.
    """
    upgraded_names = {parts.KUBERNETES}
    for part in old_parts:
        if part.name in (parts.ETCD, parts.COREDNS) and part.origin == parts.OFFICIAL:
            upgraded_names.add(part.name)
    new_parts = {part.name: part for part in built.store.parts if part.name in upgraded_names}
    return tuple(new_parts.get(part.name, part) for part in old_parts)

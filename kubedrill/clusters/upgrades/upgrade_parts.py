"""What an upgrade does to the parts of a cluster, and which parts rule an upgrade out."""

from __future__ import annotations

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
    """Raise if the cluster keeps an etcd that does not start with the flags of the wanted
    version's kubeadm.

    kubeadm's configuration tells the version, because clusters of older releases have no list of
    parts.
    """
    (first, *_) = of_role(cluster.nodes, "control-plane")
    configuration = yaml.safe_load(first.run(endpoint.READ, timeout=60, show=False).stdout)
    tag = str(((configuration.get("etcd") or {}).get("local") or {}).get("imageTag") or "")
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
    planes = of_role(cluster.nodes, "control-plane")
    configuration = yaml.safe_load(planes[0].run(endpoint.READ, timeout=60, show=False).stdout)
    configured = (
        ((configuration.get("etcd") or {}).get("local") or {}).get("dataDir", "").rstrip("/")
    )
    for node in planes if configured else []:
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


def require_official(cluster: Cluster, built: Built, command: str) -> None:
    """Raise if kubeadm would install the official etcd and CoreDNS of the new version,
    and the build lacks them.
    """
    if cluster.pulls and built.store.etcd_tag:
        raise KubedrillError(
            f"{cluster.spec.name} runs the official images, "
            f"and those of Kubernetes {built.store.kubernetes} are not "
            "available; nothing was changed",
            todo=[f"when the official sites or the mirror respond again: {command}"],
        )


def after(before: parts.Parts, built: Built) -> parts.Parts:
    """Return the parts of an upgraded cluster.

    kubeadm upgrades etcd and CoreDNS only if they are the official ones.
    """
    official = {part.name for part in before if part.origin == parts.OFFICIAL} & {
        parts.ETCD,
        parts.COREDNS,
    }
    new = {
        part.name: part for part in built.store.parts if part.name in {parts.KUBERNETES, *official}
    }
    return tuple(new.get(part.name, part) for part in before)

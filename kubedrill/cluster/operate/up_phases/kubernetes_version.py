"""Choose the Kubernetes version of a cluster that `up` creates or repairs."""

from __future__ import annotations

from kubedrill.cluster.config import versions
from kubedrill.cluster.config.node_settings import skew_problems
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.nodes import record
from kubedrill.cluster.operate.cluster import Platform
from kubedrill.system.errors import InvalidSpec


def with_stored_version(platform: Platform, spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with the Kubernetes version that the existing cluster has."""
    return spec.with_version(record.load(platform.provider, spec.name).spec.version())


def choose_for_workers(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with a Kubernetes version that suits workers with pinned kubelet versions.

    The version is changed only if the user has left it open ('default' or 'previous', the keys of
    `versions.FIXED`). Raise if no version is within Kubernetes' version skew policy.
    """
    requested_version = spec.wanted_kubernetes()
    kubelet_versions = [settings.kubernetes for settings in spec.nodes.values()]
    has_pinned_kubelet = any(version not in ("", versions.PREVIOUS) for version in kubelet_versions)
    if requested_version not in versions.FIXED:
        require_supported_skew(spec, requested_version)
    elif has_pinned_kubelet:
        # What 'default' and 'previous' mean differs between sources, and might not suit these
        # workers. So pick the first definite version that does.
        is_default = requested_version == versions.DEFAULT
        minors = versions.kubernetes_minors() if is_default else versions.previous_minors()
        for version in (versions.FIXED[requested_version], *reversed(minors)):
            if not skew_problems(spec.nodes, version):
                return spec.model_copy(update={"kubernetes": version})
        require_supported_skew(spec, requested_version)
    return spec


def require_supported_skew(spec: ClusterSpec, kubernetes: str) -> None:
    """Raise if a worker's kubelet is newer than this version, or older than upstream allows."""
    if problems := skew_problems(spec.nodes, kubernetes):
        raise InvalidSpec(
            "a worker's version does not suit the control plane; nothing was created",
            evidence=problems,
            todo=["see the versions that are available: kubedrill build --list"],
        )

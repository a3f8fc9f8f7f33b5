"""Images that serve applications in every cluster: volumes and network policies."""

from __future__ import annotations

from pathlib import Path

from kubedrill.config import parts
from kubedrill.images.compiled import components
from kubedrill.images.formats import oci

VOLUMES = "local-path-provisioner"
POLICIES = "network-policies"
PARTS = (VOLUMES, POLICIES)
# Upstream's image of the provisioner: see deploy/local-path-storage.yaml in its project.
_OFFICIAL = f"docker.io/rancher/{VOLUMES}"
# The image in which upstream's provisioner runs its scripts. It is not the usual busybox, because
# an image that shares its layer with one in the store cannot run with `hostUsers: false`.
HELPER = "docker.io/library/busybox:1.37.0-musl"


def volumes_image() -> str:
    """Return the name of the image that creates volumes."""
    return f"kubedrill.local/{VOLUMES}:{components.load(VOLUMES).version}"


def volumes_images(listed: parts.Parts) -> tuple[str, ...]:
    """Return the images for volumes: the compiled provisioner, or upstream's and its helper."""
    part = parts.find(listed, VOLUMES)
    if part and part.origin == parts.OFFICIAL:
        return f"{_OFFICIAL}:v{part.version}", HELPER
    return (volumes_image(),)


def policies_image() -> str:
    """Return the name of the image that enforces network policies."""
    return f"kubedrill.local/{POLICIES}:{components.load(POLICIES).version}"


def images(volumes: Path, policies: Path, firewall: bytes) -> list[oci.Image]:
    """Return both images.

    Args:
        volumes: the directory with the programs of local-path-provisioner.
        policies: the directory with the program of network-policies.
        firewall: a tar with iptables.
    """
    return [of_volumes(volumes), of_policies(policies, firewall)]


def of_volumes(volumes: Path) -> oci.Image:
    """Return the image of the compiled local-path-provisioner."""
    files = {f"/{name}": volumes / name for name in (VOLUMES, "volume")}
    return oci.Image(volumes_image(), files, [f"/{VOLUMES}"])


def of_policies(policies: Path, firewall: bytes) -> oci.Image:
    """Return the image that enforces network policies."""
    files = {f"/{POLICIES}": policies / POLICIES}
    return oci.Image(policies_image(), files, [f"/{POLICIES}"], firewall)

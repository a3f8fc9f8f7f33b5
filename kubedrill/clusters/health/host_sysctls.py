"""Find out whether pods can change the host's kernel through their node's /proc/sys."""

from __future__ import annotations

from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError
from kubedrill.providers.base import Node

_DANGER = "a pod that mounts its node's /proc/sys can change the kernel settings of this host"


def is_protected(mountinfo: str) -> bool:
    """Return whether the file system of /proc/sys is read-only, and not only its mount.

    runc makes a read-only mount writable again (images/files, kubedrill-sysctls).
    """
    file_system_options = ""
    for line in mountinfo.splitlines():
        fields = line.split()
        if fields[4:5] == ["/proc/sys"]:
            file_system_options = fields[-1]
    return "ro" in file_system_options.split(",")


def describe_danger(spec: ClusterSpec, node: Node) -> list[str]:
    """Return a warning and its cure if a running node does not protect the host; else nothing."""
    if spec.kind.virtual:
        return []
    mountinfo = node.run(["cat", "/proc/1/mountinfo"], show=False).stdout
    if is_protected(mountinfo):
        return []
    return [
        f"in {spec.name}, {_DANGER}, as Cilium does",
        (
            "its nodes are from an older kubedrill, or Linux is older than 5.8; "
            "run such pods in a new cluster"
        ),
    ]


def require_protected(spec: ClusterSpec, node: Node) -> None:
    """Raise unless a node protects the host from the pods of a network plugin."""
    if describe_danger(spec, node):
        raise KubedrillError(
            f"the network plugin was not installed: {_DANGER}",
            evidence=[
                "the nodes are from a build of an older kubedrill, or Linux is older than 5.8"
            ],
            todo=[
                "use a build of this kubedrill on a newer Linux",
                "or use VMs: --provider vagrant",
            ],
        )

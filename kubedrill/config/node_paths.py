"""Paths that a node needs for itself, and that a mount must therefore not hide."""

from __future__ import annotations

import posixpath
from pathlib import PurePosixPath

# The directory with the data of PersistentVolumes (kube/components/storage.py).
VOLUMES = "/var/local-path"
# The volume with the layers of loaded images, which the nodes of a cluster share
# (clusters/container_images/shared_images.py).
LOADED_IMAGES = "/opt/kubedrill/loaded"
# kubeadm's patches: kubedrill's own, and copies of the user's.
PATCHES = "/etc/kubernetes/patches"

_SYSTEM = "the node's operating system"
# A mount at one of these paths, or above it, hides what the node needs. The node would also write
# its own files into the user's directory, and remove files there.
_NEEDED = {
    "/usr/bin": _SYSTEM,
    "/usr/sbin": _SYSTEM,
    "/usr/lib/systemd": _SYSTEM,
    "/usr/local/bin": _SYSTEM,
    "/usr/local/sbin": _SYSTEM,
    "/bin": _SYSTEM,
    "/sbin": _SYSTEM,
    "/lib": _SYSTEM,
    "/lib64": _SYSTEM,
    "/sys/fs/cgroup": _SYSTEM,
    "/etc/systemd/system": _SYSTEM,
    "/etc/machine-id": "the node's own ID",
    "/run/systemd": "the sockets of the node's services",
    "/run/containerd": "containerd's sockets",
    "/etc/containerd/config.toml": "containerd's configuration",
    "/etc/containerd/conf.d": "containerd's configuration",
    "/etc/kubernetes/manifests": "the static pods",
    "/etc/kubernetes/pki": "the cluster's certificates",
    PATCHES: "kubedrill's own patches, beside which the key `patches` puts yours",
    "/var/lib/kubelet/config.yaml": "the kubelet's configuration",
    "/var/lib/kubelet/pki": "the kubelet's certificates",
}
# The same, and nothing may be mounted below these either.
_CLOSED = {
    "/proc": _SYSTEM,
    "/var/lib/containerd": "containerd's images",
    "/var/lib/etcd": "etcd's data",
    "/var/lib/kubelet/pods": "the volumes of running pods",
    "/var/lib/kubedrill": "kubedrill's own files",
    "/etc/kubedrill": "kubedrill's own files",
    "/opt/kubedrill": "the image store",
}
_NEEDED_BY_FLANNEL = dict.fromkeys(
    ("/opt/cni/bin", "/etc/cni/net.d", "/run/flannel"), "flannel's files"
)
# Paths that may be mounted over, but only by the same kind of thing.
_DIRECTORIES = {
    "/boot",
    "/dev",
    "/home",
    "/media",
    "/mnt",
    "/root",
    "/srv",
    "/tmp",
    "/usr/share",
    "/usr/src",
    "/etc/ssl",
    "/etc/ssl/certs",
    "/etc/containerd/certs.d",
    "/lib/modules",
    "/var/cache",
    "/var/log",
    "/var/tmp",
    VOLUMES,
}
_FILES = {
    "/etc/hosts",
    "/etc/hostname",
    "/etc/resolv.conf",
    "/etc/localtime",
    "/var/lib/kubelet/config.json",
}


def normal(path: str) -> str:
    """Return a path in a node without '..', repeated slashes, and the link /var/run."""
    normalized = PurePosixPath(posixpath.normpath(f"/{path.lstrip('/')}"))
    if normalized.is_relative_to("/var/run"):
        normalized = "/run" / normalized.relative_to("/var/run")
    return str(normalized)


def is_within(path: str, directory: str) -> bool:
    """Return whether a path in a node is the given directory, or is below it."""
    return PurePosixPath(normal(path)).is_relative_to(normal(directory))


def is_file_of_node(path: str) -> bool:
    """Return whether every node has a file at a path."""
    return normal(path) in _FILES


def clash(path: str, *, flannel: bool = True) -> str:
    """Return why nothing can be mounted at a path in a node; '' if something can."""
    needed_paths = _NEEDED | _CLOSED
    if flannel:
        needed_paths |= _NEEDED_BY_FLANNEL
    for needed, content in needed_paths.items():
        is_hidden = is_within(needed, path)
        is_entered = needed in _CLOSED and is_within(path, needed)
        if is_hidden or is_entered:
            return f"a mount at {path} would hide {content} ({needed})"
    return ""


def mismatch(path: str, *, directory: bool) -> str:
    """Return 'file' or 'directory' if nodes have that at a path, but the mount is the other kind.

    Args:
        directory: whether the mount is a directory.

    Returns:
        '' if the mount fits.
    """
    if directory:
        return "file" if normal(path) in _FILES else ""
    return "directory" if normal(path) in _DIRECTORIES or path.endswith("/") else ""

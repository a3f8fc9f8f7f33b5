"""Inspect and set up the machine on which kubedrill runs.

Start with `facts.py`. A parameter `root`, `systemd` or `has_apt` that is None is detected on this
machine.
"""

from typing import TYPE_CHECKING

from kubedrill._renamed import moved_names

# Names that earlier releases exported from this package, and where each is defined. They are
# imported on first access.
_MOVED = {
    "DefaultRoute": "kubedrill.host.facts",
    "Distribution": "kubedrill.host.facts",
    "Feature": "kubedrill.host.kernel",
    "Inotify": "kubedrill.host.facts",
    "Kvm": "kubedrill.host.facts",
    "MIB": "kubedrill.host.facts",
    "Memory": "kubedrill.host.facts",
    "PROC": "kubedrill.host.facts",
    "as_root": "kubedrill.host.facts",
    "cgroup_version": "kubedrill.host.facts",
    "cores": "kubedrill.host.facts",
    "default_route": "kubedrill.host.facts",
    "distribution": "kubedrill.host.facts",
    "engine_missing_capabilities": "kubedrill.host.docker.capabilities:missing_docker_capabilities",
    "free_disk": "kubedrill.host.facts",
    "free_port": "kubedrill.host.facts",
    "host_networks": "kubedrill.host.facts",
    "inotify_limits": "kubedrill.host.facts",
    "is_root": "kubedrill.host.facts",
    "kernel_features": "kubedrill.host.kernel",
    "kvm": "kubedrill.host.facts",
    "machine": "kubedrill.host.facts",
    "mebibytes": "kubedrill.host.facts",
    "memory": "kubedrill.host.facts",
    "missing_capabilities": "kubedrill.host.docker.capabilities",
    "pid_from": "kubedrill.host.docker.capabilities",
    "process_name": "kubedrill.host.facts",
    "raise_inotify_limits": "kubedrill.host.facts",
    "sysctl_command": "kubedrill.host.facts",
    "systemd_runs": "kubedrill.host.facts",
    "upstream_nameservers": "kubedrill.host.facts",
}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)
    __all__ = list(_MOVED)

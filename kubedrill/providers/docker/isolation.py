"""Choose the flags that let a container act as a machine."""

from __future__ import annotations

import platform
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kubedrill.host import facts, proxy
from kubedrill.host.docker.capabilities import PROC, kernel_capabilities

# Capabilities since Linux 5.8, which SYS_ADMIN includes (capabilities(7)). Docker 20.10 does not
# know their names.
_IN_SYS_ADMIN = ("PERFMON", "BPF", "CHECKPOINT_RESTORE")
# Additional argument for a build container that downloads something. Other build containers have no
# network.
ONLINE: Mapping[str, Any] = {"network_mode": "bridge"}
# Arguments for a build container that uses the network of Docker's host instead.
OF_HOST: Mapping[str, Any] = {"network_mode": "host", "userns_mode": "host"}
# Runtimes that run a container as plain processes of this kernel, as a node needs it.
_PLAIN_RUNTIMES = ("runc", "crun", "io.containerd.runc.v2")


def overrides(info: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return arguments of HostConfig that replace unsuitable defaults of Docker's daemon.json.

    kubedrill reads the logs of containers, which the log drivers 'none', 'syslog' and others do not
    allow. Runtimes such as gVisor's cannot run systemd.
    """
    arguments: dict[str, Any] = {"log_config": {"type": "json-file", "config": {}}}
    default_runtime = info.get("DefaultRuntime", "runc")
    runtimes = info.get("Runtimes") or ()
    if default_runtime not in _PLAIN_RUNTIMES and "runc" in runtimes:
        arguments["runtime"] = "runc"
    return arguments


def network(
    host: Mapping[str, Any], docker_info: Callable[[], Mapping[str, Any]] = dict
) -> tuple[Mapping[str, Any], Mapping[str, str]]:
    """Choose the network of a build container, and its environment: this host's HTTP proxy.

    Args:
        host: arguments of Docker's HostConfig. Without a network_mode, the container gets no
            network and no proxy.
        docker_info: returns what `docker info` shows.

    Returns:
        The arguments with a network_mode, and the environment.
    """
    if "network_mode" not in host:
        return {**host, "network_mode": "none"}, {}
    if not proxy.is_local():
        return host, proxy.variables()

    # The proxy listens on a loopback address, which only the host's own network has.
    in_host_network = {**host, **OF_HOST}
    info = docker_info()
    has_same_kernel = info.get("KernelVersion", platform.release()) == platform.release()
    is_desktop = "Docker Desktop" in str(info.get("OperatingSystem"))
    if facts.is_linux() and has_same_kernel and not is_desktop:
        return in_host_network, proxy.variables()

    # Docker is in a VM or on another host. colima gives dockerd the address under which the VM
    # reaches the proxy. Docker Desktop passes containers' traffic to the proxy by itself.
    dockers_proxy = proxy.of_docker(info)
    environment = proxy.as_variables(dockers_proxy)
    if proxy.is_loopback(dockers_proxy):
        return in_host_network, environment
    return host, environment


def node_privileges(missing: frozenset[str], proc: Path = PROC) -> dict[str, Any]:
    """Return the arguments of Docker's HostConfig that let a container act as a node.

    If Docker lacks no capabilities, this is --privileged. Otherwise it is exactly what a node needs
    instead: every available capability, no system-call filter, unmasked /proc, all devices.

    Args:
        missing: capabilities that Docker itself lacks, and so cannot give to a container. Names
            without CAP_, such as 'SYS_RESOURCE'.
        proc: /proc of Docker's host.
    """
    # A Docker daemon that maps its users to others (userns-remap) could otherwise give neither
    # privileges nor devices of the host.
    common: dict[str, Any] = {"cgroupns": "private", "userns_mode": "host"}
    # daemon.json may forbid new privileges, which pods with setuid programs or file capabilities
    # need.
    allow_new_privileges = "no-new-privileges=false"
    if not missing:
        return {**common, "privileged": True, "security_opt": [allow_new_privileges]}
    unusable = {*missing, *_IN_SYS_ADMIN}
    capabilities = [name for name in kernel_capabilities(proc=proc) if name not in unusable]
    return {
        **common,
        # 'ALL' without the missing ones would not do: Docker 28 refuses to drop what it cannot
        # give, and Docker 20.10 tries to give what it lacks.
        "cap_drop": ["ALL"],
        "cap_add": capabilities,
        "security_opt": ["seccomp=unconfined", "apparmor=unconfined", allow_new_privileges],
        # The docker command calls this systempaths=unconfined.
        "MaskedPaths": [],
        "ReadonlyPaths": [],
        "device_cgroup_rules": ["a *:* rwm"],
    }


# Name of earlier releases.
isolation = node_privileges

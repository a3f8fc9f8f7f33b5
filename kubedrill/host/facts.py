"""Facts about this host: memory, disk, routes, nameservers, distribution."""

from __future__ import annotations

import ipaddress
import os
import platform
import re
import socket
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from kubedrill.errors import CommandFailed, MissingPrerequisite
from kubedrill.host import kernel
from kubedrill.host.docker import capabilities
from kubedrill.host.docker.capabilities import process_name
from kubedrill.system import shell

PROC = Path("/proc")
MIB = 2**20
_INOTIFY = "sys/fs/inotify"
_AT_BOOT = Path("/etc/sysctl.d/99-kubedrill.conf")
_ROUTE_UP, _ROUTE_REJECT = 0x1, 0x200  # include/uapi/linux/route.h
_KVM_PROBE_SECONDS = 10


@dataclass(frozen=True)
class Memory:
    """Memory of this host in MiB: the total, and what is usable without swapping (MemAvailable,
    proc(5)).
    """

    total: int
    available: int


@dataclass(frozen=True)
class Distribution:
    """Linux distribution as os-release(5) names it.

    A field is empty if os-release does not have it.
    """

    id: str = ""
    id_like: tuple[str, ...] = ()
    codename: str = ""

    @property
    def has_apt(self) -> bool:
        """Whether the distribution is Debian, Ubuntu or a derivative."""
        return bool({"debian", "ubuntu"} & {self.id, *self.id_like})


class Inotify(NamedTuple):
    """Inotify limits of one user: the number of instances,
    and of watches in all instances together (inotify(7)).
    """

    instances: int
    watches: int


@dataclass(frozen=True)
class DefaultRoute:
    """Default route: the interface and the router's IPv4 address."""

    interface: str
    gateway: ipaddress.IPv4Address


@dataclass(frozen=True)
class Kvm:
    """Whether KVM can run a VM, why or why not, and what would make it work."""

    works: bool
    reason: str
    remedy: str = ""


def memory(*, proc: Path = PROC) -> Memory:
    """Return the memory of this host."""
    text = _read(proc / "meminfo")
    if text is None:
        raise MissingPrerequisite(
            "the memory of this machine cannot be read",
            evidence=[f"there is no {proc / 'meminfo'}"],
            todo=["use Linux, with /proc mounted"],
        )
    values = dict(re.findall(r"^(\w+):\s+(\d+) kB", text, flags=re.MULTILINE))
    return Memory(int(values["MemTotal"]) // 1024, int(values["MemAvailable"]) // 1024)


def free_disk(path: Path) -> int:
    """Return the MiB that this user can still write at a path.

    If the path is missing, its nearest parent counts.
    """
    there = next(
        directory for directory in (path, *path.absolute().parents) if _reachable(directory)
    )
    status = os.statvfs(there)
    return status.f_bavail * status.f_frsize // MIB


def cores() -> int:
    """Return the number of processor cores that this process may use."""
    return len(os.sched_getaffinity(0)) if is_linux() else os.cpu_count() or 1


def is_linux() -> bool:
    """Return whether this host runs Linux."""
    return sys.platform == "linux"


def machine() -> str:
    """Describe this host in one line: cores, memory, kernel, cgroup version,
    Python and today's date.
    """
    system = f"{platform.system()} {platform.release()}"
    if is_linux():
        system = f"{memory().total} MiB, {system}, cgroup v{cgroup_version()}"
    return (
        f"{cores()} cores, {system}, Python {platform.python_version()}, "
        f"{time.strftime('%Y-%m-%d')}"
    )


def cgroup_version(*, cgroup: Path = Path("/sys/fs/cgroup")) -> int:
    """Return 2 if the unified hierarchy is mounted, else 1.

    Only its root has cgroup.controllers (cgroups(7)).
    """
    return 2 if (cgroup / "cgroup.controllers").exists() else 1


def distribution(*, os_release: Path = Path("/etc/os-release")) -> Distribution:
    """Return the distribution of this host."""
    pairs = re.findall(r"^(\w+)=[\"']?(.*?)[\"']?\s*$", _read(os_release) or "", flags=re.MULTILINE)
    values = dict(pairs)
    like = tuple(values.get("ID_LIKE", "").split())
    return Distribution(values.get("ID", ""), like, values.get("VERSION_CODENAME", ""))


def systemd_runs(*, proc: Path = PROC) -> bool:
    """Return whether systemd is process 1. If so, services are started through systemd."""
    return process_name(1, proc=proc) == "systemd"


def is_root() -> bool:
    """Return whether this process runs as root."""
    return os.geteuid() == 0


def as_root(command: str, *, root: bool) -> str:
    """Return a command as the user must type it to run it as root:
    with `sudo` if the user is not root.
    """
    return command if root else f"sudo {command}"


def inotify_limits(*, proc: Path = PROC) -> Inotify:
    """Return the current inotify limits. A limit that cannot be read is 0."""
    values = [_read(proc / _INOTIFY / name) for name in ("max_user_instances", "max_user_watches")]
    return Inotify(*(int(value or 0) for value in values))


def raise_inotify_limits(wanted: Inotify, *, proc: Path = PROC) -> bool:
    """Raise the inotify limits that are too low, until the next boot. Return whether one was.

    Raises:
        MissingPrerequisite: this process may not change the limits.
    """
    now = inotify_limits(proc=proc)
    names = ("max_user_instances", "max_user_watches")
    low = [
        (name, goal) for name, goal, value in zip(names, wanted, now, strict=True) if value < goal
    ]
    try:
        for name, goal in low:
            (proc / _INOTIFY / name).write_text(f"{goal}\n")
    except OSError as error:
        raise MissingPrerequisite(
            "the inotify limits of this machine are too low, and this user may not raise them",
            evidence=[f"instances {now.instances}, watches {now.watches}", str(error)],
            todo=[f"sudo {sysctl_command(wanted)}"],
        ) from error
    return bool(low)


def sysctl_command(wanted: Inotify) -> str:
    """Return the command that sets the inotify limits, now and at each boot.

    Only root can run it.
    """
    limits = (
        f"fs.inotify.max_user_instances={wanted.instances} "
        f"fs.inotify.max_user_watches={wanted.watches}"
    )
    return f"sh -c 'sysctl -w {limits} >{_AT_BOOT}'"


def keep_inotify_limits(wanted: Inotify, file: Path | None = None) -> None:
    """Let each boot of this host set the inotify limits.

    Docker starts nodes before anybody runs `invoke setup`.
    """
    lines = (
        f"fs.inotify.max_user_instances = {wanted.instances}\n"
        f"fs.inotify.max_user_watches = {wanted.watches}\n"
    )
    target = file or _AT_BOOT
    target.parent.mkdir(exist_ok=True)
    target.write_text(lines)


def architecture(machine: str = "") -> str:
    """Return the name that Go and container images have for this host's processor, such as 'amd64'.

    Args:
        machine: what `uname -m` says. '': ask this host.
    """
    machine = machine or platform.machine()
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)


def upstream_nameservers(
    *,
    resolv_conf: Path = Path("/etc/resolv.conf"),
    resolved: Path = Path("/run/systemd/resolve/resolv.conf"),
) -> tuple[str, ...]:
    """Return this host's nameservers that pods can reach.

    Pods reach only IPv4 addresses that are neither loopback nor link-local.

    Args:
        resolv_conf: the file that programs on this host use. It may name only a resolver on
            loopback: Docker's 127.0.0.11 or systemd-resolved's 127.0.0.53.
        resolved: the file in which systemd-resolved lists the real nameservers
            (systemd-resolved.service(8)).
    """
    for file in (resolv_conf, resolved):
        words = re.findall(r"^\s*nameserver\s+(\S+)", _read(file) or "", flags=re.MULTILINE)
        if usable := tuple(word for word in words if _pod_can_reach(word)):
            return usable
    return ()


def host_networks(*, proc: Path = PROC) -> tuple[ipaddress.IPv4Network, ...]:
    """Return the IPv4 networks to which this host has routes, without default routes."""
    main = [route.network for route in _routes(proc)]
    return tuple(
        dict.fromkeys(network for network in [*main, *_of_policies(proc)] if network.prefixlen > 0)
    )


def default_route(*, proc: Path = PROC) -> DefaultRoute | None:
    """Return the default route with the lowest metric, which is the one in use.

    None if there is no default route.
    """
    routes = [route for route in _routes(proc) if route.network.prefixlen == 0]
    best = min(routes, key=lambda route: route.metric, default=None)
    return None if best is None else DefaultRoute(best.interface, best.gateway)


def mtu(*, proc: Path = PROC, interfaces: Path = Path("/sys/class/net")) -> int:
    """Return the largest packet, in bytes, that the interface of the default route sends. 0 if
    that is unknown.
    """
    route = default_route(proc=proc)
    text = _read(interfaces / route.interface / "mtu") if route else None
    return int(text or 0)


def kvm(*, device: Path = Path("/dev/kvm"), run: Callable[..., shell.Result] = shell.run) -> Kvm:
    """Check whether KVM works for this user:
    a child process runs a tiny VM (host/vms/kvm_probe.py).

    The check takes a few tens of milliseconds, and at most 10 s.
    """
    if not device.exists():
        return Kvm(False, f"there is no {device}")
    argv = [sys.executable, "-m", "kubedrill.host.vms.kvm_probe"]
    try:
        result = run(argv, check=False, timeout=_KVM_PROBE_SECONDS)
    except CommandFailed:
        return Kvm(False, f"a tiny machine did not end within {_KVM_PROBE_SECONDS} s")
    lines = result.output.strip().splitlines() or [f"the probe ended with status {result.status}"]
    return Kvm(result.status == 0, lines[-1])


@dataclass(frozen=True)
class _Route:
    interface: str
    network: ipaddress.IPv4Network
    gateway: ipaddress.IPv4Address
    metric: int


def _routes(proc: Path) -> list[_Route]:
    lines = (_read(proc / "net/route") or "").splitlines()[1:]
    rows = [line.split() for line in lines]
    # Columns: Iface Destination Gateway Flags RefCnt Use Metric Mask
    return [
        _Route(
            row[0],
            ipaddress.IPv4Network((_address(row[1]), str(_address(row[7])))),
            _address(row[2]),
            int(row[6]),
        )
        for row in rows
        if len(row) > 7 and int(row[3], 16) & (_ROUTE_UP | _ROUTE_REJECT) == _ROUTE_UP
    ]


def _of_policies(proc: Path) -> list[ipaddress.IPv4Network]:
    """Return the networks in routing tables of their own,
    which VPNs such as WireGuard and Tailscale create.
    """
    tables = re.split(r"^(\S.*):\n", _read(proc / "net/fib_trie") or "", flags=re.MULTILINE)[1:]
    route = re.compile(r"\|-- (\S+)\n((?: +/\d+ \S+ \S+.*\n)+)")
    found = []
    for name, text in zip(tables[::2], tables[1::2], strict=True):
        if name.startswith("Id "):  # the others are the main table and this host's own addresses
            for address, lines in route.findall(text):
                found += [f"{address}/{size}" for size in re.findall(r"/(\d+) \S+ UNICAST", lines)]
    return [ipaddress.IPv4Network(item) for item in found]


def _address(word: str) -> ipaddress.IPv4Address:
    # The kernel prints the four bytes as one number in this host's byte order.
    return ipaddress.IPv4Address(int(word, 16).to_bytes(4, sys.byteorder))


def _pod_can_reach(word: str) -> bool:
    try:
        address = ipaddress.IPv4Address(word)
    except ValueError:  # an IPv6 address, which pods cannot reach
        return False
    return not (address.is_loopback or address.is_unspecified or address.is_link_local)


def _reachable(directory: Path) -> bool:
    try:
        return directory.exists()
    except PermissionError:
        return False


def _read(path: Path) -> str | None:
    try:
        return path.read_text()
    except OSError:
        return None


def free_port() -> int:
    """Return a TCP port of 127.0.0.1 that is free at the moment."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def mebibytes(path: Path) -> int:
    """Return the disk usage of a file or directory in MiB. 0 if it is missing.

    Directories that this user cannot read do not count.
    """
    result = shell.run(["du", "-sk", str(path)], check=False)
    return -(-int(result.stdout.split()[0]) // 1024) if result.stdout else 0


# Names of earlier releases.
Feature = kernel.Feature
engine_missing_capabilities = capabilities.missing_docker_capabilities
kernel_features = kernel.kernel_features
missing_capabilities = capabilities.missing_capabilities
pid_from = capabilities.pid_from

"""Judge whether this host can run a cluster: `invoke doctor`.

A finding fails only if `invoke up` cannot work. A finding that only prevents drills or builds is a
warning.
"""

from __future__ import annotations

import platform
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubedrill._renamed import OldName, old_parameters
from kubedrill.config import versions
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import CommandFailed, DaemonUnavailable
from kubedrill.host import apparmor, capacity, finding, prerequisites
from kubedrill.host import facts as host
from kubedrill.host.capacity import (
    describe,
    docker_root,
    free_for_cluster,
    inotify_for_cluster,
    limits,
    lower,
    needs,
)
from kubedrill.host.docker import base_images, docker_check, docker_socket
from kubedrill.host.docker.capabilities import missing_docker_capabilities
from kubedrill.host.docker.docker_host import DockerHost
from kubedrill.host.finding import DoctorFinding as DoctorFinding
from kubedrill.host.go import go_toolchain
from kubedrill.host.kernel import Feature
from kubedrill.host.vms import setup_vms, vm_drivers
from kubedrill.system import shell, system_errors

# systemd in a node mounts file systems, configures the network and creates devices.
NODE_CAPABILITIES = frozenset(
    {"SYS_ADMIN", "NET_ADMIN", "NET_RAW", "MKNOD", "SETUID", "SETGID", "SYS_CHROOT"}
)
TINY_MODULE = "golang.org/x/text"
NEED_LINUX = "VMs need a machine that runs Linux"

DockerInfo = Callable[[], Mapping[str, Any] | None]
Unreachable = Callable[[], tuple[str, ...]]


@old_parameters(engine="docker")
@dataclass(frozen=True)
class Facts:
    """Facts about this host from which `judge` decides. All sizes are in MiB.

    Args:
        docker: the answer of `docker info`. None if Docker does not answer.
        missing_capabilities: capabilities that Docker lacks. None if unknown.
        no_vms: why this host can have no nodes in VMs. Empty if everything that they need is
            installed or can be installed.
        go_proxy: why Go modules cannot be fetched. Empty if they can. None if that was not tried.
        apt: whether apt's archive offers systemd. None if that was not tried.
        base_image: the image that nodes can be made from. Empty if none is usable. None if that was
            not tried.
        official: sites of official packages that do not answer. None if that was not tried.
        confined: AppArmor profiles of servers that this host enforces. Empty if Docker runs
            on another host.
        uses_virtualbox: whether `vm.driver: auto` takes VirtualBox.
    """

    docker: Mapping[str, Any] | None
    kernel: str
    cgroup: int
    missing_capabilities: tuple[str, ...] | None
    inotify: host.Inotify
    memory: host.Memory
    disk: int
    features: tuple[Feature, ...]
    kvm: host.Kvm
    no_vms: str
    go: go_toolchain.Choice
    go_required: go_toolchain.Version
    mmdebstrap: bool
    go_proxy: str | None
    apt: bool | None
    official: tuple[str, ...] | None
    root: bool
    unwritable: tuple[str, ...] = ()
    base_image: str | None = None
    confined: tuple[str, ...] = ()
    uses_virtualbox: bool = False

    # Name of earlier releases.
    engine = OldName("docker")


def exit_code(findings: Sequence[DoctorFinding]) -> int:
    """Return 1 if a finding says that `invoke up` cannot work, else 0."""
    return int(any(finding.verdict == "fail" for finding in findings))


def examine(
    spec: ClusterSpec | None,
    *,
    engine_info: DockerInfo,
    built: bool = False,
    network: bool = True,
    unreachable: Unreachable | None = None,
    nodes: DockerHost | None = None,
) -> list[DoctorFinding]:
    """Examine this host and judge it. This takes a few seconds and changes nothing.

    Args:
        nodes: the host on which nodes will run. None: this one, as far as it runs Linux.
        engine_info: returns the answer of `docker info`. If Docker does not answer, returns None or
            raises DaemonUnavailable.
        network: whether to check that the sources of builds answer.
        unreachable: returns the sites of official packages that do not answer. None: do not check
            them.
    """
    if nodes is None and (docker_socket.remote_host() or not host.is_linux()):
        found = ": ".join(["no Docker daemon responds", *docker_socket.failure()])
        return [DoctorFinding("engine", found, "fail", "; ".join(docker_check.remedies()))]
    seen = look(engine_info, network=network, unreachable=unreachable, nodes=nodes)
    return judge(spec or ClusterSpec(), seen, built=built)


def look(
    engine_info: DockerInfo,
    *,
    network: bool = True,
    unreachable: Unreachable | None = None,
    nodes: DockerHost | None = None,
) -> Facts:
    """Collect all facts that `judge` needs, from this host and the one on which nodes will run."""
    nodes = nodes or DockerHost()
    try:
        info = engine_info()
    except DaemonUnavailable:
        info = None
    required = go_toolchain.required_version()
    go = go_toolchain.choose(required, go_toolchain.installed(), {}, may_install=False)
    base = base_images.usable() if network and info else None
    return Facts(
        docker=info,
        kernel=platform.release(),
        cgroup=nodes.cgroup_version(),
        missing_capabilities=missing_docker_capabilities()
        if nodes.is_this_one
        else tuple(nodes.lacking()),
        inotify=host.inotify_limits(proc=nodes.proc),
        memory=nodes.memory(),
        disk=free_for_cluster(docker_root(info), nodes.free_disk()),
        features=nodes.kernel_features(),
        kvm=vm_drivers.kvm(),
        no_vms=why_no_vms(),
        go=go,
        go_required=required,
        mmdebstrap=bool(shutil.which("mmdebstrap")),
        go_proxy=_go_proxy(go) if network else None,
        # apt names an installed package as its own candidate. Only a line with a URL stands for an
        # archive.
        apt="://" in prerequisites.policy(["systemd"])
        if network and not base and shutil.which("apt-cache")
        else None,
        official=unreachable() if network and unreachable else None,
        root=host.is_root(),
        unwritable=system_errors.unwritable(),
        base_image=(base.image if base else "") if network and info else None,
        confined=apparmor.confined_servers() if nodes.is_this_one else (),
        uses_virtualbox=vm_drivers.choose("auto") == vm_drivers.VIRTUALBOX,
    )


def why_no_vms() -> str:
    """Return why this machine can have no nodes in VMs. Empty if it can."""
    return setup_vms.unavailable() if host.is_linux() else NEED_LINUX


def judge(spec: ClusterSpec, facts: Facts, *, built: bool = False) -> list[DoctorFinding]:
    """Judge the facts for the requested cluster. This function is pure."""
    findings = [*_docker_rows(facts), _inotify_row(spec, facts), *_room_rows(spec, facts, built)]
    findings += [_directories_row(facts.unwritable)]
    findings += [*_kernel_rows(spec, facts.features), _kvm_row(facts), _vms_row(facts)]
    if spec.kind.shares_kernel:
        findings += apparmor.findings(facts.confined)
    return findings + _build_rows(facts) + _source_rows(facts)


def _docker_rows(facts: Facts) -> list[DoctorFinding]:
    cgroup = str((facts.docker or {}).get("CgroupVersion") or facts.cgroup)
    follows = "nodes are told to accept cgroup v1" if cgroup == "1" else ""
    rows = [_docker_row(facts.docker), DoctorFinding("cgroup", f"version {cgroup}", "ok", follows)]
    missing = facts.missing_capabilities
    if missing is None:
        return [*rows, DoctorFinding("capabilities", "Docker's capabilities cannot be read", "ok")]
    if not missing:
        return [
            *rows,
            DoctorFinding(
                "capabilities", "Docker has all, and can run privileged containers", "ok"
            ),
        ]
    found = f"Docker lacks {', '.join(missing)}"
    if needed := sorted(NODE_CAPABILITIES & set(missing)):
        follows = f"systemd in a node needs {', '.join(needed)}: run Docker with them"
        return [*rows, DoctorFinding("capabilities", found, "fail", follows)]
    return [
        *rows,
        DoctorFinding(
            "capabilities", found, "ok", "nodes are unprivileged containers without these"
        ),
    ]


def _docker_row(info: Mapping[str, Any] | None) -> DoctorFinding:
    if info is None:
        silent = ": ".join(["Docker does not respond", *docker_socket.failure()])
        return DoctorFinding("engine", silent, "fail", "; ".join(docker_check.remedies()))
    found = (
        f"Docker {info.get('ServerVersion', '?')} on {info.get('OperatingSystem', '?')}, "
        f"{info.get('Driver', '?')}"
    )
    if "BuildahVersion" in info:
        follows = (
            "no cluster has run on Podman; to use Docker: unset DOCKER_HOST, then invoke setup"
        )
        return DoctorFinding("engine", f"Podman {info.get('ServerVersion', '?')}", "warn", follows)
    if info.get("Driver") == "vfs":
        return DoctorFinding(
            "engine",
            found,
            "warn",
            "vfs copies each image into each node: this is slow and uses much disk",
        )
    if why := docker_check.unsuitable(info):
        return DoctorFinding("engine", f"{found}: {why}", "fail", "; ".join(docker_check.SETTINGS))
    if any("rootless" in str(option) for option in info.get("SecurityOptions") or ()):
        return DoctorFinding(
            "engine", found + ", rootless", "fail", "nodes need a Docker daemon that runs as root"
        )
    return DoctorFinding("engine", f"{found}, {info.get('Architecture', '?')}", "ok")


def _inotify_row(spec: ClusterSpec, facts: Facts) -> DoctorFinding:
    need = inotify_for_cluster(spec)
    found = f"{limits(facts.inotify)}; {describe(spec)} needs {limits(need)}"
    return DoctorFinding(
        "inotify", found, "ok", "nodes raise these limits" if lower(facts.inotify, need) else ""
    )


def _room_rows(spec: ClusterSpec, facts: Facts, built: bool) -> list[DoctorFinding]:
    memory, disk = needs(spec, built=built)
    have = facts.memory
    rows = (
        ("memory", memory, have.available, f"{have.available} of {have.total} MiB are available"),
        ("disk", disk, facts.disk, f"{facts.disk} MiB are free"),
    )
    return [
        DoctorFinding(name, f"{found}; {describe(spec)} needs {need}", "ok")
        if there >= need
        else DoctorFinding(
            name, f"{found}; {describe(spec)} needs {need}", "fail", "use fewer nodes, or make room"
        )
        for name, need, there, found in rows
    ]


def _directories_row(unwritable: Sequence[str]) -> DoctorFinding:
    if not unwritable:
        return DoctorFinding("folders", "builds, runs and locks can be written", "ok")
    return DoctorFinding(
        "folders",
        f"cannot be written: {'; '.join(unwritable)}",
        "fail",
        system_errors.OTHER_FOLDERS,
    )


def _kernel_rows(spec: ClusterSpec, features: Sequence[Feature]) -> list[DoctorFinding]:
    needed = {"vxlan"} if (spec.network, spec.flannel_backend) == ("flannel", "vxlan") else set()
    needed |= {"nftables"} if spec.proxy_mode == "nftables" else set()
    by_state = {
        state: [feature.name for feature in features if feature.state == state]
        for state in ("present", "absent", "unknown")
    }
    found = "; ".join(f"{state}: {', '.join(names)}" for state, names in by_state.items() if names)
    lacking = sorted(needed & set(by_state["absent"]))
    if lacking:
        follows = (
            f"this cluster needs {', '.join(lacking)}: "
            "use flannelBackend host-gw and proxyMode iptables instead"
        )
        return [DoctorFinding("kernel", found, "fail", follows)]
    if by_state["absent"]:
        follows = "faults that need an absent feature are refused"
        if "nfqueue" in by_state["absent"]:
            follows += ", and network policies are not enforced"
        return [DoctorFinding("kernel", found, "warn", follows)]
    return [DoctorFinding("kernel", found, "ok")]


def _kvm_row(facts: Facts) -> DoctorFinding:
    kvm = facts.kvm
    if facts.uses_virtualbox:
        return DoctorFinding("KVM", "not needed: vm.driver auto takes VirtualBox", "ok")
    if kvm.works:
        return DoctorFinding("KVM", kvm.reason, "ok")
    follows = "VMs are emulated, 9 to 30 times slower; containers need no KVM"
    if kvm.remedy:
        follows += f"; for KVM, {kvm.remedy}"
    return DoctorFinding("KVM", kvm.reason, "warn", follows)


def _vms_row(facts: Facts) -> DoctorFinding:
    no_vms = facts.no_vms
    if not no_vms:
        return DoctorFinding(
            "VMs", "possible; to install what VMs need: invoke setup --provider vagrant", "ok"
        )
    if no_vms == NEED_LINUX:
        return DoctorFinding("VMs", no_vms, "warn", "nodes are containers")
    follows = f"nodes are containers; for VMs {setup_vms.OF_ITS_MAKER[0]}"
    if not facts.uses_virtualbox:
        follows += ", and its plugin or VirtualBox"
    return DoctorFinding("VMs", no_vms, "warn", follows)


def _build_rows(facts: Facts) -> list[DoctorFinding]:
    name, found = go_toolchain.name(facts.go_required), facts.go.found
    if found and facts.go.kind in ("enough", "fetches"):
        more = "" if facts.go.kind == "enough" else f"it fetches {name} as a module when it builds"
        go = DoctorFinding("Go", f"{go_toolchain.name(found.version)} at {found.path}", "ok", more)
    else:
        go = DoctorFinding(
            "Go",
            f"{name} is needed, and missing",
            "ok",
            "the first build fetches it into the cache",
        )
    if facts.mmdebstrap:
        return [go, DoctorFinding("mmdebstrap", "installed", "ok")]
    if facts.base_image == "":
        follows = (
            "a build needs ubuntu:24.04 or debian:bookworm with its archive; "
            "else install mmdebstrap and uidmap"
        )
        return [
            go,
            DoctorFinding("mmdebstrap", "missing, and no base image is usable", "warn", follows),
        ]
    return [
        go,
        DoctorFinding(
            "mmdebstrap", "missing", "ok", f"not needed with {facts.base_image or 'a base image'}"
        ),
    ]


def _source_rows(facts: Facts) -> list[DoctorFinding]:
    rows = []
    if facts.go_proxy is not None:
        follows = "only modules in Go's cache can be built; see: go env GOPROXY"
        unreachable = DoctorFinding("Go modules", facts.go_proxy, "warn", follows)
        rows.append(
            unreachable if facts.go_proxy else DoctorFinding("Go modules", "can be fetched", "ok")
        )
    if facts.apt is not None:
        no = DoctorFinding(
            "apt",
            "the archive offers no systemd",
            "warn",
            "run: apt-get update; a node's files come from it",
        )
        rows.append(DoctorFinding("apt", "the archive offers systemd", "ok") if facts.apt else no)
    if facts.official:
        found = f"cannot be reached: {', '.join(facts.official)}"
        rows.append(
            DoctorFinding(
                "Kubernetes sites", found, "warn", "nodes are made of prebuilt or compiled binaries"
            )
        )
    elif facts.official is not None:
        rows.append(DoctorFinding("Kubernetes sites", "can be reached", "ok"))
    return rows


def _go_proxy(go: go_toolchain.Choice) -> str:
    """Return why Go modules cannot be fetched. Empty if they can."""
    if go.found is None or go.kind not in ("enough", "fetches"):
        return "not tested: Go is missing"
    try:
        # Keep the go command at its own release: this check must not fetch a whole toolchain.
        env = {"GOTOOLCHAIN": "local", "GOWORK": "off", "GOFLAGS": ""}
        shell.run(
            [go.found.path, "list", "-m", f"{TINY_MODULE}@latest"],
            env=env,
            cwd=Path("/"),
            timeout=10,
        )
    except CommandFailed as error:
        lines = error.output.strip().splitlines()
        return lines[-1] if lines else "no response within 10 s"
    return ""


# Names of earlier releases.
EngineInfo = DockerInfo
Finding = DoctorFinding
Level = finding.Level
OFFICIAL = versions.OFFICIAL
inotify_needs = capacity.inotify_needs
preflight = capacity.preflight

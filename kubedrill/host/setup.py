"""Install and start what this host lacks: `invoke setup`.

Only Docker is needed. Root on Debian and Ubuntu also gets the tools of drills, and
mmdebstrap, with which a build goes on if no base image works.
"""

from __future__ import annotations

import grp
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from kubedrill._renamed import OldName, old_parameters
from kubedrill.errors import MissingPrerequisite
from kubedrill.host import facts, kernel
from kubedrill.host.capacity import INOTIFY, lower
from kubedrill.host.docker import capabilities, docker_socket, dockerd
from kubedrill.host.docker.docker_check import CONTEXT, ELSEWHERE, START
from kubedrill.host.docker.docker_socket import docker_responds
from kubedrill.host.docker.dockerd import ensure_docker
from kubedrill.host.go import go_toolchain
from kubedrill.host.prerequisites import (
    APT,
    CLIENT,
    DOCKER,
    INSTALL,
    apt,
    path_exists,
    program_path,
)
from kubedrill.host.prerequisites import FOR_CONTAINERS as PREREQUISITES
from kubedrill.host.prerequisites import Prerequisite as Prerequisite  # a released name
from kubedrill.system import dry_run, shell

DockerState = Literal["answers", "forbidden", "silent", "remote", "elsewhere"]


@old_parameters(engine="docker")
@dataclass(frozen=True)
class Machine:
    """Facts about this host from which `plan` decides.

    Args:
        docker: whether Docker daemon answers, is forbidden to this user, is silent, is remote and
            silent, or is silent while the docker command uses another one.
        load_bridge_filter: whether br_netfilter is available but not loaded.
        in_group: whether this user is in the group that may use Docker daemon.
    """

    distribution: facts.Distribution
    root: bool
    systemd: bool
    packages: tuple[str, ...]
    docker: DockerState
    go: go_toolchain.Choice
    inotify: facts.Inotify
    load_bridge_filter: bool = False
    lists_fresh: bool = False
    in_group: bool = False

    # Name of earlier releases.
    engine = OldName("docker")


@dataclass(frozen=True)
class SetupStep:
    """One step of the setup: its kind, the reason,
    and the command that a person would type as root.
    """

    kind: Literal["update", "install", "inotify", "bridge", "engine", "group"]
    why: str
    argv: tuple[str, ...]

    def line(self, *, root: bool) -> str:
        """Return the command as the user must type it."""
        return facts.as_root(" ".join(self.argv), root=root)


@old_parameters(engine="docker")
def lacking(
    *,
    docker: DockerState,
    unprivileged: bool,
    which: Callable[[str], object] = program_path,
    exists: Callable[[str], bool] = path_exists,
    offers: Callable[[str], bool] | None = None,
) -> tuple[str, ...]:
    """Return the packages in PREREQUISITES that this host lacks.

    Args:
        unprivileged: whether a user other than root will use kubedrill.
    """
    offers = offers or _offers
    needed = {DOCKER: docker == "silent", "uidmap": unprivileged}
    missing = [
        item.package
        for item in PREREQUISITES
        if needed.get(item.package, True) and not item.installed(which, exists)
    ]
    return tuple(package for package in missing if package != CLIENT or offers(package))


def look(answers: Callable[[], bool] = docker_responds) -> Machine:
    """Find out what this host has and lacks."""
    root, distribution, docker = facts.is_root(), facts.distribution(), _docker(answers)
    installs = root and distribution.has_apt
    packages = lacking(docker=docker, unprivileged="SUDO_UID" in os.environ)
    if not installs:
        packages = tuple(package for package in packages if package == DOCKER)
    required = go_toolchain.required_version()
    return Machine(
        distribution=distribution,
        root=root,
        systemd=facts.systemd_runs(),
        packages=packages,
        docker=docker,
        go=go_toolchain.choose(required, go_toolchain.installed(), {}, may_install=False),
        inotify=facts.inotify_limits(),
        load_bridge_filter=facts.is_linux() and _bridge_filter_waits(),
        in_group=_in_group(),
    )


def plan(machine: Machine, required: go_toolchain.Version | None = None) -> tuple[SetupStep, ...]:
    """Return the steps that install and start what this host lacks, in their order.

    Empty if it lacks nothing.

    Args:
        required: makes no difference any more: the first build fetches Go. Older programs name it.
    """
    steps = []
    if machine.packages:
        if not machine.lists_fresh:
            steps.append(
                SetupStep(
                    "update", "apt needs the archive's current package lists", (*APT, "update")
                )
            )
        reasons = {item.package: item.why for item in PREREQUISITES}
        why = "; ".join(f"{package}: {reasons[package]}" for package in machine.packages)
        steps.append(SetupStep("install", why, (*INSTALL, *machine.packages)))
    # Nodes raise these limits, too, but Docker may start other containers first.
    if machine.root and lower(machine.inotify, INOTIFY):
        wanted = facts.Inotify(*map(max, machine.inotify, INOTIFY))
        steps.append(
            SetupStep("inotify", "all nodes share these limits", (facts.sysctl_command(wanted),))
        )
    if machine.load_bridge_filter:
        steps.append(
            SetupStep(
                "bridge",
                "kube-proxy must see packets that cross a bridge",
                ("modprobe", "br_netfilter"),
            )
        )
    if machine.docker == "silent":
        start = tuple(dockerd.start_command(machine.systemd).split())
        steps.append(SetupStep("engine", "nodes are containers of this Docker daemon", start))
    # A user whose Docker daemon is silent is told everything at once, and not asked again when
    # Docker runs.
    if machine.docker == "forbidden" or (
        machine.docker == "silent" and not machine.root and not machine.in_group
    ):
        why = (
            "this user may not use Docker; "
            "its group is as powerful as root (log in again afterwards)"
        )
        steps.append(SetupStep("group", why, ("usermod", "-aG", "docker", "$USER")))
    return tuple(steps)


def setup(
    answers: Callable[[], bool] = docker_responds,
    *,
    look: Callable[[Callable[[], bool]], Machine] = look,
    run: Callable[..., shell.Result] = shell.run,
    start_engine: Callable[[Callable[[], bool]], str] = ensure_docker,
) -> list[str]:
    """Install and start what this host lacks.

    Return a line for each thing that was done or was right already.

    Raises:
        MissingPrerequisite: this process may not install what is missing (it is not root, or there
            is no apt), or the Docker daemon of another host does not answer.
        DaemonUnavailable: Docker does not start.
        CommandFailed: apt failed.
    """
    machine = look(answers)
    steps = plan(machine)
    _refuse(machine, steps)
    if steps:
        commands = [step.line(root=machine.root) for step in steps]
        dry_run.stop_before_change("set up your machine with these commands:", commands)
    done: list[str] = []
    if steps and steps[0].kind == "update":
        apt(steps[0].argv, run)
        done.append("updated apt's lists")
        machine = replace(look(answers), lists_fresh=True)
        steps = plan(machine)
    for step in steps:
        done.append(_perform(step, answers, run, start_engine))
    return done + _right_already(machine, steps)


def _refuse(machine: Machine, steps: Sequence[SetupStep]) -> None:
    """Raise if this process may not do the steps."""
    foreign = (
        [step for step in steps if step.kind in ("update", "install")]
        if not machine.distribution.has_apt
        else []
    )
    if machine.docker == "remote":
        raise MissingPrerequisite(
            "the Docker daemon that DOCKER_HOST names does not respond",
            evidence=docker_socket.failure(),
            todo=[ELSEWHERE],
        )
    if machine.docker == "silent" and not facts.is_linux():
        raise MissingPrerequisite("no Docker daemon responds", todo=[START])
    if machine.docker == "elsewhere" and (found := docker_socket.context()):
        name, address = found
        raise MissingPrerequisite(
            f"the Docker daemon of the docker command's context '{name}' does not respond",
            evidence=[f"its address is {address}", *docker_socket.failure()],
            todo=CONTEXT,
        )
    if not steps or (machine.root and not foreign and machine.docker != "forbidden"):
        return
    # One line to paste, for everything that needs root.
    lines = [" && ".join(step.line(root=machine.root) for step in steps if step not in foreign)]
    if any(step.kind == "group" for step in steps):
        lines.append("log in again: only then does the group docker count")
    if foreign:
        names = ", ".join(machine.packages)
        lines = [line for line in lines if line]
        lines.insert(
            0, f"install with this distribution's package manager (Debian's names): {names}"
        )
    reason = (
        f"'{machine.distribution.id or 'unknown'}' has no apt"
        if foreign
        else "this user is not root"
    )
    raise MissingPrerequisite(
        "`invoke setup` may not add what is missing on this machine",
        evidence=[reason, *(f"{step.kind}: {step.why}" for step in steps)],
        todo=lines,
    )


def _perform(
    step: SetupStep,
    answers: Callable[[], bool],
    run: Callable[..., shell.Result],
    start_docker: Callable[[Callable[[], bool]], str],
) -> str:
    if step.kind == "engine":
        return start_docker(answers)
    if step.kind == "inotify":
        facts.raise_inotify_limits(INOTIFY)
        facts.keep_inotify_limits(facts.inotify_limits())
        return (
            f"raised the inotify limits to at least {INOTIFY.instances} and {INOTIFY.watches}, "
            "for later boots too"
        )
    if step.kind == "bridge":
        loaded = run(list(step.argv), check=False, timeout=30).status == 0
        return (
            "loaded br_netfilter"
            if loaded
            else "br_netfilter could not be loaded: see invoke doctor"
        )
    apt(step.argv, run)
    return f"installed {', '.join(step.argv[len(INSTALL) :])}"


def _right_already(machine: Machine, steps: Sequence[SetupStep]) -> list[str]:
    kinds = {step.kind for step in steps}
    found = machine.go.found
    lines = []
    if "install" not in kinds:
        lines.append("packages: nothing is missing")
    if found and machine.go.kind in ("enough", "fetches"):
        more = (
            ""
            if machine.go.kind == "enough"
            else ", which fetches the release that is needed when it builds"
        )
        lines.append(f"Go: {go_toolchain.name(found.version)} at {found.path}{more}")
    else:
        lines.append("Go: the first build fetches it into the cache")
    if machine.root and "inotify" not in kinds:
        lines.append(
            f"inotify: {machine.inotify.instances} instances, {machine.inotify.watches} watches"
        )
    if "engine" not in kinds:
        lines.append("Docker: responds")
    return lines


def _docker(answers: Callable[[], bool]) -> DockerState:
    if answers():
        return "answers"
    path = docker_socket.socket_path()
    if path is not None and docker_socket.ask(path) == "forbidden":
        return "forbidden"
    if docker_socket.context():
        return "elsewhere"
    return "remote" if path is None else "silent"


def _in_group() -> bool:
    try:
        return grp.getgrnam("docker").gr_gid in os.getgroups()
    except KeyError:  # the package that creates the group is missing
        return False


def _bridge_filter_waits() -> bool:
    active = (facts.PROC / "sys/net/bridge/bridge-nf-call-iptables").exists()
    if active or not program_path("modprobe"):
        return False
    # Privileged nodes load the module themselves.
    if capabilities.missing_docker_capabilities() == ():
        return False
    found = next(feature for feature in kernel.kernel_features() if feature.name == "br_netfilter")
    return found.state == "present"


def _offers(package: str) -> bool:
    return package in go_toolchain.offered([package])


# Names of earlier releases.
Engine = DockerState
Step = SetupStep
engine_answers = docker_responds
ensure_engine = ensure_docker

"""Run one of engines.py beside this machine's own Docker, which is then out of reach.

The engine has network, mount and PID namespaces of its own. When it ends, the kernel ends all its
containers and removes their mounts and interfaces. slirp4netns lets it download packages.
"""

import contextlib
import os
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import debian_13
import host_packages
from engines import Launch, TestedEngine

from kubedrill.cluster.host import cache, prerequisites
from kubedrill.cluster.host.docker import docker_socket
from kubedrill.system import paths, shell
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import until

# The new /run hides the sockets and pid files of this machine's Docker and containerd, and
# /dev/null covers its programs. The disks of its VMs are hidden from `prune`. 10.0.2.3 is the name
# server of slirp4netns. The overlay offers this machine's downloads and binaries, and keeps records
# of new builds out of its cache. The engine is not process 1, since it would not reap the shims.
_START = """
directory=$1 downloads=$2 engine=$3
shift 3
mount -t tmpfs run /run
[ ! -d /var/lib/libvirt ] || mount -t tmpfs vms /var/lib/libvirt
for program; do mount --bind /dev/null "$program"; done
ip link set lo up
cd "$directory"
echo "nameserver 10.0.2.3" >resolv.conf
[ -e /etc/resolv.conf ] || install -D /dev/null "$(readlink -m /etc/resolv.conf)"
mount --bind resolv.conf /etc/resolv.conf
mount --bind "$downloads" lower
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work cache cache/kubedrill
bash -ec "$engine" &
echo "the namespaces are ready"
wait
"""
KUBEDRILL = (sys.executable, "-m", "kubedrill")
_NAMESPACES = ("--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child")
# Podman has no setting for the parent of its containers' cgroups.
_PODMANS_CGROUP = "libpod_parent"


@dataclass(frozen=True)
class SecondDocker:
    """Running engine, with a user whose home directory is in `directory`.

    Args:
        program: its client, docker or podman.
        pid: process 1 of the namespaces, as this machine sees it.
    """

    program: str
    directory: Path
    launch: Launch
    pid: int

    def command(self, *argv: str) -> list[str]:
        """Return the command line that runs a command beside this engine."""
        namespaces = ("--mount", "--pid", "--net")
        enter = ["nsenter", f"--target={self.pid}", *namespaces, f"--wdns={paths.repository()}"]
        return [*enter, *_environment(self.directory, self.launch), *argv]

    def run(self, *argv: str, check: bool = True) -> shell.Result:
        return shell.run(self.command(*argv), check=check, timeout=1800)

    def client(self, *words: str) -> str:
        """Run the engine's own client, and return its standard output."""
        return self.run("env", f"HOME={self.directory}/home", self.program, *words).stdout

    def kubedrill(self, *words: str) -> str:
        """Run a command of kubedrill, and return its output."""
        return self.run(*KUBEDRILL, *words).output


@contextlib.contextmanager
def started(engine: TestedEngine) -> Iterator[SecondDocker]:
    """Start an engine. Remove it with all that it has at the end of the `with` block.

    The test needs the mark `root`.
    """
    debian_13.require_tools(*host_packages.FOR_SECOND_DOCKER)
    cgroup = f"kubedrill-test-{os.getpid()}"
    debian_13.cache_directory().mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as undo:
        directory = undo.enter_context(
            cache.locked_temporary_directory(debian_13.cache_directory())
        )
        for name in ("lower", "upper", "work", "cache/kubedrill", "home"):
            (directory / name).mkdir(parents=True)
        launch = engine.prepare(directory, cgroup)
        undo.callback(_remove_empty_cgroups, cgroup)
        undo.callback(_remove_empty_cgroups, _PODMANS_CGROUP)
        command = [
            # The kernel ends the namespaces if this process is killed.
            *("setpriv", "--pdeathsig", "KILL", "unshare", *_NAMESPACES),
            *_environment(directory, launch),
            *("bash", "-ec", _START, "bash", str(directory), str(paths.cache()), launch.script),
            *_find_docker_programs(),
        ]
        log = directory / "engine.log"
        unshare = shell.start_daemon(command, log)
        undo.callback(_stop, unshare)
        pid = _await_start(engine, unshare, log)
        undo.callback(_stop, _connect(pid, directory / "network.log"))
        yield SecondDocker(engine.program, directory, launch, pid)


def _connect(pid: int, log: Path) -> shell.Daemon:
    """Give the network namespace of a process a default route through this machine."""
    command = ["slirp4netns", "--configure", "--disable-host-loopback", str(pid), "tap0"]
    slirp = shell.start_daemon(["setpriv", "--pdeathsig", "KILL", *command], log)
    until(
        lambda: _read_log(slirp, log),
        lambda text: ("received tapfd" in text, text[-1000:]),
        within=60,
        what="the network of the second engine",
    )
    return slirp


def _find_docker_programs() -> set[str]:
    directories = prerequisites.with_system_path()["PATH"].split(":")
    files = [Path(directory, name) for directory in directories for name in ("docker", "dockerd")]
    return {str(file.resolve()) for file in files if file.exists()}


def _await_start(engine: TestedEngine, unshare: shell.Daemon, log: Path) -> int:
    """Wait until the engine responds. Return process 1 of its namespaces."""
    # Until this line is logged, the namespace may still have this machine's /run.
    until(
        lambda: _read_log(unshare, log),
        lambda text: ("the namespaces are ready" in text, text[-1000:]),
        within=60,
        what="the namespaces of the second engine",
    )
    (pid,) = _children(unshare)
    socket = Path(f"/proc/{pid}/root{engine.socket}")
    until(
        lambda: _read_log(unshare, log),
        lambda text: (docker_socket.ping(socket) == "answers", text[-1000:]),
        within=180,
        what="the second engine responds",
    )
    return pid


def _environment(directory: Path, launch: Launch) -> list[str]:
    """Return a prefix that keeps a command from this user's Docker, state and kubeconfig."""
    home = directory / "home"
    unset = ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")
    return [
        "env",
        *(f"--unset={name}" for name in unset),
        *(f"{name}={value}" for name, value in launch.variables.items()),
        f"PATH={':'.join(map(str, launch.path))}:{os.environ['PATH']}:/usr/sbin",
        f"DOCKER_CONFIG={home / 'docker'}",
        f"KUBECONFIG={home / 'kubeconfig'}",
        f"VAGRANT_HOME={home / 'vagrant'}",
        f"XDG_STATE_HOME={home / 'state'}",
        f"XDG_CACHE_HOME={directory / 'cache'}",
    ]


def _read_log(daemon: shell.Daemon, log: Path) -> str:
    text = log.read_text(errors="replace")
    if daemon() is not None:
        raise KubedrillError("the second engine did not start", evidence=text.splitlines()[-15:])
    return text


def _children(daemon: shell.Daemon) -> list[int]:
    found = shell.run(["pgrep", "--parent", str(daemon.pid)], check=False).stdout
    return [int(pid) for pid in found.split()]


def _stop(daemon: shell.Daemon) -> None:
    """Kill a daemon's child, or itself. unshare ends after all processes of its namespaces."""
    if daemon() is not None:
        return
    for pid in _children(daemon) or [daemon.pid]:
        os.kill(pid, signal.SIGKILL)
    until(
        daemon,
        lambda status: (status is not None, "it is running"),
        within=180,
        what="the second engine has ended",
    )


def _remove_empty_cgroups(name: str) -> None:
    """Remove the cgroups of the containers, which belong to no namespace."""
    root = Path("/sys/fs/cgroup")
    for top in [*root.glob(name), *root.glob(f"*/{name}")]:
        if not any(file.read_text() for file in top.rglob("cgroup.procs")):
            for directory, _, _ in os.walk(top, topdown=False):
                Path(directory).rmdir()

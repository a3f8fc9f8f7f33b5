"""Run Debian 13's Docker with the containerd image store, beside this machine's own Docker.

It has network, mount and PID namespaces of its own, and reaches no network. When dockerd ends, the
kernel ends all its containers and removes their mounts and interfaces.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import debian_13
import host_packages

from kubedrill.errors import KubedrillError
from kubedrill.host import cache
from kubedrill.images import digest
from kubedrill.system import paths, shell
from kubedrill.system.wait import until

# runc is this machine's own: that of Debian 13 needs a newer C library than Debian 12 has.
_PACKAGES = ("docker.io", "docker-cli", "containerd")
_BINARIES = r"usr/s?bin/(docker|dockerd|docker-proxy|containerd|containerd-shim-runc-v2)"
# The new /run hides the sockets and pid files of this machine's Docker and containerd. The overlay
# offers this machine's downloads and binaries, and keeps records of new builds out of its cache.
# dockerd is not process 1, since it would not reap the shims.
_START = """
mount -t tmpfs run /run
ip link set lo up
cd "$1"
mount --bind "$2" lower
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work cache cache/kubedrill
dockerd --config-file daemon.json &
wait
"""
_NAMESPACES = ("--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child")


@dataclass(frozen=True)
class Docker:
    """Running second Docker, with a user whose home directory is in `directory`.

    Args:
        pid: process 1 of the namespaces, as this machine sees it.
    """

    directory: Path
    binaries: Path
    pid: int

    def run(self, *argv: str, online: bool = False, check: bool = True) -> shell.Result:
        """Run a command beside this Docker.

        Args:
            online: stay in this machine's network, from which no container can be reached.
        """
        namespaces = ["--mount", "--pid", *([] if online else ["--net"])]
        enter = ["nsenter", f"--target={self.pid}", *namespaces, f"--wdns={paths.repository()}"]
        environment = _environment(self.directory, self.binaries)
        return shell.run([*enter, *environment, *argv], check=check, timeout=1800)

    def kubedrill(self, *words: str, online: bool = False) -> str:
        """Run a command of kubedrill, and return its output."""
        return self.run(sys.executable, "-m", "kubedrill", *words, online=online).output


@contextlib.contextmanager
def started() -> Iterator[Docker]:
    """Start the second Docker. Remove it with all that it has at the end of the `with` block.

    The test needs the mark `root`.
    """
    debian_13.require_tools(*host_packages.FOR_SECOND_DOCKER)
    binaries = _ensure_binaries()
    cgroup = f"kubedrill-test-{os.getpid()}"
    with contextlib.ExitStack() as undo:
        directory = undo.enter_context(
            cache.locked_temporary_directory(debian_13.cache_directory())
        )
        _prepare(directory, cgroup)
        undo.callback(_remove_cgroups, cgroup)
        command = [
            # The kernel ends the namespaces if this process is killed.
            *("setpriv", "--pdeathsig", "KILL", "unshare", *_NAMESPACES),
            *_environment(directory, binaries),
            *("bash", "-ec", _START, "bash", str(directory), str(paths.cache())),
        ]
        log = directory / "dockerd.log"
        unshare = shell.start_daemon(command, log)
        undo.callback(_stop, unshare)
        # Before dockerd logs this line, the namespace may still have this machine's /run.
        until(
            lambda: _read_log(unshare, log),
            lambda text: ("API listen on" in text, text[-1000:]),
            within=180,
            what="the second Docker has started",
        )
        (pid,) = _children(unshare)
        yield Docker(directory, binaries, pid)


def _ensure_binaries() -> Path:
    address = digest.content_address(debian_13.RELEASE, *_PACKAGES, _BINARIES)
    target = debian_13.cache_directory() / f"docker-{address}"
    return cache.ensure(target, lambda new: debian_13.unpack(_PACKAGES, _BINARIES, new))


def _prepare(directory: Path, cgroup: str) -> None:
    for name in ("lower", "upper", "work", "cache/kubedrill", "home"):
        (directory / name).mkdir(parents=True)
    settings = {
        "features": {"containerd-snapshotter": True},
        "data-root": str(directory / "data"),
        "cgroup-parent": f"/{cgroup}",
    }
    (directory / "daemon.json").write_text(json.dumps(settings))


def _environment(directory: Path, binaries: Path) -> list[str]:
    """Return a prefix that keeps a command from this user's Docker, state and kubeconfig."""
    home = directory / "home"
    return [
        *("env", "-u", "DOCKER_CONTEXT", "-u", "DOCKER_TLS_VERIFY", "-u", "DOCKER_CERT_PATH"),
        f"PATH={binaries}:{os.environ['PATH']}:/usr/sbin",
        "DOCKER_HOST=unix:///run/docker.sock",
        f"DOCKER_CONFIG={home / 'docker'}",
        f"KUBECONFIG={home / 'kubeconfig'}",
        f"XDG_STATE_HOME={home / 'state'}",
        f"XDG_CACHE_HOME={directory / 'cache'}",
    ]


def _read_log(unshare: shell.Daemon, log: Path) -> str:
    text = log.read_text(errors="replace")
    if unshare() is not None:
        raise KubedrillError("the second Docker did not start", evidence=text.splitlines()[-15:])
    return text


def _children(unshare: shell.Daemon) -> list[int]:
    found = shell.run(["pgrep", "--parent", str(unshare.pid)], check=False).stdout
    return [int(pid) for pid in found.split()]


def _stop(unshare: shell.Daemon) -> None:
    """Kill process 1 of the namespaces. unshare ends after all their processes have."""
    if unshare() is not None:
        return
    for pid in _children(unshare) or [unshare.pid]:
        os.kill(pid, signal.SIGKILL)
    until(
        unshare,
        lambda status: (status is not None, "it is running"),
        within=180,
        what="the second Docker has ended",
    )


def _remove_cgroups(name: str) -> None:
    """Remove the cgroups of the containers, which belong to no namespace."""
    root = Path("/sys/fs/cgroup")
    for top in [*root.glob(name), *root.glob(f"*/{name}")]:
        for directory, _, _ in os.walk(top, topdown=False):
            Path(directory).rmdir()

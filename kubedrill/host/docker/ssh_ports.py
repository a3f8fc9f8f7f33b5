"""Forward ports of this machine's 127.0.0.1 to the same ports of a Docker host that is
reached by ssh://.

So a cluster's ports stay on that host's loopback address. One ssh process for each cluster outlives
the command that starts it, because kubectl needs the ports later. It is found, and ended, by its
control socket.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.system import locks, paths, shell
from kubedrill.system.wait import until

_SETTINGS = (
    *("BatchMode=yes", "ExitOnForwardFailure=yes", "ServerAliveInterval=15"),
    # The user's settings might send ssh into the background, where the end of the process would
    # mean nothing.
    "ControlPersist=no",
)
# Seconds until ssh has logged in.
_LOGIN = 30.0


def ensure(address: str, cluster: str, ports: Collection[int]) -> None:
    """Start forwarding a cluster's TCP ports, unless that is running.

    Args:
        address: ssh://USER@HOST:PORT.

    Raises:
        KubedrillError: ssh does not reach the host, or a port of this machine is taken.
    """
    control = _control(address, cluster)
    with locks.in_turn(f"ssh-{control.name}"):
        if _ask(control, "check"):
            return
        control.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        log = control.with_suffix(".log")
        for stale in (control, log):
            stale.unlink(missing_ok=True)
        where = urlsplit(address)
        forwards = [
            word for port in sorted(ports) for word in ("-L", f"127.0.0.1:{port}:127.0.0.1:{port}")
        ]
        options = login_options(where, _SETTINGS)
        command = [
            "ssh",
            "-N",
            "-M",
            "-S",
            control.name,
            *options,
            *forwards,
            "--",
            where.hostname or "",
        ]
        # A socket's path may have about 100 bytes, so ssh gets a relative one.
        process = shell.start_daemon(
            ["sh", "-c", 'cd "$0" && exec "$@"', str(control.parent), *command], log
        )
        await_login(lambda: process.poll() is not None or _ask(control, "check"))
        if not _ask(control, "check"):
            raise KubedrillError(
                f"ssh cannot forward the ports of {cluster} from {where.hostname}",
                evidence=log.read_text(errors="replace").splitlines()[-3:],
                todo=[
                    "these ports of this machine must be free: "
                    f"{', '.join(map(str, sorted(ports)))}"
                ],
            )


def end(address: str, cluster: str) -> None:
    """Stop forwarding a cluster's ports. It is no error if none are forwarded."""
    control = _control(address, cluster)
    _ask(control, "exit")
    control.with_suffix(".log").unlink(missing_ok=True)


def login_options(where: SplitResult, settings: Sequence[str]) -> list[str]:
    """Return ssh's options for some settings,
    and for the user and the port of an ssh:// address.
    """
    user = ["-l", where.username] if where.username else []
    port = ["-p", str(where.port)] if where.port else []
    return [*(word for setting in settings for word in ("-o", setting)), *user, *port]


def await_login(is_done: Callable[[], bool]) -> None:
    """Wait until ssh has logged in or ended. If that takes too long, return without an error."""
    with contextlib.suppress(TimedOut):
        until(
            is_done, lambda done: (done, "it is logging in"), within=_LOGIN, every=0.05, what="ssh"
        )


def _control(address: str, cluster: str) -> Path:
    return paths.state() / "ssh" / hashlib.sha256(f"{address} {cluster}".encode()).hexdigest()[:16]


def _ask(control: Path, request: str) -> bool:
    """Send a request to the ssh process of a control socket,
    and return whether there is such a process.
    """
    command = ["ssh", "-S", control.name, "-O", request, "kubedrill"]
    return (
        control.exists()
        and shell.run(command, cwd=control.parent, check=False, timeout=10).status == 0
    )

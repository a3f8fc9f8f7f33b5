"""Lead a unix socket of this process to Docker on another host.

So all code that talks to a Docker daemon knows one kind of address.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import os
import re
import select
import shutil
import signal
import socket
import ssl
import tempfile
import threading
from collections import deque
from collections.abc import Callable
from pathlib import Path
from urllib.parse import SplitResult, unquote, urlsplit

from kubedrill.errors import DaemonUnavailable
from kubedrill.host import tls as host_tls
from kubedrill.host.docker import ssh_ports
from kubedrill.system import connection_errors, shell

_PIECE, _PILE = 1 << 16, 1 << 20
_LATER = (ssl.SSLWantReadError, ssl.SSLWantWriteError)
_CONNECT = 10.0
# A connection ends after a minute without a sign of life. Otherwise a command would wait for ever
# for a host that was switched off. macOS calls the first limit TCP_KEEPALIVE. The last one is in
# milliseconds.
_GONE = {
    "TCP_KEEPIDLE": 15,
    "TCP_KEEPALIVE": 15,
    "TCP_KEEPINTVL": 15,
    "TCP_KEEPCNT": 3,
    "TCP_USER_TIMEOUT": 60_000,
}
_PORT = 2375
_DOCKER = "/var/run/docker.sock"
# Why the latest connection to a Docker daemon failed, if it did. A relay's client sees only that
# its own connection ends.
_failure: deque[str] = deque(maxlen=1)


def failure() -> tuple[str, ...]:
    """Return why the latest connection to a Docker daemon on another host failed.

    Empty if it did not.
    """
    return tuple(_failure)


@functools.cache
def opened(address: str, certificates: Path | None = None, verify: bool = True) -> Path:
    """Return a unix socket that leads to a Docker daemon as long as this process runs.

    Args:
        address: tcp://HOST:PORT or ssh://USER@HOST:PORT, which may end with the path of Docker's
            socket there.
        certificates: the directory with ca.pem, cert.pem and key.pem, if Docker is behind TLS.
        verify: False to use TLS without checking Docker's certificate.

    Raises:
        DaemonUnavailable: the address is of another kind, a certificate is unusable, or ssh does
            not reach the host.
    """
    try:
        where = urlsplit(address)
        port = where.port
    except ValueError as error:
        raise _unavailable(f"{address} is malformed: {error}") from error
    # A socket's path may have about 100 bytes, so it is not in the directory of this user's state.
    directory = Path(tempfile.mkdtemp(prefix="kubedrill-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    path = directory / "engine.sock"
    if where.scheme == "ssh" and where.hostname:
        remote = unquote(where.path) if where.path.strip("/") else _DOCKER
        if ":" in remote:  # ssh would read it as HOST:PORT
            raise _unavailable(f"ssh cannot forward a socket with a colon in its path: {remote}")
        _forward_by_ssh(where, path, remote)
    elif where.scheme in ("tcp", "http", "https") and where.hostname:
        target = (where.hostname, port or _PORT)
        tls = (
            _tls(certificates, verify)
            if certificates or where.scheme == "https" or not verify
            else None
        )
        serve(path, lambda: _connected(target, tls))
    else:
        raise _unavailable(f"{address} is no unix://, tcp:// or ssh:// address")
    return path


def serve(path: Path, connect: Callable[[], socket.socket]) -> None:
    """Listen on a unix socket, and copy each connection to and from a new one that
    `connect` opens.
    """
    server = socket.socket(socket.AF_UNIX)
    server.bind(str(path))
    server.listen(64)

    def accept() -> None:
        while True:
            client, _ = server.accept()
            threading.Thread(target=join, args=(client, connect), daemon=True).start()

    threading.Thread(target=accept, name="engine-relay", daemon=True).start()


def join(client: socket.socket, connect: Callable[[], socket.socket]) -> None:
    """Copy a connection to and from a new one, until both have ended."""
    # The client notices that nobody answers.
    with client, contextlib.suppress(OSError), connect() as docker:
        _copy(client, docker)


def _copy(one: socket.socket, another: socket.socket) -> None:
    """Copy both ways in one thread: two must not use a TLS connection at the same time."""
    other = {one: another, another: one}
    unsent, talking = {one: b"", another: b""}, {one, another}
    for each in other:
        each.setblocking(False)
    while talking or any(unsent.values()):
        # What one side does not take yet must not pile up.
        listened = [each for each in talking if len(unsent[other[each]]) < _PILE]
        # Decrypted data may wait inside a TLS connection, where select does not see it.
        decrypted = [
            each for each in listened if isinstance(each, ssl.SSLSocket) and each.pending()
        ]
        waiting = [each for each in unsent if unsent[each]]
        readable, writable, _ = select.select(listened, waiting, [], 0 if decrypted else None)
        for each in {*readable, *decrypted}:
            if (piece := _received(each)) is not None:
                unsent[other[each]] += piece
                if not piece:
                    talking.discard(each)
        for each in writable:
            with contextlib.suppress(BlockingIOError, *_LATER):
                unsent[each] = unsent[each][each.send(unsent[each]) :]
        for each in other:
            if other[each] not in talking and not unsent[each]:
                with contextlib.suppress(OSError):
                    # SSLSocket's own method would end both directions.
                    socket.socket.shutdown(each, socket.SHUT_WR)


def _received(source: socket.socket) -> bytes | None:
    """Return what a connection has sent; nothing at its end,
    and None if no whole record has arrived yet.
    """
    try:
        return source.recv(_PIECE)
    except (BlockingIOError, *_LATER):
        return None
    except OSError as error:  # it was cut off
        # With TLS 1.3, a refusal of our certificate comes after the handshake.
        if isinstance(error, ssl.SSLError):
            _failure.append(connection_errors.plain(error))
        return b""


def _connected(target: tuple[str, int], tls: ssl.SSLContext | None) -> socket.socket:
    try:
        made = socket.create_connection(target, timeout=_CONNECT)
        if tls:
            made = tls.wrap_socket(made, server_hostname=target[0])
    except OSError as error:
        _failure.append(f"{target[0]}:{target[1]}: {connection_errors.plain(error)}")
        raise
    _failure.clear()
    made.settimeout(None)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _GONE.items():
        if hasattr(socket, name):
            made.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return made


def _tls(certificates: Path | None, verify: bool) -> ssl.SSLContext:
    """Return the TLS settings.

    A context of the docker command may lack the CA, or the client's certificate.
    """
    try:
        files = {file.name: str(file) for file in certificates.iterdir()} if certificates else {}
        tls = host_tls.client(files.get("ca.pem"), verify=verify)
        if "cert.pem" in files:
            tls.load_cert_chain(files["cert.pem"], files.get("key.pem"))
    except OSError as error:  # ssl.SSLError is an OSError
        raise _unavailable(f"the certificates in {certificates} cannot be used: {error}") from error
    return tls


def _forward_by_ssh(where: SplitResult, path: Path, remote: str) -> None:
    """Let ssh forward the socket. Its settings for the host count, as for the docker command."""
    settings = (
        "BatchMode=yes",
        "ExitOnForwardFailure=yes",
        "ControlPath=none",
        "ServerAliveInterval=15",
    )
    options = ssh_ports.login_options(where, settings)
    log = path.with_name("ssh.log")
    # `cat` ends with its input, and so with this process, even if that is killed.
    command = ["ssh", "-T", *options, "-L", f"{path}:{remote}", "--", where.hostname or "", "cat"]
    process = shell.start_daemon(command, log, tied=True)

    def end() -> None:
        if process.poll() is None:
            os.kill(process.pid, signal.SIGTERM)

    atexit.register(end)
    ssh_ports.await_login(lambda: path.exists() or process.poll() is not None)
    if not path.exists():
        raise _unavailable(*log.read_text(errors="replace").splitlines()[-3:])


@functools.cache
def real_host(name: str) -> str:
    """Return the host behind a name in ssh's settings, which other programs do not know."""
    told = shell.run(["ssh", "-G", "--", name], check=False).stdout
    found = re.search(r"^hostname (\S+)$", told, flags=re.MULTILINE)
    return found[1] if found else name


def _unavailable(*evidence: str) -> DaemonUnavailable:
    _failure.append("; ".join(evidence))
    return DaemonUnavailable(
        "Docker on the other host cannot be reached",
        evidence=list(evidence),
        todo=["check DOCKER_HOST, or the context of the docker command: docker context ls"],
    )

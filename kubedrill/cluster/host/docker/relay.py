"""Make a Docker daemon on another host available through a local Unix socket.

For tcp:// addresses, threads of this process copy the data, adding TLS if needed. For ssh://
addresses, an ssh process forwards the socket.

The Docker SDK's own transports (7.2) would cost users more. For ssh:// it needs paramiko here and
the docker command there. Over TLS, a command's output is garbled once its input is closed, nothing
notices a host that is switched off, and Python 3.13 refuses the CA that Docker's manual creates.
"""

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

from kubedrill.cluster.host import tls as host_tls
from kubedrill.cluster.host.docker import ssh_ports
from kubedrill.cluster.host.docker.docker_tls import DockerTls
from kubedrill.system import connection_errors, shell
from kubedrill.system.errors import DaemonUnavailable

_READ_SIZE = 1 << 16
# Bytes that may wait for a slow receiver.
_MAX_BUFFER = 1 << 20
_TLS_WOULD_BLOCK = (ssl.SSLWantReadError, ssl.SSLWantWriteError)
_CONNECT_SECONDS = 10.0
# TCP keepalive options that close a connection after a minute of silence. Otherwise a command would
# wait forever for a host that was switched off. TCP_KEEPALIVE is macOS's name for TCP_KEEPIDLE.
# TCP_USER_TIMEOUT is in milliseconds.
_KEEPALIVE_OPTIONS = {
    "TCP_KEEPIDLE": 15,
    "TCP_KEEPALIVE": 15,
    "TCP_KEEPINTVL": 15,
    "TCP_KEEPCNT": 3,
    "TCP_USER_TIMEOUT": 60_000,
}
_DEFAULT_PORT = 2375
_DEFAULT_SOCKET = "/var/run/docker.sock"
# Why the latest connection to the daemon failed; empty if it succeeded. This is recorded here
# because a client of the relay sees only that its own connection is closed.
_last_failure: deque[str] = deque(maxlen=1)


def last_connection_failure() -> tuple[str, ...]:
    """Return why the latest connection to a Docker daemon on another host failed.

    Empty if that connection succeeded.
    """
    return tuple(_last_failure)


@functools.cache
def open_relay(address: str, tls: DockerTls | None = None) -> Path:
    """Return a unix socket that leads to a Docker daemon as long as this process runs.

    Args:
        address: tcp://HOST:PORT or ssh://USER@HOST:PORT, which may end with the path of Docker's
            socket there.

    Raises:
        DaemonUnavailable: the address is of another kind, a certificate is unusable, or ssh does
            not reach the host.
    """
    try:
        url = urlsplit(address)
        port = url.port
    except ValueError as error:
        raise _build_error(f"{address} is malformed: {error}") from error
    # Use a short temporary path, because a socket's path is limited to about 100 bytes.
    directory = Path(tempfile.mkdtemp(prefix="kubedrill-"))
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    path = directory / "engine.sock"
    if url.scheme == "ssh" and url.hostname:
        _forward_by_ssh(url, path, _find_remote_socket(url))
    elif url.scheme in ("tcp", "http", "https") and url.hostname:
        target = (url.hostname, port or _DEFAULT_PORT)
        if url.scheme == "https":
            tls = tls or DockerTls()
        context = _build_tls_context(tls) if tls else None
        serve(path, lambda: connect_to(target, context))
    else:
        raise _build_error(f"{address} is no unix://, tcp:// or ssh:// address")
    return path


def _find_remote_socket(url: SplitResult) -> str:
    """Return the path of Docker's socket on the host of an ssh:// URL."""
    remote = unquote(url.path) if url.path.strip("/") else _DEFAULT_SOCKET
    if ":" in remote:  # ssh would read it as HOST:PORT
        raise _build_error(f"ssh cannot forward a socket with a colon in its path: {remote}")
    return remote


def serve(path: Path, connect: Callable[[], socket.socket]) -> None:
    """Listen on a unix socket, and relay each connection to a new one that `connect` opens."""
    server = socket.socket(socket.AF_UNIX)
    server.bind(str(path))
    server.listen(64)

    def accept() -> None:
        while True:
            client, _ = server.accept()
            threading.Thread(target=relay_connection, args=(client, connect), daemon=True).start()

    threading.Thread(target=accept, name="engine-relay", daemon=True).start()


def relay_connection(client: socket.socket, connect: Callable[[], socket.socket]) -> None:
    """Open a connection with `connect`, and relay `client` to it until both sides have closed."""
    # Errors need no report here: the client sees that its connection ends.
    with client, contextlib.suppress(OSError), connect() as docker:
        _copy_both_ways(client, docker)


def _copy_both_ways(client: socket.socket, docker: socket.socket) -> None:
    """Copy data between two connections until both have ended.

    A single thread handles both directions, because a TLS connection is not thread-safe.
    """
    peer_of = {client: docker, docker: client}
    unsent_to = {client: b"", docker: b""}
    open_sources = {client, docker}
    for connection in peer_of:
        connection.setblocking(False)

    while open_sources or any(unsent_to.values()):
        # Stop reading from one side while the other side does not take the data.
        sources = [
            source for source in open_sources if len(unsent_to[peer_of[source]]) < _MAX_BUFFER
        ]
        sinks = [sink for sink, data in unsent_to.items() if data]
        readable, writable = _await_ready(sources, sinks)
        for source in readable:
            piece = _receive(source)
            if piece:
                unsent_to[peer_of[source]] += piece
            elif piece == b"":  # end of stream; None would mean that no data is ready yet
                open_sources.discard(source)
        for sink in writable:
            with contextlib.suppress(BlockingIOError, *_TLS_WOULD_BLOCK):
                sent = sink.send(unsent_to[sink])
                unsent_to[sink] = unsent_to[sink][sent:]
        # Once a source has ended and its data is delivered, pass the end of stream on.
        for sink, source in peer_of.items():
            if source not in open_sources and not unsent_to[sink]:
                with contextlib.suppress(OSError):
                    # Call the base class, because SSLSocket.shutdown would end both directions.
                    socket.socket.shutdown(sink, socket.SHUT_WR)


def _await_ready(
    sources: list[socket.socket], sinks: list[socket.socket]
) -> tuple[set[socket.socket], list[socket.socket]]:
    """Wait until a source can be read or a sink can be written, and return those that can."""
    # Decrypted data may wait inside a TLS connection, where select does not see it.
    decrypted = [
        source for source in sources if isinstance(source, ssl.SSLSocket) and source.pending()
    ]
    timeout = 0 if decrypted else None
    readable, writable, _ = select.select(sources, sinks, [], timeout)
    return {*readable, *decrypted}, writable


def _receive(source: socket.socket) -> bytes | None:
    """Read from a connection. Return b"" at end of stream, and None if no data is ready yet."""
    try:
        return source.recv(_READ_SIZE)
    except (BlockingIOError, *_TLS_WOULD_BLOCK):
        return None
    except OSError as error:  # it was cut off
        # With TLS 1.3, a refusal of our certificate comes after the handshake.
        if isinstance(error, ssl.SSLError):
            _last_failure.append(connection_errors.describe_cause(error))
        return b""


def connect_to(target: tuple[str, int], tls: ssl.SSLContext | None) -> socket.socket:
    """Open a connection that ends by itself if the other host is switched off."""
    host, port = target
    try:
        connection = socket.create_connection(target, timeout=_CONNECT_SECONDS)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            connection = tls.wrap_socket(connection, server_hostname=host)
    except OSError as error:
        _last_failure.append(f"{host}:{port}: {connection_errors.describe_cause(error)}")
        raise
    _last_failure.clear()
    connection.settimeout(None)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE_OPTIONS.items():
        if hasattr(socket, name):
            connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
    return connection


def _build_tls_context(tls: DockerTls) -> ssl.SSLContext:
    try:
        context = host_tls.client(str(tls.authority) if tls.authority else None, verify=tls.verify)
        if tls.authority and not tls.verify:
            context.load_verify_locations(tls.authority)  # the docker command reads it anyway
    except OSError as error:  # ssl.SSLError is an OSError
        raise _build_error(f"{tls.authority} cannot be used: {error}") from error
    if tls.client_files:
        certificate, key = tls.client_files
        try:
            # Without a password, OpenSSL would prompt for that of an encrypted key.
            context.load_cert_chain(certificate, key, password="")
        except OSError as error:
            raise _build_error(f"{certificate} and {key} cannot be used: {error}") from error
    return context


def _forward_by_ssh(url: SplitResult, path: Path, remote: str) -> None:
    """Start an ssh process that forwards the local socket `path` to the socket `remote`.

    The user's ssh configuration for the host applies, as it does for the docker command.
    """
    settings = (
        "BatchMode=yes",
        "ExitOnForwardFailure=yes",
        "ControlPath=none",
        "ServerAliveInterval=15",
    )
    options = ssh_ports.login_options(url, settings)
    log = path.with_name("ssh.log")
    # Tie ssh to this process: the remote `cat` exits when its input closes, which happens even if
    # this process is killed.
    command = ["ssh", "-T", *options, "-L", f"{path}:{remote}", "--", url.hostname or "", "cat"]
    process = shell.start_daemon(command, log, tied=True)

    def stop_ssh() -> None:
        if process.poll() is None:
            os.kill(process.pid, signal.SIGTERM)

    atexit.register(stop_ssh)
    ssh_ports.await_login(lambda: path.exists() or process.poll() is not None)
    if not path.exists():
        raise _build_error(*log.read_text(errors="replace").splitlines()[-3:])


@functools.cache
def real_host(name: str) -> str:
    """Resolve an alias in the user's ssh configuration to a host name that other programs know."""
    settings = shell.run(["ssh", "-G", "--", name], check=False).stdout
    match = re.search(r"^hostname (\S+)$", settings, flags=re.MULTILINE)
    return match[1] if match else name


def _build_error(*evidence: str) -> DaemonUnavailable:
    """Return the error for an unreachable daemon, and record it as the last failure."""
    _last_failure.append("; ".join(evidence))
    return DaemonUnavailable(
        "Docker on the other host cannot be reached",
        evidence=list(evidence),
        todo=["check DOCKER_HOST, or the context of the docker command: docker context ls"],
    )

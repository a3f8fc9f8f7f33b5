"""Find the Docker daemon's address as the docker command does, and query a daemon's socket.

The Docker SDK's reader of contexts does not fit: it finds none without a config.json, and drops TLS
if a context has a CA but no client certificate (docker 7.2).
"""

import contextlib
import functools
import hashlib
import json
import os
import socket
import struct
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal
from urllib.parse import urlsplit

from kubedrill.cluster.host.docker import docker_tls, podman
from kubedrill.cluster.host.prerequisites import program_path
from kubedrill.system.errors import DaemonUnavailable

if TYPE_CHECKING:
    from urllib3 import BaseHTTPResponse
    from urllib3.connection import HTTPConnection

DEFAULT_SOCKET = Path("/var/run/docker.sock")
_UNIX_SCHEME = "unix://"
_PING_SECONDS = 5
_CALL_SECONDS = 60

# Outcome of a ping: Docker responds, this user may not open the socket, or there is no response.
Answer = Literal["answers", "forbidden", "silent"]


def socket_path(environ: Mapping[str, str] | None = None) -> Path | None:
    """Return the unix socket of the Docker daemon that `address` names.

    None if Docker has another kind of address.
    """
    docker_address = address(environ)
    if not docker_address.startswith(_UNIX_SCHEME):
        return None
    return Path(docker_address.removeprefix(_UNIX_SCHEME))


def address(environ: Mapping[str, str] | None = None) -> str:
    """Return the address of the Docker daemon: unix://PATH, tcp://HOST:PORT or ssh://USER@HOST.

    DOCKER_HOST has priority. On Linux, a running local daemon comes next, and then the current
    Docker context. On other systems the context comes first, because programs such as Docker
    Desktop and colima create a context for their VM. Podman is the last resort.
    """
    environ = os.environ if environ is None else environ
    docker_host = environ.get("DOCKER_HOST", "")
    if docker_host:
        return docker_host
    current_context = context(environ)
    if current_context is None:
        return f"{_UNIX_SCHEME}{choose_default_socket()}"
    _, context_address = current_context
    return _prefer_local_daemon(context_address)


@functools.cache
def choose_default_socket(
    which: Callable[[str], object] = program_path,
    try_socket: Callable[[Path], Answer] | None = None,
) -> Path:
    """Return Podman's socket if this host has Podman and no Docker, and otherwise Docker's."""
    if sys.platform != "linux" or not which("podman") or which("dockerd"):
        return DEFAULT_SOCKET
    has_docker = (try_socket or ping)(DEFAULT_SOCKET) != "silent"
    return DEFAULT_SOCKET if has_docker else podman.SOCKET


@functools.cache  # never switch daemons within a process, even if one stops responding for a while
def _prefer_local_daemon(context_address: str) -> str:
    """Return the address of this Linux host's Docker daemon, or else that of the context."""
    has_local_daemon = sys.platform == "linux" and ping(DEFAULT_SOCKET) != "silent"
    return f"{_UNIX_SCHEME}{DEFAULT_SOCKET}" if has_local_daemon else context_address


def local_socket() -> Path:
    """Return a unix socket through which this process reaches Docker, wherever Docker is.

    Raises:
        DaemonUnavailable: Docker is on another host, and the relay to it cannot be opened.
    """
    path = socket_path()
    if path:
        return path
    from kubedrill.cluster.host.docker import relay

    return relay.open_relay(address(), choose_tls())


def last_connection_failure() -> tuple[str, ...]:
    """Return why the latest connection to a remote Docker daemon failed, such as a TLS error."""
    is_local = socket_path() is not None
    if is_local:
        return ()
    from kubedrill.cluster.host.docker import relay

    return relay.last_connection_failure()


def choose_tls(environ: Mapping[str, str] | None = None) -> docker_tls.DockerTls | None:
    """Return how the docker command secures a connection to tcp://; None if it uses no TLS."""
    environ = os.environ if environ is None else environ
    current_context = _read_context(environ)
    if current_context is None:
        return docker_tls.from_variables(environ, lambda: _config_directory(environ))
    name, endpoint = current_context
    directory = _config_directory(environ) / "contexts" / "tls" / _context_id(name) / "docker"
    return docker_tls.from_context(directory, verify=endpoint.get("SkipTLSVerify") is not True)


def remote_host(environ: Mapping[str, str] | None = None) -> str:
    """Return the host in Docker's address, as in tcp://docker:2375. Empty for a unix socket."""
    docker_address = address(environ)
    if docker_address.startswith(_UNIX_SCHEME):
        return ""
    return urlsplit(docker_address).hostname or ""


def real_host() -> str:
    """Return the host in Docker's address. An alias in ssh's settings is resolved."""
    host = remote_host()
    if not address().startswith("ssh:"):
        return host
    from kubedrill.cluster.host.docker import relay

    return relay.real_host(host)


def context(environ: Mapping[str, str] | None = None) -> tuple[str, str] | None:
    """Return the name of the current Docker context and the address of its daemon.

    Returns None for the default context, or if DOCKER_HOST is set.

    https://docs.docker.com/engine/manage-resources/contexts/
    """
    current_context = _read_context(os.environ if environ is None else environ)
    if current_context is None:
        return None
    name, endpoint = current_context
    return name, str(endpoint["Host"])


def _read_context(environ: Mapping[str, str]) -> tuple[str, Mapping[str, Any]] | None:
    """Return the name and the endpoint's settings of the current context; None for the default."""
    try:
        directory = _config_directory(environ)
        name = environ.get("DOCKER_CONTEXT")
        if not name:
            config = json.loads((directory / "config.json").read_text())
            name = config.get("currentContext")
        if not name or name == "default" or environ.get("DOCKER_HOST"):
            return None
        meta = directory / "contexts" / "meta" / _context_id(name) / "meta.json"
        endpoint = json.loads(meta.read_text())["Endpoints"]["docker"]
        return (name, endpoint) if endpoint["Host"] else None
    except OSError, ValueError, KeyError, AttributeError, TypeError, RuntimeError:
        # The files are missing or malformed. RuntimeError means that there is no home directory.
        return None


def _config_directory(environ: Mapping[str, str]) -> Path:
    directory = environ.get("DOCKER_CONFIG")
    if directory:
        return Path(directory)
    home = environ.get("HOME") or Path.home()
    return Path(home, ".docker")


def _context_id(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def ping(path: Path) -> Answer:
    """Ping Docker on a unix socket: it answers, is silent, or is forbidden to this user."""
    try:
        response = _get(path, "/_ping", _PING_SECONDS)
    except PermissionError:
        return "forbidden"
    except OSError:
        return "silent"
    return "answers" if response.status == 200 else "silent"


def is_served_by_podman(path: Path) -> bool:
    try:
        return podman.PING_HEADER in _get(path, "/_ping", _PING_SECONDS).headers
    except OSError:
        return False


def query(url_path: str, timeout: int = _CALL_SECONDS) -> Mapping[str, Any]:
    """Return the JSON response to a GET request to Docker's API; {} on any failure."""
    try:
        response = _get(local_socket(), url_path, timeout)
        return response.json() if response.status == 200 else {}
    except OSError, ValueError, DaemonUnavailable:
        return {}


def hijack_connection(path: Path, request: str, body: str, timeout: int) -> socket.socket | None:
    """Send a POST request, and return its connection as a raw, two-way stream.

    Docker calls this hijacking; it connects to the streams of a command in a container. `path` is
    Docker's socket, and `request` is the URL path. Returns None if Docker refuses.

    The SDK's exec_start buffers the response, and loses the output that arrives with the headers:
    that of 10 in 10 short commands, if this process is held up for 0.1 s.

    https://docs.docker.com/reference/api/engine/version/v1.41/#tag/Exec/operation/ExecStart
    """
    from http.client import parse_headers

    headers = {"Content-Type": "application/json", "Connection": "Upgrade", "Upgrade": "tcp"}
    with contextlib.suppress(OSError), _connect(path, timeout) as connection:
        connection.request("POST", request, body, headers)
        with connection.sock.makefile("rb", buffering=0) as response:
            status_line = response.readline()
            parse_headers(response)
        if status_line.split()[1:2] in ([b"101"], [b"200"]):
            stream: socket.socket = connection.sock.dup()
            stream.settimeout(None)
            return stream
    return None


def _get(path: Path, url_path: str, timeout: int) -> BaseHTTPResponse:
    with _connect(path, timeout) as connection:
        connection.request("GET", url_path)
        return connection.getresponse()


@contextlib.contextmanager
def _connect(path: Path, timeout: int) -> Iterator[HTTPConnection]:
    """Yield the SDK's connection to a socket. Any failure of it raises an OSError.

    The SDK's whole client would also read the user's logins, and fail if one is malformed.
    """
    # These imports take 0.1 s, and many commands need only the address.
    from http.client import HTTPException

    from docker import transport
    from urllib3.exceptions import HTTPError

    connection = transport.unixconn.UnixHTTPConnection("", str(path), timeout)
    try:
        yield connection
    except (HTTPException, HTTPError) as error:
        raise ConnectionError(f"{path} gave no valid response") from error
    finally:
        connection.close()


def docker_responds() -> bool:
    try:
        return ping(local_socket()) == "answers"
    except DaemonUnavailable:
        return False


def find_listener_pid(path: Path) -> int | None:
    """Return the id of the process that listens on a unix socket (SO_PEERCRED, unix(7)).

    None if it is not visible.
    """
    if sys.platform != "linux":
        return None
    try:
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(_PING_SECONDS)
            client.connect(str(path))
            credentials = client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)  # 3 ints
    except OSError:
        return None
    pid, _uid, _gid = struct.unpack("3i", credentials)
    return int(pid) or None  # 0 is a process outside this PID namespace

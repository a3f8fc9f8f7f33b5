"""Ask Docker over its socket. Importing Docker's Python client would be slow.

Docker may be on another host. Then the socket is one of this process, which leads there (relay.py).
"""

from __future__ import annotations

import functools
import hashlib
import json
import os
import re
import socket
import struct
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from kubedrill.errors import DaemonUnavailable

DEFAULT_SOCKET = Path("/var/run/docker.sock")
_UNIX = "unix://"
_TIMEOUT = 5.0
_CALL = 60.0

Answer = Literal["answers", "forbidden", "silent"]


def socket_path(environ: Mapping[str, str] | None = None) -> Path | None:
    """Return the unix socket of the Docker daemon that `address` names.

    None if Docker has another kind of address.
    """
    where = address(environ)
    return Path(where.removeprefix(_UNIX)) if where.startswith(_UNIX) else None


def address(environ: Mapping[str, str] | None = None) -> str:
    """Return the address of the Docker daemon: unix:///var/run/docker.sock,
    tcp://HOST:PORT or ssh://USER@HOST.

    DOCKER_HOST counts first. On Linux, the Docker daemon of this host comes next, then the one of
    the docker command's context. Elsewhere the context comes first: programs such as Docker Desktop
    and colima create one for their VM.
    """
    known = os.environ if environ is None else environ
    if where := known.get("DOCKER_HOST", ""):
        return where
    found = context(known)
    return f"{_UNIX}{DEFAULT_SOCKET}" if found is None else _unless_here(found[1])


@functools.cache  # a run stays with one Docker daemon, even if that is silent for a while
def _unless_here(address: str) -> str:
    """Return the address of a context's Docker daemon,
    or that of this Linux host's own Docker daemon if it has one.
    """
    is_here = sys.platform == "linux" and ask(DEFAULT_SOCKET) != "silent"
    return f"{_UNIX}{DEFAULT_SOCKET}" if is_here else address


def local_socket() -> Path:
    """Return a unix socket through which this process reaches Docker, wherever Docker is.

    Raises:
        DaemonUnavailable: Docker is on another host, and there is no way there.
    """
    if path := socket_path():
        return path
    from kubedrill.host.docker import relay

    return relay.opened(address(), certificates(), not _skips_verification())


def failure() -> tuple[str, ...]:
    """Return why the latest connection to a Docker daemon on another host failed,
    such as an error of TLS.
    """
    if socket_path():
        return ()
    from kubedrill.host.docker import relay

    return relay.failure()


def _skips_verification() -> bool:
    """Return whether the docker command's context was made with skip-tls-verify."""
    found = _endpoint(os.environ)
    return found is not None and found[1].get("SkipTLSVerify") is True


def certificates(environ: Mapping[str, str] | None = None) -> Path | None:
    """Return the directory with ca.pem, cert.pem and key.pem for a Docker daemon behind TLS.

    None if there is no TLS.

    https://docs.docker.com/engine/security/protect-access/
    """
    known = os.environ if environ is None else environ
    if known.get("DOCKER_HOST"):
        directory = known.get("DOCKER_CERT_PATH")
        if directory:
            return Path(directory)
        return _settings(known) if known.get("DOCKER_TLS_VERIFY") else None
    if found := context(known):
        directory_of_context = _settings(known) / "contexts" / "tls" / _key(found[0]) / "docker"
        return directory_of_context if directory_of_context.is_dir() else None
    return None


def remote_host(environ: Mapping[str, str] | None = None) -> str:
    """Return the host in Docker's address, as in tcp://docker:2375. Empty for a unix socket."""
    where = address(environ)
    return "" if where.startswith(_UNIX) else urlsplit(where).hostname or ""


def real_host() -> str:
    """Return `remote_host`, but for a name in ssh's settings the host behind it."""
    host = remote_host()
    if not address().startswith("ssh:"):
        return host
    from kubedrill.host.docker import relay

    return relay.real_host(host)


def context(environ: Mapping[str, str] | None = None) -> tuple[str, str] | None:
    """Return the context that the docker command uses, with its Docker daemon's address.

    None if it is the default one.

    https://docs.docker.com/engine/manage-resources/contexts/
    """
    found = _endpoint(os.environ if environ is None else environ)
    return None if found is None else (found[0], str(found[1]["Host"]))


def _endpoint(known: Mapping[str, str]) -> tuple[str, Mapping[str, Any]] | None:
    try:
        directory = _settings(known)
        name = known.get("DOCKER_CONTEXT") or json.loads(
            (directory / "config.json").read_text()
        ).get("currentContext")
        if not name or name == "default" or known.get("DOCKER_HOST"):
            return None
        meta = directory / "contexts" / "meta" / _key(name) / "meta.json"
        endpoint = json.loads(meta.read_text())["Endpoints"]["docker"]
        return (name, endpoint) if endpoint["Host"] else None
    except (OSError, ValueError, KeyError, AttributeError, TypeError, RuntimeError):
        # RuntimeError: no home directory.
        return None


def _settings(known: Mapping[str, str]) -> Path:
    return Path(known.get("DOCKER_CONFIG") or Path(known.get("HOME") or Path.home()) / ".docker")


def _key(name: str) -> str:
    return hashlib.sha256(name.encode()).hexdigest()


def ask(path: Path) -> Answer:
    """Return whether a Docker daemon answers `GET /_ping` on a unix socket, is silent,
    or is forbidden to this user.
    """
    try:
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(_TIMEOUT)
            client.connect(str(path))
            client.sendall(b"GET /_ping HTTP/1.0\r\nHost: docker\r\n\r\n")
            status_line = client.makefile("rb").readline()
    except PermissionError:
        return "forbidden"
    except OSError:
        return "silent"
    return "answers" if b" 200 " in status_line else "silent"


def call(
    path: Path, method: str, request: str, body: object = None, *, timeout: float | None = None
) -> tuple[int, dict[str, Any]]:
    """Send a request, and return the HTTP status and the answer's JSON object, which may be empty.

    Args:
        path: Docker's unix socket.
        request: the URL path of the request.

    Raises:
        OSError: Docker does not answer.
    """
    content = b"" if body is None else json.dumps(body).encode()
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(timeout or _CALL)
        client.connect(str(path))
        client.sendall(_http_request(f"{method} {request} HTTP/1.0", content))
        with client.makefile("rb") as stream:
            answer = stream.read()
    first, _, text = answer.partition(b"\r\n\r\n")
    status = re.match(rb"HTTP/1\.. (\d+)", first)
    if status is None:
        raise ConnectionError(f"{path} gave no response")
    found = json.loads(text) if text.strip().startswith(b"{") else {}
    return int(status[1]), found


def take_over(path: Path, request: str, body: str, timeout: float) -> socket.socket | None:
    """Send a POST request that turns the connection into a stream in both directions.

    None if Docker refuses.

    https://docs.docker.com/reference/api/engine/version/v1.41/#tag/Exec/operation/ExecStart
    """
    client = socket.socket(socket.AF_UNIX)
    try:
        client.settimeout(timeout)
        client.connect(str(path))
        client.sendall(
            _http_request(
                f"POST {request} HTTP/1.1", body.encode(), "Connection: Upgrade", "Upgrade: tcp"
            )
        )
        answer = b""
        # Read byte by byte up to the end of the headers. The bytes after them belong to the stream.
        while not answer.endswith(b"\r\n\r\n") and (byte := client.recv(1)):
            answer += byte
        if re.fullmatch(rb"HTTP/1\.. (101|200) .*\r\n\r\n", answer, flags=re.DOTALL):
            client.settimeout(None)
            return client
    except OSError:
        pass
    client.close()
    return None


def _http_request(first_line: str, body: bytes, *headers: str) -> bytes:
    head = [
        first_line,
        "Host: docker",
        "Content-Type: application/json",
        *headers,
        f"Content-Length: {len(body)}",
    ]
    return "\r\n".join(head).encode() + b"\r\n\r\n" + body


def docker_responds() -> bool:
    """Return whether Docker answers."""
    try:
        return ask(local_socket()) == "answers"
    except DaemonUnavailable:
        return False


def peer(path: Path) -> int | None:
    """Return the id of the process that listens on a unix socket (SO_PEERCRED, unix(7)).

    None if it is not visible.
    """
    if sys.platform != "linux":
        return None
    try:
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(_TIMEOUT)
            client.connect(str(path))
            pid = struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[
                0
            ]
    except OSError:
        return None
    return int(pid) or None  # 0 is a process outside this PID namespace


# Names of earlier releases.
engine_answers = docker_responds
way = local_socket

"""Open a TCP connection to a host, perhaps through an HTTP proxy, within one deadline."""

from __future__ import annotations

import errno
import http.client
import ipaddress
import itertools
import random
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from kubedrill.host import proxy as proxies

# Seconds for which the addresses of a name are used without asking again. Ten requests a second are
# no reason for ten queries, and the measured API is not the resolver of this host.
_KEPT = 5.0
# Bytes of a proxy's answer that are read, to find out why it does not connect.
_REASON = 1000
_resolver = ThreadPoolExecutor(4, thread_name_prefix="resolver")
_known: dict[str, tuple[float, list[str]]] = {}
# Linux's ephemeral ports, and the number of the next one that `_connect_from_fresh_port` tries.
_PORTS = range(32768, 61000)
_port_numbers = itertools.count(random.randrange(len(_PORTS)))


def left(deadline: float) -> float:
    """Return the seconds until a time.monotonic(), as a timeout."""
    # A timeout of 0 means "do not wait at all", which fails in another way than a time-out does.
    return max(deadline - time.monotonic(), 1e-3)


def connect(
    host: str, port: int, proxy: str, deadline: float, *, fresh_port: bool = False
) -> socket.socket:
    """Return an open connection.

    Args:
        proxy: URL of an HTTP proxy; '' for none.
        deadline: the time.monotonic() by which the connection must be open.
        fresh_port: whether to avoid the source ports of recent connections. A proxy chooses its
            own.
    """
    if not proxy:
        return _connect(host, port, deadline, fresh_port=fresh_port)
    way = urlsplit(proxy)
    if way.scheme != "http" or not way.hostname:
        raise OSError(f"the proxy {way.scheme}://{way.hostname} is no http:// proxy")
    opened = _connect(way.hostname, way.port or 80, deadline)
    try:
        opened.settimeout(left(deadline))
        target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
        lines = [
            f"CONNECT {target} HTTP/1.1",
            f"Host: {target}",
            *(f"{key}: {value}" for key, value in proxies.login(proxy).items()),
        ]
        opened.sendall("\r\n".join([*lines, "", ""]).encode())
        with http.client.HTTPResponse(opened, method="CONNECT") as answer:
            answer.begin()
            if answer.status != http.client.OK:
                why = answer.read(_REASON).decode(errors="replace").strip()
                # The entrance of a lab in pods says so. Drills must know whether a process listens.
                if why.endswith("connection refused"):
                    raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
                raise OSError(f"Tunnel connection failed: {answer.status} {answer.reason}")
    except http.client.HTTPException as error:
        opened.close()
        raise OSError(f"the proxy gave a wrong response: {type(error).__name__}") from error
    except OSError:
        opened.close()
        raise
    return opened


def _connect(host: str, port: int, deadline: float, *, fresh_port: bool = False) -> socket.socket:
    open_connection = _connect_from_fresh_port if fresh_port else socket.create_connection
    addresses = _addresses(host, deadline)
    for number, address in enumerate(addresses, 1):
        try:
            # Leave time for the other addresses of the name.
            share = left(deadline) / (len(addresses) - number + 1)
            return open_connection((address, port), timeout=share)
        except OSError:
            if number == len(addresses):
                raise
    raise OSError(f"{host} has no address")


def _connect_from_fresh_port(address: tuple[str, int], timeout: float) -> socket.socket:
    """Connect from the next source port in turn.

    Conntrack remembers an unanswered connection to a Service for two minutes, and sends a new one
    from the same port to the same dead pod. The kernel's own choice may repeat a port that soon.
    """
    for _ in _PORTS:
        source = ("", _PORTS[next(_port_numbers) % len(_PORTS)])
        try:
            return socket.create_connection(address, timeout, source)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    raise OSError(errno.EADDRINUSE, "no source port is free")


def _addresses(host: str, deadline: float) -> list[str]:
    """Return the addresses of a host.

    A resolver that does not answer leaves those that were known.
    """
    try:
        return [str(ipaddress.ip_address(host))]
    except ValueError:
        known_at, known = _known.get(host, (0.0, []))
    if known and time.monotonic() < known_at + _KEPT:
        return known
    # getaddrinfo has no timeout of its own.
    asked = _resolver.submit(socket.getaddrinfo, host, None, type=socket.SOCK_STREAM)
    try:
        found = [
            str(answer[4][0])
            for answer in asked.result(left(deadline) / 2 if known else left(deadline))
        ]
    except OSError:  # TimeoutError is an OSError
        if not known:
            raise
        found = known
    _known[host] = time.monotonic(), found
    return found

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
_CACHE_SECONDS = 5.0
# Bytes of a proxy's answer that are read, to find out why it does not connect.
_REASON_BYTES = 1000
_resolver = ThreadPoolExecutor(4, thread_name_prefix="resolver")
# For each host name: when it was resolved, and its addresses.
_address_cache: dict[str, tuple[float, list[str]]] = {}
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
    proxy_url = urlsplit(proxy)
    if proxy_url.scheme != "http" or not proxy_url.hostname:
        raise OSError(f"the proxy {proxy_url.scheme}://{proxy_url.hostname} is no http:// proxy")
    connection = _connect(proxy_url.hostname, proxy_url.port or 80, deadline)
    try:
        connection.settimeout(left(deadline))
        _request_tunnel(connection, host, port, proxy)
    except http.client.HTTPException as error:
        connection.close()
        raise OSError(f"the proxy gave a wrong response: {type(error).__name__}") from error
    except OSError:
        connection.close()
        raise
    return connection


def _request_tunnel(connection: socket.socket, host: str, port: int, proxy: str) -> None:
    """Ask a proxy to CONNECT to a host. Raise OSError if it does not."""
    target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
    lines += [f"{name}: {value}" for name, value in proxies.login(proxy).items()]
    connection.sendall("\r\n".join([*lines, "", ""]).encode())
    with http.client.HTTPResponse(connection, method="CONNECT") as response:
        response.begin()
        if response.status == http.client.OK:
            return
        reason = response.read(_REASON_BYTES).decode(errors="replace").strip()
        # The proxy of a cluster in pods says so. Drills must know whether a process listens.
        if reason.endswith("connection refused"):
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        raise OSError(f"Tunnel connection failed: {response.status} {response.reason}")


def _connect(host: str, port: int, deadline: float, *, fresh_port: bool = False) -> socket.socket:
    open_connection = _connect_from_fresh_port if fresh_port else socket.create_connection
    addresses = _resolve(host, deadline)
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


def _resolve(host: str, deadline: float) -> list[str]:
    """Return the addresses of a host. If the resolver fails, return the last known ones."""
    try:
        return [str(ipaddress.ip_address(host))]
    except ValueError:
        cached_at, cached = _address_cache.get(host, (0.0, []))
    if cached and time.monotonic() < cached_at + _CACHE_SECONDS:
        return cached
    # getaddrinfo has no timeout of its own.
    lookup = _resolver.submit(socket.getaddrinfo, host, None, type=socket.SOCK_STREAM)
    # Leave time to connect to a cached address.
    timeout = left(deadline) / 2 if cached else left(deadline)
    try:
        addresses = [str(socket_address[0]) for *_, socket_address in lookup.result(timeout)]
    except OSError:  # TimeoutError is an OSError
        if not cached:
            raise
        addresses = cached
    _address_cache[host] = time.monotonic(), addresses
    return addresses

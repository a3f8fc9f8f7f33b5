"""Check the HTTP proxy that leads into a cluster's network."""

from __future__ import annotations

import contextlib
import http.client
import socket
from urllib.parse import urlsplit

from kubedrill.errors import KubedrillError
from kubedrill.system import connection_errors
from kubedrill.system.wait import until

_SECONDS = 2.0
# Seconds until a port that has just been published answers.
_OPEN = 30


def is_open_to_all(proxy: str) -> bool:
    """Return whether a proxy serves requests without a password,
    as those of clusters in pods once did.
    """
    way = urlsplit(proxy)
    connection = http.client.HTTPConnection(way.hostname or "", way.port, timeout=_SECONDS)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", "/")
        return connection.getresponse().status != http.HTTPStatus.PROXY_AUTHENTICATION_REQUIRED
    return False


def require_open(proxy: str, closed: KubedrillError) -> None:
    """Raise if the proxy does not answer within half a minute.

    Args:
        closed: says why, and what to do.
    """
    way = urlsplit(proxy)

    def connect() -> str:
        try:
            socket.create_connection((way.hostname or "", way.port or 80), timeout=_SECONDS).close()
        except OSError as error:
            return connection_errors.plain(error)
        return ""

    until(
        connect,
        lambda why: (not why, why),
        within=_OPEN,
        every=0.2,
        what=f"the cluster's proxy at {way.hostname}:{way.port}",
        because=lambda: closed,
    )

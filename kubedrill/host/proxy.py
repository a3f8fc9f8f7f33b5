"""Find the HTTP proxy that this host uses: HTTP_PROXY, HTTPS_PROXY and NO_PROXY,
in upper or lower case.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import unquote, urlsplit
from urllib.request import getproxies

from kubedrill._renamed import old_parameters

_USELESS = re.compile(r"xxxxx:xxxxx@|\bdocker\.internal\b")
_SCHEMES = ("http", "https")


def of_docker(info: Mapping[str, Any]) -> dict[str, str]:
    """Return the proxy through which Docker pulls images, in the form of `getproxies`.

    Args:
        info: what Docker says of itself. It hides the password of a proxy, which is then of no use.
            The proxy of Docker Desktop's VM serves Docker alone.
    """
    told = {
        "http": info.get("HttpProxy"),
        "https": info.get("HttpsProxy"),
        "no": info.get("NoProxy"),
    }
    return {
        key: str(value) for key, value in told.items() if value and not _USELESS.search(str(value))
    }


@old_parameters(engine="docker")
def variables(
    direct: Sequence[str] = (), docker: Mapping[str, str] | None = None
) -> dict[str, str]:
    """Return the environment variables that make other programs use the proxy.

    Empty if this host uses none.

    Args:
        direct: subnets that are reached without the proxy, in addition to those in NO_PROXY.
        docker: the result of `of_docker`, which counts if this process's environment names no
            proxy.
    """
    return as_variables(_found(docker), direct)


def as_variables(found: Mapping[str, str], direct: Sequence[str] = ()) -> dict[str, str]:
    """Return the environment variables for a proxy that is given in the form of `getproxies`."""
    settings = {f"{scheme}_proxy": found[scheme] for scheme in _SCHEMES if scheme in found}
    if not settings:
        return {}
    if around := [*([found["no"]] if "no" in found else []), *direct]:
        settings["no_proxy"] = ",".join(around)
    # curl reads http_proxy only in lower case, and other programs read only upper case.
    return settings | {name.upper(): value for name, value in settings.items()}


def of_url(url: str) -> str:
    """Return the proxy that the environment names for a URL; '' for none,
    and always for this host itself.
    """
    from requests.utils import get_environ_proxies, select_proxy

    host = urlsplit(url).hostname or ""
    try:
        local = ipaddress.ip_address(host).is_loopback
    except ValueError:
        local = host == "localhost"
    return "" if local else select_proxy(url, get_environ_proxies(url)) or ""


def login(url: str) -> dict[str, str]:
    """Return the header with the name and password in a proxy's URL. Empty if the URL has none."""
    from urllib3.util import make_headers

    who = urlsplit(url).netloc.rpartition("@")[0]
    return dict(make_headers(proxy_basic_auth=unquote(who))) if who else {}


@old_parameters(engine="docker")
def is_local(docker: Mapping[str, str] | None = None) -> bool:
    """Return whether the proxy listens on a loopback address,
    which containers and VMs cannot reach.
    """
    return is_loopback(_found(docker))


def is_loopback(found: Mapping[str, str]) -> bool:
    """Return whether a proxy that is given in the form of `getproxies` listens on a
    loopback address.
    """
    hosts = [_host(found[scheme]) for scheme in _SCHEMES if scheme in found]
    return any(host in ("localhost", "::1") or host.startswith("127.") for host in hosts)


def _found(docker: Mapping[str, str] | None) -> Mapping[str, str]:
    mine = getproxies()
    return mine if docker is None or any(scheme in mine for scheme in _SCHEMES) else docker


def _host(url: str) -> str:
    return urlsplit(url if "://" in url else f"//{url}").hostname or ""


# Name of earlier releases.
of_engine = of_docker

"""Find the API servers, the listener and the health check in HAProxy's or nginx's files. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from kubedrill.endpoints import syntax
from kubedrill.endpoints.directory import GUIDE
from kubedrill.endpoints.syntax import HAPROXY, MAIN_FILES, NGINX, Directive, Files, after, number
from kubedrill.errors import InvalidSpec
from kubedrill.kube.network import API_PORT

_API_NAME = re.compile(r"(?i)apiserver|kube|k[38]s|master|control")


@dataclass(frozen=True)
class HealthCheck:
    """How HAProxy checks an API server. Times are seconds.

    Args:
        retry: the pause after a failed check.
        timeout: how long a check waits for a silent server.
        depth: 'tcp', 'tls' or 'http'.
    """

    interval: float
    retry: float
    fall: int
    rise: int
    timeout: float
    depth: str


@dataclass(frozen=True)
class Proxy:
    """The part of a proxy's configuration that serves the API.

    Args:
        place: the file and line of the first server.
        binds: the hosts on which the proxy listens for the API; '' is any.
    """

    program: str
    name: str
    place: str
    servers: tuple[str, ...]
    server_port: int
    binds: tuple[str, ...]
    port: int
    check: HealthCheck | None = None

    @property
    def is_local(self) -> bool:
        """Whether only clients on the proxy's own node reach it."""
        return all(map(is_loopback, self.binds))


def find(files: Files) -> Proxy | None:
    """Return the proxy of the API; None if there is no file of a proxy.

    Raises:
        InvalidSpec: the files do not tell which servers are the API's.
    """
    given = [files[name].path for name in (MAIN_FILES[HAPROXY], MAIN_FILES[NGINX]) if name in files]
    if not given:
        return None
    found = _of_haproxy(syntax.parse(HAPROXY, files)) + _of_nginx(syntax.parse(NGINX, files))
    usual = [proxy for proxy in found if API_PORT in (proxy.server_port, proxy.port)]
    usual.sort(key=lambda proxy: proxy.server_port != API_PORT)
    likely = usual[:1] or [proxy for proxy in found if _API_NAME.search(proxy.name)] or found
    if len(likely) > 1:
        raise InvalidSpec(
            "several backends may be that of the API servers",
            evidence=[f"{proxy.place}: {proxy.name}" for proxy in likely],
            todo=["in a copy of the file, remove the others"],
        )
    if not likely:
        raise InvalidSpec(
            f"found no listener in {' or '.join(given)} that leads to API servers",
            evidence=[
                "HAProxy needs `bind`, and a backend with a `server NAME HOST:PORT` for each",
                "nginx needs a `stream` with `listen`, `proxy_pass` and an `upstream`",
                "servers that come from DNS, as with server-template, cannot be mapped",
            ],
            todo=[GUIDE],
        )
    for server in likely[0].servers:
        if not re.fullmatch(r"[\w.-]+", server) or is_loopback(server):
            what = f"{likely[0].place}: cannot map the server '{server}' to a control plane"
            raise InvalidSpec(what, todo=["name each by its IPv4 address or its host name"])
    return likely[0]


def list_hosts(files: Files) -> tuple[list[str], list[str]]:
    """Return the hosts on which the proxies listen, and those to which they connect."""
    binds, remote = [], []
    for directive in syntax.parse(HAPROXY, files).walk():
        if directive.name in ("bind", "source"):
            binds += "".join(directive.words[:1]).split(",")
        elif directive.name in ("server", "peer", "mailer", "nameserver"):
            remote += directive.words[1:2]
        elif directive.name == "log":
            remote += [word for word in directive.words[:1] if re.search(r"[.:]", word)]
    for directive in syntax.parse(NGINX, files).walk():
        if directive.name in ("listen", "proxy_bind"):
            binds += directive.words[:1]
        elif directive.name == "server":
            remote += directive.words[:1]
        elif directive.name in ("proxy_pass", "error_log", "access_log"):
            target = "".join(directive.words[:1])
            remote += re.findall(r"(?:://|server=|^(?=\S+:\d))([\w-]+[.:][\w.:-]+)", target)
    return _hosts(binds), _hosts(remote)


def is_loopback(host: str) -> bool:
    """Return whether a host is the node itself, wherever that is."""
    return host.startswith("127.") or host in ("localhost", "::1")


def _hosts(addresses: list[str]) -> list[str]:
    hosts = dict.fromkeys(_split(address)[0] for address in addresses)
    return [host for host in hosts if re.fullmatch(r"[\w.-]+", host) and not is_loopback(host)]


def _split(address: str) -> tuple[str, int]:
    """Return the host, or '' for any, and the port, or 0 for none."""
    address = address.strip("\"'").rpartition("@")[2]
    host, _, port = address.rpartition(":")
    if not re.fullmatch(r"[0-9]{1,5}", port):
        host, port = address, "0"
    host = host.strip("[]")
    return ("" if host in ("*", "0.0.0.0", "::") else host), int(port)


def _proxy(program: str, name: str, place: str, servers: list[str], binds: list[str]) -> Proxy:
    listeners = [_split(bind) for bind in binds]
    ports = [port for _, port in listeners]
    port = API_PORT if API_PORT in ports else max(ports)
    hosts = dict.fromkeys(_split(server)[0] for server in servers)
    on_port = tuple(host for host, its_port in listeners if its_port == port)
    return Proxy(program, name, place, tuple(hosts), _split(servers[0])[1] or port, on_port, port)


def _of_haproxy(root: Directive) -> list[Proxy]:
    found = []
    defaults: list[Directive] = []
    for section in root.block:
        if section.name == "defaults":
            defaults = section.block
        servers = [server for server in section.all("server") if len(server.words) > 1]
        name = "".join(section.words[:1])
        binds = []
        for front in root.all("frontend", "listen"):
            targets = [line.words[:1] for line in front.all("default_backend", "use_backend")]
            if front is section or [name] in targets:
                for line in front.all("bind"):
                    binds += "".join(line.words[:1]).split(",")
        if servers and binds:
            addresses = [server.words[1] for server in servers]
            proxy = _proxy(HAPROXY, name, servers[0].place, addresses, binds)
            settings = Directive("", block=[*defaults, *section.block])
            found.append(replace(proxy, check=_health_check(settings, servers[0])))
    return found


def _health_check(settings: Directive, server: Directive) -> HealthCheck | None:
    """The defaults are HAProxy's: https://docs.haproxy.org/2.6/configuration.html#5.2"""

    def words_of(keyword: str) -> list[str]:
        return [word for line in settings.all(keyword) for word in line.words]

    words = words_of("default-server") + server.words
    if "check" not in words:
        return None
    timeout = interval = number(after(words, "inter"), 2, "ms")
    if after(words_of("timeout"), "check"):
        timeout = min(interval, number(after(words_of("timeout"), "connect"), interval, "ms"))
    depth = shallow = "tls" if "check-ssl" in words else "tcp"
    for option in words_of("option"):  # the last one replaces the others
        depth = {"httpchk": "http", "ssl-hello-chk": "tls", "tcp-check": shallow}.get(option, depth)
    retry = number(after(words, "fastinter"), interval, "ms")
    fall, rise = int(number(after(words, "fall"), 3)), int(number(after(words, "rise"), 2))
    return HealthCheck(interval, retry, fall, rise, timeout, depth)


def _of_nginx(root: Directive) -> list[Proxy]:
    stream = Directive("", block=root.entries("stream"))
    found = []
    for upstream in stream.all("upstream"):
        name = "".join(upstream.words)
        servers = [server for server in upstream.all("server") if server.words]
        binds = []
        for front in stream.all("server"):
            if front.value("proxy_pass") == name:
                binds += [line.words[0] for line in front.all("listen") if line.words]
        if servers and binds:
            addresses = [server.words[0] for server in servers]
            found.append(_proxy(NGINX, name, servers[0].place, addresses, binds))
    return found

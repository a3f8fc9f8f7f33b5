"""Find the API servers, the listener and the health check in HAProxy's or nginx's files. Pure."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass, field, replace

from kubedrill.endpoints import syntax
from kubedrill.endpoints.directory import GUIDE
from kubedrill.endpoints.syntax import HAPROXY, MAIN_FILES, NGINX, Directive, Files, after, number
from kubedrill.errors import InvalidSpec
from kubedrill.kube.network import API_PORT

# The health checks of an API server that include etcd.
ASKS_ETCD = re.compile(r"/(healthz|livez|readyz)(?!/ping|\S*exclude=etcd)")
_NO_CONTROL_PLANE = re.compile(r"(?i)bootstrap|worker|compute")
_API_NAME = re.compile(r"(?i)apiserver|kube|k[38]s|master|control")


@dataclass(frozen=True)
class HealthCheck:
    """How HAProxy checks an API server. Times are seconds.

    Args:
        retry: the pause after a failed check.
        timeout: how long a check waits for a silent node; `hang_timeout`, for a hung server.
        depth: 'tcp', 'tls' or 'http'.
    """

    interval: float
    retry: float
    fall: int
    rise: int
    timeout: float
    hang_timeout: float
    depth: str
    asks_etcd: bool


@dataclass(frozen=True)
class Proxy:
    """The part of a proxy's configuration that serves the API.

    Args:
        lines: the settings that hold for the first server, and last its own line.
        servers: the file and line of each control plane, by its host.
        dead: the hosts of servers that are no control planes.
        connect: the seconds after which a connection to a server is given up.
        tries_next: whether the client then gets another server.
        binds: the hosts on which the proxy listens for the API; '' is any.
    """

    program: str
    name: str
    lines: list[Directive] = field(repr=False)
    servers: dict[str, str]
    dead: tuple[str, ...]
    server_port: int
    binds: tuple[str, ...]
    port: int
    check: HealthCheck | None = None
    connect: float = math.inf
    tries_next: bool = False
    has_backups: bool = False
    has_last_resort: bool = False

    @property
    def place(self) -> str:
        """The file and line of the first server."""
        return self.lines[-1].place

    def locate(self, setting: str) -> str:
        """Return the file and line of a setting. A default counts as the first server's."""
        found = [line for line in self.lines if {*setting.split()} <= {line.name, *line.words}]
        return found[-1].place if found else self.place

    @property
    def is_local(self) -> bool:
        """Whether only clients on the proxy's own node reach it."""
        return all(map(is_loopback, self.binds))


def find(files: Files) -> Proxy | None:
    """Return the proxy of the API; None if there is no file of a proxy."""
    given = [files[name].path for name in (MAIN_FILES[HAPROXY], MAIN_FILES[NGINX]) if name in files]
    if not given:
        return None
    found = _of_haproxy(syntax.parse(HAPROXY, files)) + _of_nginx(syntax.parse(NGINX, files))
    usual = [proxy for proxy in found if API_PORT in (proxy.server_port, proxy.port)]
    usual.sort(key=lambda proxy: proxy.server_port != API_PORT)
    first_of_each = list({proxy.program: proxy for proxy in reversed(usual)}.values())
    likely = first_of_each or [proxy for proxy in found if _API_NAME.search(proxy.name)] or found
    if len(likely) > 1:
        raise InvalidSpec(
            "several backends may be that of the API servers",
            evidence=[f"{proxy.place}: {proxy.name}" for proxy in likely],
            todo=["in a copy of the file, remove the others"],
        )
    if not likely:
        for front in syntax.parse(HAPROXY, files).all("frontend", "listen"):
            if ":" in "".join(front.words[1:]):
                raise InvalidSpec(f"{front.place}: since HAProxy 1.6, this address needs a `bind`")
        raise InvalidSpec(
            f"found no listener in {' or '.join(given)} that leads to API servers",
            evidence=[
                "HAProxy needs `bind`, and a backend with a `server NAME HOST:PORT` for each",
                "nginx needs a `stream` with `listen`, `proxy_pass` and an `upstream`",
                "servers that come from DNS, as with server-template, cannot be mapped",
            ],
            todo=[GUIDE],
        )
    for server, place in likely[0].servers.items():
        if not re.fullmatch(r"[\w.-]+", server) or is_loopback(server):
            what = f"{place}: cannot map the server '{server}' to a control plane"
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


def _proxy(program: str, backend: Directive, settings: list[Directive], binds: list[str]) -> Proxy:
    listeners = [_split(bind) for bind in binds]
    ports = [port for _, port in listeners]
    port = API_PORT if API_PORT in ports else max(ports)
    on_port = tuple(host for host, its_port in listeners if its_port == port)
    position = 1 if program == HAPROXY else 0  # HAProxy's servers have names
    servers: dict[str, Directive] = {}
    for line in backend.all("server"):
        servers.setdefault(_split("".join(line.words[position : position + 1]))[0], line)
    planes = {host: line for host, line in servers.items() if _is_plane(host, line)} or servers
    first = next(iter(planes.values()))
    places = {host: line.place for host, line in planes.items()}
    dead = tuple(host for host in servers if host not in planes)
    server_port = _split("".join(first.words[position : position + 1]))[1] or port
    name = "".join(backend.words[:1])
    return Proxy(program, name, [*settings, first], places, dead, server_port, on_port, port)


def _is_plane(host: str, server: Directive) -> bool:
    names = " ".join(name.partition(".")[0] for name in (host, *server.words[:1]))
    return not _NO_CONTROL_PLANE.search(names) and not {"disabled", "down"} & {*server.words[1:]}


def _of_haproxy(root: Directive) -> list[Proxy]:
    found = []
    defaults: list[Directive] = []
    for section in root.block:
        if section.name == "defaults":
            defaults = section.block
        binds, has_fallback = [], False
        for front in root.all("frontend", "listen"):
            rules = front.all("default_backend", "use_backend")
            if front is section or section.words[:1] in [rule.words[:1] for rule in rules]:
                has_fallback |= any("nbsrv" in "".join(rule.words) for rule in rules)
                for line in front.all("bind"):
                    binds += "".join(line.words[:1]).split(",")
        if section.all("server") and binds:
            settings = [line for line in (*defaults, *section.block) if line.name != "server"]
            proxy = _add_timers(_proxy(HAPROXY, section, settings, binds))
            backups = [line.words for line in section.all("server") if "backup" in line.words]
            has_fallback |= any("no-check" in words for words in backups)
            found.append(replace(proxy, has_backups=bool(backups), has_last_resort=has_fallback))
    return found


def _add_timers(proxy: Proxy) -> Proxy:
    """The defaults are HAProxy's: https://docs.haproxy.org/2.6/configuration.html#5.2"""

    def words_of(*keywords: str) -> list[str]:
        return [word for line in proxy.lines if line.name in keywords for word in line.words]

    connect = number(after(words_of("timeout"), "connect"), math.inf, "ms")
    proxy = replace(proxy, connect=connect, tries_next="redispatch" in words_of("option"))
    words = words_of("default-server", "server")
    if "check" not in words:
        return proxy
    uses_tls = bool({"check-ssl", "ssl"} & {*words, *words_of("http-check", "tcp-check")})
    timeout = hang_timeout = interval = number(after(words, "inter"), 2, "ms")
    if read_timeout := after(words_of("timeout"), "check"):
        timeout = min(interval, connect)
        # A TLS handshake counts as a part of connecting, but the hello of ssl-hello-chk does not.
        hang_timeout = timeout if uses_tls else number(read_timeout, interval, "ms")
    depth = shallow = "tls" if uses_tls else "tcp"
    for option in words_of("option"):  # the last one replaces the others
        depth = {"httpchk": "http", "ssl-hello-chk": "tls", "tcp-check": shallow}.get(option, depth)
    asks_etcd = depth == "http" and any(map(ASKS_ETCD.search, words_of("option", "http-check")))
    retry = number(after(words, "fastinter"), interval, "ms")
    fall, rise = int(number(after(words, "fall"), 3)), int(number(after(words, "rise"), 2))
    check = HealthCheck(interval, retry, fall, rise, timeout, hang_timeout, depth, asks_etcd)
    return replace(proxy, check=check)


def _of_nginx(root: Directive) -> list[Proxy]:
    stream = Directive("", block=root.entries("stream"))
    found = []
    for upstream in stream.all("upstream"):
        settings = Directive("", block=list(stream.block))
        for front in stream.all("server"):
            if front.value("proxy_pass") == "".join(upstream.words):
                settings.block += front.block
        binds = [line.words[0] for line in settings.all("listen") if line.words]
        if upstream.all("server") and binds:
            proxy = _proxy(NGINX, upstream, settings.block, binds)
            connect = number(settings.value("proxy_connect_timeout"), 60)
            tries_next = settings.value("proxy_next_upstream") != "off"
            found.append(replace(proxy, connect=connect, tries_next=tries_next))
    return found

"""Services of the user's own: how they are named and asked, and which of their answers are good."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import urlsplit

from kubedrill._renamed import OldName, old_parameters
from kubedrill.application.requests import GOOD, Request
from kubedrill.errors import InvalidSpec, KubedrillError, TimedOut
from kubedrill.host import proxy, tls
from kubedrill.probes.base import Answered, Probe, unanswered_read
from kubedrill.probes.http import Head, Link, SocketAddress, Unanswered, ask_once, parse_head
from kubedrill.results.run import OWN, ProbeInfo
from kubedrill.system import redaction
from kubedrill.system.redaction import shorten_url as shown
from kubedrill.system.wait import until

_SERVICE = re.compile(
    r"(?P<namespace>[a-z0-9-]+)/(?P<name>[a-z0-9-]+)(:(?P<port>[0-9]{1,5}))?(?P<grpc>:grpc)?(?P<path>/\S*)?"
)
_CODES = re.compile(r"([1-5]\d\d)(?:-([1-5]\d\d))?")
_HEADER = re.compile(r"([A-Za-z0-9!#$%&'*+.^_`|~-]+):\s*([\x20-\x7e\x80-\xff]*)")
# Ports of Services that speak TLS, unless the Service itself says so.
_SECURE = (443, 8443)
# Characters of a probe's name, which is also a file name.
_LONGEST = 60
# Seconds in which a URL must answer well before a run begins, and that one request may take.
_FIRST, _REQUEST = 10.0, 5.0
# Modes of the program `probe`: clients that keep their connections, and requests that take seconds.
KEPT, SLOW = "kept", "slow"


@dataclass(frozen=True)
class OwnService:
    """A service of the user's.

    Args:
        text: how the user names it: https://shop.example/health, or shop/cart:8080/ready for a
            Service of the cluster.
        url: what is asked. With the scheme tcp, a connection is enough; grpc is a health check.
        inside: whether pods of the cluster ask. Otherwise this host does.
        good: ranges of status codes, with both ends.
        host: name in TLS and in the header Host; '' for that of the URL.
        secure: whether a Service of the cluster speaks TLS; None if its port tells.
        number: tells services apart whose names differ only in parts that are not shown; 1 for the
            first.
        label: the name to show instead of `text`; '' for none.
        mode: KEPT or SLOW; '' for quick requests, each over a new connection. Only pods have modes.
        method: '' for GET. Only pods send another one, and a `body`.
        as_kubelet: whether pods send the request with the headers of a kubelet, and follow its
            redirects.
        held_port: the name of the Service's port, to keep a request open on each pod that is
            stopping.
    """

    text: str = field(repr=False)
    url: str = field(repr=False)
    inside: bool = False
    good: tuple[tuple[int, int], ...] = ((200, 299),)
    headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    host: str = ""
    secure: bool | None = None
    number: int = 1
    label: str = ""
    mode: str = ""
    method: str = ""
    body: str = field(default="", repr=False)
    as_kubelet: bool = False
    held_port: str | None = None

    @property
    def name(self) -> str:
        """Name for everything that is printed or saved. `text` and `url` may hold a token."""
        return f"{self.label or shown(self.text)}{f' ({self.number})' if self.number > 1 else ''}"

    @property
    def confidential(self) -> bool:
        """Whether requests may hold a secret."""
        return bool(self.headers or self.body) or shown(self.text) != self.text

    @property
    def secrets(self) -> set[str]:
        """What may be secret in the request, in each form in which another program may log it."""
        headers = [(name, value) for name, value in self.headers if name.lower() != "content-type"]
        return redaction.list_url_secrets(self.text, headers) | redaction.list_body_secrets(
            self.body
        )

    @property
    def probe_name(self) -> str:
        """Name of the probe with its samples."""
        name = OWN + re.sub(r"[^a-z0-9]+", "-", self.name.lower()).strip("-")
        return (
            name
            if len(name) <= _LONGEST
            else f"{name[:_LONGEST]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"
        )

    @property
    def title(self) -> str:
        """Title of the probe."""
        return f"{self.name} from {'pods' if self.inside else 'your machine'}"

    def is_called(self, name: str) -> bool:
        """Return whether a user may mean this service: 'shop/cart' is shop/cart:8080/ready, too."""
        if name == self.name:
            return True
        if self.inside:
            return "/" in name and re.match(rf"{re.escape(name)}($|[:/])", self.text) is not None
        return name in (self.text, urlsplit(self.url).hostname)

    def is_good(self, status: int) -> bool:
        """Return whether a status code counts as a good answer."""
        return any(first <= status <= last for first, last in self.good)

    def question(self) -> str:
        """Return the service as the program `probe` reads it (cmd/probe/own.go)."""
        question = {
            "url": self.url,
            "good": self.good,
            "headers": dict(self.headers),
            "host": self.host,
        }
        optional = {
            "mode": self.mode,
            "method": self.method,
            "body": self.body,
            "kubelet": self.as_kubelet,
        }
        if self.held_port is not None:
            namespace, name = place(self)
            path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
            query = f"labelSelector=kubernetes.io/service-name%3D{name}"
            question["endpoints"] = {"path": f"{path}?{query}", "port": self.held_port}
        return json.dumps(question | {key: value for key, value in optional.items() if value})

    # Name of earlier releases.
    lane = OldName("probe_name")


def beside(service: OwnService, others: Iterable[OwnService]) -> OwnService:
    """Return a service with a number by which its probe differs from those of others."""
    taken = {other.probe_name for other in others}
    while service.probe_name in taken:
        service = replace(service, number=service.number + 1)
    return service


def of_url(text: str, good: str = "", headers: Iterable[str] = (), host: str = "") -> OwnService:
    """Return the service at a URL that this host can open.

    Args:
        good: status codes, such as '200-299,401'; '' for 200 to 299.
        headers: 'NAME: VALUE'.
    """
    from requests import PreparedRequest, RequestException

    made = PreparedRequest()
    try:
        made.prepare_url(text, None)
        found = urlsplit(str(made.url))
        usable = found.scheme in ("http", "https") and bool(found.hostname) and found.port != 0
    except (RequestException, ValueError):
        usable = False
    if not usable:
        raise InvalidSpec(
            f"'{shown(text)}' is no http or https URL",
            todo=["write --url https://shop.example/health"],
        )
    if found.username or found.password:
        raise InvalidSpec(
            "a URL with a password would stand in the report",
            todo=["send the login as a header: --header 'NAME: VALUE'"],
        )
    return OwnService(text, found.geturl(), False, _codes(good), _headers(headers), host)


def of_service(
    text: str, good: str = "", headers: Iterable[str] = (), host: str = ""
) -> OwnService:
    """Return a Service of the cluster that pods ask. `located` completes its address."""
    if not _SERVICE.fullmatch(text):
        raise InvalidSpec(
            f"'{shown(text)}' names no Service",
            todo=["write NAMESPACE/NAME:PORT/PATH, such as --service shop/cart:8080/ready"],
        )
    return OwnService(text, "", True, _codes(good), _headers(headers), host)


def of_request(
    request: Request,
    good: str = "",
    headers: Iterable[str] = (),
    host: str = "",
) -> OwnService:
    """Return the Service of a request that was derived from its pods,
    changed by the user's flags.
    """
    all_headers = [f"{name}: {value}" for name, value in request.headers]
    all_headers += headers
    service = of_service(request.address, good or GOOD, all_headers, host or request.host)
    return replace(service, secure=request.tls, as_kubelet=True)


def place(service: OwnService) -> tuple[str, str]:
    """Return the namespace and the name of a Service of the cluster."""
    parts = _SERVICE.fullmatch(service.text)
    assert parts, service.name
    return parts["namespace"], parts["name"]


def port(service: OwnService, found: Mapping[str, Any] | None) -> int:
    """Return the port of a Service of the cluster: the one that the user names,
    else its first one, else 80.
    """
    parts = _SERVICE.fullmatch(service.text)
    assert parts, service.name
    ports = (found or {}).get("spec", {}).get("ports") or [{"port": 80}]
    return int(parts["port"] or ports[0]["port"])


def holding(service: OwnService, found: Mapping[str, Any]) -> OwnService:
    """Return a Service of the cluster with its `held_port`."""
    names = {entry["port"]: entry.get("name", "") for entry in found["spec"].get("ports") or ()}
    return replace(service, held_port=names.get(port(service, found)))


def located(service: OwnService, found: Mapping[str, Any] | None) -> OwnService:
    """Return a Service of the cluster with its URL.

    Args:
        found: the Service object; None if the user may not read it. Then the port is 80 unless the
            text names one.
    """
    parts = _SERVICE.fullmatch(service.text)
    assert parts, service.name
    ports = {int(port["port"]): port for port in (found or {}).get("spec", {}).get("ports") or ()}
    number = port(service, found)
    if ports and number not in ports:
        raise InvalidSpec(
            f"the Service {parts['namespace']}/{parts['name']} has no port {number}",
            evidence=[f"its ports: {', '.join(map(str, ports))}"],
        )
    about = ports.get(number, {})
    named = number in _SECURE or "https" in (about.get("appProtocol"), about.get("name"))
    secure = named if service.secure is None else service.secure
    target = about.get("targetPort")
    if found and found["spec"].get("clusterIP") == "None" and isinstance(target, int):
        number = target  # the name leads to the pods themselves
    scheme = ("https" if secure else "http") if parts["path"] else "tcp"
    if parts["grpc"]:
        scheme = "grpcs" if secure else "grpc"
    # The pod's own search list adds the cluster's domain, whatever that is.
    return replace(
        service,
        url=f"{scheme}://{parts['name']}.{parts['namespace']}:{number}{parts['path'] or ''}",
    )


class OwnUrl(Probe):
    """A probe that asks a URL from this host, over a new connection each time."""

    @old_parameters(lane="probe_info")
    def __init__(self, probe_info: ProbeInfo, service: OwnService) -> None:
        self.probe_info, self._service = probe_info, service
        self._endpoint, self._path = _endpoint(service)

    def ask(self, timeout: float) -> Answered:
        """Send one request. See `Probe.ask`."""
        try:
            answer = ask_once(
                self._endpoint, "GET", self._path, timeout, dict(self._service.headers)
            )
        except Unanswered as error:
            return unanswered_read(error)
        return (
            ("ok", "")
            if self._service.is_good(answer.status)
            else ("failed", f"returned {answer.status}")
        )


def require_good(service: OwnService) -> None:
    """Raise if a URL has no good answer even before anything is broken."""
    last: list[KubedrillError] = []

    def ask() -> bool:
        try:
            head = _head(service)
        except Unanswered as error:
            last.append(_unanswered(service, error))
            return False
        if not service.is_good(head.status):
            last.append(_refused(service, head))
        return service.is_good(head.status)

    try:
        until(
            ask,
            lambda good: (good, "no good response"),
            within=_FIRST,
            every=1,
            what=f"a response from {service.name}",
        )
    except TimedOut:
        raise last[-1] from None


def _endpoint(service: OwnService) -> tuple[SocketAddress, str]:
    parts = urlsplit(service.url)
    endpoint = replace(
        SocketAddress.of(service.url, tls.client() if parts.scheme == "https" else None),
        server_name=service.host,
        authority=service.host or parts.netloc,
        proxy=proxy.of_url(service.url),
        is_service=True,
    )
    return endpoint, f"{parts.path or '/'}{f'?{parts.query}' if parts.query else ''}"


def _head(service: OwnService) -> Head:
    endpoint, path = _endpoint(service)
    deadline = time.monotonic() + _REQUEST
    link = Link(endpoint, deadline)
    try:
        link.send("GET", path, deadline, headers={**dict(service.headers), "Connection": "close"})
        data = b""
        while (head := parse_head(data)) is None:
            received = link.receive(deadline)
            if not received:
                raise Unanswered("the connection was closed without a response", sent=True)
            data += received
        return head
    except ValueError as error:
        raise Unanswered(str(error), sent=True) from error
    finally:
        link.close()


def _refused(service: OwnService, head: Head) -> KubedrillError:
    what = f"{service.name} returns {head.status}"
    accept = f"or count that as good: --good 200-299,{head.status}"
    if 300 <= head.status < 400 and (target := head.headers.get("location")):
        return KubedrillError(
            f"{what}: it redirects to {shown(target)}", todo=["watch that address instead", accept]
        )
    if head.status in (401, 403):
        login = "send one with each request: --header 'Authorization: Bearer TOKEN'"
        return KubedrillError(f"{what}: it wants a login", todo=[login, accept])
    return KubedrillError(what, todo=["watch another path", accept])


def _unanswered(service: OwnService, error: Unanswered) -> KubedrillError:
    todo = [f"see what it says: curl --verbose {shlex.quote(shown(service.url))}"]
    if "certificate" in error.what or "hostname" in error.what.lower():
        todo = [
            (
                "if a CA of your company has issued its certificate, name that CA's file: "
                "SSL_CERT_FILE=FILE invoke ..."
            ),
            "if the certificate is for another name: --host NAME",
        ]
    return KubedrillError(f"{service.name} does not respond: {error.what}", todo=todo)


def _codes(text: str) -> tuple[tuple[int, int], ...]:
    if not text:
        return ((200, 299),)
    found = [_CODES.fullmatch(span.strip()) for span in text.split(",")]
    if not all(found):
        raise InvalidSpec(f"'{text}' names no status codes", todo=["write --good 200-299,401"])
    return tuple((int(span[1]), int(span[2] or span[1])) for span in found if span)


def _headers(texts: Iterable[str]) -> tuple[tuple[str, str], ...]:
    found = [_HEADER.fullmatch(text) for text in texts]
    if not all(found):  # the text may hold a secret
        raise InvalidSpec("a header is not valid", todo=["write --header 'NAME: VALUE'"])
    if any(span[1].lower() == "host" for span in found if span):
        raise InvalidSpec("the header Host has a flag of its own", todo=["write --host NAME"])
    return tuple((span[1], span[2]) for span in found if span)

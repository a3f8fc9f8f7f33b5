"""Keep tokens in the user's URLs and headers out of everything that kubedrill prints or saves. Pure."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from urllib.parse import quote, unquote

HIDDEN = "..."
# Nobody can tell a token from a name. So a path keeps only the parts that are usual for health checks.
_USUAL = re.compile(
    r"(|-|v\d{1,2}|_{0,2}(actuator|alive|api|check|health|health-?check|healthy|healthz|heartbeat|index\.html|info"
    r"|live|liveness|livez|metrics|ping|readiness|ready|readyz|startup|status|up|version)_{0,2})"
)
# What comes before the path: SCHEME://HOST:PORT, or NAMESPACE/NAME:PORT. A text without both may be HOST/PATH.
_PARTS = re.compile(
    r"(?P<place>[^/?#]*://[^/?#]*|[^/?#.:]+/[^/?#]*|[^/?#]*)(?P<path>[^?#]*)(?P<query>\?[^#]*)?(?P<fragment>#.*)?",
    re.DOTALL,
)
# How Go's HTTP client begins an error: with the whole URL.
_GO_URL = re.compile(r'^([A-Z][a-z]+|parse) "(?:[^"\\]|\\.)*": ')
# Characters of the shortest text that is replaced in logs. A shorter one, such as '1', is a part of too many others.
_SHORTEST = 6


def shown(text: str) -> str:
    """Return a URL or NAMESPACE/NAME:PORT/PATH without login, query, fragment and unusual parts of the path."""
    parts = _parts(text)
    place = re.sub(r"[^/]*@", "", parts["place"])
    path = "/".join(part if _USUAL.fullmatch(part) else HIDDEN for part in parts["path"].split("/"))
    return f"{place}{path}{parts['query'] and f'?{HIDDEN}'}{parts['fragment'] and f'#{HIDDEN}'}"


def without_url(detail: str) -> str:
    """Return an error of the probe in a pod without the URL of its request."""
    return _GO_URL.sub("", detail)


def secrets(text: str, headers: Iterable[tuple[str, str]]) -> set[str]:
    """Return what may be secret in a URL and its headers, in each form in which another program may log it."""
    parts, public = _parts(text), shown(text)
    found = {parts["path"] + parts["query"], parts["query"][1:], parts["fragment"][1:], *parts["path"].split("/")}
    found |= {pair.partition("=")[2] or pair for pair in re.split("[?#&;]", parts["query"] + parts["fragment"])}
    for _, value in headers:
        # The last word is the token of 'Bearer TOKEN'.
        found |= {value, *value.split()[-1:]}
    forms = {form for secret in found for form in (secret, unquote(secret), quote(secret), json.dumps(secret)[1:-1])}
    return {form for form in forms if len(form) >= _SHORTEST and form not in public}


def of_body(body: str) -> set[str]:
    """Return what may be secret in the body of a request: the values of JSON or of a form, and the whole text."""
    values = re.findall(r'"((?:[^"\\]|\\.)*)"(?=\s*[,}\]])', body) + re.findall(r"=([^&]*)", body)
    values += re.findall(r"\d+", body)
    forms = {form for value in (body, *values) for form in (value, unquote(value))}
    return {form for form in forms if len(form) >= _SHORTEST}


def hidden(text: str, words: Iterable[str]) -> str:
    """Return a text that another program wrote, with '<secret>' in place of each of these words."""
    pattern = "|".join(map(re.escape, sorted(words, key=len, reverse=True)))
    return re.sub(pattern, "<secret>", text) if pattern else text


def _parts(text: str) -> dict[str, str]:
    found = _PARTS.fullmatch(text)
    assert found  # each part may be empty
    return found.groupdict("")

"""Register the secrets and production's hosts in whatever a user brings.

A secret is known by its key or its form, and not by the place where it is written. So one walk
serves manifests, Helm's values, inventories and plain files.
"""

import itertools
import re
from collections.abc import Iterator, Mapping

from kubedrill.system.masking import assignments, key_names, masks, secret_values

# Most texts have none of these, and need no closer look.
_WORTH_A_LOOK = re.compile(r"[\s:=<]")
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----(?:(?!-----).)*", re.DOTALL)
# A variable, a template or a call, which only tells where a secret comes from.
_REFERENCE = re.compile(r"\$\W*$|\$[({]|\$[A-Z_]+$|\$[a-z_]+$|.*\{[{%]|[a-z_.]+\(|!vault")
_PLAIN_URL = re.compile(r"https?://[^@\s]*")
# A URL's servers, if it has a login or is not one of the web.
_SERVERS_IN_URL = re.compile(
    r"""(?:://[^\s"]{1,700}?@|(?<!http)(?<!https)://|@tcp\()(?P<servers>[\w.,:-]+)(?![^\s"/]*@)"""
)
_SERVER = re.compile(r"(?:tcp:)?(?P<host>[\w-]+(\.[\w-]+)+)(:\d+)?")
_FLAG = re.compile(r"--?[\w.-]+")
# With one of these beside it, `key` names a label or an entry of a Secret.
_NEIGHBORS_OF_A_REFERENCE = frozenset(("name", "operator", "effect", "path", "value"))


def register(data: object) -> None:
    """Register what is private in a text, or in parsed YAML or JSON."""
    for parent, key, text in _walk(data):
        _register_value(key, text, parent)
        private_text = secret_values.drop_certificates(text)
        if _WORTH_A_LOOK.search(private_text):
            _register_text(private_text)


def _walk(data: object) -> Iterator[tuple[str, str, str]]:
    """Yield each text or number after the key of its mapping, and its own key."""
    pending = [("", "", data)]
    seen: set[tuple[str, int]] = set()  # YAML's aliases repeat a part any number of times
    while pending:
        parent, key, part = pending.pop()
        if type(part) in (str, int):
            yield parent, key, str(part)
        elif (key, id(part)) not in seen:
            seen.add((key, id(part)))
            if isinstance(part, Mapping):
                pending += [(key, name, value) for name, value in _list_fields(part)]
            elif isinstance(part, list | tuple):
                pending += [(parent, key, item) for item in part]
                words = [str(item) for item in part if type(item) in (str, int)]
                yield from (("", flag, value) for flag, value in _list_flags(words))
                if len(words) > 1:
                    yield "", "", " ".join(words)  # as a command


def _list_fields(fields: Mapping[object, object]) -> Iterator[tuple[str, object]]:
    for key, value in fields.items():
        if key == "value":  # of a variable or a header: {name: DB_PASSWORD, value: ...}
            yield str(fields.get("name") or fields.get("key") or key), value
        elif key != "key" or _NEIGHBORS_OF_A_REFERENCE.isdisjoint(fields):
            yield str(key), value


def _list_flags(words: list[str]) -> Iterator[tuple[str, str]]:
    for flag, value in itertools.pairwise(words):
        if _FLAG.fullmatch(flag) and not value.startswith("--"):
            yield flag, value


def _register_text(text: str) -> None:
    for key, value in assignments.find(text):
        _register_value(key, value)
    for private_key in _PRIVATE_KEY.findall(text):
        masks.register(private_key)
    for url in _SERVERS_IN_URL.finditer(text):
        _register_servers(url["servers"])


def _register_value(key: str, text: str, parent: str = "") -> None:
    kind = key_names.classify(key)
    parent_kind = key_names.classify(parent)
    if kind == "host":
        _register_servers(text)
    elif _REFERENCE.match(text):
        return
    elif kind == "secret" or (key == "value" and parent_kind == "secret"):
        masks.register(text, key if kind == "secret" else parent)
    elif kind == "maybe-secret" or parent_kind in ("secret", "maybe-secret"):
        is_one_word = len(text.split(maxsplit=1)) == 1
        if is_one_word and not _PLAIN_URL.fullmatch(text):
            masks.register(text)


def _register_servers(text: str) -> None:
    """Register a list of HOST:PORT. A name without a dot is that of a Service."""
    matches = map(_SERVER.fullmatch, re.split(r"[,\s]+", text))
    masks.register_servers(match["host"] for match in matches if match)

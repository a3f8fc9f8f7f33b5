"""Decide which parts of a value are secret, and list the forms in which programs print them."""

import base64
import contextlib
import json
import os
import re
from collections.abc import Iterator
from urllib.parse import quote, quote_plus

from kubedrill.system.masking import assignments, key_names

# Shorter values, such as 'true' or a port, occur in too much other text.
MIN_LENGTH = 6
# Words that tell nothing, even as a password. Stored files have the second group as fixed values,
# so a run could not be judged again without them.
_COMMON_WORDS = """
    api cluster default disabled enabled etcd kubedrill kubernetes localhost master node password
    postgres production secret worker

    adapted added-nodes address binaries bursts busy check chosen client connection dns down edit
    error fail failed failed-job failure fault file finished harm heal hit inconclusive interrupted
    kept known limit load-balancer measured new no node-traffic nodes not object ok old-version
    other others packages passed played plugin pod-traffic procedure read record request roles run
    running say service setting shape sourced suffers timers undecided undo unknown unread
    unread-kubelets untested up verify version wait watch write zones
"""
COMMON_WORDS = frozenset(_COMMON_WORDS.split())

_WORD = r"[a-z]{1,14}|[A-Z]{1,14}|(?:[A-Z][a-z]{1,13}){1,3}(?:IP)?|k8s"
_NUMBER = r"v?\d{1,5}(?:[a-zA-Z]i?|ms)?"
_WORD_OR_NUMBER = re.compile(f"{_WORD}|{_NUMBER}|")
# More words in a row are a passphrase.
_MAX_NAME_LENGTH = 20
_VERSION = re.compile(r"v?\d{1,4}(\.\d{1,4}){1,3}([-+~][a-z0-9.+-]{1,16})?")
# {worker-1} or {{ inventory_hostname }}
_PLACEHOLDER = re.compile(r"\{\{? ?[a-z_.-]+\d{0,2} ?\}?\}")
# A bundle of authorities describes each certificate in comments before it.
_PUBLIC_BLOCK = re.compile(
    r"(?:^#.*\n){0,20}-----BEGIN (?:CERTIFICATE|CERTIFICATE REQUEST|PUBLIC KEY|X509 CRL)-----"
    r"[^-]*-----END [A-Z0-9 ]+-----",
    re.MULTILINE,
)
_SETTING_LINE = re.compile(r"""[-\s]*["']?[\w.-]+["']?\s*(?::(?:\s|$)|=(?!=*$))""")
_AUTHORIZATION = re.compile(r"(?P<scheme>Bearer|Basic|Token) +(?P<token>\S+)", re.IGNORECASE)
# What libraries leave unescaped in URLs: Python, JavaScript, and Go in a login and in a path.
_SAFE_IN_URLS = ("", "/", "!*'()", "$&+,;=", "$&+,/:;=@")
_GO_JSON_ESCAPES = str.maketrans({"<": r"\u003c", ">": r"\u003e", "&": r"\u0026"})
_NOT_ASCII = re.compile(r"[^\0-\x7f]")
# The entities for " and ' in XML, in Python's html, and in Go and Jinja.
_QUOTE_ENTITIES = (('"', "'"), ("&quot;", "'"), ("&quot;", "&#x27;"), ("&#34;", "&#39;"))


def drop_certificates(text: str) -> str:
    """Return a text without its certificates and public keys, which anybody may know."""
    return _PUBLIC_BLOCK.sub("", text) if "-----BEGIN " in text else text


def list_secrets(value: str, name: str) -> set[str]:
    """Return a value and those of its parts that a program may print alone, unless ordinary."""
    parts = ((text.strip(), key) for text, key in _list_parts(drop_certificates(value), name))
    return {text for text, key in parts if not _is_ordinary(text, key)}


def _list_parts(value: str, name: str) -> Iterator[tuple[str, str]]:
    """Yield each text with the name under which it stands."""
    yield value, name
    yield value.strip("\"'").rstrip("="), name  # base64 may lose its padding
    for line in value.splitlines():
        if not _SETTING_LINE.match(line):
            yield line, name
    for key, text in assignments.find(value):
        if key not in ("apiVersion", "kind"):  # of a manifest in a Secret
            yield text, key
    login = _AUTHORIZATION.fullmatch(value.strip())
    if login:
        yield login["token"], "token"
        if login["scheme"].lower() == "basic":
            with contextlib.suppress(ValueError):
                yield base64.b64decode(login["token"]).decode().partition(":")[2], "password"


def _is_ordinary(text: str, name: str) -> bool:
    if len(text) < MIN_LENGTH or text.lower() in COMMON_WORDS or text.lower() in name.lower():
        return True
    # Only a path with a slash: a password may happen to be the name of a file.
    if _PLACEHOLDER.fullmatch(text) or ("/" in text and os.path.exists(text)):  # noqa: PTH110
        return True
    if key_names.classify(name) == "secret" or name.lower().endswith("key"):
        return False
    return bool(_VERSION.fullmatch(text)) or all(map(_is_plain_name, re.split("[/.,:=]", text)))


def _is_plain_name(text: str) -> bool:
    if len(text) > _MAX_NAME_LENGTH:
        return False
    return all(_WORD_OR_NUMBER.fullmatch(word) for word in re.split("[-_ ]", text))


def list_forms(secret: str) -> set[bytes]:
    """Return a secret as it is, and as it looks in base64, URLs, JSON, YAML, HTML and commands."""
    raw = encode(secret)
    forms = {secret, *_list_base64_forms(raw)}
    if not (secret.isascii() and secret.isalnum()):
        forms.update(quote(raw, safe) for safe in _SAFE_IN_URLS)
        forms.add(quote_plus(raw))
        # A trace of a shell is itself quoted when Ansible prints it.
        for quoted in _list_quoted_forms(secret):
            forms |= {quoted, *_list_json_forms(quoted)}
        in_xml = secret.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
        for double, single in _QUOTE_ENTITIES:
            forms.add(in_xml.replace('"', double).replace("'", single))
        forms.add(" ".join(secret.split()))
    return {encode(form) for form in forms if len(form) >= MIN_LENGTH}


def _list_quoted_forms(secret: str) -> set[str]:
    escaped = re.sub(r"['\\]", r"\\\g<0>", secret)  # sudo's log
    return {
        secret,
        repr(secret)[1:-1],
        escaped,
        secret.replace("'", "'\"'\"'"),  # shlex.quote
        secret.replace("'", "'\\''"),  # bash's set -x
        _NOT_ASCII.sub(_escape_as_bash, escaped),  # the same in the locale C
        secret.replace("'", "''"),  # YAML in single quotes, and SQL
        _NOT_ASCII.sub(_escape_as_yaml, json.dumps(secret, ensure_ascii=False)[1:-1]),
    }


def _escape_as_bash(letter: re.Match[str]) -> str:
    return "".join(f"\\{byte:03o}" for byte in encode(letter[0]))


def _escape_as_yaml(letter: re.Match[str]) -> str:
    escape = letter[0].encode("unicode_escape").decode()
    return escape[:2] + escape[2:].upper()


def _list_json_forms(text: str) -> Iterator[str]:
    for in_json in {json.dumps(text)[1:-1], json.dumps(text, ensure_ascii=False)[1:-1]}:
        yield in_json
        yield in_json.translate(_GO_JSON_ESCAPES)
        yield in_json.replace("/", r"\/")
        yield json.dumps(in_json)[1:-1]


def _list_base64_forms(raw: bytes) -> Iterator[str]:
    """Yield the base64 of a value alone, and what it becomes at each offset in a longer text."""
    for encode_base64 in (base64.b64encode, base64.urlsafe_b64encode):
        yield encode_base64(raw).decode()
        for offset, first in enumerate((0, 2, 3)):
            # The characters at both ends also depend on the neighbours.
            last = (offset + len(raw)) * 8 // 6
            yield encode_base64(bytes(offset) + raw).decode()[first:last]


def encode(text: str) -> bytes:
    """Encode any text, even one with a broken character from a pod's message."""
    return text.encode("utf-8", "surrogatepass")

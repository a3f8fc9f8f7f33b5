"""Find the keys and values within a text: a file of settings, a command or a connection string."""

import contextlib
import json
import re
from collections.abc import Iterator
from urllib.parse import unquote, unquote_plus

from kubedrill.system.masking import logins

_NAME = r"(?P<name>[\w.-]{1,100})"
_QUOTED = r"""(?:"(?P<double>(?:[^"\\]|\\.)*)"|'(?P<single>(?:[^']|'')*)')"""
_WORD = rf"""(?:{_QUOTED}|(?P<bare>[^\s"';-][^\s"';]*))"""
_SYNTAXES = (
    # NAME=VALUE or NAME: VALUE, as in a connection string, a form or JSON
    rf"""(?<![\w.-]){_NAME}["']?[ \t]*[:=](?!//)[ \t]*"""
    rf"""(?:{_QUOTED}|(?P<bare>[^\s,;&?"'{{}}\[\]]+))""",
    # the same on a line of its own, where a value may have any character
    rf"""(?m)^[ \t-]{{0,80}}(?:export )?{_NAME}[ \t]*[:=](?!//)[ \t]*"""
    r"""(?P<bare>[^\s"'{\[]\S*(?: [^\s#]\S*)*)""",
    # NAME VALUE on a line, as Redis and keepalived have it
    rf"(?m)^[ \t]{{0,80}}{_NAME}[ \t]+{_WORD}[ \t;\r]*$",
    rf"(?<![\w-])--{_NAME}[ \t]+{_WORD}",
    rf"<{_NAME}>(?P<bare>[^<>]+)</",
    r"(?m)^(?P<host>[\w.-]{1,250}):\d{2,5}:[\w*-]{1,63}:[\w*-]{1,63}:",  # .pgpass
    # CREATE USER ... PASSWORD 'VALUE'
    rf"(?i)\b(?P<name>password)[ \t]+{_QUOTED}",
)
# What precedes a password that has no key.
PASSWORD_PREFIXES = (
    r"\bauth[ \t]+[^\s:]+:",  # HAProxy: stats auth USER:PASSWORD
    r"\s(?:-u|--user)[ =]?[\"']?[^\s:]+:",  # curl -u USER:PASSWORD
    r"\bsshpass[ \t]+-p[ \t]*",
    r"\b(?:mysql|mariadb)\w*\b.{0,200}?\s-p",
    r"\b(?:(?:redis|valkey)-cli\b.{0,200}?\s-a|snmp\w+\b.{0,200}?\s-c)[ \t]+",
    r"\bidentified by[ \t]+",
    r"(?m:^)[\w.*-]{1,250}:(?:\d{2,5}|\*):[\w*-]{1,63}:[\w*-]{1,63}:(?=\S+(?m:$))",  # .pgpass
)
_PATTERNS = [
    re.compile(syntax) for syntax in (*_SYNTAXES, rf"(?i)(?:{'|'.join(PASSWORD_PREFIXES)}){_WORD}")
]


def find(text: str) -> Iterator[tuple[str, str]]:
    """Yield each key with its value, as written and as a program would read it.

    A password that is known by its place, as in a URL, gets the key 'password'.
    """
    for pattern in _PATTERNS:
        for match in pattern.finditer(text):
            parts = match.groupdict("")
            name = "host" if "host" in parts else parts.get("name", "password")
            yield from ((name, value) for value in _read_value(parts))
    content = text.encode("utf-8", "surrogatepass")
    for start, end in logins.find_passwords(content):
        password = content[start:end].decode(errors="replace")
        for value in (password, unquote(password), password.strip("'{}")):
            yield "password", value


def _read_value(parts: dict[str, str]) -> set[str]:
    written = parts.get("double") or parts.get("single") or parts.get("bare", "")
    written = written or parts.get("host", "")
    values = {written, unquote_plus(written)}
    if parts.get("double"):
        with contextlib.suppress(ValueError):
            values.add(json.loads(f'"{written}"'))
    if parts.get("single"):
        values.add(written.replace("''", "'"))
    return values

"""Hide the passwords of a set-up in what is shown of it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable

_HIDDEN = "***"
# Patterns of what stands before a password.
_BEFORE = (
    r"\bauth_pass[ \t]+",
    r"\bauth[ \t]+[^\s:]+:",
    r"\b(?:bearer|basic)\\?[ \t]+",
    r"(?:password|passwd|secret|token|api[-_]?key)\w{0,20}[\"']?(?:[ \t]*[=:][ \t]*|[ \t]+)",
    r"(?:\b|_)(?:pass|pwd|key)=",
    r"\s(?:-u|--user)[ =]?[\"']?[^\s:]+:",
    r"\bsshpass[ \t]+-p[ \t]*",
    r"://[^\s:/@]+:(?=[^\s@/]+@)",
)
_PASSWORD = re.compile(rf"""(?i)({"|".join(_BEFORE)})("[^"\n]*"|'[^'\n]*'|[^\s"']+)""")
_KEY = re.compile(r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?=-----END|\Z)")


def hide_in_file(text: str) -> str:
    """Return a configuration or a script without its passwords and keys."""
    return _PASSWORD.sub(rf"\1{_HIDDEN}", _KEY.sub(rf"\1{_HIDDEN}", text))


def hide_in_output(output: str, texts: Iterable[str]) -> str:
    """Return what a program has printed, without the passwords that these files have."""
    passwords = set()
    for text in texts:
        for match in _PASSWORD.finditer(text):
            password = match[2].strip("\"'")
            # In a URL, the host follows the password.
            passwords |= {password, password.partition("@")[0]}
    for password in sorted(passwords - {""}, key=len, reverse=True):
        output = re.sub(rf"(?<![\w.]){re.escape(password)}(?!\w)", _HIDDEN, output)
    return output

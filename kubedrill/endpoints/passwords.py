"""Hide passwords and private keys in the user's load balancer files, before they are shown.

These files and the programs' output appear in reports and error messages, which users share.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

_HIDDEN = "***"
# Patterns for the text that directly precedes a password.
_PASSWORD_PREFIXES = (
    r"\bauth_pass[ \t]+",  # keepalived
    r"\bauth[ \t]+[^\s:]+:",  # HAProxy: stats auth USER:PASSWORD
    r"\b(?:bearer|basic)\\?[ \t]+",  # an Authorization header
    r"(?:password|passwd|secret|token|api[-_]?key)\w{0,20}[\"']?(?:[ \t]*[=:][ \t]*|[ \t]+)",
    r"(?:\b|_)(?:pass|pwd|key)=",
    r"\s(?:-u|--user)[ =]?[\"']?[^\s:]+:",  # curl -u USER:PASSWORD
    r"\bsshpass[ \t]+-p[ \t]*",
    r"://[^\s:/@]+:(?=[^\s@/]+@)",  # a URL with USER:PASSWORD@HOST
)
# Group 1 is the prefix, and group 2 the password, with or without quotes.
_PASSWORD = re.compile(rf"""(?i)({"|".join(_PASSWORD_PREFIXES)})("[^"\n]*"|'[^'\n]*'|[^\s"']+)""")
# Matches a private key in PEM format. Group 1 is its BEGIN line.
_PRIVATE_KEY = re.compile(r"(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(?=-----END|\Z)")


def hide_in_file(text: str) -> str:
    """Return a configuration or a script without its passwords and keys."""
    keep_only_prefix = rf"\1{_HIDDEN}"
    without_keys = _PRIVATE_KEY.sub(keep_only_prefix, text)
    return _PASSWORD.sub(keep_only_prefix, without_keys)


def hide_in_output(output: str, texts: Iterable[str]) -> str:
    """Return a program's output without the passwords that occur in the files' `texts`."""
    passwords = set()
    for text in texts:
        for match in _PASSWORD.finditer(text):
            password = match[2].strip("\"'")
            # In a URL, the match includes "@HOST", so also hide the part before the "@".
            passwords |= {password, password.partition("@")[0]}
    # Longest first, so that a password which contains another one is hidden completely.
    for password in sorted(passwords - {""}, key=len, reverse=True):
        output = re.sub(rf"(?<![\w.]){re.escape(password)}(?!\w)", _HIDDEN, output)
    return output

"""Find the passwords and tokens in the user's load balancer files, and hide them in output.

kubedrill never shows these files. But a program or a script may quote them in an error.
"""

import re
from collections.abc import Iterable

from kubedrill.system.masking import assignments, redaction, secret_values

_HIDDEN = "***"
# A shorter secret is hidden only as a whole word, since it may be part of an ordinary one.
_MIN_UNIQUE_LENGTH = 10
# Patterns for the text that directly precedes a password.
_PASSWORD_PREFIXES = (
    r"\bauth_pass[ \t]+",  # keepalived
    *assignments.PASSWORD_PREFIXES,
    r"\b(?:bearer|basic)\\?[ \t]+",  # an Authorization header
    r"(?:password|passwd|secret|token|api[-_]?key)\w{0,20}[\"']?(?:[ \t]*[=:][ \t]*|[ \t]+)",
    r"(?:\b|_)(?:pass|pwd|key)=",
    r"\s-p(?=\S{4})",  # mysql -pPASSWORD
    r"-(?:auth|key|signature)(?::\\?[ \t]*|[ \t]+)",  # a header such as X-Auth-Key
    r"://[^\s:/@]+:(?=[^\s@/]+@)",  # a URL with USER:PASSWORD@HOST
)
# Group 1 is the prefix, and group 2 the password, with or without quotes.
_PASSWORD = re.compile(rf"""(?i)({"|".join(_PASSWORD_PREFIXES)})("[^"\n]*"|'[^'\n]*'|[^\s"']+)""")
_URL = re.compile(r"""\bhttps?://[^\s"';]+""")
# A token that no name gives away: a long word with letters and digits, or a line of a key.
_RANDOM_WORD = re.compile(r"(?=[A-Za-z+]*\d)(?=\d*[A-Za-z])[A-Za-z\d+]{10,}")


def list_secrets(texts: Iterable[str]) -> set[str]:
    """Return what may be secret in configurations and scripts."""
    secrets = set()
    for text in texts:
        for match in _PASSWORD.finditer(text):
            password = match[2].strip("\"'")
            # In a URL, the match includes "@HOST", so also hide the part before the "@".
            secrets |= {password, password.partition("@")[0]}
        for url in _URL.findall(text):
            for name, value in redaction.list_url_values(url):
                secrets |= secret_values.list_secrets(value, name or "token")
        secrets.update(_RANDOM_WORD.findall(text))
    return secrets - {""}


def hide_in_output(output: str, texts: Iterable[str]) -> str:
    """Return a program's output without the secrets that occur in the files' `texts`."""
    # Longest first, so that a secret which contains another one is hidden completely.
    for secret in sorted(list_secrets(texts), key=len, reverse=True):
        pattern = re.escape(secret)
        if len(secret) < _MIN_UNIQUE_LENGTH:
            pattern = rf"(?:(?<![\w.])|(?<=-p)){pattern}(?!\w)"
        output = re.sub(pattern, _HIDDEN, output)
    return output

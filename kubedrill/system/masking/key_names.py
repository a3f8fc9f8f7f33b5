"""Tell from its name what a key, a variable or a flag holds."""

import re
from functools import lru_cache
from typing import Literal

# 'secret': even a plain word is a secret here. 'maybe-secret': only a value that looks random is.
KeyKind = Literal["secret", "maybe-secret", "host", "other"]

_WORDS = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
# These patterns see a name in lower case, with a space between its words and without digits.
_SECRET_WORD = (
    r"pass(word|wd|phrase)|(?<!by)(?<!com)pass|pwd|\bpw|token|secret|cookie|credentials?|\bcreds"
    r"|(?<!o)auth(orization)?|salt"
    r"|(api|access|account|app|auth|client|encryption|license|master|private|secret|signing) ?key"
)
_SECRET = re.compile(rf"({_SECRET_WORD})$")
_MAYBE_SECRET = re.compile(rf"({_SECRET_WORD}|key)s?\b")
_HOST = re.compile(r"(host ?(name)?|server|addr|address(es)?|endpoint|broker|external name)s?$")
# A key that says where a secret is, or how it is used. nginx names its backends with `_pass`.
_ABOUT_A_SECRET = re.compile(
    r"\b(dir|file|header|id|method|mode|name|namespace|path|policy|ref|type|uri|url|user|username"
    r"|age|duration|expiry|length|lifetime|second|size|timeout|ttl"
    r"|public key|(proxy|fastcgi|grpc|uwsgi) pass)s?$"
)


@lru_cache(maxsize=4096)
def classify(name: str) -> KeyKind:
    words = " ".join(_WORDS.findall(name)).lower()
    if _HOST.search(words):
        return "host"
    if _ABOUT_A_SECRET.search(words):
        return "other"
    if _SECRET.search(words):
        return "secret"
    return "maybe-secret" if _MAYBE_SECRET.search(words) else "other"

"""Recognize the password of a URL or a connection string by its form, in any text.

The patterns work on bytes, since logs need not be text. Each repetition has a bound, so that one
long line cannot take quadratic time.
"""

import re
from collections.abc import Iterator

_USER = rb"""://[^/\s:@"\[]{0,200}:"""
# An image may have a scheme, a tag and a digest: docker://shop:1@sha256:...
_AT_HOST = rb"@(?!sha256:)"
# The keys of libpq, JDBC, ADO.NET and ODBC, and those of Azure's services.
_KEYS = (b"password=", b"passwd=", b"pwd=", b"accountkey=", b"sharedaccesskey=")
_PASSWORD_KEY = rb"(?:ssl)?(?:%s)" % b"|".join(_KEYS)
_OTHER_KEY = (
    rb"(?:host|hostaddr|server|data source|port|user|username|user id|uid|dbname|database|sslmode)"
)
_QUOTED = rb"""'(?:\\.|[^'\\\n]){1,500}'|\{[^}\n]{1,500}\}"""
_PASSWORD = rb"""(?P<password>%s|[^\s;&"]{1,500})""" % _QUOTED
# Each form has words of which a text must have one. Looking for these is many times quicker.
_FORMS = (
    # postgres://USER:PASSWORD@HOST. People forget to escape @ and /, but :8080/ is a port.
    (
        (b"@",),
        _USER + rb"""(?P<password>[^/\s"]{1,500}|(?!\d*[/?#])[^\s"@]{1,500})""" + _AT_HOST,
    ),
    # https://TOKEN@HOST
    ((b"@",), rb"://(?P<password>(?=[a-z_-]{0,200}\d)[\w-]{20,200})@"),
    # Go's driver for MySQL: USER:PASSWORD@tcp(HOST)
    ((b"@tcp(", b"@unix("), rb"""\w:(?P<password>[^\s":]{1,500})@(?:tcp|unix)\("""),
    # jdbc:oracle:thin:USER/PASSWORD@HOST
    ((b"jdbc:oracle:",), rb"""jdbc:oracle:\w{1,9}:\w{1,200}/(?P<password>[^\s"]{1,500})@"""),
    # ?password=PASSWORD&, or ;Password=PASSWORD;
    (_KEYS, rb"(?:[?&]|; ?)%s%s" % (_PASSWORD_KEY, _PASSWORD)),
    # host=HOST password=PASSWORD, in either order
    (_KEYS, rb"\b%s=[^\s,]{1,200}[ ,]{1,9}%s%s" % (_OTHER_KEY, _PASSWORD_KEY, _PASSWORD)),
    (_KEYS, rb"\b%s%s[; ]{1,9}%s=" % (_PASSWORD_KEY, _PASSWORD, _OTHER_KEY)),
)
_PATTERNS = [(words, re.compile(form, re.IGNORECASE)) for words, form in _FORMS]
# What stands for a password in a template, a command or a manual.
_PLACEHOLDER = re.compile(rb"\$\(\w+\)|\$\{\w+\}|\$[A-Z_]+|\{\{.*|PASSWORD")


def may_occur_in(text: str) -> bool:
    """Tell quickly that most short texts have no login."""
    return "@" in text or "=" in text


def find_passwords(content: bytes) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each password, in no order. They may overlap."""
    lowercase = content.lower()
    for words, pattern in _PATTERNS:
        if any(word in lowercase for word in words):
            for match in pattern.finditer(content):
                if not _PLACEHOLDER.fullmatch(match["password"]):
                    yield match.span("password")

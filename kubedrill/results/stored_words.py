"""Show stored texts in today's words. Pure.

Histories, benchmarks and JSON keep the words of their release, and so does the probe in images that
exist already.
"""

from __future__ import annotations

import re

_TODAY = (
    (r"^longest gap:", "longest outage:"),
    (r"^answered (?=\d)", "returned "),
    (r"\ban answer\b", "a response"),
    (r"\b(no|wrong) answer\b", r"\1 response"),
    (r"\b(not|longer) answer\b", r"\1 respond"),
    (r"\banswers\b", "responds"),
    (r"^engine( Docker|$)", "Docker"),
    (r"\bentrance\b", "proxy"),
    (r"^rights$", "permissions"),
    (r"^lanes$", "probes"),
    (r"\(node port, workers in turn\)$", "the cluster"),
    (r"^API read, new connections$", "API read, new connection each time"),
    (r"^API read, one connection$", "API read, connection kept open"),
    (r"\bAPI of (\S+) itself$", r"the API of \1"),
    (r"^assumptions$", "preparation"),
    (r"^converge$", "recovery"),
)


def current(text: str) -> str:
    """Return the name of a figure, finding, phase or part, or the detail of a sample,
    as a person reads it.
    """
    for old, new in _TODAY:
        text = re.sub(old, new, text)
    return text

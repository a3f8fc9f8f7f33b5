"""Show stored texts in today's words. Pure.

Histories, benchmarks and JSON keep the words of their release, and so does the probe in images that
exist already.
"""

from __future__ import annotations

import re

_REPLACEMENTS = (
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
    """Return a stored text in today's words: a figure, finding, phase, part or sample's detail."""
    for old, new in _REPLACEMENTS:
        text = re.sub(old, new, text)
    return text

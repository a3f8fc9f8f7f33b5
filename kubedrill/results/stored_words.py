"""Translate texts that older releases stored into the current terminology, for display.

History files, benchmarks and JSON reports keep the wording of the release that wrote them. So does
the probe binary in node images that were built earlier.
"""

from __future__ import annotations

import re

# Pairs of a regular expression for the old wording, and its replacement.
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


def modernize(text: str) -> str:
    """Return a stored text, such as the name of a figure or a phase, in the current terminology."""
    for old, new in _REPLACEMENTS:
        text = re.sub(old, new, text)
    return text

"""Short names of tests, and the patterns by which the tables mean them."""

from __future__ import annotations

import re
from collections.abc import Iterable


def shorten(node_id: str) -> str:
    """Return pytest's id of a test without `tests/` and `cluster/SUBJECT/` at its start."""
    return re.sub(r"^cluster/(\w+/)?", "", node_id.removeprefix("tests/"))


def file_of(test: str) -> str:
    """Return the file in the name of a test."""
    return test.partition("::")[0]


def matches(test: str, patterns: Iterable[str]) -> bool:
    """Return whether a pattern means the test.

    A pattern is the start of a name. It may have one `*`, which stands for any text.
    """
    for pattern in patterns:
        start, _, later = pattern.partition("*")
        if test.startswith(start) and later in test[len(start) :]:
            return True
    return False

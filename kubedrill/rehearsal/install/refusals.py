"""Shorten what kubectl and Helm print when the API refuses objects. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence

# Both tools quote the whole patch before the reason. It may be that of a Secret.
_REASON = re.compile(r'[\w.]+ "[^" ]+" is (invalid|forbidden): .*?(?= && |$)')
_VALUE = re.compile(r"Invalid value: (\{.*\}|[\w.]+\{.*\}): ")
_NOISE = ("Warning:", "WARNING:", "level=", "{", "to:", "Resource:", "Name:")
_LONGEST = 400


def describe(lines: Sequence[str]) -> str:
    """Return the reasons in an error's lines, each once."""
    reasons = []
    for line in lines:
        if line.startswith(_NOISE) or line.endswith("error when applying patch:") or not line:
            continue
        matches = [match[0] for match in _REASON.finditer(line)]
        for reason in matches or [line.removeprefix("Error: ")]:
            reasons.append(_VALUE.sub("", reason)[:_LONGEST])
    return "; ".join(dict.fromkeys(reasons)) or "no reason was given"

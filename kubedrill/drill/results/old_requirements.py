"""Recover the values that the requirements in a report of format 1 have only in sentences."""

from __future__ import annotations

import re
from typing import Any

# Patterns whose first group is the reason why a requirement is undecided.
_DOUBT_PATTERNS = (
    r", but (.+?); \S+ s are allowed",
    r"(no request was sent then)",
    r"; (\d+ samples, \d+ are needed)",
    r"; (\d+ requests are needed)",
)
# For each kind of requirement, a pattern whose named groups are the keys of `Requirement.found`.
_VALUE_PATTERNS = {
    "failures": r"(?P<failed>\d+) of (?P<sent>\d+) \((?P<measured>[\d.]+) %\)",
    "latency": r"p99 (?:(?P<measured>[\d,.]+) ms|unknown, since (?P<failed>\d+))",
    "within": r"(?P<measured>[\d.]+) s",
    "writes": r"(?P<acknowledged>\d+) acknowledged, (?P<lost>\d+) lost",
    "together": r"(?P<lanes>\S+ and \S+) for (?P<measured>[\d.]+) s",
    "awake": r"it (?P<sleeps>slept .+)",
    "answered": r"[^:]+: (?P<titles>.+)",
}


def upgrade(requirement: dict[str, Any]) -> None:
    """Add the missing fields to a parsed requirement, in place."""
    _move_state_from_rule(requirement)
    if requirement.get("found"):
        return
    kind = requirement["rule"].get("kind", "")
    values = _read_values(kind, requirement["text"], requirement["measured"])
    requirement["found"] = values
    # A requirement whose values cannot be read is shown in its stored words, with the doubt.
    is_shown_as_stored = kind in _VALUE_PATTERNS and not values
    if requirement.get("undecided") and not requirement.get("excuse") and not is_shown_as_stored:
        requirement["excuse"] = _read_doubt(requirement["measured"])
        if requirement["excuse"]:
            values["doubt"] = "few"  # all these doubts are about samples


def _move_state_from_rule(requirement: dict[str, Any]) -> None:
    rule = requirement["rule"]
    for key in ("excuse", "proven"):
        if key in rule:
            requirement[key] = rule.pop(key)
    cause = rule.pop("cause", "other")
    if not rule.pop("decided", True):
        requirement["undecided"] = cause


def _read_values(kind: str, text: str, measured: str) -> dict[str, Any]:
    """Return `Requirement.found`; empty if the words do not tell."""
    match = re.match(_VALUE_PATTERNS[kind], measured) if kind in _VALUE_PATTERNS else None
    if match is None:
        return {}
    values: dict[str, Any] = {}
    for key, value in match.groupdict().items():
        # These three values are lists of strings. All other values are numbers.
        if key in ("lanes", "titles", "sleeps"):
            values[key] = [value]
        else:
            values[key] = float(value.replace(",", "")) if value else None
    if kind == "latency" and values["measured"]:
        values["measured"] /= 1000  # from milliseconds
    # This kind has the text 'SUBJECT within LIMIT s'.
    if kind == "within":
        parts = re.fullmatch(r"(.+) within ([\d.]+) s", text, flags=re.DOTALL)
        if parts is None:
            return {}
        values["what"] = parts[1]
        values["limit"] = float(parts[2])
    return values


def _read_doubt(measured: str) -> str:
    for pattern in _DOUBT_PATTERNS:
        match = re.search(pattern, measured)
        if match:
            return match[1]
    return ""

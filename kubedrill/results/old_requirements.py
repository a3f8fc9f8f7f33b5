"""Recover values that old reports stored only inside English sentences.

Reports up to commit 8726b058 lack `Requirement.found` and some other fields. Each function here
returns the stored field if it exists, and otherwise parses the sentence.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from kubedrill.results import stored_words
from kubedrill.results.run import Requirement, Run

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


def read_found(requirement: Requirement) -> Mapping[str, Any]:
    """Return `Requirement.found`, also for an old report; empty if its words do not tell."""
    if requirement.found or requirement.kind not in _VALUE_PATTERNS:
        return requirement.found
    match = re.match(
        _VALUE_PATTERNS[requirement.kind], stored_words.modernize(requirement.measured)
    )
    if match is None:
        return {}
    values: dict[str, Any] = {}
    for key, text in match.groupdict().items():
        # These three values are lists of strings. All other values are numbers.
        if key in ("lanes", "titles", "sleeps"):
            values[key] = [text]
        else:
            values[key] = float(text.replace(",", "")) if text else None
    if requirement.kind == "latency" and values["measured"]:
        values["measured"] /= 1000  # from milliseconds
    # This kind has the text 'SUBJECT within LIMIT s'.
    if requirement.kind == "within":
        subject, _, limit = requirement.text.rpartition(" within ")
        if not subject:
            return {}
        values["what"] = subject
        values["limit"] = float(limit.removesuffix(" s"))
    return values


def read_doubt(requirement: Requirement) -> str:
    """Return why a requirement is undecided; '' if that is unknown."""
    # A requirement with `found` is in the current format, in which `excuse` is the reason.
    if requirement.excuse or requirement.found:
        return requirement.excuse
    for pattern in _DOUBT_PATTERNS:
        match = re.search(pattern, requirement.measured)
        if match:
            return match[1]
    return ""


def is_decided_by_requirements(run: Run) -> bool:
    """Return whether unmet requirements alone explain a run's verdict (`Run.by_requirements`)."""
    if run.by_requirements is not None:
        return run.by_requirements
    reason = run.bare_reason
    # Remove the text of each unmet requirement from the verdict's reason. If nothing else remains,
    # the requirements decided the verdict.
    rest = reason
    for requirement in run.requirements:
        if not requirement.ok:
            rest = rest.replace(f"{requirement.text}: {requirement.measured}", "")
            rest = rest.replace(f" ({requirement.excuse})", "")
    names_a_requirement = rest != reason
    other_reasons = rest.replace("not met:", "").strip("; ")
    return names_a_requirement and not other_reasons

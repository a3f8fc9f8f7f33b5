"""Read the values that reports up to 8726b058 stored only in the words of requirements. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from kubedrill.results import stored_words
from kubedrill.results.run import Requirement, Run

# Where the measured text of an undecided requirement says why it is undecided.
_DOUBTS = (
    r", but (.+?); \S+ s are allowed",
    r"(no request was sent then)",
    r"; (\d+ samples, \d+ are needed)",
    r"; (\d+ requests are needed)",
)
# For each kind of requirement, where its measured text has the values of `Requirement.found`.
_NUMBERS = {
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
    if requirement.found or requirement.kind not in _NUMBERS:
        return requirement.found
    match = re.match(_NUMBERS[requirement.kind], stored_words.current(requirement.measured))
    if match is None:
        return {}
    values: dict[str, Any] = {}
    for key, text in match.groupdict().items():
        if key in ("lanes", "titles", "sleeps"):
            values[key] = [text]
        else:
            values[key] = float(text.replace(",", "")) if text else None
    if requirement.kind == "latency" and values["measured"]:
        values["measured"] /= 1000  # from milliseconds
    if requirement.kind == "within":
        subject, _, limit = requirement.text.rpartition(" within ")
        if not subject:
            return {}
        values["what"] = subject
        values["limit"] = float(limit.removesuffix(" s"))
    return values


def read_doubt(requirement: Requirement) -> str:
    """Return why a requirement is undecided; '' if that is unknown."""
    if requirement.excuse or requirement.found:
        return requirement.excuse
    for pattern in _DOUBTS:
        match = re.search(pattern, requirement.measured)
        if match:
            return match[1]
    return ""


def is_decided_by_requirements(run: Run) -> bool:
    """Return `Run.by_requirements`, also for an old report."""
    if run.by_requirements is not None:
        return run.by_requirements
    reason = run.bare_reason if run.notes else run.reason
    # The requirements have decided if the reason has nothing besides them.
    rest = reason
    for requirement in run.requirements:
        if not requirement.ok:
            rest = rest.replace(f"{requirement.text}: {requirement.measured}", "")
            rest = rest.replace(f" ({requirement.excuse})", "")
    return rest != reason and not rest.replace("not met:", "").strip("; ")

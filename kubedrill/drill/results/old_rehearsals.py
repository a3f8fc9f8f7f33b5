"""Upgrade the saved results of old rehearsals to the current format, when they are loaded.

Versions up to commit 8726b058 stored some values only inside English sentences. This module
recovers them with regular expressions. No other code parses a rehearsal's sentences.
"""

import re
from collections.abc import Mapping
from typing import Any

# Matches a verdict's reason that counts cells: '2 failed, 1 undecided of 12 cells'.
_CELL_COUNTS = re.compile(r"(\d+ [a-z ]+, )*\d+ [a-z ]+ of \d+ cells")
# Maps the beginning of a row's description (its field 'request') to the kind of row.
_KINDS_BY_PREFIX = {
    "only connects": "connection",
    "health check": "health",
    "gRPC health check": "health",
    "a pod is ready": "pods",
    "your client": "client",
    "slow ": "slow",
    "GET through": "route",
}
# The names of the rows that are pass/fail checks, not Services.
_CHECKS = ("the event ends", "--verify")
# For each kind of limit: its pattern in the text `Cell.allowed`, and a factor that converts the
# matched number to the stored unit.
_LIMIT_PATTERNS = {
    "downtime": (r"no outage over (\S+) s", 1),
    "failures": (r"at most (\S+) % of requests fail", 1),
    "latency": (r"p99 of at most ([\d,.]+) ms", 0.001),
    "recovery": (r"recovery within (\S+) s", 1),
}
# The beginning of a note with measured figures.
_MEASURED_NOTE = re.compile(r"longest outage |\d+ of |p99 |no request was|it was already down")
# The problems of an event: a blocked drain, a lost object, and changed keys of a Secret.
_BLOCKED_DRAIN = re.compile(r"the drain of |.*(PodDisruptionBudget|budget|cannot be drained)")
_LOST_OBJECT = re.compile(r"the (\w+ \S+) (?:is gone|was made anew), and")
_CHANGED_SECRET = re.compile(r"(?:^|; )([^;]+?) of the (Secret \S+) changed, while")


def upgrade_cell(cell: Mapping[str, Any]) -> dict[str, Any]:
    """Return a saved cell with all fields that a cell has today."""
    notes = list(cell.get("notes", ()))
    # 'harmed' means that a Helm release destroyed or changed objects; 'harms' lists them.
    if cell.get("problem") == "harmed" and "harms" not in cell:
        return {**cell, "harms": read_harms(notes[0] if notes else "")}
    # Cells that have the field 'kind' are already in the current format.
    if "kind" in cell:
        return dict(cell)
    added: dict[str, Any] = {
        "causes": notes,
        "limits": _read_limits(cell.get("allowed", "")),
        "kind": _read_kind(cell.get("request", "")),
    }
    if cell["service"] in _CHECKS:
        added["kind"] = "check"
        added["problem"] = _read_problem(cell["service"], notes[0]) if notes else ""
    if cell["state"] == "undecided":
        measured_notes = (note for note in notes if _MEASURED_NOTE.match(note))
        note = next(measured_notes, "too little was measured")
        added["doubt"] = note.split("; ")[-1]  # the last clause of the note
    return {**cell, **added, **_add_up_requests(cell)}


def _add_up_requests(cell: Mapping[str, Any]) -> dict[str, int]:
    """Return the totals 'requests' and 'failed', if an old cell's totals are incomplete."""
    # Old cells counted requests on kept-alive connections separately; current cells include them in
    # the totals. If both counts are equal, the row had only kept-alive connections.
    kept_requests = cell.get("kept_requests", 0)
    kept_failed = cell.get("kept_failed", 0)
    has_kept_connections = kept_requests or kept_failed
    if has_kept_connections and (kept_requests, kept_failed) != (cell["requests"], cell["failed"]):
        return {
            "requests": cell["requests"] + kept_requests,
            "failed": cell["failed"] + kept_failed,
        }
    return {}


def _read_kind(request: str) -> str:
    for beginning, kind in _KINDS_BY_PREFIX.items():
        if request.startswith(beginning):
            return kind
    return "request"


def _read_limits(allowed: str) -> dict[str, float]:
    allowed = allowed.replace("no failed request", "no outage over 0 s")
    limits = {}
    for kind, (pattern, factor) in _LIMIT_PATTERNS.items():
        match = re.search(pattern, allowed)
        if match:
            limits[kind] = float(match[1].replace(",", "")) * factor
    return limits


def _read_problem(check: str, note: str) -> str:
    """Return the kind of problem for which a check failed, given the check's name and its note."""
    if check == "--verify":
        status = re.search(r"ended with (status \d+)", note)
        return status[1] if status else "timeout"
    if note.startswith("all pods are ready, but"):
        return "still-failing"
    return "blocked" if _BLOCKED_DRAIN.match(note) else "not-ready"


def is_decided_by_cells(saved: Mapping[str, Any]) -> bool:
    """Return whether the cells of a saved run explain its verdict."""
    states = {cell["state"] for cell in saved.get("cells", ())}
    if saved["verdict"] == "failed":
        return "failed" in states
    if saved["verdict"] != "inconclusive":
        return bool(states)
    reason = saved["reason"]
    requirements = saved.get("requirements", ())
    cell_requirements = tuple(item["text"] for item in requirements if "event" in item["rule"])
    is_about_cells = bool(_CELL_COUNTS.match(reason)) or reason.startswith(cell_requirements)
    return "undecided" in states and is_about_cells


def read_harms(problem: str) -> list[str]:
    """Return `Cell.harms`, the objects that a release lost or changed, from an old sentence."""
    harms = [f"{name}: lost" for name in _LOST_OBJECT.findall(problem)]
    for keys, name in _CHANGED_SECRET.findall(problem):
        harms += [f"{name}: {key} changed" for key in keys.split(", ")]
    return harms

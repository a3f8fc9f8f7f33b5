"""Add the values that rehearsals up to e8bfc682 stored only in words. Pure.

This is the only code that reads the sentences of a rehearsal's result.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from kubedrill.results import failures, stored_words

_COUNTS = re.compile(r"(\d+ [a-z ]+, )*\d+ [a-z ]+ of \d+ cells")
# By the beginning of a row's request.
_KINDS = {
    "only connects": "connection",
    "health check": "health",
    "gRPC health check": "health",
    "a pod is ready": "pods",
    "your client": "client",
    "slow ": "slow",
    "GET through": "route",
}
_CHECKS = ("the event ends", "--verify")
# Each kind of limit in `Cell.allowed`, with the unit of its number.
_LIMITS = {
    "downtime": (r"no outage over (\S+) s", 1),
    "failures": (r"at most (\S+) % of requests fail", 1),
    "latency": (r"p99 of at most ([\d,.]+) ms", 0.001),
    "recovery": (r"recovery within (\S+) s", 1),
}
_MEASURED = re.compile(r"longest outage |\d+ of |p99 |no request was|it was already down")
_BLOCKED = re.compile(r"the drain of |.*(PodDisruptionBudget|budget|cannot be drained)")
# Words of the probes' errors. The first that fits counts.
_FAILURES = {
    failures.TIMEOUT: "timeout|timed out|deadline exceeded|no result within",
    failures.REFUSED: "connection refused|no such host",
    failures.UNREACHABLE: "no route to host|unreachable",
    failures.CUT_OFF: "EOF|reset|closed|broken pipe",
    failures.NOT_SERVING: "not SERVING",
    failures.OPERATION: "client's operation",
    failures.NO_POD: "no pod is ready",
}


def upgrade_cell(cell: Mapping[str, Any]) -> dict[str, Any]:
    """Return a saved cell with all values of today's."""
    if "kind" in cell:
        return dict(cell)
    notes = list(cell.get("notes", ()))
    added: dict[str, Any] = {"causes": notes, "limits": _read_limits(cell.get("allowed", ""))}
    added["kind"] = "request"
    for beginning, kind in _KINDS.items():
        if cell.get("request", "").startswith(beginning):
            added["kind"] = kind
    if cell["service"] in _CHECKS:
        added["kind"] = "check"
        added["problem"] = _read_problem(cell["service"], notes[0]) if notes else ""
    if cell["state"] == "undecided":
        note = next(filter(_MEASURED.match, notes), "too little was measured")
        added["doubt"] = note.rpartition("; ")[2]
    # The figures were those of one kind of connection.
    kept = (cell.get("kept_requests", 0), cell.get("kept_failed", 0))
    if any(kept) and kept != (cell["requests"], cell["failed"]):
        added |= {"requests": cell["requests"] + kept[0], "failed": cell["failed"] + kept[1]}
    return {**cell, **added}


def _read_limits(allowed: str) -> dict[str, float]:
    allowed = allowed.replace("no failed request", "no outage over 0 s")
    limits = {}
    for kind, (pattern, unit) in _LIMITS.items():
        if found := re.search(pattern, allowed):
            limits[kind] = float(found[1].replace(",", "")) * unit
    return limits


def _read_problem(check: str, note: str) -> str:
    if check == "--verify":
        status = re.search(r"ended with (status \d+)", note)
        return status[1] if status else "timeout"
    if note.startswith("all pods are ready, but"):
        return "still-failing"
    return "blocked" if _BLOCKED.match(note) else "not-ready"


def upgrade_evidence(saved: dict[str, Any]) -> None:
    """Add all values of today's to the content of a rehearsal.json."""
    saved["limits"]["baseline"] = list(map(upgrade_cell, saved["limits"]["baseline"]))
    for run in saved.get("later_runs", ()):
        run.setdefault("by_cells", is_decided_by_cells(run))
        run["cells"] = list(map(upgrade_cell, run["cells"]))
    for event in saved["played"]["events"]:
        if "setback" not in event:
            event["setback"] = _read_problem("the event ends", event["problem"])
            event["verify_failure"] = _read_problem("--verify", event["verify_problem"] or "")


def is_decided_by_cells(saved: Mapping[str, Any]) -> bool:
    """Return whether the cells of a saved run explain its verdict."""
    states = {cell["state"] for cell in saved.get("cells", ())}
    if saved["verdict"] != "inconclusive":
        return "failed" in states if saved["verdict"] == "failed" else bool(states)
    reason = saved["reason"]
    of_cells = [item["text"] for item in saved.get("requirements", ()) if "event" in item["rule"]]
    return "undecided" in states and bool(_COUNTS.match(reason) or reason.startswith((*of_cells,)))


def read_failure(outcome: str, detail: str) -> str:
    """Return the kind of failure of a sample that has none. The probes of older nodes give none."""
    if status := re.fullmatch(r"returned (\d+)", stored_words.current(detail)):
        return status[1]
    if status := re.fullmatch(r"gRPC status (\d+)", detail):
        return f"grpc-{status[1]}"
    for kind, words in _FAILURES.items():
        if re.search(words, detail):
            return kind
    return failures.CUT_OFF if outcome == "unknown" else failures.WRONG

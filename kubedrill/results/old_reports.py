"""Upgrade the report.json of an older release to the current keys, when it is loaded."""

from __future__ import annotations

from typing import Any

from kubedrill.results import old_rehearsals


def upgrade(report: dict[str, Any]) -> None:
    """Add the missing keys to a parsed report, in place."""
    if "by_cells" not in report:
        report["by_cells"] = old_rehearsals.is_decided_by_cells(report)
    for key in ("cells", "with_fixes"):
        report[key] = list(map(old_rehearsals.upgrade_cell, report.get(key, ())))
    for requirement in report["requirements"]:
        _migrate_rule(requirement)
    if "bare_reason" not in report:
        _migrate_sentences(report)


def _migrate_rule(requirement: dict[str, Any]) -> None:
    """Move a requirement's state from its rule, where older versions stored it, to its fields."""
    rule = requirement["rule"]
    for key in ("excuse", "proven"):
        if key in rule:
            requirement[key] = rule.pop(key)
    cause = rule.pop("cause", "other")
    if not rule.pop("decided", True):
        requirement["undecided"] = cause


def _migrate_sentences(run: dict[str, Any]) -> None:
    """Add the fields that older reports lack, by parsing the run's reason and notes."""
    notes = run.get("notes", ())
    appended_notes = "".join(f"; {note}" for note in notes)
    reason = run["reason"].removesuffix(appended_notes)
    probes_in_reason = []
    for requirement in run["requirements"]:
        is_in_reason = not requirement["ok"] and requirement["text"] in reason
        if is_in_reason and "lane" in requirement["rule"]:
            probes_in_reason.append(requirement["rule"]["lane"])
    run["lanes_in_reason"] = probes_in_reason
    run["bare_reason"] = reason if notes else ""
    failure_notes = [note for note in notes if note.startswith("failed requests in the whole run")]
    run["failed_requests"] = failure_notes[0] if failure_notes else ""

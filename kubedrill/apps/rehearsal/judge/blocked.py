"""Leave a failure undecided if the firewall had blocked a connection before it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.apps.rehearsal.evidence import EventFailure, Evidence
from kubedrill.apps.rehearsal.judge.table import JudgedCell
from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.judge.requirements import mark_undecided
from kubedrill.drill.results.run import Cell, Requirement, Run

# The verdict's first line names the targets.
_DOUBT = "the firewall may be the cause"


def excuse_cell(judged: JudgedCell, evidence: Evidence) -> JudgedCell:
    cell = judged.cell
    ends = [event.window[1] for event in evidence.played.events if event.kind.name == cell.event]
    targets = [target for target in evidence.blocked if target.since <= max(ends)]
    if cell.state != "failed" or not targets or cell.problem == EventFailure.NOT_EMPTIED:
        return judged
    claims = [claim._replace(requirement=_excuse(claim.requirement)) for claim in judged.claims]
    cell = replace(cell, state="undecided", missed=(), doubt=_DOUBT, notes=(_DOUBT, *cell.notes))
    return judged._replace(cell=cell, claims=claims)


def excuse_requirements(
    requirements: Sequence[Requirement], evidence: Evidence
) -> list[Requirement]:
    """Return the requirements outside the table, such as that the application starts.

    A proven failure, such as a write that etcd has lost, is not the application's, and stays.
    """
    if not evidence.blocked:
        return list(requirements)
    return [item if _is_beyond_doubt(item) else _excuse(item) for item in requirements]


def list_suspects(
    cells: Sequence[Cell], requirements: Sequence[Requirement], evidence: Evidence
) -> tuple[str, ...]:
    """Return the blocked targets, if they may be why a run has ended early or has no verdict."""
    doubts = [*(cell.doubt for cell in cells), *(item.excuse for item in requirements)]
    has_not_started = evidence.ending.error and evidence.ending.cause != "busy" and not cells
    return tuple(map(str, evidence.blocked)) if has_not_started or _DOUBT in doubts else ()


def fold_note(run: Run, evidence: Evidence) -> Run:
    """Leave the note on the blocked targets to the full report, if the verdict names them."""
    note = blocked_targets.describe(evidence.blocked)
    if run.rehearsal.blocked and note in run.notes and note not in run.background:
        return replace(run, background=(*run.background, note))
    return run


def _is_beyond_doubt(requirement: Requirement) -> bool:
    return requirement.proven and requirement.rule.get("omission") != "failed-job"


def _excuse(requirement: Requirement) -> Requirement:
    if requirement.state != "not met":
        return requirement
    return mark_undecided(replace(requirement, proven=False), _DOUBT)

"""Leave a failure undecided if the firewall had blocked a connection before it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from kubedrill.judge.requirements import mark_undecided
from kubedrill.rehearsal.evidence import Evidence
from kubedrill.rehearsal.judge.table import JudgedCell
from kubedrill.results import blocked
from kubedrill.results.run import Requirement


def excuse_cell(judged: JudgedCell, evidence: Evidence) -> JudgedCell:
    cell = judged.cell
    ends = [event.window[1] for event in evidence.played.events if event.kind.name == cell.event]
    targets = [target for target in evidence.blocked if target.since <= max(ends)]
    if cell.state != "failed" or not targets:
        return judged
    doubt = blocked.describe_briefly(targets)
    claims = [
        claim._replace(requirement=_excuse(claim.requirement, doubt)) for claim in judged.claims
    ]
    cell = replace(cell, state="undecided", missed=(), doubt=doubt, notes=(doubt, *cell.notes))
    return judged._replace(cell=cell, claims=claims)


def excuse_requirements(
    requirements: Sequence[Requirement], evidence: Evidence
) -> list[Requirement]:
    """Return the requirements outside the table, such as that the application starts.

    A proven failure, such as a write that etcd has lost, is not the application's, and stays.
    """
    if not evidence.blocked:
        return list(requirements)
    doubt = blocked.describe_briefly(evidence.blocked)
    return [item if item.proven else _excuse(item, doubt) for item in requirements]


def _excuse(requirement: Requirement, doubt: str) -> Requirement:
    if requirement.state != "not met":
        return requirement
    return mark_undecided(replace(requirement, proven=False), doubt)

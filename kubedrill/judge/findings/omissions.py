"""Decide which omissions of a run bear on its verdict."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import replace
from enum import Enum

from kubedrill.config.value_types import did_you_mean
from kubedrill.judge.requirements import mark_undecided
from kubedrill.results.run import OmissionKind, Requirement, RunOmission

# The `kind` of the requirement that an omission becomes.
OMISSION_KIND = "omission"


class DrillClaim(Enum):
    """What a pass would tell the user about production."""

    KEEPS_SETTINGS = "the upgrade keeps every setting of the source"
    RUNBOOK_HAS_WORKED = "the runbook does all its work"
    PREPARATION_HAS_WORKED = "the preparation does all its work"


# The omissions on which a claim rests. True if the omission refutes the claim, and False if it only
# leaves it open. All others stay notes.
_REFUTES: dict[tuple[DrillClaim, OmissionKind], bool] = {
    (DrillClaim.KEEPS_SETTINGS, "edit"): True,
    (DrillClaim.KEEPS_SETTINGS, "unread"): False,
    (DrillClaim.RUNBOOK_HAS_WORKED, "connection"): False,
    (DrillClaim.RUNBOOK_HAS_WORKED, "record"): False,
    (DrillClaim.RUNBOOK_HAS_WORKED, "limit"): False,
    (DrillClaim.RUNBOOK_HAS_WORKED, "sourced"): False,
    (DrillClaim.PREPARATION_HAS_WORKED, "connection"): False,
}


def list_requirements(claim: DrillClaim, omissions: Iterable[RunOmission]) -> list[Requirement]:
    """Return a missed or undecided requirement for each omission on which a claim rests."""
    requirements = []
    for omission in omissions:
        refutes = _REFUTES.get((claim, omission.kind))
        if refutes is None:
            continue
        rule = {"kind": OMISSION_KIND, "omission": omission.kind, "name": omission.name}
        requirement = Requirement(claim.value, omission.text, False, rule, proven=refutes)
        requirements.append(requirement if refutes else mark_undecided(requirement, ""))
    return requirements


def accept(requirement: Requirement, names: Collection[str]) -> Requirement:
    """Return a requirement as met if it stands for an omission with one of these names."""
    if requirement.kind != OMISSION_KIND or requirement.rule["name"] not in names:
        return requirement
    measured = f"accepted: {requirement.measured}"
    return replace(requirement, measured=measured, ok=True, undecided="", proven=False)


def describe_unused(names: Iterable[str], requirements: Collection[Requirement]) -> list[str]:
    """Return a note for each name of `--accept` that has accepted nothing."""
    accepted_names, open_names = list_accepted(requirements), list_open(requirements)
    return [
        f"--accept {name} had no effect: the verdict rests on nothing of that name"
        + (did_you_mean(name, open_names) if open_names else "")
        for name in names
        if name not in accepted_names
    ]


def list_accepted(requirements: Iterable[Requirement]) -> list[str]:
    return _list_names(item for item in requirements if item.ok)


def list_open(requirements: Iterable[Requirement]) -> list[str]:
    """Return the names of the omissions that keep a run from passing."""
    return _list_names(item for item in requirements if not item.ok)


def _list_names(requirements: Iterable[Requirement]) -> list[str]:
    names = [item.rule["name"] for item in requirements if item.kind == OMISSION_KIND]
    return list(dict.fromkeys(names))

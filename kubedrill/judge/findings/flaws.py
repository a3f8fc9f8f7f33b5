"""Requirements that are missed by things which a drill can name, each with its cure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.results.run import Requirement, Run

FLAWS = "flaws"


@dataclass(frozen=True)
class Flaw:
    """Something that was observed to be wrong, as a clause, and what to do about it."""

    problem: str
    cure: str


def require_none(text: str, flaws: Sequence[Flaw], otherwise: str) -> Requirement:
    """Return a requirement that any flaw disproves. `otherwise` is what was seen instead."""
    problems = [flaw.problem for flaw in flaws]
    cures = list(dict.fromkeys(flaw.cure for flaw in flaws))
    return Requirement(
        text,
        "; ".join(problems) or otherwise,
        ok=not flaws,
        rule={"kind": FLAWS},
        proven=bool(flaws),
        found={"problems": problems, "cures": cures},
    )


def find_missed(run: Run) -> Requirement | None:
    """Return the first requirement of this kind that a run has missed."""
    missed = [item for item in run.requirements if item.kind == FLAWS and item.state == "not met"]
    return missed[0] if missed else None

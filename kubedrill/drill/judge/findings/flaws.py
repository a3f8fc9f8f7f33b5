"""Build a requirement that fails if a drill has found specific flaws, each with a fix."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.drill.results.run import Requirement, Run

# The `kind` of these requirements.
FLAWS_KIND = "flaws"
# Keys of `Requirement.found`: the step to a decision, the side of a runbook's stop, and whether an
# obstacle is the error with which its drill has broken off.
NEXT_STEP = "next"
SIDE = "side"
ENDS_DRILL = "ends_drill"


@dataclass(frozen=True)
class Flaw:
    """Something that was observed to be wrong, as a clause, and what to do about it."""

    problem: str
    cure: str


def require_none(text: str, flaws: Sequence[Flaw], otherwise: str) -> Requirement:
    """Return a requirement that is met only if `flaws` is empty.

    Args:
        text: what must be true.
        otherwise: the result to report if there are no flaws.
    """
    problems = [flaw.problem for flaw in flaws]
    cures = list(dict.fromkeys(flaw.cure for flaw in flaws))
    return Requirement(
        text,
        "; ".join(problems) or otherwise,
        ok=not flaws,
        rule={"kind": FLAWS_KIND},
        # A flaw was observed directly, so a busy host cannot excuse it.
        proven=bool(flaws),
        found={"problems": problems, "cures": cures},
    )


def leave_undecided(text: str, obstacle: Flaw, *, ends_drill: bool = False) -> Requirement:
    """Return a requirement that an obstacle kept from being tested."""
    found = {"problems": [obstacle.problem], NEXT_STEP: obstacle.cure, ENDS_DRILL: ends_drill}
    # JUnit and pytest show only `measured`, so it includes the next step.
    measured = f"{obstacle.problem}; {obstacle.cure}"
    return Requirement(text, measured, ok=False, undecided="other", found=found)


def read_obstacle(item: Requirement) -> str:
    """Return the problem of a requirement of `leave_undecided`; '' for any other."""
    return "" if item.kind or NEXT_STEP not in item.found else str(item.found["problems"][0])


def describe_obstacle(item: Requirement) -> str:
    problem = read_obstacle(item)
    is_sentence = not problem or SIDE in item.found
    return problem if is_sentence else f"expected: {item.text}; saw: {problem}"


def list_steps_to_a_decision(run: Run) -> list[str]:
    undecided = [item for item in run.requirements if item.state == "undecided"]
    return [item.found[NEXT_STEP] for item in undecided if item.found.get(NEXT_STEP)]


def has_runbook_stopped(run: Run) -> bool:
    return any(SIDE in item.found for item in run.requirements)


def find_missed(run: Run) -> Requirement | None:
    """Return the first requirement of this kind that a run has missed."""
    missed = [
        item for item in run.requirements if item.kind == FLAWS_KIND and item.state == "not met"
    ]
    return missed[0] if missed else None

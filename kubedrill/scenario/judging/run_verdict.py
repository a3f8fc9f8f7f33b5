"""Derive the verdict of a run. All functions are pure, so a saved run can be judged again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.results.run import Cause, Requirement, Verdict
from kubedrill.scenario.judging.requirement_rules import ANSWERED, AWAKE, proven, undecided


class Unmet(Exception):
    """The cluster did not do what the drill expects, so the drill has failed."""


@dataclass(frozen=True)
class Excuse:
    """Why something else than the cluster may have caused a delay or an error."""

    reason: str
    cause: Cause

    def __str__(self) -> str:
        return self.reason


def busy(reason: str) -> Excuse | None:
    """Return the excuse of this host's busy cores; None without a reason."""
    return Excuse(reason, "busy") if reason else None


class Inconclusive(Exception):
    """The run says nothing about the cluster: a precondition, the set-up, a probe or an undo failed."""

    def __init__(self, reason: str, excuse: Excuse | None = None) -> None:
        super().__init__(f"{reason} ({excuse})" if excuse else reason)
        self.cause: Cause = excuse.cause if excuse else "other"


@dataclass(frozen=True)
class Ending:
    """How the drill's function ended.

    Args:
        error: why the function stopped early; '' if it ran to its end.
        untrustworthy: whether `error` says nothing about the cluster.
        late: whether `error` is an undo that only exceeded its time limit.
        cause: the kind of reason for an untrustworthy error, as in `Run.cause`.
    """

    error: str = ""
    untrustworthy: bool = False
    late: bool = False
    cause: Cause = "other"

    @classmethod
    def of(cls, error: Inconclusive, *, late: bool = False) -> Ending:
        """Return the ending of a function that stopped with this error."""
        return cls(str(error), untrustworthy=True, late=late, cause=error.cause)


@dataclass(frozen=True)
class Judged:
    """A verdict and its reason.

    Args:
        cause: the kind of reason, as in `Run.cause`.
        probes: those whose requirements the reason names, as in `Run.lanes_in_reason`.
        by_requirements: whether the reason names nothing but requirements.
    """

    verdict: Verdict
    reason: str
    cause: Cause = ""
    probes: tuple[str, ...] = ()
    by_requirements: bool = False


def judge(ending: Ending, requirements: Sequence[Requirement], doubts: Sequence[str]) -> Judged:
    """Return the verdict of a run.

    Whatever makes the measurements worthless comes first: a failure that a broken probe measured is no failure. After
    that, one requirement that is not met fails the run, even if others are undecided.

    Args:
        doubts: reasons why the measurements cannot be trusted.
    """
    # What the run itself lacks comes first in each reason.
    lacks = undecided([requirement for requirement in requirements if requirement.kind in (AWAKE, ANSWERED)])
    if ending.untrustworthy:
        return Judged("inconclusive", "; ".join([*lacks, ending.error]), "other" if lacks else ending.cause)
    if doubts:
        return Judged("inconclusive", "; ".join([*lacks, *doubts]), "other")
    unmet = [requirement for requirement in requirements if requirement.state == "not met"]
    if facts := [requirement for requirement in unmet if proven(requirement)]:
        return Judged("failed", "; ".join([*lacks, _not_met(facts)]), probes=_probes_of(facts), by_requirements=True)
    if any(requirement.kind == AWAKE for requirement in requirements):
        return Judged("inconclusive", "; ".join(lacks), "other", by_requirements=True)
    if ending.error:
        return Judged("failed", "; ".join([*lacks, ending.error]))
    if unmet:
        return Judged("failed", "; ".join([*lacks, _not_met(unmet)]), probes=_probes_of(unmet), by_requirements=True)
    if open_ones := [requirement for requirement in requirements if requirement.state == "undecided"]:
        cause: Cause = "busy" if all(requirement.undecided == "busy" for requirement in open_ones) else "other"
        others = [requirement for requirement in undecided(open_ones) if requirement not in lacks]
        return Judged("inconclusive", "; ".join([*lacks, *others]), cause, _probes_of(open_ones), by_requirements=True)
    if not requirements:
        return Judged("inconclusive", "the drill has no requirements, so it cannot pass", "other")
    return Judged("passed", f"{len(requirements)} requirement{'s' if len(requirements) > 1 else ''} met")


def verdict(
    ending: Ending, requirements: Sequence[Requirement], doubts: Sequence[str], late: Sequence[str] = ()
) -> tuple[Verdict, str]:
    """Return the verdict of a run and its reason, as `judge` does.

    Args:
        doubts: reasons why the measurements cannot be trusted.
        late: reasons why missed time limits say nothing about the cluster. They turn a failed run into an inconclusive
            one, unless a requirement is proven not to be met.
    """
    judged = judge(ending, requirements, doubts)
    if late and judged.verdict == "failed" and not any(map(proven, requirements)):
        return "inconclusive", "; ".join(late)
    return judged.verdict, judged.reason


def _probes_of(requirements: Sequence[Requirement]) -> tuple[str, ...]:
    rules = [requirement.rule for requirement in requirements]
    return tuple(rule["lane"] for rule in rules if "lane" in rule)


def _not_met(requirements: Sequence[Requirement]) -> str:
    return "not met: " + "; ".join(f"{requirement.text}: {requirement.measured}" for requirement in requirements)


# Released versions use this name.
Untrustworthy = Inconclusive

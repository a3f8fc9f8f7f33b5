"""Derive the verdict of a run from how it ended, and from its requirements."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge.load import Excuse
from kubedrill.judge.requirements import ANSWERED, AWAKE, proven, undecided
from kubedrill.results.run import Cause, Overload, Requirement, Verdict
from kubedrill.terminal.console import several


class Unmet(Exception):
    """The cluster did not do what the drill expects, so the drill has failed."""


class Inconclusive(Exception):
    """The run says nothing about the cluster: a precondition, the set-up, a probe or an undo failed."""

    def __init__(self, reason: str, excuse: Excuse | None = None) -> None:
        super().__init__(f"{reason} ({excuse})" if excuse else reason)
        self.cause: Cause = excuse.cause if excuse else "other"
        self.overload: Overload = excuse.overload if excuse else ""


class InterruptedWithResults(KeyboardInterrupt):
    """Ctrl-C in a drill that has judged its finished faults. The run gets its report."""


@dataclass(frozen=True)
class Ending:
    """How the drill's function ended.

    Args:
        untrustworthy: whether `error` says nothing about the cluster. `cause` is then as in `Run`.
        late: whether `error` is an undo that only exceeded its time limit.
    """

    error: str = ""
    untrustworthy: bool = False
    late: bool = False
    cause: Cause = "other"
    overload: Overload = ""
    is_interrupted: bool = False

    @classmethod
    def of(cls, error: Inconclusive, *, late: bool = False) -> Ending:
        """Return the ending of a function that stopped with this error."""
        return cls(str(error), untrustworthy=True, late=late, cause=error.cause, overload=error.overload)


@dataclass(frozen=True)
class Judged:
    """A verdict with the values that `Run` stores beside it. `probes` is `Run.lanes_in_reason`."""

    verdict: Verdict
    reason: str
    cause: Cause = ""
    probes: tuple[str, ...] = ()
    by_requirements: bool = False
    overload: Overload = ""


def judge(ending: Ending, requirements: Sequence[Requirement], doubts: Sequence[str]) -> Judged:
    """Return the verdict of a run.

    Doubts about the measurements come first: a failure that a broken probe measured is no failure.
    After that, one requirement that is not met fails the run, even if others are undecided.
    """
    # What the run itself lacks comes first in each reason.
    lacks = undecided([requirement for requirement in requirements if requirement.kind in (AWAKE, ANSWERED)])

    def join(*reasons: str) -> str:
        return "; ".join([*lacks, *reasons])

    def fail(missed: Sequence[Requirement]) -> Judged:
        reason = "; ".join(f"{requirement.text}: {requirement.measured}" for requirement in missed)
        return Judged("failed", join(f"not met: {reason}"), probes=_list_probes(missed), by_requirements=True)

    missed = [requirement for requirement in requirements if requirement.state == "not met"]
    in_doubt = [requirement for requirement in requirements if requirement.state == "undecided"]
    if ending.untrustworthy:
        return Judged("inconclusive", join(ending.error), "other" if lacks else ending.cause, overload=ending.overload)
    if doubts:
        return Judged("inconclusive", join(*doubts), "other")
    if certain := list(filter(proven, missed)):
        return fail(certain)
    if any(requirement.kind == AWAKE for requirement in requirements):
        return Judged("inconclusive", join(), "other", by_requirements=True)
    if ending.error:
        return Judged("failed", join(ending.error))
    if missed:
        return fail(missed)
    if in_doubt:
        cause: Cause = "busy" if all(requirement.undecided == "busy" for requirement in in_doubt) else "other"
        reason = join(*(text for text in undecided(in_doubt) if text not in lacks))
        return Judged("inconclusive", reason, cause, _list_probes(in_doubt), True, find_overload(in_doubt))
    if not requirements:
        return Judged("inconclusive", "the drill has no requirements, so it cannot pass", "other")
    return Judged("passed", f"{several(len(requirements), 'requirement')} met")


def find_overload(requirements: Sequence[Requirement]) -> Overload:
    """Return who took the cores, as the first undecided requirement that knows it says."""
    return next(filter(None, (item.found.get("overload") for item in requirements if item.undecided)), "")


def _list_probes(requirements: Sequence[Requirement]) -> tuple[str, ...]:
    return tuple(item.rule["lane"] for item in requirements if "lane" in item.rule)

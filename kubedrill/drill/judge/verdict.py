"""Derive the verdict of a run from how it ended, and from its requirements.

A doubt *voids* the missed requirements that depend on it, which makes them undecided. A proven
failure is never voided.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

from kubedrill.drill.judge.load import Excuse, Wait
from kubedrill.drill.judge.requirements import (
    ANSWERED,
    AWAKE,
    EXPECTATION,
    describe_undecided,
    is_explained_by_state,
    is_proven_failure,
    mark_undecided,
    missed_expectation,
)
from kubedrill.drill.results.run import Cause, Expectation, Overload, Requirement, Verdict
from kubedrill.system.terminal.console import several

VoidedPart = Literal["all", "samples", "unexplained", "nothing"]


class DrillStop(Exception):
    """Ends a drill's function early.

    Args:
        wait: the wait that has run out, if mere slowness may be the cause.

    Attributes:
        expected: the state that never came, if `Lab.expect` has raised this error.
    """

    def __init__(self, reason: str = "", wait: Wait | None = None) -> None:
        super().__init__(reason)
        self._wait = wait
        self.expected: Expectation | None = None

    @property
    def wait(self) -> Wait | None:
        """Its own wait, or that of the error which it only puts into other words."""
        cause = self.__cause__
        return self._wait or (cause.wait if isinstance(cause, DrillStop) else None)


class Unmet(DrillStop):
    """The cluster did not do what the drill expects, so the drill has failed."""


class Inconclusive(DrillStop):
    """The run says nothing about the cluster.

    A precondition, the set-up, a probe or an undo has failed.
    """


class UnmetPrecondition(Inconclusive):
    """The cluster is not as the drill needs it."""


class InterruptedWithResults(KeyboardInterrupt):
    """Ctrl-C in a drill that has judged its finished faults. The run gets its report."""


@dataclass(frozen=True)
class Ending:
    """How the drill's Python function ended.

    Args:
        error: why the function stopped early; '' if it ran to its end.
        untrustworthy: whether `error` says nothing about the cluster.
        late: whether `error` is an undo that only exceeded its time limit.
        cause: 'busy' once the judge has found that an overloaded host explains the error.
        spoils: which missed requirements an untrustworthy error voids. A failed precondition voids
            all. An unexpected error voids those based on probes, or none if sampling had ended.
            An excused wait leaves out those that the cluster's own state explains.
        wait: the wait that has run out, if mere slowness may have caused `error`.
        is_after_sampling: whether `error` came when all samples were taken.
    """

    error: str = ""
    untrustworthy: bool = False
    late: bool = False
    cause: Cause = "other"
    overload: Overload = ""
    is_interrupted: bool = False
    spoils: VoidedPart = "all"
    wait: Wait | None = None
    is_after_sampling: bool = False
    is_precondition: bool = False

    @classmethod
    def of(cls, error: Inconclusive) -> Ending:
        """Return the ending of a function that stopped with this error."""
        is_precondition = isinstance(error, UnmetPrecondition)
        return cls(str(error), untrustworthy=True, wait=error.wait, is_precondition=is_precondition)

    def without_blame(self) -> Ending:
        """Return the ending of a drill that could not go on, for a reason outside its test."""
        spoils: VoidedPart = "nothing" if self.is_after_sampling else "samples"
        return replace(self, untrustworthy=True, spoils=spoils)

    def with_excuse(self, excuse: Excuse) -> Ending:
        ending = self
        if not self.untrustworthy:
            spoils: VoidedPart = "nothing" if self.is_after_sampling else "unexplained"
            ending = replace(self, untrustworthy=True, spoils=spoils)
        error = f"{self.error} ({excuse})"
        return replace(ending, error=error, cause=excuse.cause, overload=excuse.overload)

    def voids(self, requirement: Requirement) -> bool:
        """Return whether the error makes the result of a requirement unreliable."""
        if not self.untrustworthy or is_proven_failure(requirement):
            return False
        if self.spoils == "unexplained":
            return requirement.is_on_probe and not is_explained_by_state(requirement)
        return self.spoils == "all" or (self.spoils == "samples" and requirement.is_on_probe)


# The ending after a signal, unless the drill has judged its finished faults.
INTERRUPTED = Ending("the run was interrupted", untrustworthy=True, is_interrupted=True)


@dataclass(frozen=True)
class RunDoubt:
    """A reason why a run cannot pass, and the measurements that it concerns.

    Args:
        probes: the names of the probes that cannot be trusted; None if no measurement can be.
        wait: the wait that has run out, if mere slowness may be the reason.
        is_on_cause: whether the samples are right, and only the cause of their failures is in
            doubt. What the cluster's own state explains then stands.
    """

    reason: str
    probes: frozenset[str] | None = None
    wait: Wait | None = None
    is_on_cause: bool = False

    @classmethod
    def of_pass(cls, reason: str, wait: Wait | None = None) -> RunDoubt:
        """Return a doubt that keeps the run from passing, but voids nothing."""
        return cls(reason, frozenset(), wait)

    @property
    def voids_nothing(self) -> bool:
        return self.probes == frozenset()

    def voids(self, requirement: Requirement) -> bool:
        """Return whether this doubt makes the result of a requirement unreliable."""
        if is_proven_failure(requirement):
            return False
        if self.is_on_cause and is_explained_by_state(requirement):
            return False
        if self.probes is None:
            return True
        # A requirement that names no probe may have used any of them.
        probe = requirement.rule.get("lane")
        return bool(self.probes) and (probe is None or probe in self.probes)


@dataclass(frozen=True)
class Judged:
    """A verdict with its reason.

    Args:
        cause: for an inconclusive run, 'busy' if the host was overloaded, or else 'other'.
        probes: the probes whose requirements the reason names.
        by_requirements: whether the reason lists requirements, and not an error or a doubt.
        overload: what used the host's cores, if it was overloaded.
    """

    verdict: Verdict
    reason: str
    cause: Cause = ""
    probes: tuple[str, ...] = ()
    by_requirements: bool = False
    overload: Overload = ""


def judge(
    ending: Ending,
    requirements: Sequence[Requirement],
    doubts: Sequence[RunDoubt | str],
) -> Judged:
    """Return the verdict of a run.

    A proven failure always fails the run. Any other missed requirement fails it unless a doubt
    voids that requirement. A doubt that is given as a plain string concerns all measurements.
    """
    requirements = _add_failed_ending(ending, requirements)
    # Flaws of the run itself: the host slept (AWAKE), or a probe never got a response (ANSWERED).
    # They come first in the reason, unless there is a proven failure.
    run_flaws = describe_undecided(item for item in requirements if item.kind in (AWAKE, ANSWERED))
    all_doubts = _list_doubts(doubts)
    missed = [
        item for item in void_doubted(ending, requirements, doubts) if item.state == "not met"
    ]
    in_doubt = [item for item in requirements if item.state == "undecided"]
    has_slept = any(item.kind == AWAKE for item in requirements)
    if has_slept:
        missed = [item for item in missed if is_proven_failure(item)]

    # `missed` contains only requirements that no doubt voids, so they outweigh the doubts.
    if missed:
        return _build_failure(missed, run_flaws)
    if ending.untrustworthy:
        cause = "other" if run_flaws else ending.cause
        reason = _join_reasons(*run_flaws, ending.error)
        return Judged("inconclusive", reason, cause, overload=ending.overload)
    if all_doubts:
        doubt_reasons = [doubt.reason for doubt in all_doubts]
        return Judged("inconclusive", _join_reasons(*run_flaws, *doubt_reasons), "other")
    if has_slept:
        return Judged("inconclusive", _join_reasons(*run_flaws), "other", by_requirements=True)
    if in_doubt:
        return _build_inconclusive(in_doubt, run_flaws)
    if not requirements:
        return Judged("inconclusive", "the drill has no requirements, so it cannot pass", "other")
    return Judged("passed", f"{several(len(requirements), 'requirement')} met")


def _add_failed_ending(
    ending: Ending, requirements: Sequence[Requirement]
) -> Sequence[Requirement]:
    """Let an ending with an `Unmet` fail the run, also if no requirement stands for it."""
    is_recorded = any(item.kind == EXPECTATION for item in requirements)
    if ending.error and not ending.untrustworthy and not is_recorded:
        return [missed_expectation(ending.error), *requirements]
    return requirements


def _build_failure(missed: Sequence[Requirement], run_flaws: Sequence[str]) -> Judged:
    """Return the verdict of a run that has missed these requirements. Proven ones come first."""
    missed = sorted(missed, key=lambda item: not is_proven_failure(item))
    misses = _join_reasons(*map(_describe_miss, missed))
    if missed[0].kind != EXPECTATION:
        misses = f"not met: {misses}"
    if any(map(is_proven_failure, missed)):
        reason = _join_reasons(misses, *run_flaws)
    else:
        reason = _join_reasons(*run_flaws, misses)
    return Judged("failed", reason, probes=_list_probes(missed), by_requirements=True)


def _describe_miss(requirement: Requirement) -> str:
    if requirement.kind == EXPECTATION:
        return requirement.measured
    return f"{requirement.text}: {requirement.measured}"


def _build_inconclusive(in_doubt: Sequence[Requirement], run_flaws: Sequence[str]) -> Judged:
    """Return the verdict of a run that has missed nothing, but has undecided requirements."""
    was_only_busy = all(item.undecided == "busy" for item in in_doubt)
    reasons = [reason for reason in describe_undecided(in_doubt) if reason not in run_flaws]
    return Judged(
        "inconclusive",
        _join_reasons(*run_flaws, *reasons),
        cause="busy" if was_only_busy else "other",
        probes=_list_probes(in_doubt),
        by_requirements=True,
        overload=find_overload(in_doubt),
    )


def _join_reasons(*reasons: str) -> str:
    return "; ".join(reasons)


def void_doubted(
    ending: Ending,
    requirements: Sequence[Requirement],
    doubts: Sequence[RunDoubt | str],
) -> list[Requirement]:
    """Return the requirements, with each missed one marked undecided if a doubt voids it."""
    all_doubts = _list_doubts(doubts)
    updated = []
    for requirement in requirements:
        reasons = [ending.error] if ending.voids(requirement) else []
        reasons += [doubt.reason for doubt in all_doubts if doubt.voids(requirement)]
        if reasons and requirement.state == "not met":
            requirement = mark_undecided(requirement, reasons[0])
        updated.append(requirement)
    return updated


def _list_doubts(doubts: Sequence[RunDoubt | str]) -> list[RunDoubt]:
    return [RunDoubt(doubt) if isinstance(doubt, str) else doubt for doubt in doubts]


def find_overload(requirements: Sequence[Requirement]) -> Overload:
    """Return what overloaded the host, from the first undecided requirement that records it."""
    for requirement in requirements:
        overload: Overload = requirement.found.get("overload", "")
        if requirement.undecided and overload:
            return overload
    return ""


def _list_probes(requirements: Sequence[Requirement]) -> tuple[str, ...]:
    return tuple(item.rule["lane"] for item in requirements if item.is_on_probe)

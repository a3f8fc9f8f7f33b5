"""Derive the verdict of a run from how it ended, and from its requirements.

A doubt *voids* the missed requirements that depend on it, which makes them undecided. A proven
failure is never voided.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.drill.judge.requirements import (
    EXPECTATION,
    describe_undecided,
    is_explained_by_state,
    is_proven_failure,
    mark_undecided,
    missed_expectation,
)
from kubedrill.drill.results.doubts import (
    ANY_PROBE,
    EVERYTHING,
    NOTHING,
    SAMPLES,
    Cause,
    Doubt,
    DoubtKind,
    Effect,
    Overload,
    Wait,
)
from kubedrill.drill.results.run import Expectation, Requirement, Verdict
from kubedrill.system.terminal.console import several

# These come first in a reason: they are likely to have caused all else.
_FLAWS_OF_THE_RUN = (DoubtKind.ASLEEP, DoubtKind.UNANSWERED)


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
        doubt: the same as a doubt, if `error` says nothing about the cluster.
        late: whether `error` is an undo that only exceeded its time limit.
        wait: the wait that has run out, if mere slowness may have caused `error`.
        is_after_sampling: whether `error` came when all samples were taken.
    """

    error: str = ""
    doubt: Doubt | None = None
    late: bool = False
    is_interrupted: bool = False
    wait: Wait | None = None
    is_after_sampling: bool = False

    @classmethod
    def of(cls, error: Inconclusive) -> Ending:
        """Return the ending of a function that stopped with this error."""
        kind = DoubtKind.PRECONDITION if isinstance(error, UnmetPrecondition) else DoubtKind.BROKEN
        return cls(str(error), Doubt(kind, str(error), scope=EVERYTHING), wait=error.wait)

    @property
    def is_precondition(self) -> bool:
        return self.doubt is not None and self.doubt.kind == DoubtKind.PRECONDITION

    def with_doubt(self, doubt: Doubt) -> Ending:
        """Return the ending of a drill that could not go on, for a reason outside its test."""
        scope = NOTHING if self.is_after_sampling else SAMPLES
        return replace(self, error=doubt.text, doubt=replace(doubt, scope=scope))

    def with_remark(self, error: str, overload: Overload = "") -> Ending:
        """Return the ending, which has a doubt, in other words."""
        assert self.doubt
        return replace(self, error=error, doubt=replace(self.doubt, text=error, overload=overload))

    def with_excuse(self, excuse: Doubt) -> Ending:
        error = f"{self.error} ({excuse.text})"
        if self.doubt:
            return self.with_remark(error, excuse.overload)
        return self.with_doubt(replace(excuse, text=error))


_INTERRUPTION = Doubt(DoubtKind.INCOMPLETE, "the run was interrupted", scope=EVERYTHING)
# The ending after a signal, unless the drill has judged its finished faults.
INTERRUPTED = Ending(_INTERRUPTION.text, _INTERRUPTION, is_interrupted=True)
# The same at a pause, where a failure was known before the signal.
INTERRUPTED_AT_PAUSE = replace(INTERRUPTED, doubt=replace(_INTERRUPTION, scope=NOTHING))


@dataclass(frozen=True)
class Judged:
    """A verdict with its reason.

    Args:
        cause: for an inconclusive run, 'busy' if the host was overloaded, or else 'other'.
        deciding: the requirements that the reason lists; none if it is an error or a doubt.
        overload: what used the host's cores, if it was overloaded.
        doubt: the kind of the doubt with which the reason of an inconclusive run begins.
    """

    verdict: Verdict
    reason: str
    cause: Cause = ""
    deciding: tuple[Requirement, ...] = ()
    overload: Overload = ""
    doubt: str = ""


def judge(ending: Ending, requirements: Sequence[Requirement], doubts: Sequence[Doubt]) -> Judged:
    """Return the verdict of a run.

    A proven failure always fails the run. Any other missed requirement fails it unless a doubt
    voids that requirement.
    """
    requirements = _add_failed_ending(ending, requirements)
    reviewed = [review(item, list_all(ending, doubts)) for item in requirements]
    missed = [item for item in reviewed if item.state == "not met"]
    if missed:
        return _build_failure(missed)
    run_flaws = [doubt for doubt in doubts if doubt.kind in _FLAWS_OF_THE_RUN]
    others = [doubt for doubt in doubts if doubt.effect is Effect.VOIDS and doubt not in run_flaws]
    deciding = [*run_flaws, *([ending.doubt] if ending.doubt else others)]
    if deciding:
        first = deciding[0]
        reason = _join_reasons(*(doubt.text for doubt in deciding))
        return Judged("inconclusive", reason, first.cause, (), first.overload, first.kind)
    in_doubt = [item for item in reviewed if item.state == "undecided"]
    if in_doubt:
        return _build_inconclusive(in_doubt)
    if not requirements:
        return Judged("inconclusive", "the drill has no requirements, so it cannot pass", "other")
    return Judged("passed", f"{several(len(requirements), 'requirement')} met")


def list_all(ending: Ending, doubts: Sequence[Doubt]) -> list[Doubt]:
    return [ending.doubt, *doubts] if ending.doubt else list(doubts)


def review(requirement: Requirement, doubts: Sequence[Doubt]) -> Requirement:
    """Return a missed requirement as undecided if one of the doubts voids it."""
    doubt = next((doubt for doubt in doubts if voids(doubt, requirement)), None)
    if doubt is None:
        return requirement
    requirement = replace(requirement, found={**requirement.found, "doubt": doubt.kind})
    return mark_undecided(requirement, doubt.text)


def voids(doubt: Doubt, requirement: Requirement) -> bool:
    if requirement.state != "not met" or is_proven_failure(requirement):
        return False
    if doubt.effect is Effect.EXCUSES and is_explained_by_state(requirement):
        return False
    _, end = requirement.rule.get("between") or (0, math.inf)
    is_named = requirement.subject in doubt.scope
    is_in_scope = is_named or (requirement.is_on_probe and ANY_PROBE in doubt.scope)
    return is_in_scope and doubt.since <= end


def _add_failed_ending(
    ending: Ending, requirements: Sequence[Requirement]
) -> Sequence[Requirement]:
    """Let an ending with an `Unmet` fail the run, also if no requirement stands for it."""
    is_recorded = any(item.kind == EXPECTATION for item in requirements)
    if ending.error and not ending.doubt and not is_recorded:
        return [missed_expectation(ending.error), *requirements]
    return requirements


def _build_failure(missed: Sequence[Requirement]) -> Judged:
    """Return the verdict of a run that has missed these requirements. Proven ones come first."""
    missed = sorted(missed, key=lambda item: not is_proven_failure(item))
    misses = _join_reasons(*map(_describe_miss, missed))
    if missed[0].kind != EXPECTATION:
        misses = f"not met: {misses}"
    return Judged("failed", misses, deciding=tuple(missed))


def _describe_miss(requirement: Requirement) -> str:
    if requirement.kind == EXPECTATION:
        return requirement.measured
    return f"{requirement.text}: {requirement.measured}"


def _build_inconclusive(in_doubt: Sequence[Requirement]) -> Judged:
    """Return the verdict of a run that has missed nothing, but has undecided requirements."""
    was_only_busy = all(item.undecided == "busy" for item in in_doubt)
    return Judged(
        "inconclusive",
        _join_reasons(*describe_undecided(in_doubt)),
        cause="busy" if was_only_busy else "other",
        deciding=tuple(in_doubt),
        overload=_find_overload(in_doubt),
    )


def _join_reasons(*reasons: str) -> str:
    return "; ".join(reasons)


def _find_overload(requirements: Sequence[Requirement]) -> Overload:
    """Return what overloaded the host, from the first undecided requirement that records it."""
    for requirement in requirements:
        overload: Overload = requirement.found.get("overload", "")
        if requirement.undecided and overload:
            return overload
    return ""

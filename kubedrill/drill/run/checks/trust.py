"""Check that the host's clock has run steadily during a run."""

from collections.abc import Sequence
from typing import Protocol

from kubedrill.cluster.host.clock import Jump
from kubedrill.drill.results.doubts import EVERYTHING, Doubt, DoubtKind


class NarratedRun(Protocol):
    """The members of `Lab` that this module needs."""

    def say(self, text: str) -> None: ...

    def fact(self, name: str, value: object) -> None: ...


def list_doubts(lab: NarratedRun, jumps: Sequence[Jump]) -> list[Doubt]:
    """Return a doubt if the host slept, which expires leases.

    A step of the wall clock is only reported: runs are timed with a monotonic clock.
    """
    _report_clock_steps(lab, jumps)
    sleeps = [
        f"slept for {jump.slept:.1f} s, until {jump.at:.0f} s after the start"
        for jump in jumps
        if jump.slept
    ]
    text = f"your machine {'; it '.join(sleeps)}"
    return [Doubt(DoubtKind.ASLEEP, text, scope=EVERYTHING)] if sleeps else []


def _report_clock_steps(lab: NarratedRun, jumps: Sequence[Jump]) -> None:
    clock_changes = [
        f"by {jump.stepped:+.1f} s, {jump.at:.0f} s after the start"
        for jump in jumps
        if jump.stepped
    ]
    if clock_changes:
        description = "; ".join(clock_changes)
        lab.fact("the wall clock was set", description)
        lab.say(f"the wall clock was set {description}: the run has a clock of its own")

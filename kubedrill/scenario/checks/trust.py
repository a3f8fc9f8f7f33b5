"""The requirements on a run itself: the host never slept, and each probe had a good response."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from kubedrill.host.clock import Jump
from kubedrill.judge import requirements as rules
from kubedrill.scenario.probe_limits import SampledRun


class NarratedRun(SampledRun, Protocol):
    """The part of `Lab` that also has the event log and the facts."""

    def say(self, text: str) -> None: ...

    def fact(self, name: str, value: object) -> None: ...


def require_sound_run(lab: NarratedRun, jumps: Sequence[Jump]) -> None:
    """Add each of these requirements that is not met. Also report if somebody set the clock."""
    clock_changes = [
        f"by {jump.stepped:+.1f} s, {jump.at:.0f} s after the start"
        for jump in jumps
        if jump.stepped
    ]
    if clock_changes:
        description = "; ".join(clock_changes)
        lab.fact("the wall clock was set", description)
        lab.say(f"the wall clock was set {description}: the run has a clock of its own")

    sleeps = [(jump.at, jump.slept) for jump in jumps if jump.slept]
    figures_by_title = {}
    for name in lab.monitor.samples():
        figures = lab.figures(name)
        figures_by_title[lab.monitor.find_probe(figures.lane).title] = figures
    for requirement in (rules.awake(sleeps), rules.answered(figures_by_title)):
        if requirement is not None:  # None means that it is met
            lab.add_requirement(requirement)

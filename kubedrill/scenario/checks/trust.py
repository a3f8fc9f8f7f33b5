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
    """Add these requirements if they are not met, and say if somebody has set the wall clock."""
    steps = [jump for jump in jumps if jump.stepped]
    if steps:
        each = [f"by {jump.stepped:+.1f} s, {jump.at:.0f} s after the start" for jump in steps]
        lab.fact("the wall clock was set", "; ".join(each))
        lab.say(f"the wall clock was set {'; '.join(each)}: the run has a clock of its own")
    sleeps = [(jump.at, jump.slept) for jump in jumps if jump.slept]
    probes = [lab.figures(name) for name in lab.monitor.samples()]
    by_title = {lab.monitor.find_probe(probe.lane).title: probe for probe in probes}
    for requirement in (rules.awake(sleeps), rules.answered(by_title)):
        if requirement is not None:
            lab.add_requirement(requirement)

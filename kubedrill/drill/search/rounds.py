"""`SearchRound`: the steps of one run of the drill `explore`."""

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from kubedrill.drill.run.lab import Lab
from kubedrill.drill.search.comeback import ComebackCheck
from kubedrill.drill.search.roles import Holders
from kubedrill.drill.search.steps import SearchStep

# So many steps still read well on one page.
MAX_STEPS = 10


@dataclass
class SearchRound:
    """Plays steps, and remembers which.

    Args:
        has_time: tells whether a search may begin another step. With None, this is a replay, which
            plays exactly `steps`.
        earlier_count: how many steps the search has played before.
        limit: that of the search's first round. A pod that a fault has kept unready would pass for
            one that starts slowly, and raise the limit of later rounds.
    """

    steps: Sequence[SearchStep]
    has_time: Callable[[], bool] | None = None
    earlier_count: int = 0
    limit: float | None = None
    played: list[SearchStep] = field(default_factory=list)
    check: ComebackCheck | None = None

    def play(self, lab: Lab, check: ComebackCheck) -> None:
        self.check = check
        if self.limit is not None:
            check.set_limit(self.limit)
        for step, holders in self._choose_steps(check):
            with check.step(*step.role_names, holders=holders) as victims:
                self.played.append(step)
                hit = " and ".join(map(lab.monitor.recorder.shorten_node_name, map(str, victims)))
                title = f"step {self.earlier_count + len(self.played)}: {step} ({hit})"
                lab.say(title)
                with lab.quietly(), contextlib.ExitStack() as in_place:
                    for fault, victim in zip(step.faults, victims, strict=True):
                        broken = lab.fault(fault.recipe.build(victim), role=fault.role.name)
                        in_place.enter_context(broken)
                        if victim is victims[-1] or not step.is_simultaneous:
                            lab.hold(getattr(check, fault.length.value))

    def _choose_steps(self, check: ComebackCheck) -> Iterator[tuple[SearchStep, Holders | None]]:
        if self.has_time is None:
            yield from ((step, None) for step in self.steps)
            return
        while len(self.played) < MAX_STEPS and (not self.played or self.has_time()):
            holders = check.read_holders()
            unplayed = (step for step in self.steps if step not in self.played)
            # A step whose roles share a node waits until pods or leaders have moved.
            step = next((step for step in unplayed if check.choose(holders, step.role_names)), None)
            if step is None:
                return
            yield step, holders

    def list_until_failure(self) -> tuple[SearchStep, ...]:
        """Return the played steps, without those after the first one that has missed a limit."""
        first_miss = self.check.first_miss if self.check else None
        return tuple(self.played if first_miss is None else self.played[: first_miss + 1])

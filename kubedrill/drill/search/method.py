"""Play steps until one fails, and find the shortest sequence that still fails."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Protocol

from kubedrill.drill.results.run import Verdict
from kubedrill.drill.search.steps import SearchStep

REPLAYS = 3
# Each sequence that the shrinking tries takes a new cluster, and some minutes.
MAX_TRIES = 14
# How many of the last steps are tried, if the last one does not fail alone.
_SUFFIX_LENGTHS = (2, 4, 8, 16)

Steps = tuple[SearchStep, ...]


@dataclass(frozen=True)
class PlayedRound[Evidence]:
    """The result of a round. If it has failed, `steps` end with the one that is known to fail."""

    verdict: Verdict
    steps: Steps
    evidence: Evidence
    is_interrupted: bool = False


class SearchWorld[Evidence](Protocol):
    """Where steps are played."""

    def has_time(self) -> bool: ...

    def play_round(self, pending: Sequence[SearchStep]) -> PlayedRound[Evidence]:
        """Play the first few of these steps that are possible now, on the cluster as it is."""

    def replay(self, steps: Steps, purpose: str) -> PlayedRound[Evidence]:
        """Play exactly these steps on a sound cluster."""

    def reset(self) -> None:
        """Go back to a sound cluster."""


@dataclass
class Exploration[Evidence]:
    """The rounds of a search, up to its first failure.

    Args:
        history: the steps that the last cluster has been through.
    """

    rounds: list[PlayedRound[Evidence]] = field(default_factory=list)
    history: Steps = ()
    is_interrupted: bool = False

    def list_steps(self, *verdicts: Verdict) -> list[SearchStep]:
        """Return the steps of the rounds with these verdicts; without any, of all rounds."""
        rounds = [item for item in self.rounds if item.verdict in verdicts or not verdicts]
        return [step for item in rounds for step in item.steps]


def explore[Evidence](
    steps: Sequence[SearchStep], world: SearchWorld[Evidence]
) -> Exploration[Evidence]:
    """Play rounds until one fails, the time is up, or no further step is possible.

    Ctrl-C also ends the search. It raises only if no round has a report yet.
    """
    exploration: Exploration[Evidence] = Exploration()
    try:
        _play_rounds(list(steps), world, exploration)
    except KeyboardInterrupt:
        if not exploration.rounds:
            raise
        exploration.is_interrupted = True
    return exploration


def _play_rounds[Evidence](
    pending: list[SearchStep], world: SearchWorld[Evidence], exploration: Exploration[Evidence]
) -> None:
    while True:
        played = world.play_round(pending)
        exploration.rounds.append(played)
        exploration.history += played.steps
        if played.is_interrupted:
            raise KeyboardInterrupt
        pending = [step for step in pending if step not in played.steps]
        is_stuck = not played.steps and (played.verdict == "passed" or not exploration.history)
        if played.verdict == "failed" or is_stuck or not pending or not world.has_time():
            return
        if played.verdict == "inconclusive":  # the next step must not be blamed for this state
            world.reset()
            exploration.history = ()


@dataclass(frozen=True)
class Shortest[Evidence]:
    """The shortest sequence that has failed again.

    Args:
        failure: its last round that has failed.
        replays: their verdicts.
    """

    steps: Steps
    failure: PlayedRound[Evidence]
    replays: tuple[Verdict, ...]


def shrink[Evidence](history: Steps, world: SearchWorld[Evidence]) -> Iterator[Shortest[Evidence]]:
    """Shorten the steps that led to a failure, and replay them.

    Yield the result so far whenever it changes, since any round may raise. If the steps never fail
    again, yield nothing.
    """
    tries: dict[Steps, PlayedRound[Evidence]] = {}

    def fails(steps: Steps) -> bool:
        if steps not in tries and len(tries) < MAX_TRIES:
            tries[steps] = world.replay(steps, f"shrinking, try {len(tries) + 1}")
        return steps in tries and tries[steps].verdict == "failed"

    shortest = None
    shorter = _find_first(_list_beginnings(history), fails)
    while shorter:
        shortest = Shortest(shorter, tries[shorter], replays=())
        yield shortest
        # A sequence may fail before its last step.
        shorter = _find_first(_list_shorter(shorter, tries[shorter].steps), fails)
    if shortest is None:
        return
    for number in range(1, REPLAYS + 1):
        played = world.replay(shortest.steps, f"replay {number} of {REPLAYS}")
        failure = played if played.verdict == "failed" else shortest.failure
        shortest = replace(shortest, failure=failure, replays=(*shortest.replays, played.verdict))
        yield shortest


def _find_first(sequences: Iterator[Steps], fails: Callable[[Steps], bool]) -> Steps:
    return next(filter(fails, sequences), ())


def _list_beginnings(history: Steps) -> Iterator[Steps]:
    """Yield the last step alone, then each of its faults alone, then ever more steps."""
    yield history[-1:]
    yield from _list_with_fewer_faults(history[-1:])
    for length in _SUFFIX_LENGTHS:
        yield history[-length:]


def _list_shorter(steps: Steps, until_failure: Steps) -> Iterator[Steps]:
    """Yield sequences with less in them, those that leave out the most first."""
    if 0 < len(until_failure) < len(steps):
        yield until_failure
    if len(steps) > 2:  # often one step does the harm, and the last one shows it
        yield from ((step, steps[-1]) for step in steps[: len(steps) // 2])
    if len(steps) > 1:
        yield from (steps[:index] + steps[index + 1 :] for index in range(len(steps)))
    yield from _list_with_fewer_faults(steps)


def _list_with_fewer_faults(steps: Steps) -> Iterator[Steps]:
    for index, step in enumerate(steps):
        if len(step.faults) > 1:
            for fault in step.faults:
                yield (*steps[:index], SearchStep((fault,)), *steps[index + 1 :])

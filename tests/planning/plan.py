"""Compute the plan of a CI run from the tests, their seconds and the changed paths. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from planning import estimates, tables
from planning.names import file_of, matches, shorten

# CI ends a run after 90 minutes, and nothing of it counts then.
_PLANNED = 70 * 60
# Seconds for all planned tests.
BUDGET = _PLANNED - estimates.PREPARATION
# Seconds for a slice. A longer turn is a slice by itself.
SLICE_BUDGET = 20 * 60
# kubedrill/matrix/matrix.toml has this number, too.
SLICES = 70


class MissingTests(Exception):
    """Tests that a run must not leave out were not collected."""


@dataclass(frozen=True)
class Turn:
    """Tests that run together, since they share a cluster or depend on one another.

    Args:
        tests: the seconds of each, in their order. The first one includes the turn's builds.
    """

    name: str
    tests: Mapping[str, float]

    @property
    def seconds(self) -> float:
        return sum(self.tests.values())


@dataclass(frozen=True)
class Plan:
    """The turns of one run.

    Args:
        required: those of which no test may be skipped.
        slice: the run's share of all others, whatever has changed.
        later: what changed paths ask for, then the basics, as far as they fit.
        no_time: those of them that do not fit.
    """

    required: list[Turn]
    slice: list[Turn]
    later: list[Turn]
    no_time: list[Turn]

    @property
    def turns(self) -> list[Turn]:
        """All that are to run, in their order."""
        return self.required + self.slice + self.later


def group_tests(tests: Iterable[str]) -> list[Turn]:
    """Give each test one turn."""
    groups: dict[str, list[str]] = {}
    for test in tests:
        groups.setdefault(_name_turn(test), []).append(test)
    return [Turn(name, estimates.estimate_turn(members)) for name, members in groups.items()]


def _name_turn(test: str) -> str:
    for name, patterns in tables.PARTS.items():
        if matches(test, patterns):
            return name
    return file_of(test)


def select(turns: Sequence[Turn], patterns: Iterable[str]) -> list[Turn]:
    """Return the turns that the patterns mean, in the order of the patterns."""
    selected: list[Turn] = []
    for pattern in patterns:
        for turn in _without(turns, selected):
            if any(matches(test, [pattern]) for test in turn.tests):
                selected.append(turn)
    return selected


def total(turns: Iterable[Turn]) -> float:
    """Return the seconds of all these turns."""
    return sum(turn.seconds for turn in turns)


def make_slices(turns: Sequence[Turn]) -> list[list[Turn]]:
    """Divide the turns that do not run each time into slices of about the same length."""
    each_time = select(turns, tables.ALWAYS)
    slices: list[list[Turn]] = [[] for _ in range(SLICES)]
    for turn in sorted(_without(turns, each_time), key=lambda turn: -turn.seconds):
        shortest = min(slices, key=total)
        shortest.append(turn)
    return slices


def make_plan(turns: Sequence[Turn], number: int, changed_paths: Collection[str]) -> Plan:
    """Plan a run.

    Args:
        number: chooses the slice. Numbers that follow one another give all slices.

    Raises:
        MissingTests: a required test is not among the turns.
    """
    required = _select_required(turns, changed_paths)
    sliced = _without(make_slices(turns)[number % SLICES], required)
    wanted = select(turns, [*_patterns_for(changed_paths), *tables.BASICS])
    later: list[Turn] = []
    no_time = []
    for turn in _without(wanted, required + sliced):
        if total([*required, *sliced, *later, turn]) <= BUDGET:
            later.append(turn)
        else:
            no_time.append(turn)
    return Plan(required, sliced, later, no_time)


def _select_required(turns: Sequence[Turn], changed_paths: Collection[str]) -> list[Turn]:
    patterns = list(tables.ALWAYS)
    if any(path.startswith(tables.BUILDER_PATHS) for path in changed_paths):
        patterns += tables.BUILDER
    for pattern in patterns:
        if not select(turns, [pattern]):
            raise MissingTests(f"{pattern} is required, but was not collected")
    return select(turns, patterns)


def _patterns_for(changed_paths: Collection[str]) -> list[str]:
    """Return the patterns of the tests that these paths ask for, the most important first."""
    patterns: list[str] = []
    for start, tests in tables.CHANGES.items():
        if any(path.startswith(start) for path in changed_paths):
            patterns += tests
    for path in sorted(changed_paths):
        if path.startswith("tests/") and path.endswith(".py"):
            patterns.append(f"{shorten(path)}::")
    return patterns


def _without(turns: Iterable[Turn], others: Iterable[Turn]) -> list[Turn]:
    names = {turn.name for turn in others}
    return [turn for turn in turns if turn.name not in names]

"""Choose what one night runs, within its runner hours. Pure functions.

Some drills run each night. All other jobs, and the slices of slow tests, are turns. The table's
estimates alone divide the turns among the nights of a cycle, and the night's number picks its
share. So neither a failure nor a lost history can take a turn away.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from kubedrill.errors import InvalidSpec
from kubedrill.matrix import plan as planning
from kubedrill.matrix.config import Cell, Table
from kubedrill.matrix.plan import Job, Measured, unmeasured
from kubedrill.scenario import Scenario


@dataclass(frozen=True)
class Night:
    """Everything that one run of the workflow starts.

    Args:
        slices: the numbers of the slices of slow tests.
        minutes: runner minutes, by what they are spent on.
        postponed: turns of this night for which measured times leave no room.
    """

    jobs: tuple[Job, ...]
    slices: tuple[int, ...]
    minutes: Mapping[str, int]
    postponed: tuple[str, ...] = ()

    @property
    def hours(self) -> float:
        """Return the runner hours of the whole night."""
        return sum(self.minutes.values()) / 60


@dataclass(frozen=True)
class _Drills:
    cell: Cell
    drills: tuple[Scenario, ...]


# Drills, or the number of a slice.
_Turn = _Drills | int


class Rota:
    """The nights of a cycle, in which everything runs at least once.

    Raises:
        InvalidSpec: by the estimates, a turn does not fit beside what runs each night.
    """

    def __init__(self, table: Table, drills: Sequence[Scenario]) -> None:
        self._table = table
        self._drills = {drill.name: drill for drill in drills}
        self._all: list[_Drills] = []
        self._always: list[_Drills] = []
        turns: list[_Turn] = []
        jobs = planning.plan(table, drills).jobs
        for cell in table.cells():
            names = {name for job in jobs if job.cell == cell for name in job.drills}
            always = {name for name in names if table.night.always_runs(name, cell)}
            self._all.append(self._named(cell, names))
            self._always.append(self._named(cell, always))
            for job in self._jobs([self._named(cell, names - always)], unmeasured):
                turns.append(self._named(cell, job.drills))
        self._shares = self._divide([*turns, *range(table.night.slices)])

    @property
    def nights(self) -> int:
        """Return the number of nights in a cycle."""
        return len(self._shares)

    def night(self, number: int, measured: Measured = unmeasured) -> Night:
        """Return a night. Numbers that follow one another give the whole cycle.

        If measured times leave no room for the whole share, its last turns are postponed. In each
        cycle another turn is the first, so none is postponed for ever.

        Raises:
            InvalidSpec: not even the first turn fits beside what runs each night.
        """
        cycle, position = divmod(number, self.nights)
        share = self._shares[position]
        first = cycle % max(len(share), 1)
        room = self._room(measured)
        taken: list[_Turn] = []
        postponed = []
        for turn in share[first:] + share[:first]:
            minutes = self._minutes(turn, measured)
            if minutes <= room:
                taken.append(turn)
                room -= minutes
            elif taken:
                postponed.append(_describe(turn))
            else:
                raise self._no_room(turn, minutes, room)
        drills = [turn for turn in taken if isinstance(turn, _Drills)]
        slices = sorted(turn for turn in taken if isinstance(turn, int))
        jobs = _renumber(self._jobs([*self._always, *drills], measured))
        return replace(self._account(jobs, slices), postponed=tuple(postponed))

    def everything(self, measured: Measured = unmeasured) -> Night:
        """Return a run of all jobs and slices at once, which has no limit."""
        return self._account(self._jobs(self._all, measured), range(self._table.night.slices))

    def _named(self, cell: Cell, names: Iterable[str]) -> _Drills:
        return _Drills(cell, tuple(self._drills[name] for name in sorted(names)))

    def _jobs(self, turns: Iterable[_Drills], measured: Measured) -> list[Job]:
        jobs = []
        for turn in turns:
            jobs += planning.divide(self._table, turn.cell, turn.drills, measured)
        return jobs

    def _account(self, jobs: Sequence[Job], slices: Sequence[int]) -> Night:
        """Count the minutes of these jobs and slices, and of all that the workflow adds."""
        table, minutes = self._table, self._table.night.minutes
        versions = {*table.axes["kubernetes"], *table.builds.values()}
        spent = {
            "drills": sum(math.ceil(job.minutes) for job in jobs),
            "slow tests": len(slices) * self._with_margin(table.minutes.setup + minutes.slice),
            # A plan cannot know which caches are evicted by the time the builds start.
            "builds": len(versions) * self._with_margin(table.minutes.setup + minutes.build),
            "the box": self._with_margin(minutes.box),
            "Cilium": self._with_margin(minutes.cilium),
            "plan and page": self._with_margin(minutes.page),
        }
        return Night(tuple(jobs), tuple(slices), spent)

    def _with_margin(self, minutes: float) -> int:
        # GitHub bills each job in whole minutes.
        return math.ceil(minutes * self._table.minutes.margin)

    def _minutes(self, turn: _Turn, measured: Measured) -> int:
        if isinstance(turn, int):
            return self._account([], [turn]).minutes["slow tests"]
        return self._account(self._jobs([turn], measured), []).minutes["drills"]

    def _room(self, measured: Measured) -> int:
        """Return the minutes that a night has for turns."""
        always = self._account(self._jobs(self._always, measured), [])
        room = math.floor(60 * self._table.night.hours) - sum(always.minutes.values())
        if room < 0:
            raise self._too_long(f"what runs each night takes {always.hours:.1f} hours")
        return room

    def _divide(self, turns: Sequence[_Turn]) -> list[list[_Turn]]:
        """Give each turn, the longest first, to the emptiest night. Add nights until all fit."""
        room = self._room(unmeasured)
        sized = [(self._minutes(turn, unmeasured), turn) for turn in turns]
        sized.sort(key=lambda pair: -pair[0])
        for minutes, turn in sized:
            if minutes > room:
                raise self._no_room(turn, minutes, room)
        # The last try gives each turn a night of its own, which fits.
        for nights in range(1, max(len(turns), 1) + 1):
            shares: list[list[_Turn]] = [[] for _ in range(nights)]
            used = [0] * nights
            for minutes, turn in sized:
                emptiest = used.index(min(used))
                shares[emptiest].append(turn)
                used[emptiest] += minutes
            if max(used) <= room:
                break
        return shares

    def _no_room(self, turn: _Turn, minutes: int, room: int) -> InvalidSpec:
        return self._too_long(
            f"what runs each night leaves {room} minutes",
            f"a turn takes {minutes}: {_describe(turn)}",
        )

    def _too_long(self, *evidence: str) -> InvalidSpec:
        return InvalidSpec(
            f"a night does not fit into {self._table.night.hours:g} runner hours",
            evidence=list(evidence),
            todo=["in kubedrill/matrix/matrix.toml, raise night.hours or shorten night.always"],
        )


def _describe(turn: _Turn) -> str:
    if isinstance(turn, int):
        return f"slice {turn} of the slow tests"
    names = ", ".join(drill.name for drill in turn.drills)
    return f"{names} on {planning.name_of(turn.cell)}"


def _renumber(jobs: Iterable[Job]) -> list[Job]:
    """Give jobs names that are unique: several turns may have the same kind of cluster."""
    seen: Counter[str] = Counter()
    renamed = []
    for job in jobs:
        cluster = planning.name_of(job.cell)
        seen[cluster] += 1
        renamed.append(replace(job, name=f"{cluster}-{seen[cluster]}"))
    return renamed

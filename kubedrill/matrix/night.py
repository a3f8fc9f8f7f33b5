"""Choose what one night runs, within its runner hours. Pure functions.

Some drills run each night. All other jobs, and the slices of slow tests, run in rotation; each of
them is called a turn. A cycle is the number of nights that all turns need. Only the estimates of
matrix.toml divide the turns among these nights, and a night's number picks its share. So neither a
failure nor a lost history can make a turn drop out.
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
    """Drills on one cluster of the matrix."""

    cell: Cell
    drills: tuple[Scenario, ...]


# Drills, or the number of a slice of the slow tests.
_Turn = _Drills | int


class Rota:
    """The nights of a cycle, in which everything runs at least once.

    Raises:
        InvalidSpec: by the estimates, a turn does not fit beside what runs each night.
    """

    def __init__(self, table: Table, drills: Sequence[Scenario]) -> None:
        self._table = table
        self._drills = {drill.name: drill for drill in drills}
        self._all_drills: list[_Drills] = []
        self._nightly_drills: list[_Drills] = []
        turns: list[_Turn] = []
        jobs = planning.plan(table, drills).jobs
        for cell in table.cells():
            names: set[str] = set()
            for job in jobs:
                if job.cell == cell:
                    names.update(job.drills)
            always = {name for name in names if table.night.always_runs(name, cell)}
            self._all_drills.append(self._select_drills(cell, names))
            self._nightly_drills.append(self._select_drills(cell, always))
            rotating = self._select_drills(cell, names - always)
            for job in self._plan_jobs([rotating], unmeasured):
                turns.append(self._select_drills(cell, job.drills))
        # The turns of each night of the cycle.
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
        free_minutes = self._count_free_minutes(measured)
        chosen_turns: list[_Turn] = []
        postponed = []
        for turn in share[first:] + share[:first]:
            minutes = self._estimate_minutes(turn, measured)
            if minutes <= free_minutes:
                chosen_turns.append(turn)
                free_minutes -= minutes
            elif chosen_turns:
                postponed.append(_describe(turn))
            else:
                raise self._build_no_room_error(turn, minutes, free_minutes)
        drills = [turn for turn in chosen_turns if isinstance(turn, _Drills)]
        slices = sorted(turn for turn in chosen_turns if isinstance(turn, int))
        jobs = _renumber(self._plan_jobs([*self._nightly_drills, *drills], measured))
        return replace(self._build_night(jobs, slices), postponed=tuple(postponed))

    def everything(self, measured: Measured = unmeasured) -> Night:
        """Return a run of all jobs and slices at once, which has no limit."""
        jobs = self._plan_jobs(self._all_drills, measured)
        return self._build_night(jobs, range(self._table.night.slices))

    def _select_drills(self, cell: Cell, names: Iterable[str]) -> _Drills:
        return _Drills(cell, tuple(self._drills[name] for name in sorted(names)))

    def _plan_jobs(self, turns: Iterable[_Drills], measured: Measured) -> list[Job]:
        jobs = []
        for turn in turns:
            jobs += planning.divide(self._table, turn.cell, turn.drills, measured)
        return jobs

    def _build_night(self, jobs: Sequence[Job], slices: Sequence[int]) -> Night:
        """Count the minutes of these jobs and slices, and of all that the workflow adds."""
        table = self._table
        minutes = table.night.minutes
        versions = {*table.axes["kubernetes"], *table.builds.values()}
        minutes_by_purpose = {
            "drills": sum(math.ceil(job.minutes) for job in jobs),
            "slow tests": len(slices) * self._with_margin(table.minutes.setup + minutes.slice),
            # A plan cannot know which caches are evicted by the time the builds start.
            "builds": len(versions) * self._with_margin(table.minutes.setup + minutes.build),
            "the box": self._with_margin(minutes.box),
            "Cilium": self._with_margin(minutes.cilium),
            "plan and page": self._with_margin(minutes.page),
        }
        return Night(tuple(jobs), tuple(slices), minutes_by_purpose)

    def _with_margin(self, minutes: float) -> int:
        # GitHub bills each job in whole minutes.
        return math.ceil(minutes * self._table.minutes.margin)

    def _estimate_minutes(self, turn: _Turn, measured: Measured) -> int:
        if isinstance(turn, int):
            return self._build_night(jobs=[], slices=[turn]).minutes["slow tests"]
        jobs = self._plan_jobs([turn], measured)
        return self._build_night(jobs, slices=[]).minutes["drills"]

    def _count_free_minutes(self, measured: Measured) -> int:
        """Return the minutes that a night has for turns."""
        nightly_jobs = self._plan_jobs(self._nightly_drills, measured)
        always = self._build_night(nightly_jobs, slices=[])
        budget = math.floor(60 * self._table.night.hours)
        free_minutes = budget - sum(always.minutes.values())
        if free_minutes < 0:
            raise self._build_too_long_error(f"what runs each night takes {always.hours:.1f} hours")
        return free_minutes

    def _divide(self, turns: Sequence[_Turn]) -> list[list[_Turn]]:
        """Give each turn, the longest first, to the emptiest night. Add nights until all fit."""
        free_minutes = self._count_free_minutes(unmeasured)
        timed_turns = [(self._estimate_minutes(turn, unmeasured), turn) for turn in turns]
        timed_turns.sort(key=lambda pair: -pair[0])
        for minutes, turn in timed_turns:
            if minutes > free_minutes:
                raise self._build_no_room_error(turn, minutes, free_minutes)
        # The last try gives each turn a night of its own, which fits.
        for nights in range(1, max(len(turns), 1) + 1):
            shares: list[list[_Turn]] = [[] for _ in range(nights)]
            used_minutes = [0] * nights
            for minutes, turn in timed_turns:
                emptiest = used_minutes.index(min(used_minutes))
                shares[emptiest].append(turn)
                used_minutes[emptiest] += minutes
            if max(used_minutes) <= free_minutes:
                break
        return shares

    def _build_no_room_error(self, turn: _Turn, minutes: int, free_minutes: int) -> InvalidSpec:
        return self._build_too_long_error(
            f"what runs each night leaves {free_minutes} minutes",
            f"a turn takes {minutes}: {_describe(turn)}",
        )

    def _build_too_long_error(self, *evidence: str) -> InvalidSpec:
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
    job_counts: Counter[str] = Counter()
    renamed = []
    for job in jobs:
        cluster = planning.name_of(job.cell)
        job_counts[cluster] += 1
        renamed.append(replace(job, name=f"{cluster}-{job_counts[cluster]}"))
    return renamed

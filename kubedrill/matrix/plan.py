"""Divide the matrix into jobs of about an hour. Pure functions."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Any

from kubedrill.errors import InvalidSpec
from kubedrill.matrix.config import Cell, Table
from kubedrill.scenario import Scenario

# Version of the JSON that `invoke matrix --json` prints.
SCHEMA = 1
# Returns how many minutes a drill takes on the smallest cluster that it can run on; None if that is
# unknown.
Measured = Callable[[str, Cell], float | None]
# Drills that need different numbers of these nodes share the larger cluster. Hollow nodes are not
# included: a thousand of them would run beside drills that are about something else.
_SHARED = ("controlPlanes", "workers")


@dataclass(frozen=True)
class Skipped:
    """Drill that does not run on a cluster, and the reason."""

    drill: str
    cell: Cell
    why: str


@dataclass(frozen=True)
class Group:
    """Drills that share a cluster.

    Args:
        settings: the cluster's settings, in addition to what the drills declare.
    """

    settings: Mapping[str, Any]
    drills: tuple[str, ...]


@dataclass(frozen=True)
class Job:
    """Drills for one host, within the time limit of a job.

    Args:
        name: unique, and valid as a file name: '1.37-docker-3-iptables-1'.
        groups: run one after another, each on its own cluster.
    """

    name: str
    cell: Cell
    groups: tuple[Group, ...]
    minutes: float

    @property
    def drills(self) -> tuple[str, ...]:
        """Return the names of all drills, in the order in which they run."""
        return tuple(name for group in self.groups for name in group.drills)


@dataclass(frozen=True)
class MatrixPlan:
    """All jobs, and all drills that do not run."""

    jobs: tuple[Job, ...]
    skipped: tuple[Skipped, ...]


@dataclass
class _Bin:
    minutes: float
    clusters: dict[str, list[str]] = field(default_factory=dict)


def unmeasured(_drill: str, _cell: Cell) -> None:
    """Know the time of no drill, so that the table's estimates count."""


def plan(
    table: Table,
    drills: Sequence[Scenario],
    measured: Measured = unmeasured,
    cannot: Mapping[str, str] = MappingProxyType({}),
) -> MatrixPlan:
    """Divide the matrix into jobs.

    Args:
        measured: returns how long a drill took before; if that is unknown, the table's estimate
            counts.
    """
    jobs: list[Job] = []
    skipped: list[Skipped] = []
    for cell in table.cells():
        runs: list[tuple[Scenario, float]] = []
        for drill in drills:
            if why := cannot.get(str(cell.get("provider"))) or _why_not(table, drill, cell):
                skipped.append(Skipped(drill.name, cell, why))
                continue
            minutes = _minutes(table, cell, drill, measured)
            whole = _setup(table) + _up(table, cell, drill) + minutes
            if whole > table.minutes.job:
                why = (
                    f"takes {whole:.0f} minutes with its cluster, "
                    f"and a job has {table.minutes.job:.0f}"
                )
                skipped.append(Skipped(drill.name, cell, why))
            else:
                runs.append((drill, minutes))
        jobs += _jobs(table, cell, runs)
    return MatrixPlan(tuple(jobs), tuple(skipped))


def divide(table: Table, cell: Cell, drills: Sequence[Scenario], measured: Measured) -> list[Job]:
    """Divide drills on one cluster into jobs. A drill that is too long for a job gets its own."""
    return _jobs(table, cell, [(drill, _minutes(table, cell, drill, measured)) for drill in drills])


def name_of(cell: Cell) -> str:
    """Return how the names of a cluster's jobs begin: '1.37-docker-3-iptables-stacked'."""
    return "-".join(str(value) for value in cell.values())


def from_data(data: Any) -> tuple[Job, ...]:
    """Return the jobs of a plan that was printed as JSON.

    A host that runs one of these jobs must not make its own plan: its history may be longer, and
    lead to other jobs.
    """
    try:
        if (schema := data["schema"]) != SCHEMA:
            raise ValueError(f"schema {schema}, not {SCHEMA}")
        return tuple(
            Job(
                str(job["name"]),
                {"provider": str(job["provider"])},
                tuple(
                    Group(dict(group["settings"]), tuple(map(str, group["drills"])))
                    for group in job["groups"]
                ),
                float(job["minutes"]),
            )
            for job in data["jobs"]
        )
    except (KeyError, TypeError, ValueError) as error:
        raise InvalidSpec(
            "the file is no plan of `invoke matrix --json`",
            evidence=[f"{type(error).__name__}: {error}"],
            todo=["write one: invoke matrix --json >FILE"],
        ) from error


def shard(jobs: Sequence[Job], part: int, of: int) -> tuple[Job, ...]:
    """Return the jobs of one of `of` parts; the first part is 1.

    Jobs are assigned to parts from the longest to the shortest, each to the part that has the least
    to do so far.
    """
    parts: list[list[Job]] = [[] for _ in range(of)]
    for job in sorted(jobs, key=lambda job: (-job.minutes, job.name)):
        min(parts, key=lambda part: sum(other.minutes for other in part)).append(job)
    mine = {job.name for job in parts[part - 1]}
    return tuple(job for job in jobs if job.name in mine)


def _minutes(table: Table, cell: Cell, drill: Scenario, measured: Measured) -> float:
    known = measured(drill.name, drill.within(cell).needs)
    if known is None:
        return table.minutes.drills.get(drill.name, table.minutes.drill) * table.times(cell)
    return known * table.minutes.margin


def _setup(table: Table) -> float:
    return table.minutes.setup * table.minutes.margin


def _up(table: Table, cell: Cell, drill: Scenario) -> float:
    """Return the minutes until a drill's cluster is ready, with its hollow nodes."""
    hollow = table.minutes.hollow if _hollow(drill) else 0
    return (table.minutes.up[str(cell["controlPlanes"])] + hollow) * table.times(cell)


def _hollow(drill: Scenario) -> int:
    return int(drill.needs.get("hollow", 0))


def _why_not(table: Table, drill: Scenario, cell: Cell) -> str:
    against = drill.conflicts(cell)
    if against:
        return "; ".join(against)
    for exception in table.exceptions:
        if exception.holds(drill.name, drill.needs, cell):
            return exception.why
    try:
        drill.within(cell).spec("matrix")
    except InvalidSpec as error:
        return "no such cluster can be created: " + "; ".join(error.evidence)
    return ""


def _jobs(table: Table, cell: Cell, runs: Sequence[tuple[Scenario, float]]) -> list[Job]:
    """Assign drills to jobs: the longest first, each to the first job that has time for it.

    If the job does not have the drill's cluster yet, the time to create that cluster counts, too.
    """
    by_cluster = _by_cluster(runs, cell)
    settings = {key: _settings(cell, drills) for key, drills in by_cluster.items()}
    ups = {key: _up(table, cell, drills[0]) for key, drills in by_cluster.items()}
    minutes = {drill.name: took for drill, took in runs}
    bins: list[_Bin] = []
    for key, drills in sorted(
        by_cluster.items(), key=lambda item: -sum(minutes[drill.name] for drill in item[1])
    ):
        for drill in sorted(drills, key=lambda drill: (-minutes[drill.name], drill.name)):
            for place in bins:
                more = minutes[drill.name] + (0 if key in place.clusters else ups[key])
                if place.minutes + more <= table.minutes.job:
                    break
            else:
                place = _Bin(_setup(table))
                more = minutes[drill.name] + ups[key]
                bins.append(place)
            place.minutes += more
            place.clusters.setdefault(key, []).append(drill.name)
    name = name_of(cell)
    return [
        Job(
            f"{name}-{number}",
            cell,
            # The cluster with the most hollow nodes comes last, so that what is left of it disturbs
            # no other.
            tuple(
                sorted(
                    (
                        Group(settings[key], tuple(sorted(names)))
                        for key, names in item.clusters.items()
                    ),
                    key=lambda group: int(group.settings.get("hollow", 0)),
                )
            ),
            round(item.minutes, 1),
        )
        for number, item in enumerate(bins, 1)
    ]


def _by_cluster(runs: Sequence[tuple[Scenario, float]], cell: Cell) -> dict[str, list[Scenario]]:
    """Group drills by what they need besides the number of real nodes.

    The drills of a group can share a cluster.
    """
    found: dict[str, list[Scenario]] = {}
    for drill, _ in runs:
        needs = {
            key: value for key, value in drill.within(cell).needs.items() if key not in _SHARED
        }
        found.setdefault(json.dumps(needs, sort_keys=True), []).append(drill)
    return found


def _settings(cell: Cell, drills: Sequence[Scenario]) -> dict[str, Any]:
    """Return the settings of a cluster that is large enough for each of these drills."""
    hollow = _hollow(drills[0])
    workers = max(drill.needs.get("workers", 0) for drill in drills)
    return {**cell, "workers": workers, **({"hollow": hollow} if hollow else {})}


# Name of earlier releases.
Plan = MatrixPlan

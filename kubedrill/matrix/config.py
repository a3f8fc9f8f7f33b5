"""Read matrix.toml, and report all mistakes at once."""

from __future__ import annotations

import itertools
import tomllib
from collections.abc import Collection, Iterator, Mapping, Sequence
from importlib import resources
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from kubedrill.config.spec import nearest
from kubedrill.errors import InvalidSpec

Cell = Mapping[str, Any]


class _StrictTable(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True, populate_by_name=True)


class Exception_(_StrictTable):
    """Rule for drills that do not run on some clusters, with the reason.

    Args:
        drills: the drills that do not run; all if empty.
        spare: drills that run all the same.
        spare_needed: whether drills that need one of the settings in `where` run all the same.
    """

    where: dict[str, Any] = Field(default_factory=dict)
    drills: tuple[str, ...] = Field(default=(), strict=False)
    spare: tuple[str, ...] = Field(default=(), strict=False)
    spare_needed: bool = Field(default=False, alias="spare-needed")
    why: Annotated[str, Field(min_length=10)]

    def holds(self, drill: str, needs: Mapping[str, Any], cell: Cell) -> bool:
        """Return whether the rule keeps a drill from running on a cluster."""
        if drill in self.spare or (self.drills and drill not in self.drills):
            return False
        if self.spare_needed and any(needs.get(key) == value for key, value in self.where.items()):
            return False
        return matches(self.where, cell)


class Slower(_StrictTable):
    """Clusters on which everything takes longer, and how many times as long."""

    where: dict[str, Any]
    times: float = Field(gt=0, strict=False)


class Minutes(_StrictTable):
    """Estimated times in minutes; `margin` is the factor by which they are multiplied."""

    job: float = Field(gt=0, strict=False)
    margin: float = Field(default=1, ge=1, strict=False)
    setup: float = Field(ge=0, strict=False)
    drill: float = Field(gt=0, strict=False)
    up: dict[str, Annotated[float, Field(gt=0, strict=False)]]
    hollow: float = Field(default=0, ge=0, strict=False)
    drills: dict[str, Annotated[float, Field(gt=0, strict=False)]] = Field(default_factory=dict)


class Always(_StrictTable):
    """Drills that run each night, on all clusters with the settings in `where`."""

    where: dict[str, Any]
    drills: tuple[str, ...] = Field(strict=False)


class WorkflowMinutes(_StrictTable):
    """Estimated minutes of what the nightly workflow runs besides drills."""

    build: float = Field(default=0, ge=0, strict=False)
    box: float = Field(default=0, ge=0, strict=False)
    slice: float = Field(default=0, ge=0, strict=False)
    cilium: float = Field(default=0, ge=0, strict=False)
    page: float = Field(default=0, ge=0, strict=False)


class NightRules(_StrictTable):
    """The runner hours of a night, what runs each night, and the number of slices of slow tests."""

    hours: float = Field(default=8, gt=0, strict=False)
    slices: int = Field(default=0, ge=0)
    always: tuple[Always, ...] = Field(default=(), strict=False)
    minutes: WorkflowMinutes = WorkflowMinutes()

    def always_runs(self, drill: str, cell: Cell) -> bool:
        """Return whether a drill runs on a cluster each night."""
        return any(drill in rule.drills and matches(rule.where, cell) for rule in self.always)


class Table(_StrictTable):
    """Content of matrix.toml."""

    axes: dict[str, Annotated[tuple[Any, ...], Field(min_length=1, strict=False)]]
    exceptions: tuple[Exception_, ...] = Field(default=(), alias="except", strict=False)
    minutes: Minutes
    builds: dict[str, str] = Field(default_factory=dict)
    slower: tuple[Slower, ...] = Field(default=(), strict=False)
    night: NightRules = NightRules()

    def cells(self) -> list[Cell]:
        """Return each combination of the axes, as the settings of a cluster."""
        return [
            dict(zip(self.axes, values, strict=True))
            for values in itertools.product(*self.axes.values())
        ]

    def times(self, cell: Cell) -> float:
        """Return the factor by which estimates are multiplied for a cluster."""
        longer = self.minutes.margin
        for rule in self.slower:
            longer *= rule.times if matches(rule.where, cell) else 1
        return longer


def matches(where: Mapping[str, Any], cell: Cell) -> bool:
    """Return whether a cluster has all of these settings."""
    return all(cell.get(key) == value for key, value in where.items())


def load(text: str | None = None, *, drills: Collection[str]) -> Table:
    """Read the matrix."""
    content = (resources.files(__package__) / "matrix.toml").read_text() if text is None else text
    try:
        table = Table.model_validate(tomllib.loads(content))
        problems = list(_problems(table, sorted(drills)))
    except tomllib.TOMLDecodeError as error:
        problems = [str(error)]
    except ValidationError as error:
        problems = [f"{'.'.join(map(str, item['loc']))}: {item['msg']}" for item in error.errors()]
    if problems:
        raise InvalidSpec(
            "the matrix cannot be read",
            evidence=problems,
            todo=["correct kubedrill/matrix/matrix.toml"],
        )
    return table


def _problems(table: Table, drills: Sequence[str]) -> Iterator[str]:
    for what, where in [
        *(("except", rule.where) for rule in table.exceptions),
        *(("slower", rule.where) for rule in table.slower),
        *(("night.always", rule.where) for rule in table.night.always),
    ]:
        for key, value in where.items():
            if key not in table.axes:
                yield f"{what}: there is no axis '{key}'{nearest(key, list(table.axes))}"
            elif value not in table.axes[key]:
                yield (
                    f"{what}: {key} cannot be {value!r}, "
                    f"only {', '.join(map(repr, table.axes[key]))}"
                )
    named = [
        (name, "except")
        for exception in table.exceptions
        for name in (*exception.drills, *exception.spare)
    ]
    named += [(name, "night.always") for rule in table.night.always for name in rule.drills]
    for name, what in [
        *named,
        *((name, "minutes.drills") for name in table.minutes.drills),
        *((name, "builds") for name in table.builds),
    ]:
        if name not in drills:
            yield f"{what}: there is no drill '{name}'{nearest(name, list(drills))}"
    for count in table.axes.get("controlPlanes", ()):
        if str(count) not in table.minutes.up:
            yield f"minutes.up: the time for {count} control planes is missing"

"""Save figures as JSON, and compare two sets of figures.

A difference is beyond the spread if the ranges of both sides do not touch, and each side has at
least three values. If nothing differs, chance alone separates three values from three others once
in ten times (2 * 3! * 3! / 6!), and five from five once in 126. Each further figure gives chance
another try. The word is 'perhaps' if, in more than one of twenty comparisons, chance would separate
at least one of all compared figures.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal

from kubedrill.bench.figures import Cores, Figure, percent
from kubedrill.errors import KubedrillError
from kubedrill.host.cpu import DISTURBED
from kubedrill.system import paths

# Schema 1 had times of functions, without the start of their process. They cannot be compared with
# times of commands.
SCHEMA = 2
FEWEST = 3
# Properties of the machine that must be equal for seconds to be comparable.
ALIKE = ("processor", "cores", "memory", "linux", "cgroup", "engine")

# Share of comparisons that may say 'less' or 'more' of any figure although nothing differs.
FALSE = 0.05

Word = Literal["less", "more", "perhaps less", "perhaps more", "within the spread", "too few runs"]


@dataclass(frozen=True)
class Bench:
    """Figures of one benchmark, and the machine that they were measured on.

    Args:
        missing: a line for each thing that was asked for and not measured.
    """

    machine: Mapping[str, str]
    figures: tuple[Figure, ...]
    missing: tuple[str, ...] = ()


@dataclass(frozen=True)
class Compared:
    """Comparison of a figure that two sets of figures have in common.

    Args:
        old: the median before.
        new: the median now.
        ratio: new divided by old; None if old is 0.
        taken: the share of this host's cores that its hypervisor took meanwhile, if that was much;
            else ''.
    """

    what: str
    unit: str
    old: float
    new: float
    ratio: float | None
    word: Word
    taken: str


def save(bench: Bench, file: Path) -> None:
    """Write figures to a JSON file.

    The file keeps its old content until the new content is complete.
    """
    figures = [
        {**asdict(figure), "median": figure.median, "low": figure.low, "high": figure.high}
        for figure in bench.figures
    ]
    content = {
        "schema": SCHEMA,
        "machine": dict(bench.machine),
        "figures": figures,
        "missing": list(bench.missing),
    }
    try:
        paths.write_whole(file, json.dumps(content, indent=1) + "\n")
    except OSError as error:
        raise unwritable(file, str(error)) from error


def unwritable(file: Path, why: str) -> KubedrillError:
    """Return the error for a file of figures that cannot be written."""
    return KubedrillError(
        f"figures cannot be written to {file}",
        evidence=[why],
        todo=["choose a file in one of your own directories: invoke bench --json FILE"],
    )


def load(file: Path) -> Bench:
    """Read the figures that `save` wrote."""
    try:
        content = json.loads(file.read_text())
        if content["schema"] != SCHEMA:
            raise ValueError(
                f"schema {content['schema']}, not {SCHEMA}: "
                "another version of kubedrill wrote the file"
            )
        figures = tuple(_figure(figure) for figure in content["figures"])
        return Bench(dict(content["machine"]), figures, tuple(map(str, content["missing"])))
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise KubedrillError(
            f"{file} holds no figures of `invoke bench --json`",
            evidence=[f"{type(error).__name__}: {error}"],
            todo=[f"measure again, with the old revision: invoke bench --json {file}"],
        ) from error


def _figure(one: Mapping[str, Any]) -> Figure:
    values = tuple(float(value) for value in one["values"])
    cores = tuple(
        Cores(float(load["busy"]), float(load["taken"])) if load else None for load in one["cores"]
    )
    if not values or not all(map(math.isfinite, values)):
        raise ValueError("a figure has no values, or some are no numbers")
    if not all(isinstance(one[key], str) for key in ("what", "unit", "goal")):
        raise TypeError(
            f"a figure has the name {one['what']!r}, "
            f"the unit {one['unit']!r} and the goal {one['goal']!r}"
        )
    if len(cores) not in (0, len(values)):
        raise ValueError("a figure lacks the load of the cores for some of its values")
    return Figure(one["what"], one["unit"], values, one["goal"], cores)


def compare(old: Sequence[Figure], new: Sequence[Figure]) -> list[Compared]:
    """Compare the figures that both sides have, in the order of the new ones."""
    before = {(figure.what, figure.unit): figure for figure in old}
    pairs = [
        (before[figure.what, figure.unit], figure)
        for figure in new
        if (figure.what, figure.unit) in before
    ]
    tries = sum(
        min(len(comparison.values), len(other.values)) >= FEWEST for comparison, other in pairs
    )
    return [_compared(earlier, later, tries) for earlier, later in pairs]


def chance(old: int, new: int) -> float:
    """Return the probability that the ranges of `old` and of `new` values do not touch although
    nothing differs.
    """
    return 2 / math.comb(old + new, new)


def runs_that_decide(figures: int) -> int:
    """Return how many runs on each side turn 'perhaps' into 'less' or 'more' if this many
    figures are compared.
    """
    runs = FEWEST
    while figures * chance(runs, runs) > FALSE:
        runs += 1
    return runs


def explained(found: Sequence[Compared]) -> list[str]:
    """Explain the word 'perhaps', and say how many runs would decide.

    Return nothing if no figure has that word.
    """
    if not any(comparison.word.startswith("perhaps") for comparison in found):
        return []
    figures = sum(comparison.word != "too few runs" for comparison in found)
    return [
        f"perhaps: with so few runs, some of {figures} figures can differ by chance; "
        f"{runs_that_decide(figures)} runs on each side are enough to decide (--runs)"
    ]


def only_in_one(old: Sequence[Figure], new: Sequence[Figure]) -> list[str]:
    """Return the names of figures that only one side has."""
    names = (
        {(figure.what, figure.unit) for figure in old},
        {(figure.what, figure.unit) for figure in new},
    )
    return sorted(what for what, _ in names[0] ^ names[1])


def unlike(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    """Return the differences between two machines that make their figures hard to compare: 'cores:
    2, now 4'.
    """
    return [
        f"{key}: {old.get(key)}, now {new.get(key)}"
        for key in ALIKE
        if old.get(key) != new.get(key)
    ]


def _compared(old: Figure, new: Figure, tries: int) -> Compared:
    """Compare one of `tries` figures.

    A difference that chance may explain gets the word 'perhaps'.
    """
    may_be_chance = tries * chance(len(old.values), len(new.values)) > FALSE
    word: Word = "within the spread"
    if min(len(old.values), len(new.values)) < FEWEST:
        word = "too few runs"
    elif new.high < old.low:
        word = "perhaps less" if may_be_chance else "less"
    elif new.low > old.high:
        word = "perhaps more" if may_be_chance else "more"
    ratio = new.median / old.median if old.median else None
    return Compared(new.what, new.unit, old.median, new.median, ratio, word, disturbed(old, new))


def disturbed(old: Figure, new: Figure, names: tuple[str, str] = ("before", "now")) -> str:
    """Return the shares of the cores that the host took during two measurements,
    if they may explain a difference.
    """
    much = [
        (name, bench.taken)
        for name, bench in zip(names, (old, new), strict=True)
        if (bench.taken or 0) > DISTURBED
    ]
    return ", ".join(f"{name} {percent(taken)}" for name, taken in much)

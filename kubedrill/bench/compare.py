"""Save figures as JSON, and compare two sets of figures.

A difference is beyond the spread if the ranges of both sides do not overlap, and each side has at
least three values. Even if nothing differs, chance separates three values from three others once
in ten times (2 * 3! * 3! / 6!), and five from five once in 126. Each further figure gives chance
another try. If chance would separate some figure in more than one of twenty comparisons, a
difference is only called 'perhaps less' or 'perhaps more'.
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
# The number of values that each side needs for a comparison.
FEWEST = 3
# Properties of the machine that must be equal for seconds to be comparable.
ALIKE = ("processor", "cores", "memory", "linux", "cgroup", "engine")

# The accepted rate of false findings: the share of comparisons that may say 'less' or 'more' of
# some figure although nothing differs.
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
        what: the name of the figure.
        old: the median before.
        new: the median now.
        ratio: new divided by old; None if old is 0.
        word: the conclusion.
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
        figures = tuple(_parse_figure(figure) for figure in content["figures"])
        machine = dict(content["machine"])
        missing = tuple(str(line) for line in content["missing"])
        return Bench(machine, figures, missing)
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise KubedrillError(
            f"{file} holds no figures of `invoke bench --json`",
            evidence=[f"{type(error).__name__}: {error}"],
            todo=[f"measure again, with the old revision: invoke bench --json {file}"],
        ) from error


def _parse_figure(saved: Mapping[str, Any]) -> Figure:
    values = tuple(float(value) for value in saved["values"])
    cores = tuple(
        Cores(float(load["busy"]), float(load["taken"])) if load else None
        for load in saved["cores"]
    )
    if not values or not all(map(math.isfinite, values)):
        raise ValueError("a figure has no values, or some are no numbers")
    if not all(isinstance(saved[key], str) for key in ("what", "unit", "goal")):
        raise TypeError(
            f"a figure has the name {saved['what']!r}, "
            f"the unit {saved['unit']!r} and the goal {saved['goal']!r}"
        )
    if len(cores) not in (0, len(values)):
        raise ValueError("a figure lacks the load of the cores for some of its values")
    return Figure(saved["what"], saved["unit"], values, saved["goal"], cores)


def compare(old: Sequence[Figure], new: Sequence[Figure]) -> list[Compared]:
    """Compare the figures that both sides have, in the order of the new ones."""
    old_by_name = {(figure.what, figure.unit): figure for figure in old}
    pairs = []
    for new_figure in new:
        old_figure = old_by_name.get((new_figure.what, new_figure.unit))
        if old_figure is not None:
            pairs.append((old_figure, new_figure))
    figure_count = sum(_has_enough_runs(*pair) for pair in pairs)
    return [
        _compare_figure(old_figure, new_figure, figure_count) for old_figure, new_figure in pairs
    ]


def _has_enough_runs(old: Figure, new: Figure) -> bool:
    return min(len(old.values), len(new.values)) >= FEWEST


def chance(old: int, new: int) -> float:
    """Return the probability that two sets of values do not overlap although nothing differs.

    Args:
        old: the number of values on one side.
        new: the number of values on the other side.
    """
    return 2 / math.comb(old + new, new)


def runs_that_decide(figures: int) -> int:
    """Return the runs that each side needs to avoid 'perhaps', for this number of figures."""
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
    figure_count = sum(comparison.word != "too few runs" for comparison in found)
    return [
        f"perhaps: with so few runs, some of {figure_count} figures can differ by chance; "
        f"{runs_that_decide(figure_count)} runs on each side are enough to decide (--runs)"
    ]


def only_in_one(old: Sequence[Figure], new: Sequence[Figure]) -> list[str]:
    """Return the names of figures that only one side has."""
    old_keys = {(figure.what, figure.unit) for figure in old}
    new_keys = {(figure.what, figure.unit) for figure in new}
    return sorted(name for name, _ in old_keys.symmetric_difference(new_keys))


def list_machine_differences(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    """Return how two machines differ in ways that affect figures: 'cores: 2, now 4'."""
    return [
        f"{key}: {old.get(key)}, now {new.get(key)}"
        for key in ALIKE
        if old.get(key) != new.get(key)
    ]


def _compare_figure(old: Figure, new: Figure, figure_count: int) -> Compared:
    """Compare one figure. The more figures are compared, the more often chance separates one."""
    may_be_chance = figure_count * chance(len(old.values), len(new.values)) > FALSE
    word: Word = "within the spread"
    if not _has_enough_runs(old, new):
        word = "too few runs"
    elif new.high < old.low:
        word = "perhaps less" if may_be_chance else "less"
    elif new.low > old.high:
        word = "perhaps more" if may_be_chance else "more"
    ratio = new.median / old.median if old.median else None
    return Compared(new.what, new.unit, old.median, new.median, ratio, word, disturbed(old, new))


def disturbed(old: Figure, new: Figure, names: tuple[str, str] = ("before", "now")) -> str:
    """Return the hypervisor's share of the cores on each side where it may explain a difference."""
    remarks = []
    for name, figure in zip(names, (old, new), strict=True):
        if (figure.taken or 0) > DISTURBED:
            remarks.append(f"{name} {percent(figure.taken)}")
    return ", ".join(remarks)


# Name of earlier releases.
unlike = list_machine_differences

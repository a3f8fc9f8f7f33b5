"""Save the results of `kubedrill bench` as JSON, and compare two sets of results.

A figure's "spread" is the range from its lowest to its highest value. Two figures differ if their
spreads do not overlap, and each has at least three values.

Spreads can also fail to overlap by chance: with three values on each side, once in ten times, and
with five, once in 126 times. That risk adds up over all compared figures. If the total exceeds 5 %,
a difference is only called 'perhaps less' or 'perhaps more'.
"""

import json
import math
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Literal

from kubedrill.bench.figures import CpuLoad, Figure, format_percent
from kubedrill.cluster.host.cpu import DISTURBED_SHARE
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError

# The version of the JSON format. Version 1 timed functions without the start of their process, so
# its values cannot be compared with the times of whole commands.
SCHEMA = 2
# The number of values that each side needs for a comparison.
MIN_RUNS = 3
# Properties of the machine that must be equal for times to be comparable.
COMPARED_MACHINE_PROPERTIES = ("processor", "cores", "memory", "linux", "cgroup", "engine")

# The accepted rate of false positives: the share of comparisons that may call some figure 'less' or
# 'more' although nothing differs.
MAX_FALSE_POSITIVE_RATE = 0.05

Conclusion = Literal[
    "less", "more", "perhaps less", "perhaps more", "within the spread", "too few runs"
]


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
class FigureComparison:
    """The comparison of one figure that both sets of results contain.

    Args:
        what: the name of the figure.
        old: the old median.
        new: the new median.
        ratio: new divided by old; None if old is 0.
        word: the conclusion.
        taken: a remark on the CPU steal time during the measurements if that was high; else ''.
    """

    what: str
    unit: str
    old: float
    new: float
    ratio: float | None
    word: Conclusion
    taken: str


def describe_for_json(bench: Bench) -> dict[str, Any]:
    figures = [
        {**asdict(figure), "median": figure.median, "low": figure.low, "high": figure.high}
        for figure in bench.figures
    ]
    return {
        "schema": SCHEMA,
        "machine": dict(bench.machine),
        "figures": figures,
        "missing": list(bench.missing),
    }


def save(bench: Bench, file: Path) -> None:
    try:
        paths.write_atomically(file, json.dumps(describe_for_json(bench), indent=1) + "\n")
    except OSError as error:
        raise build_unwritable_error(file, str(error)) from error


def build_unwritable_error(file: Path, why: str) -> KubedrillError:
    return KubedrillError(
        f"figures cannot be written to {file}",
        evidence=[why],
        todo=["choose a file in one of your own directories: kubedrill bench --out FILE"],
    )


def load(file: Path) -> Bench:
    """Read the figures that `save` wrote."""
    try:
        content = formats.read_json(file)
        if formats.parse_number(content["schema"], "it") != SCHEMA:
            raise ValueError(
                f"schema {content['schema']}, not {SCHEMA}: "
                "another version of kubedrill wrote the file"
            )
        figures = tuple(_parse_figure(figure) for figure in content["figures"])
        machine = dict(content["machine"])
        missing = tuple(str(line) for line in content["missing"])
        return Bench(machine, figures, missing)
    except (OSError, *formats.DAMAGE) as error:
        raise KubedrillError(
            f"{file} holds no figures of `kubedrill bench --out`",
            evidence=[f"{type(error).__name__}: {error}"],
            todo=[
                "measure again, with the old revision: "
                f"kubedrill bench --out {shlex.quote(str(file))}"
            ],
        ) from error


def _parse_figure(saved: Mapping[str, Any]) -> Figure:
    values = tuple(float(value) for value in saved["values"])
    cores = tuple(_parse_load(load) for load in saved["cores"])
    if not values or not all(map(math.isfinite, values)):
        raise ValueError("a figure has no values, or some are no numbers")
    if not all(isinstance(saved[key], str) for key in ("what", "unit", "goal")):
        raise TypeError(
            f"a figure has the name {saved['what']!r}, "
            f"the unit {saved['unit']!r} and the goal {saved['goal']!r}"
        )
    # A figure has either a CPU load for each value, or none at all.
    if cores and len(cores) != len(values):
        raise ValueError("a figure lacks the load of the cores for some of its values")
    return Figure(saved["what"], saved["unit"], values, saved["goal"], cores)


def _parse_load(saved: Mapping[str, Any] | None) -> CpuLoad | None:
    if not saved:
        return None
    return CpuLoad(float(saved["busy"]), float(saved["taken"]))


def compare(old: Sequence[Figure], new: Sequence[Figure]) -> list[FigureComparison]:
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
    return min(len(old.values), len(new.values)) >= MIN_RUNS


def compute_false_positive_rate(old: int, new: int) -> float:
    """Return the probability that two sets of values do not overlap although nothing differs.

    Args:
        old: the number of values on one side.
        new: the number of values on the other side.
    """
    return 2 / math.comb(old + new, new)


def count_runs_needed(figures: int) -> int:
    """Return how many runs each side needs to rule out chance when comparing so many figures."""
    runs = MIN_RUNS
    while figures * compute_false_positive_rate(runs, runs) > MAX_FALSE_POSITIVE_RATE:
        runs += 1
    return runs


def explain_perhaps(found: Sequence[FigureComparison]) -> list[str]:
    """Return a line that explains 'perhaps', and says how many runs would settle it.

    Return [] if no comparison concluded with 'perhaps'.
    """
    if not any(comparison.word.startswith("perhaps") for comparison in found):
        return []
    figure_count = sum(comparison.word != "too few runs" for comparison in found)
    return [
        f"perhaps: with so few runs, some of {figure_count} figures can differ by chance; "
        f"{count_runs_needed(figure_count)} runs on each side are enough to decide (--runs)"
    ]


def list_unmatched_figures(old: Sequence[Figure], new: Sequence[Figure]) -> list[str]:
    """Return the names of figures that only one side has."""
    old_keys = {(figure.what, figure.unit) for figure in old}
    new_keys = {(figure.what, figure.unit) for figure in new}
    return sorted(name for name, _ in old_keys.symmetric_difference(new_keys))


def list_machine_differences(old: Mapping[str, str], new: Mapping[str, str]) -> list[str]:
    """Return how two machines differ in ways that affect figures: 'cores: 2, now 4'."""
    return [
        f"{key}: {old.get(key)}, now {new.get(key)}"
        for key in COMPARED_MACHINE_PROPERTIES
        if old.get(key) != new.get(key)
    ]


def _compare_figure(old: Figure, new: Figure, figure_count: int) -> FigureComparison:
    """Compare one figure. `figure_count` figures are compared in all, which adds to the chance."""
    rate_per_figure = compute_false_positive_rate(len(old.values), len(new.values))
    may_be_chance = figure_count * rate_per_figure > MAX_FALSE_POSITIVE_RATE
    conclusion: Conclusion = "within the spread"
    if not _has_enough_runs(old, new):
        conclusion = "too few runs"
    elif new.high < old.low:
        conclusion = "perhaps less" if may_be_chance else "less"
    elif new.low > old.high:
        conclusion = "perhaps more" if may_be_chance else "more"
    ratio = new.median / old.median if old.median else None
    steal_remark = describe_steal_time(old, new)
    return FigureComparison(
        new.what, new.unit, old.median, new.median, ratio, conclusion, steal_remark
    )


def describe_steal_time(
    old: Figure, new: Figure, names: tuple[str, str] = ("before", "now")
) -> str:
    """Return a remark such as 'before 12%' for each side with high CPU steal time; else ''.

    Args:
        names: the labels of the two sides.
    """
    remarks = []
    for name, figure in zip(names, (old, new), strict=True):
        steal_share = figure.taken or 0  # `taken` is None if it is unknown
        if steal_share > DISTURBED_SHARE:
            remarks.append(f"{name} {format_percent(figure.taken)}")
    return ", ".join(remarks)

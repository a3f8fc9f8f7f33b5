"""Figures: values that were measured several times, and how busy the cores were meanwhile."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from kubedrill.host import cpu


@dataclass(frozen=True)
class Cores:
    """Load of all cores, as shares of their time (0 to 1).

    Args:
        busy: the share in which the cores were not idle, including what the host took.
        taken: the share that the host of this virtual machine took.
    """

    busy: float
    taken: float


@dataclass(frozen=True)
class Reading:
    """One measured value, and the load of the cores meanwhile; None if that is unknown."""

    value: float
    cores: Cores | None = None


@dataclass(frozen=True)
class Used:
    """Memory and disk that all nodes of a cluster use, in MiB."""

    memory: float
    disk: float


@dataclass(frozen=True)
class Figure:
    """Quantity that was measured several times.

    Args:
        unit: s, MiB or % of a core.
        cores: the load of the cores for each value; empty if it is unknown for all.
    """

    what: str
    unit: str
    values: tuple[float, ...]
    goal: str
    cores: tuple[Cores | None, ...] = ()

    @property
    def median(self) -> float:
        """Return the median of the values."""
        return statistics.median(self.values)

    @property
    def low(self) -> float:
        """Return the smallest value."""
        return min(self.values)

    @property
    def high(self) -> float:
        """Return the largest value."""
        return max(self.values)

    @property
    def busy(self) -> float | None:
        """Return the median share of time in which the cores were busy; None if it is unknown."""
        known = [cores.busy for cores in self.cores if cores]
        return statistics.median(known) if known else None

    @property
    def taken(self) -> float | None:
        """Return the largest share of the cores that the host took during a measurement;
        None if it is unknown.
        """
        return max((cores.taken for cores in self.cores if cores), default=None)


def figure(what: str, unit: str, readings: Sequence[Reading], goal: str = "") -> Figure:
    """Create a figure from readings."""
    return Figure(
        what,
        unit,
        tuple(reading.value for reading in readings),
        goal,
        tuple(reading.cores for reading in readings),
    )


def together(runs: Sequence[Figure]) -> Figure:
    """Return one figure with the values of all runs."""
    return replace(
        runs[0],
        values=tuple(value for run in runs for value in run.values),
        cores=tuple(cores for run in runs for cores in run.cores),
    )


def timed(work: Callable[[], object]) -> Reading:
    """Do some work, and return how many seconds it took."""
    before, began = cpu.read(), time.monotonic()
    work()
    took = time.monotonic() - began
    return Reading(took, between(before, cpu.read()))


def between(before: cpu.CpuTime | None, after: cpu.CpuTime | None) -> Cores | None:
    """Return the load of the cores between two moments; None if it is unknown."""
    known = cpu.shares(before, after)
    return Cores(round(known[0], 3), round(known[1], 3)) if known else None


def worst(several: Sequence[Reading]) -> Cores | None:
    """Return the highest load of several readings,
    for a value that is computed from all of them.
    """
    known = [reading.cores for reading in several if reading.cores]
    return (
        Cores(max(cores.busy for cores in known), max(cores.taken for cores in known))
        if known
        else None
    )


def of_cluster(
    label: str,
    ups: Sequence[Reading],
    downs: Sequence[Reading],
    held: Sequence[Used],
    goal: str,
    idle: Sequence[Reading] = (),
) -> list[Figure]:
    """Return the figures of a cluster size: time of bring-up, memory, disk, time of removal,
    and processor at rest.

    Args:
        label: control planes and workers: '1+2'.
        held: what the nodes used after each bring-up.
        idle: how much of a core each cluster took at rest, in percent; empty if that was not
            measured.
    """
    pairs = list(zip(ups, held, strict=True))
    return [
        figure(f"up {label}, all Ready, CoreDNS available", "s", ups, goal),
        figure(f"memory of {label}", "MiB", [Reading(pair.memory, up.cores) for up, pair in pairs]),
        figure(f"disk of {label}", "MiB", [Reading(pair.disk, up.cores) for up, pair in pairs]),
        figure(f"down {label}", "s", downs, "at most 8 s"),
        *([figure(f"processor at rest, {label}", "% of a core", idle)] if idle else []),
    ]


def percent(share: float | None) -> str:
    """Format a share as a percentage; return '' if it is unknown."""
    return "" if share is None else f"{share:.0%}"

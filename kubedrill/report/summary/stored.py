"""Load the files that a run's summary needs in addition to report.json."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.results import observed
from kubedrill.results import run as runs
from kubedrill.results.observed import ClusterHistory
from kubedrill.results.run import Run, Sample

# Only the newest runs of a drill are searched for the same command.
_MAX_RUNS_TO_SEARCH = 30
# The errors from reading a file that is truncated, or that another version wrote.
_UNREADABLE = (OSError, ValueError, TypeError, KeyError)


@dataclass(frozen=True)
class RunContext:
    """What is stored beside a run. `samples` needs only the probes that have missed a limit."""

    samples: Mapping[str, Sequence[Sample]] = field(default_factory=dict)
    history: ClusterHistory = field(default_factory=ClusterHistory)
    previous: Run | None = None


def read(run: Run, directory: Path) -> RunContext:
    """Return what the directory of a run holds. A part that is missing or broken is left out."""
    samples = {}
    missed = [requirement for requirement in run.requirements if not requirement.ok]
    probes = {requirement.rule.get("lane") for requirement in missed} - {None}
    for probe in probes:
        with contextlib.suppress(*_UNREADABLE):
            samples[str(probe)] = runs.read_samples(directory, str(probe))
    previous = _load(directory.parent / run.previous) if run.previous else None
    return RunContext(samples, observed.load(directory), previous)


def find_previous(run: Run, directory: Path) -> str:
    """Return the directory's name of the last run of the same command; '' if there is none."""
    if not run.command:
        return ""
    others = [other for other in directory.parent.iterdir() if other.name.endswith(f"-{run.drill}")]
    earlier = sorted((other for other in others if other.name < directory.name), reverse=True)
    for other in earlier[:_MAX_RUNS_TO_SEARCH]:
        candidate = _load(other)
        if candidate and candidate.command == run.command and _has_same_services(candidate, run):
            return other.name
    return ""


def _has_same_services(first: Run, second: Run) -> bool:
    """Return whether two runs are comparable: both are drills, or rehearsals that share a Service.

    The same `rehearse` command tests a different application when it is run in another directory.
    """
    if first.is_rehearsal and second.is_rehearsal:
        return bool(_list_services(first) & _list_services(second))
    return not first.is_rehearsal and not second.is_rehearsal


def _list_services(run: Run) -> set[str]:
    return {cell.service for cell in run.cells if cell.requests}


def _load(directory: Path) -> Run | None:
    with contextlib.suppress(*_UNREADABLE):
        return runs.load(directory)
    return None

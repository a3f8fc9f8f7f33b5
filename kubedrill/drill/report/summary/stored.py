"""Load the files that a run's summary needs in addition to report.json."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubedrill.drill.results import observed, run_files
from kubedrill.drill.results.observed import ClusterHistory, LogLine
from kubedrill.drill.results.run import Run, Sample
from kubedrill.system import formats

# Only the newest runs of a drill are searched for the same command.
_MAX_RUNS_TO_SEARCH = 30


@dataclass(frozen=True)
class RunContext:
    """What is stored beside a run. `samples` needs only the probes with failed requests."""

    samples: Mapping[str, Sequence[Sample]] = field(default_factory=dict)
    history: ClusterHistory = field(default_factory=ClusterHistory)
    previous: Run | None = None
    log: Sequence[LogLine] = ()


def read(run: Run, directory: Path) -> RunContext:
    """Return what the directory of a run holds. A part that is missing or broken is left out."""
    samples = {}
    for figures in run.figures:
        if figures.has_failed_requests and run.verdict != "passed":
            with contextlib.suppress(OSError, ValueError):
                samples[figures.lane] = run_files.read_samples(directory, figures.lane)
    previous_name = run.invocation.previous
    previous = _load(directory.parent / previous_name) if previous_name else None
    return RunContext(samples, observed.load(directory), previous, observed.load_log(directory))


def find_previous(run: Run, directory: Path) -> str:
    """Return the directory's name of the last run of the same command; '' if there is none."""
    arguments = _drop_program(run.invocation.command)
    if not arguments:
        return ""
    others = [other for other in directory.parent.iterdir() if other.name.endswith(f"-{run.drill}")]
    earlier = sorted((other for other in others if other.name < directory.name), reverse=True)
    for other in earlier[:_MAX_RUNS_TO_SEARCH]:
        with contextlib.suppress(OSError, *formats.DAMAGE):
            candidate = run_files.load(other)
            has_same_command = _drop_program(candidate.invocation.command) == arguments
            if has_same_command and _has_same_services(candidate, run):
                return other.name
    return ""


def _drop_program(command: str) -> str:
    """Return a command line without its first word, which older reports store as `invoke`."""
    return command.partition(" ")[2]


def _has_same_services(first: Run, second: Run) -> bool:
    """Return whether two runs are comparable: both are drills, or rehearsals that share a Service.

    The same `rehearse` command tests a different application when it is run in another directory.
    """
    if first.has_cells and second.has_cells:
        return bool(_list_services(first) & _list_services(second))
    return not first.has_cells and not second.has_cells


def _list_services(run: Run) -> set[str]:
    return {cell.service for cell in run.table.cells if cell.requests}


def _load(directory: Path) -> Run | None:
    with contextlib.suppress(OSError, ValueError):
        return run_files.load(directory)
    return None

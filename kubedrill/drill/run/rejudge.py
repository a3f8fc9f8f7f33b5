"""Judge a saved run again from its raw samples, and rewrite its report."""

import contextlib
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from pathlib import Path

from kubedrill.drill.judge import outages, recoveries
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.saved import SavedEvidence, is_final
from kubedrill.drill.judge.verdict import Ending, judge
from kubedrill.drill.judge.words import notes
from kubedrill.drill.judge.writes import WritesCheck, lost_writes
from kubedrill.drill.probes.write import ledger, load_found
from kubedrill.drill.report import writer
from kubedrill.drill.results import linearizability, observed, porcupine, run_directories, run_files
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import ProbeFigures, Restored, Run, Sample, Window
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError

# The name of the file with the host's CPU load during a run.
LOAD_FILE = "load.json"


def rejudge(directory: Path) -> tuple[Run, Run]:
    """Judge a saved run again, and rewrite its report. Return the old and the new run.

    How the drill's function ended, and what it observed in the cluster, stay unchanged.
    """
    saved, samples = read(directory)
    with refusing_damage(directory):
        new_run = recalculate(saved, samples, directory)
        # Keep the verdict if it is final: new figures cannot repair a run that broke off. Also keep
        # that of a rehearsal, which may come from another run's requirements.
        if not is_final(saved) and not saved.is_rehearsal:
            new_run = _with_new_verdict(new_run)
        new_run = notes.note_failed_requests(new_run)
        with paths.staging(directory, {run_files.FILE: run_files.render(new_run)}):
            writer.write(new_run, samples, directory)
    return saved, new_run


@contextlib.contextmanager
def refusing_damage(directory: Path) -> Iterator[None]:
    """Turn the errors that a run's missing or damaged files cause into a KubedrillError."""
    try:
        yield
    except (FileNotFoundError, IsADirectoryError, *formats.DAMAGE) as error:
        is_explained = isinstance(error, OSError | ValueError)
        problem = str(error) if is_explained else f"{run_files.FILE} may be damaged: {error!r}"
        raise KubedrillError(
            f"the run in {directory} cannot be judged again; nothing was changed",
            evidence=problem.splitlines()[:3],
            todo=["see all runs: kubedrill report --list"],
        ) from error


def _with_new_verdict(old_run: Run) -> Run:
    """Return a copy of a run with the verdict that follows from its requirements."""
    judgement = judge(Ending(old_run.ended), old_run.requirements, [])
    return replace(
        old_run,
        verdict=judgement.verdict,
        bare_reason=judgement.reason,
        cause=judgement.cause,
        overload=judgement.overload,
        lanes_in_reason=judgement.probes,
        by_requirements=judgement.by_requirements,
    )


def save_load(load: HostLoad, directory: Path) -> None:
    paths.write_atomically(directory / LOAD_FILE, formats.find_adapter(LoadLog).dump_json(load.log))


def _read_load(directory: Path) -> HostLoad:
    log = run_files.read_optional(LoadLog, directory / LOAD_FILE)
    # Without this file, the load is unknown, and the excuses saved with the run are kept instead.
    return HostLoad() if log is None else HostLoad(log)


def read(directory: Path) -> tuple[Run, Mapping[str, Sequence[Sample]]]:
    """Return a saved run and its samples by probe.

    Raises:
        KubedrillError: the directory has less evidence than the run was judged from.
    """
    samples = {}
    with refusing_damage(directory):
        saved = run_files.load(directory)
        observed.load_strictly(directory)
        if run_directories.has_owner(directory):  # older runs may never have had these files
            (directory / observed.FILE).stat()
            (directory / LOAD_FILE).stat()
        counts = {figures.lane: figures.samples for figures in saved.figures}
        for probe in saved.lanes:
            count = counts.get(probe.name, 0)
            # A run that ended before a pod's log was read has no samples of that pod's probes.
            if count or run_files.samples_file(directory, probe.name).exists():
                samples[probe.name] = run_files.read_samples(directory, probe.name, at_least=count)
    return saved, samples


def recalculate(saved: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Run:
    """Return a copy of a run with recalculated figures and requirements, but the same verdict."""
    all_samples = chain.from_iterable(samples.values())
    last_response = max((sample.end for sample in all_samples), default=saved.duration)
    fault_windows = []
    for span in saved.faults:
        fault_end = last_response if span.healed is None else span.healed
        fault_windows.append((span.injected, fault_end))
    probes = {probe.name: probe for probe in saved.lanes}
    figures = _recalculate_figures(saved, samples, fault_windows, last_response)

    first_fault = min((start for start, _ in fault_windows), default=math.inf)
    load = _read_load(directory)
    check_writes = partial(_check_writes, samples, directory)
    counts = [requirement.found.get("operations", 0) for requirement in saved.requirements]
    check_order = partial(_check_linearizability, directory, max(counts, default=0))
    evidence = SavedEvidence(probes, samples, figures, load, first_fault, check_writes, check_order)
    # The requirement that every probe got a response (ANSWERED) is stored only if it is missed, so
    # it is dropped here, and derived anew below.
    requirements = []
    for requirement in saved.requirements:
        if requirement.kind != rules.ANSWERED:
            requirements.append(evidence.judge_again(requirement))
    figures_by_title = {probes[name].title: figures[name] for name in figures}
    response_requirement = rules.answered(figures_by_title)
    if response_requirement:
        requirements.append(response_requirement)
    new_run = replace(saved, requirements=tuple(requirements), figures=tuple(figures.values()))
    return recoveries.add_to_run(new_run, samples)


def _recalculate_figures(
    saved: Run,
    samples: Mapping[str, Sequence[Sample]],
    fault_windows: Sequence[Window],
    last_response: float,
) -> dict[str, ProbeFigures]:
    """Return the figures of each probe that has samples."""
    probes = {probe.name: probe for probe in saved.lanes}
    saved_figures = {figures.lane: figures for figures in saved.figures}
    new_figures = {}
    for name in samples:
        old_figures = saved_figures.get(name)
        end_of_sampling = last_response
        if old_figures is not None and old_figures.until is not None:
            end_of_sampling = old_figures.until
        overhead = old_figures.overhead if old_figures else 0
        new_figures[name] = outages.compute_figures(
            probes[name], samples[name], fault_windows, end_of_sampling, overhead=overhead
        )
    return new_figures


def _check_writes(
    samples: Mapping[str, Sequence[Sample]], directory: Path, restored: Restored | None
) -> WritesCheck:
    """Compare the writes that the API acknowledged with those that were read back."""
    sent_writes = ledger(samples["api-write"])
    stored_writes = load_found(directory / "writes-found.json")
    return lost_writes(sent_writes, stored_writes, restored)


def _check_linearizability(directory: Path, at_least: int, restored: Restored | None) -> Judgement:
    """Let the checker Porcupine examine the saved reads and writes, without progress output."""
    operations = linearizability.load(directory)
    count = sum(operation.outcome == "ok" for operation in operations)
    if count < at_least:
        file = directory / linearizability.FILE
        raise ValueError(f"{file} is cut off: it has {count} of {at_least} successful operations")
    return porcupine.check(operations, restored, directory, lambda _: None)

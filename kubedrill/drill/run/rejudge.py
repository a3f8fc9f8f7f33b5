"""Judge a saved run again from its raw samples, and rewrite its report."""

import contextlib
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path

from kubedrill.drill.judge import outages, recoveries, run_judge
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import CheckedDemand, Demand, RunRecord
from kubedrill.drill.judge.words import notes
from kubedrill.drill.judge.writes import WritesCheck, lost_writes
from kubedrill.drill.probes.write import ledger, load_found
from kubedrill.drill.report import writer
from kubedrill.drill.results import linearizability, observed, porcupine, run_directories, run_files
from kubedrill.drill.results.linearizability import Judgement
from kubedrill.drill.results.run import ProbeFigures, Restored, Run, Sample, Window
from kubedrill.drill.run import record_files
from kubedrill.system import formats, paths
from kubedrill.system.errors import KubedrillError


def rejudge(directory: Path) -> tuple[Run, Run]:
    """Judge a saved run again, and rewrite its report. Return the old and the new run.

    A run without a record keeps its verdict, and gets only new figures and a new page.
    """
    saved, samples = read(directory)
    with refusing_damage(directory):
        run = recalculate_figures(saved, samples)
        record = record_files.read_record(directory)
        if record:
            demands = [_check_writes_again(demand, samples, directory) for demand in record.demands]
            run = judge_record(run, replace(record, demands=tuple(demands)), samples, directory)
        else:
            run = notes.note_failed_requests(run)
        with paths.staging(directory, {run_files.FILE: run_files.render(run)}):
            writer.write(run, samples, directory)
    return saved, run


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


def judge_record(
    run: Run, record: RunRecord, samples: Mapping[str, Sequence[Sample]], directory: Path
) -> Run:
    measured = Measurements(
        samples,
        find_probe={probe.name: probe for probe in run.lanes}.__getitem__,
        find_figures={figures.lane: figures for figures in run.figures}.__getitem__,
        first_fault=min((span.injected for span in run.faults), default=math.inf),
        load=record_files.read_load(directory),
        history=observed.load_strictly(directory),
        events=run.events,
    )
    return run_judge.judge_run(run, record, measured)


def _check_writes_again(
    demand: Demand, samples: Mapping[str, Sequence[Sample]], directory: Path
) -> Demand:
    """Return a demand on writes or on their order as the saved files show it."""
    if not isinstance(demand, CheckedDemand):
        return demand
    saved = demand.requirement
    restored = Restored(**saved.rule["restored"]) if "restored" in saved.rule else None
    if saved.kind == "writes":
        return CheckedDemand(rules.writes(_check_writes(samples, directory, restored), restored))
    if saved.kind == "linearizable":
        judgement = _check_linearizability(directory, saved.found["operations"], restored)
        return CheckedDemand(rules.linearizable(judgement, restored))
    return demand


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
            (directory / record_files.LOAD_FILE).stat()
        counts = {figures.lane: figures.samples for figures in saved.figures}
        for probe in saved.lanes:
            count = counts.get(probe.name, 0)
            # A run that ended before a pod's log was read has no samples of that pod's probes.
            if count or run_files.samples_file(directory, probe.name).exists():
                samples[probe.name] = run_files.read_samples(directory, probe.name, at_least=count)
    return saved, samples


def recalculate_figures(saved: Run, samples: Mapping[str, Sequence[Sample]]) -> Run:
    all_samples = chain.from_iterable(samples.values())
    last_response = max((sample.end for sample in all_samples), default=saved.duration)
    fault_windows = []
    for span in saved.faults:
        fault_end = last_response if span.healed is None else span.healed
        fault_windows.append((span.injected, fault_end))
    figures = _compute_figures(saved, samples, fault_windows, last_response)
    return recoveries.add_to_run(replace(saved, figures=tuple(figures.values())), samples)


def _compute_figures(
    saved: Run,
    samples: Mapping[str, Sequence[Sample]],
    fault_windows: Sequence[Window],
    last_response: float,
) -> dict[str, ProbeFigures]:
    """Return the figures of each probe that has samples."""
    probes = {probe.name: probe for probe in saved.lanes}
    saved_figures = {figures.lane: figures for figures in saved.figures}
    new_figures = {}
    # In the order of the saved report.
    for name in {**saved_figures, **samples}:
        if name not in samples:
            continue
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

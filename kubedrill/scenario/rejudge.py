"""Read a saved run, have it judged again from its samples, and rewrite its report."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path

from pydantic import TypeAdapter

from kubedrill import report
from kubedrill.errors import KubedrillError
from kubedrill.judge import outages, recoveries
from kubedrill.judge import requirements as rules
from kubedrill.judge.load import HostLoad, LoadLog
from kubedrill.judge.saved import SavedEvidence, restore_excuses
from kubedrill.judge.verdict import Ending, judge
from kubedrill.judge.words import notes
from kubedrill.judge.writes import WritesCheck, lost_writes
from kubedrill.probes.write import ledger, load_found
from kubedrill.results import linearizability, porcupine, run
from kubedrill.results.linearizability import Judgement
from kubedrill.results.run import Restored, Run, Sample

# What a run has recorded of its host. Runs of b2230a5d and older lack this file.
LOAD = "load.json"
# The samples of released versions include failures that nobody measured: no request was sent from a
# node that was down.
_INVENTED_FAILURE = "the pod's own node is down"


def rejudge(folder: Path) -> tuple[Run, Run]:
    """Judge a saved run again, and rewrite its report. Return it as it was, and as it is now.

    How the drill's function ended, and what it saw in the cluster itself, is taken as saved.
    """
    saved, samples = read(folder)
    without_notes = replace(saved, reason=notes.bare(saved))
    requirements, is_final = restore_excuses(without_notes)
    with_excuses = replace(without_notes, requirements=tuple(requirements))
    new_run = recalculate(with_excuses, samples, folder)
    # The verdict of a rehearsal may be that of another run, whose requirements are not here.
    if not is_final and not saved.cells:
        judgement = judge(Ending(saved.ended), new_run.requirements, [])
        new_run = replace(
            new_run,
            verdict=judgement.verdict,
            reason=judgement.reason,
            cause=judgement.cause,
            overload=judgement.overload,
            lanes_in_reason=judgement.probes,
            by_requirements=judgement.by_requirements,
        )
    new_run = notes.noted(new_run)
    run.save(new_run, folder)
    report.write(new_run, samples, folder)
    return saved, new_run


def save_load(load: HostLoad, directory: Path) -> None:
    """Write the load of the host into the directory of a run."""
    (directory / LOAD).write_bytes(TypeAdapter(LoadLog).dump_json(load.log))


def _read_load(directory: Path) -> HostLoad:
    try:
        content = (directory / LOAD).read_bytes()
        return HostLoad(TypeAdapter(LoadLog).validate_json(content))
    except (OSError, ValueError):  # `keep_excuse` stands in for it
        return HostLoad()


def read(folder: Path) -> tuple[Run, Mapping[str, Sequence[Sample]]]:
    """Return a saved run and its samples by probe, or raise KubedrillError."""
    samples = {}
    try:
        saved = run.load(folder)
        for probe in saved.lanes:
            # A run that ended before a pod's log was read has no samples of that pod's probes.
            if run.samples_file(folder, probe.name).exists():
                stored = run.read_samples(folder, probe.name)
                samples[probe.name] = tuple(
                    sample for sample in stored if sample.detail != _INVENTED_FAILURE
                )
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise KubedrillError(
            f"the run in {folder} cannot be judged again",
            evidence=[str(error)],
            todo=["see all runs: invoke report --list"],
        ) from error
    return saved, samples


def recalculate(saved: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Run:
    """Return a run with the figures and requirements that its samples give. Its verdict stays."""
    all_samples = chain.from_iterable(samples.values())
    last_response = max((sample.end for sample in all_samples), default=saved.duration)
    faults = []
    for span in saved.faults:
        faults.append((span.injected, last_response if span.healed is None else span.healed))

    probes = {probe.name: probe for probe in saved.lanes}
    saved_figures = {figures.lane: figures for figures in saved.figures}
    figures = {}
    for name in samples:
        old = saved_figures.get(name)
        # Reports of older versions do not say when sampling ended.
        end = last_response if old is None or old.until is None else old.until
        overhead = old.overhead if old else 0
        figures[name] = outages.figures(probes[name], samples[name], faults, end, overhead=overhead)

    def check_writes(restored: Restored | None) -> WritesCheck:
        sent_writes = ledger(samples["api-write"])
        stored_writes = load_found(directory / "writes-found.json")
        return lost_writes(sent_writes, stored_writes, restored)

    def judge_order(restored: Restored | None) -> Judgement:
        return porcupine.check(linearizability.load(directory), restored, directory, lambda _: None)

    first_fault = min((start for start, _ in faults), default=math.inf)
    load = _read_load(directory)
    evidence = SavedEvidence(probes, samples, figures, load, first_fault, check_writes, judge_order)
    requirements = []
    for requirement in saved.requirements:
        if requirement.kind != rules.ANSWERED:
            requirements.append(evidence.judge_again(requirement))
    figures_by_title = {probes[name].title: figures[name] for name in figures}
    if response_requirement := rules.answered(figures_by_title):
        requirements.append(response_requirement)
    new_run = replace(saved, requirements=tuple(requirements), figures=tuple(figures.values()))
    return recoveries.add_to_run(new_run, samples)

"""Read a saved run, have it judged again from its samples, and rewrite its report."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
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
_INVENTED = "the pod's own node is down"


def rejudge(folder: Path) -> tuple[Run, Run]:
    """Judge a saved run again, and rewrite its report. Return it as it was, and as it is now.

    How the drill's function ended, and what it saw in the cluster itself, is taken as saved.
    """
    saved, samples = read(folder)
    bare = replace(saved, reason=notes.bare(saved))
    excused, final = restore_excuses(bare)
    now = recalculate(replace(bare, requirements=tuple(excused)), samples, folder)
    # The verdict of a rehearsal may be that of another run, whose requirements are not here.
    if not final and not saved.cells:
        judged = judge(Ending(saved.ended), now.requirements, [])
        now = replace(
            now,
            verdict=judged.verdict,
            reason=judged.reason,
            cause=judged.cause,
            overload=judged.overload,
        )
        now = replace(now, lanes_in_reason=judged.probes, by_requirements=judged.by_requirements)
    now = notes.noted(now)
    run.save(now, folder)
    report.write(now, samples, folder)
    return saved, now


def save_load(load: HostLoad, directory: Path) -> None:
    """Write the load of the host into the directory of a run."""
    (directory / LOAD).write_bytes(TypeAdapter(LoadLog).dump_json(load.log))


def _read_load(directory: Path) -> HostLoad:
    try:
        return HostLoad(TypeAdapter(LoadLog).validate_json((directory / LOAD).read_bytes()))
    except (OSError, ValueError):  # `keep_excuse` stands in for it
        return HostLoad()


def read(folder: Path) -> tuple[Run, Mapping[str, Sequence[Sample]]]:
    """Return a saved run and its samples by probe, or raise KubedrillError."""
    try:
        saved, samples = run.load(folder), {}
        # A run that ended before a pod's log was read has no samples of the probes in that pod.
        for name in (
            probe.name for probe in saved.lanes if run.samples_file(folder, probe.name).exists()
        ):
            samples[name] = tuple(
                sample for sample in run.read_samples(folder, name) if sample.detail != _INVENTED
            )
    except (OSError, ValueError, TypeError, KeyError) as error:
        what = f"the run in {folder} cannot be judged again"
        raise KubedrillError(
            what, evidence=[str(error)], todo=["see all runs: invoke report --list"]
        ) from error
    return saved, samples


def recalculate(saved: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Run:
    """Return a run with the figures and requirements that its samples give. Its verdict stays."""
    last = max(
        (sample.end for probe in samples.values() for sample in probe), default=saved.duration
    )
    faults = [
        (span.injected, span.healed if span.healed is not None else last) for span in saved.faults
    ]
    probes = {probe.name: probe for probe in saved.lanes}
    before, figures = {old.lane: old for old in saved.figures}, {}
    for name in samples:
        was = before.get(name)
        # Reports of older versions do not say when sampling ended.
        end = last if was is None or was.until is None else was.until
        figures[name] = outages.figures(
            probes[name], samples[name], faults, end, overhead=was.overhead if was else 0
        )

    def check(restored: Restored | None) -> WritesCheck:
        return lost_writes(
            ledger(samples["api-write"]), load_found(directory / "writes-found.json"), restored
        )

    def judge_order(restored: Restored | None) -> Judgement:
        return porcupine.check(linearizability.load(directory), restored, directory, lambda _: None)

    first_fault = min((start for start, _ in faults), default=math.inf)
    evidence = SavedEvidence(
        probes, samples, figures, _read_load(directory), first_fault, check, judge_order
    )
    requirements = [
        evidence.judge_again(old) for old in saved.requirements if old.kind != rules.ANSWERED
    ]
    if dead := rules.answered({probes[name].title: item for name, item in figures.items()}):
        requirements.append(dead)
    now = replace(saved, requirements=tuple(requirements), figures=tuple(figures.values()))
    return recoveries.add_to_run(now, samples)

"""Judge a saved run again, from its samples."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from kubedrill import report
from kubedrill.errors import KubedrillError
from kubedrill.host.cpu import TOO_BUSY
from kubedrill.probes.write import ledger, load_found
from kubedrill.results import availability, linearizability, notes, porcupine, recoveries, run
from kubedrill.results.availability import Restored, WritesCheck
from kubedrill.results.linearizability import Judgement
from kubedrill.results.run import Lane, LaneFigures, Requirement, Run, Sample
from kubedrill.scenario.judging import requirement_rules as rules
from kubedrill.scenario.judging.run_verdict import Ending, judge

# Versions up to 0.1 gave this reason for probes with few or late samples. Now such samples widen the bounds of gaps.
_LATE = re.compile(
    r"([a-z0-9-]+: )?(\d+ samples, \d+ are needed|a question was [0-9.]+ s late, at most [0-9.]+ s is allowed)"
)
# The samples of released versions include failures that nobody measured: no request was sent from a node that was down.
_INVENTED = "the pod's own node is down"


def rejudge(folder: Path) -> tuple[Run, Run]:
    """Judge a saved run again from its samples, and rewrite its report.

    How the drill's function ended, and what it saw in the cluster itself, is taken as saved.

    Returns:
        The run as it was saved, and the run as it is judged now.

    Raises:
        KubedrillError: the directory holds no run that can be read.
    """
    saved, samples = read(folder)
    bare = replace(saved, reason=notes.bare(saved))
    excused, final = _excused(bare)
    now = recalculate(replace(bare, requirements=tuple(excused)), samples, folder)
    # The verdict of a rehearsal may be that of another run, whose requirements are not here.
    if not final and not saved.cells:
        judged = judge(Ending(saved.ended), now.requirements, [])
        now = replace(now, verdict=judged.verdict, reason=judged.reason, cause=judged.cause)
        now = replace(now, lanes_in_reason=judged.probes, by_requirements=judged.by_requirements)
    now = notes.noted(now)
    run.save(now, folder)
    report.write(now, samples, folder)
    return saved, now


def read(folder: Path) -> tuple[Run, Mapping[str, Sequence[Sample]]]:
    """Return a saved run, and its samples by probe.

    Raises:
        KubedrillError: the directory holds no run that can be read.
    """
    try:
        saved = run.load(folder)
        # A run that ended before a pod's log was read has no samples of the probes in that pod.
        probes = [probe for probe in saved.lanes if run.samples_file(folder, probe.name).exists()]
        samples = {
            probe.name: tuple(sample for sample in run.read_samples(folder, probe.name) if sample.detail != _INVENTED)
            for probe in probes
        }
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise KubedrillError(
            f"the run in {folder} cannot be judged again",
            evidence=[str(error)],
            todo=["see all runs: invoke report --list"],
        ) from error
    return saved, samples


def recalculate(saved: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Run:
    """Return a run with the figures and requirements that its samples give. Its verdict stays."""
    last = max((sample.end for probe in samples.values() for sample in probe), default=saved.duration)
    faults = [(span.injected, span.healed if span.healed is not None else last) for span in saved.faults]
    before = {figures.lane: figures for figures in saved.figures}

    def add_up(probe: Lane) -> LaneFigures:
        was = before.get(probe.name)
        # Reports of older versions do not say when sampling ended.
        end = last if was is None or was.until is None else was.until
        return availability.figures(probe, samples[probe.name], faults, end, overhead=was.overhead if was else 0.0)

    figures = {probe.name: add_up(probe) for probe in saved.lanes if probe.name in samples}

    def check(restored: Restored | None) -> WritesCheck:
        found = load_found(directory / "writes-found.json")
        return availability.lost_writes(ledger(samples["api-write"]), found, restored)

    def judge_order(restored: Restored | None) -> Judgement:
        return porcupine.check(linearizability.load(directory), restored, directory, lambda _: None)

    titles = {probe.name: probe.title for probe in saved.lanes}
    first_fault = min((start for start, _ in faults), default=math.inf)
    requirements = tuple(
        rules.again(requirement, titles, figures, check, judge_order, samples, first_fault)
        for requirement in saved.requirements
        if requirement.kind != rules.ANSWERED
    )
    if dead := rules.answered({titles[name]: item for name, item in figures.items()}):
        requirements = (*requirements, dead)
    return recoveries.add_to_run(replace(saved, requirements=requirements, figures=tuple(figures.values())), samples)


def _excused(saved: Run) -> tuple[Sequence[Requirement], bool]:
    """Return the requirements with their excuses, and whether the verdict is final.

    New figures cannot repair a run that broke off, or one whose probes did, so its verdict is final. Older versions
    gave no verdict if samples were late, and kept the excuses of requirements only in the reason.
    """
    if saved.verdict != "inconclusive":
        return saved.requirements, False
    if saved.cause or saved.reason == saved.ended:
        return saved.requirements, saved.cause != "busy" or saved.reason == saved.ended
    requirements = list(saved.requirements)
    final = False
    for part in saved.reason.split("; "):
        for number, requirement in enumerate(requirements):
            if part.startswith(said := f"{requirement.text}: {requirement.measured} ("):
                excuse = part.removeprefix(said).removesuffix(")")
                requirements[number] = rules.excused(
                    requirement, excuse, "busy" if excuse.endswith(TOO_BUSY) else "other"
                )
                break
        else:
            final = final or not _LATE.fullmatch(part)
    return requirements, final

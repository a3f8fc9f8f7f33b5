"""Judge a saved run again, from its samples."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from pydantic import TypeAdapter

from kubedrill import report
from kubedrill.errors import KubedrillError
from kubedrill.host.cpu import TOO_BUSY
from kubedrill.judge import limits, outages, recoveries
from kubedrill.judge import requirements as rules
from kubedrill.judge.limits import Doubt
from kubedrill.judge.load import HostLoad, LoadLog
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.verdict import Ending, judge
from kubedrill.judge.words import notes
from kubedrill.judge.writes import WritesCheck, lost_writes
from kubedrill.probes.write import ledger, load_found
from kubedrill.results import linearizability, porcupine, run
from kubedrill.results.linearizability import Judgement
from kubedrill.results.run import OWN, ProbeFigures, ProbeInfo, Requirement, Restored, Run, Sample

# What a run has recorded of its host. Runs of b2230a5d and older lack this file.
LOAD = "load.json"
# Versions up to 0.1 gave this reason for probes with few or late samples. Now such samples widen the bounds of gaps.
_LATE = re.compile(r"([\w-]+: )?(\d+ samples, \d+ are needed|a question was \S+ s late, at most \S+ s is allowed)")
# The samples of released versions include failures that nobody measured: no request was sent from a node that was down.
_INVENTED = "the pod's own node is down"


def rejudge(folder: Path) -> tuple[Run, Run]:
    """Judge a saved run again, and rewrite its report. Return it as it was, and as it is now.

    How the drill's function ended, and what it saw in the cluster itself, is taken as saved.
    """
    saved, samples = read(folder)
    bare = replace(saved, reason=notes.bare(saved))
    excused, final = _excused(bare)
    now = recalculate(replace(bare, requirements=tuple(excused)), samples, folder)
    # The verdict of a rehearsal may be that of another run, whose requirements are not here.
    if not final and not saved.cells:
        judged = judge(Ending(saved.ended), now.requirements, [])
        now = replace(now, verdict=judged.verdict, reason=judged.reason, cause=judged.cause, overload=judged.overload)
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
        for name in (probe.name for probe in saved.lanes if run.samples_file(folder, probe.name).exists()):
            samples[name] = tuple(sample for sample in run.read_samples(folder, name) if sample.detail != _INVENTED)
    except (OSError, ValueError, TypeError, KeyError) as error:
        what = f"the run in {folder} cannot be judged again"
        raise KubedrillError(what, evidence=[str(error)], todo=["see all runs: invoke report --list"]) from error
    return saved, samples


def recalculate(saved: Run, samples: Mapping[str, Sequence[Sample]], directory: Path) -> Run:
    """Return a run with the figures and requirements that its samples give. Its verdict stays."""
    last = max((sample.end for probe in samples.values() for sample in probe), default=saved.duration)
    faults = [(span.injected, span.healed if span.healed is not None else last) for span in saved.faults]
    probes = {probe.name: probe for probe in saved.lanes}
    before, figures = {old.lane: old for old in saved.figures}, {}
    for name in samples:
        was = before.get(name)
        # Reports of older versions do not say when sampling ended.
        end = last if was is None or was.until is None else was.until
        figures[name] = outages.figures(probes[name], samples[name], faults, end, overhead=was.overhead if was else 0)

    def check(restored: Restored | None) -> WritesCheck:
        return lost_writes(ledger(samples["api-write"]), load_found(directory / "writes-found.json"), restored)

    def judge_order(restored: Restored | None) -> Judgement:
        return porcupine.check(linearizability.load(directory), restored, directory, lambda _: None)

    first_fault = min((start for start, _ in faults), default=math.inf)
    evidence = SavedEvidence(probes, samples, figures, _read_load(directory), first_fault, check, judge_order)
    requirements = [evidence.judge_again(old) for old in saved.requirements if old.kind != rules.ANSWERED]
    if dead := rules.answered({probes[name].title: item for name, item in figures.items()}):
        requirements.append(dead)
    now = replace(saved, requirements=tuple(requirements), figures=tuple(figures.values()))
    return recoveries.add_to_run(now, samples)


@dataclass(frozen=True)
class SavedEvidence:
    """All that the judge had while a run went on. The mappings are by probe."""

    probes: Mapping[str, ProbeInfo]
    samples: Mapping[str, Sequence[Sample]]
    figures: Mapping[str, ProbeFigures]
    load: HostLoad
    first_fault: float
    check_writes: Callable[[Restored | None], WritesCheck]
    check_order: Callable[[Restored | None], Judgement]

    def judge_again(self, old: Requirement) -> Requirement:
        """Judge a saved requirement again. Return it unchanged if it does not follow from samples."""
        name = old.rule.get("lane", "")
        if old.kind not in rules.ON_REQUESTS or name not in self.figures:
            return judge_history_again(old, self.figures, self.check_writes, self.check_order)
        probe, figures = self.probes[name], self.figures[name]
        sampling = rules.describe_sampling(
            probe,
            figures,
            unseen=old.rule.get("unseen", outages.UNSEEN),
            in_a_row=old.rule.get("in_a_row", 0),
            linger=old.rule.get("linger", 0),
            first_fault=self.first_fault,
            load=self.load,
            explained=[Explanation(*stored) for stored in old.rule.get("explained", ())],
            api_stalls=limits.list_api_stalls(self.samples, self.load),
        )
        new = rules.of_requests(rules.read_limit(old), figures, self.samples[name], sampling, old.rule.get("when", ""))
        if old.kind == "no-failure":
            new = rules.as_no_failure(new, probe.title, figures)
        return keep_excuse(old, new, figures)


def judge_history_again(
    old: Requirement,
    figures: Mapping[str, ProbeFigures],
    check_writes: Callable[[Restored | None], WritesCheck],
    check_order: Callable[[Restored | None], Judgement],
) -> Requirement:
    """Judge a saved requirement on writes or on the order of events again. Return any other as it is."""
    restored = Restored(**old.rule["restored"]) if "restored" in old.rule else None
    if old.kind == "together" and figures.keys() >= {*old.rule["lanes"]}:
        return rules.never_together(old.rule["what"], [figures[name] for name in old.rule["lanes"]])
    if old.kind == "writes":
        return rules.writes(check_writes(restored), restored)
    return rules.linearizable(check_order(restored), restored) if old.kind == "linearizable" else old


def keep_excuse(old: Requirement, new: Requirement, figures: ProbeFigures) -> Requirement:
    """Return a new requirement with the old one's excuse, if that does not follow from the samples."""
    doubt = old.found.get("doubt", "")
    # Older versions let busy cores excuse a Service that refused connections.
    if not doubt and old.undecided == "busy" and new.state == "not met" and figures.lane.startswith(OWN):
        limit = rules.read_limit(old)
        for gap in outages.counted(figures, limit.window):
            is_refused = any(gap.start <= last and first <= gap.end for first, last in figures.refused)
            if is_refused and gap.bad and gap.measured > limit.at_most:
                return new
    is_of_samples = doubt not in ("", Doubt.BUSY, Doubt.SLOW_NODES) and new.state != "undecided"
    if old.excuse == rules.NOT_HIT or (old.excuse and not new.ok and not is_of_samples):
        found = {**new.found, "doubt": doubt} if doubt else new.found
        return rules.excused(replace(new, found=found), old.excuse, old.undecided)
    return new


def _excused(saved: Run) -> tuple[Sequence[Requirement], bool]:
    """Return the requirements with their excuses, and whether the verdict is final.

    New figures cannot repair a run that broke off, or one whose probes did, so its verdict is final. Older versions
    gave no verdict if samples were late, and kept the excuses of requirements only in the reason.
    """
    if saved.verdict != "inconclusive":
        return saved.requirements, False
    if saved.cause or saved.reason == saved.ended:
        return saved.requirements, saved.cause != "busy" or saved.reason == saved.ended
    requirements, others = list(saved.requirements), saved.reason.split("; ")
    for number, requirement in enumerate(requirements):
        opening = f"{requirement.text}: {requirement.measured} ("
        for part in [part for part in others if part.startswith(opening)]:
            others.remove(part)
            excuse = part.removeprefix(opening).removesuffix(")")
            requirements[number] = rules.excused(requirement, excuse, "busy" if excuse.endswith(TOO_BUSY) else "other")
    return requirements, not all(map(_LATE.fullmatch, others))

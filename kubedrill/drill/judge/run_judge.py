"""Make the verdict of a run from its record: at its end, and again for `report --again`.

While a drill runs, `judge_demand` on the record so far tells what to print, and when to pause.
"""

from dataclasses import dataclass, replace

from kubedrill.drill.judge import causes, dns_outages, limits, verdict
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS
from kubedrill.drill.judge.record import (
    CheckedDemand,
    Demand,
    LimitDemand,
    Measurements,
    RunRecord,
)
from kubedrill.drill.judge.verdict import Ending, RunDoubt
from kubedrill.drill.results.run import ProbeFigures, Requirement, Run


@dataclass(frozen=True)
class JudgedRun:
    """A run with its verdict. `ending` and `doubts` are those of the record, with their excuses."""

    run: Run
    ending: Ending
    doubts: tuple[RunDoubt, ...]


def judge_run(run: Run, record: RunRecord, measured: Measurements) -> JudgedRun:
    """Return a run with its requirements and its verdict. What it had of these does not count."""
    requirements = [judge_demand(demand, measured) for demand in record.demands]
    ending, doubts = _excuse_ending(record, measured)
    if record.blocked and any(_is_voided(item, record.blocked) for item in requirements):
        doubts.append(record.blocked)
    judged = verdict.judge(ending, requirements, doubts)
    remarks = list(run.remarks)
    # Mark the failures that rest on a doubt as undecided, so the verdict names only certain ones.
    if judged.verdict == "failed":
        requirements = verdict.void_doubted(ending, requirements, doubts)
        reasons = [ending.error] if ending.untrustworthy else [doubt.reason for doubt in doubts]
        remarks += [f"also: {reason}" for reason in reasons]
    figures = run.figures
    if record.ending.is_interrupted and record.ending.untrustworthy:
        figures = tuple(map(_leave_recoveries_open, figures))
    run = replace(
        run,
        verdict=judged.verdict,
        bare_reason=judged.reason,
        figures=figures,
        requirements=tuple(requirements),
        ended=ending.error,
        lacks_precondition=ending.is_precondition,
        cause=judged.cause,
        overload=judged.overload,
        lanes_in_reason=judged.probes,
        by_requirements=judged.by_requirements,
        remarks=tuple(dict.fromkeys(remarks)),
    )
    return JudgedRun(run, ending, tuple(doubts))


def judge_demand(demand: Demand, measured: Measurements) -> Requirement:
    if isinstance(demand, CheckedDemand):
        waits = () if demand.requirement.ok else demand.waits
        return rules.with_excuse(demand.requirement, excuse_waits(waits, measured))
    requirement = _judge_limit(demand, measured)
    return rules.mark_untested(requirement, demand.why_untested, demand.why_unsampled)


def _judge_limit(demand: LimitDemand, measured: Measurements) -> Requirement:
    probe = measured.find_probe(demand.probe)
    figures = measured.find_figures(demand.probe)
    explanations = [*demand.traced, *causes.explain(probe, figures.windows, measured.history)]
    if demand.needs_names:
        lookups = measured.find_figures(DNS_PROBE)
        explanations += dns_outages.explain(lookups.windows, measured.history)
    sampling = rules.describe_sampling(
        probe,
        figures,
        max_pause=MAX_PAUSE_SECONDS * measured.load.log.slowdown,
        in_a_row=demand.in_a_row,
        shutdown_seconds=demand.shutdown_seconds,
        first_fault=measured.first_fault,
        load=measured.load,
        explained=explanations,
        api_stalls=limits.list_api_stalls(measured.samples, measured.load),
    )
    samples = measured.samples[demand.probe]
    requirement = rules.judge_requests(demand.limit, samples, sampling, demand.when)
    if demand.counts_failures:
        return rules.as_no_failure(requirement, probe.title, figures)
    return requirement


def _excuse_ending(record: RunRecord, measured: Measurements) -> tuple[Ending, list[RunDoubt]]:
    """Return the ending and the doubts. If the host explains a wait, that is how the run ended."""
    ending = record.ending
    doubts = list(record.doubts)
    excuse = excuse_waits([ending.wait], measured)
    if excuse:
        return ending.with_excuse(excuse), doubts
    for doubt in () if ending.error else (*record.survived, *record.doubts):
        excuse = excuse_waits([doubt.wait], measured)
        if excuse:
            late = replace(ending, error=doubt.reason, untrustworthy=True)
            late = replace(late, spoils="nothing" if doubt.voids_nothing else "all")
            return late.with_excuse(excuse), [other for other in doubts if other is not doubt]
    return ending, doubts


def _is_voided(requirement: Requirement, doubt: RunDoubt) -> bool:
    return requirement.state == "not met" and requirement.is_on_probe and doubt.voids(requirement)


def _leave_recoveries_open(figures: ProbeFigures) -> ProbeFigures:
    """After Ctrl-C, requests that still failed might have recovered."""
    recoveries = [replace(item, is_cut_short=item.seconds is None) for item in figures.recoveries]
    return replace(figures, recoveries=tuple(recoveries))

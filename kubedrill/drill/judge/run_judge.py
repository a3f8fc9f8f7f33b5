"""Make the verdict of a run from its record: at its end, and again for `report --again`.

While a drill runs, `judge_demand` on the record so far tells what to print, and when to pause.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.judge import limits, run_doubts, verdict
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.findings import controllers, omissions
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS
from kubedrill.drill.judge.record import CheckedDemand, Demand, LimitDemand, RunOutcome, RunRecord
from kubedrill.drill.judge.services import services_judge
from kubedrill.drill.judge.services.row_judge import belongs_to_cell
from kubedrill.drill.judge.verdict import Ending, Judged
from kubedrill.drill.judge.words import notes
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.doubts import Doubt, DoubtKind, Effect, Wait
from kubedrill.drill.results.run import ProbeFigures, Requirement, Run, TableRecord


def judge_run(run: Run, record: RunRecord, measured: Measurements) -> Run:
    """Return a run with its requirements and its verdict. What it had of these does not count."""
    ending, doubts = run_doubts.collect(run, record, measured)
    review = partial(verdict.review, doubts=verdict.list_all(ending, doubts))
    demanded = [judge_demand(demand, measured) for demand in record.demands]
    services = services_judge.judge(run, record, measured, demanded, review)
    omitted = omissions.list_requirements(run.recorded.omissions, record.accepted)
    if _is_cut_short(record):
        omitted = []
    requirements = [*demanded, *services.requirements, *omitted]
    doubts += services.doubts
    judged = verdict.judge(ending, requirements, doubts)

    # A failed run names only the failures that are certain. In any other, the reason is the doubt.
    if judged.verdict != "failed":
        review = partial(verdict.review, doubts=_select_excuses(doubts))
    table = TableRecord(
        cells=services.cells,
        with_fixes=run.table.with_fixes,
        by_cells=bool(services.cells) and _is_decided_by_cells(judged, ending),
        left_out=record.services.left_out,
        blocked=_list_suspects(judged, ending, record),
    )
    run = replace(
        run,
        verdict=judged.verdict,
        bare_reason=judged.reason,
        figures=tuple(map(_leave_recoveries_open, run.figures))
        if _is_cut_short(record)
        else run.figures,
        requirements=tuple(map(review, requirements)),
        ended=ending.error,
        lacks_precondition=ending.is_precondition,
        cause=judged.cause,
        doubt=judged.doubt,
        overload=judged.overload,
        lanes_in_reason=tuple(item.subject for item in judged.deciding if item.is_on_probe),
        by_requirements=bool(judged.deciding),
        table=table,
    )
    run = _add_other_runs(run, record.other_runs)
    remarks = [*services.remarks, *_list_further_reasons(run, ending, doubts, omitted)]
    remarks += _blame_host_for_outages(run, measured)
    run = replace(run, remarks=tuple(dict.fromkeys([*run.remarks, *remarks])))
    run = _fold_firewall_note(run, record)
    # An application that has not started has had no outage.
    has_not_started = record.services.rows and not record.services.events
    return run if has_not_started else notes.note_failed_requests(run)


def judge_demand(demand: Demand, measured: Measurements) -> Requirement:
    if isinstance(demand, CheckedDemand):
        waits = () if demand.requirement.ok else demand.waits
        return rules.with_excuse(demand.requirement, excuse_waits(waits, measured))
    conditions = demand.conditions
    requirement = _judge_limit(demand, measured)
    return rules.mark_untested(requirement, conditions.why_untested, conditions.why_unsampled)


def summarize(run: Run) -> RunOutcome:
    """Return what a judged run adds to the report of another."""
    table = run.table
    return RunOutcome(
        run.verdict,
        run.cause,
        run.bare_reason,
        table.cells,
        table.by_cells,
        table.left_out,
        controllers.group_by_drill(run),
        table.blocked,
    )


def _judge_limit(demand: LimitDemand, measured: Measurements) -> Requirement:
    probe = measured.find_probe(demand.probe)
    figures = measured.find_figures(demand.probe)
    sampling = rules.describe_sampling(
        probe,
        figures,
        max_pause=MAX_PAUSE_SECONDS * measured.load.log.slowdown,
        in_a_row=demand.in_a_row,
        shutdown_seconds=demand.shutdown_seconds,
        first_fault=measured.first_fault,
        load=measured.load,
        explained=measured.list_explanations(demand.probe, demand.conditions),
        api_stalls=limits.list_api_stalls(measured.samples, measured.load),
    )
    samples = measured.samples[demand.probe]
    requirement = rules.judge_requests(demand.limit, samples, sampling, demand.when)
    if demand.counts_failures:
        return rules.as_no_failure(requirement, probe.title, figures)
    return requirement


def _is_cut_short(record: RunRecord) -> bool:
    return record.ending.is_interrupted and record.ending.doubt is not None


def _select_excuses(doubts: Sequence[Doubt]) -> list[Doubt]:
    return [doubt for doubt in doubts if doubt.effect is Effect.EXCUSES]


def _is_decided_by_cells(judged: Judged, ending: Ending) -> bool:
    if ending.error and not ending.doubt:  # the drill's own failure comes first
        return False
    return judged.verdict == "passed" or any(map(belongs_to_cell, judged.deciding))


def _list_suspects(judged: Judged, ending: Ending, record: RunRecord) -> tuple[str, ...]:
    """Return the blocked targets, if they may be why a run has no verdict."""
    if judged.verdict != "inconclusive" or judged.cause == "busy":
        return ()
    has_not_started = bool(ending.error) and not record.services.events
    is_excused = any(item.found.get("doubt") == DoubtKind.FIREWALL for item in judged.deciding)
    return tuple(map(str, record.blocked)) if has_not_started or is_excused else ()


def _add_other_runs(run: Run, others: Sequence[RunOutcome]) -> Run:
    """Return a run with the cells of all runs, and with the worst of their verdicts."""
    table = run.table
    for other in others:
        table = replace(
            table,
            cells=(*table.cells, *other.cells),
            left_out={**table.left_out, **other.left_out},
            later_controllers={**table.later_controllers, **other.controllers},
        )
        if outcomes.WORST_FIRST.index(other.verdict) < outcomes.WORST_FIRST.index(run.verdict):
            table = replace(table, by_cells=other.by_cells, blocked=other.blocked)
            run = replace(run, verdict=other.verdict, cause=other.cause, bare_reason=other.reason)
            run = replace(run, doubt="", by_requirements=False)
    if not table.by_cells:
        return replace(run, table=table)
    states = Counter(cell.state for cell in table.cells)
    counts = ", ".join(f"{count} {state}" for state, count in states.most_common())
    reason = f"{counts} of {len(table.cells)} cells"
    return replace(run, table=table, bare_reason=reason, lanes_in_reason=(), by_requirements=False)


def _list_further_reasons(
    run: Run, ending: Ending, doubts: Sequence[Doubt], omitted: Sequence[Requirement]
) -> list[str]:
    """Return a note on each doubt or omission that the verdict's own lines would hide."""
    reasons = []
    if run.verdict == "failed":
        voiding = [doubt for doubt in doubts if doubt.effect is Effect.VOIDS]
        reasons += [
            f"also: {doubt.text}" for doubt in ([ending.doubt] if ending.doubt else voiding)
        ]
    if run.table.by_cells:
        reasons += [item.measured for item in omitted if not item.ok]
    return reasons


def _blame_host_for_outages(run: Run, measured: Measurements) -> list[str]:
    """Return a note on the load for a measurement, whose outages have no limits to excuse."""
    has_outages = any(figures.has_failed_requests for figures in run.figures)
    if run.drill != notes.MEASURE_DRILL or not has_outages:
        return []
    excuse = excuse_waits([Wait(0, run.duration)], measured)
    return [f"outages may be caused by the host: {excuse.text}"] if excuse else []


def _fold_firewall_note(run: Run, record: RunRecord) -> Run:
    """Leave the note on the blocked targets to the full report, if the verdict names them."""
    if not run.table.blocked:
        return run
    note = blocked_targets.describe(record.blocked)
    return replace(run, background=tuple(dict.fromkeys([*run.background, note])))


def _leave_recoveries_open(figures: ProbeFigures) -> ProbeFigures:
    """After Ctrl-C, requests that still failed might have recovered."""
    recoveries = [replace(item, is_cut_short=item.seconds is None) for item in figures.recoveries]
    return replace(figures, recoveries=tuple(recoveries))

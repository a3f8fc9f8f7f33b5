"""Build the summary of a run, which the terminal and the HTML report both show first."""

import contextlib
import shlex
from collections.abc import Sequence
from dataclasses import replace

from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.judge import load, quorum
from kubedrill.drill.judge.findings import (
    controllers,
    failovers,
    flaws,
    lost_agents,
    lost_settings,
    omissions,
)
from kubedrill.drill.judge.words import readings, sentences
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.report import formatting
from kubedrill.drill.report.explanation import incidents
from kubedrill.drill.report.summary import advice, before, limit_table, on_purpose, rehearsal_table
from kubedrill.drill.report.summary.advice import CauseAndCure
from kubedrill.drill.report.summary.model import EarlierRun, Grid, NextStep, RunSummary
from kubedrill.drill.report.summary.stored import RunContext
from kubedrill.drill.results.doubts import DoubtKind
from kubedrill.drill.results.run import Failover, Requirement, Run
from kubedrill.system import formats

_FIX_AND_REPEAT = NextStep("fix that, and run the same command again")
READ_THE_LOGS = NextStep("read the timeline, and the logs of nodes and pods beside the report")
_READ_THE_TIMELINE = NextStep("read in the report's timeline what happened before that")
_MEET_THE_PRECONDITION = NextStep("run the drill on a cluster that meets this precondition")
_STEPS_BY_DOUBT: dict[str, NextStep] = {
    DoubtKind.ASLEEP: NextStep("keep your machine awake, and run the same command again"),
    DoubtKind.UNANSWERED: NextStep(
        "check the port and the path of that probe, and that its pods are ready"
    ),
}


def summarize(run: Run, context: RunContext) -> RunSummary:
    """Return what the page and the terminal say first about a run."""
    groups, others_met = limit_table.arrange(run)
    grids = _list_grids(run)
    earlier = None
    previous = context.previous
    if previous:
        with contextlib.suppress(*formats.DAMAGE):  # another run's damage must not cost this report
            started = _describe_start(previous)
            earlier_grids = _list_grids(previous)
            groups = before.add_to_groups(groups, limit_table.list_all_rows(previous))
            grids = before.add_to_grids(grids, earlier_grids)
            earlier = EarlierRun(previous.verdict, started, run.invocation.previous)

    sentence, diagnosis = _explain_verdict(run, context)
    failover = _find_slow_failover(run)
    all_causes = [*(failover.causes if failover else ()), *rehearsal_table.list_causes(run)]
    if diagnosis.cause and not all_causes:
        all_causes = [diagnosis.cause]
    all_causes = [*advice.blame_second_run(run), *all_causes]
    explanation = incidents.explain(run, context.samples, context.history)
    next_steps = _list_next_steps(run, diagnosis, has_cause=bool(all_causes))

    return RunSummary(
        verdict=run.verdict,
        word=sentences.name_verdict(run),
        sentence=sentence,
        details=tuple(_list_details(run, failover)),
        causes=tuple(all_causes),
        incidents=explanation.incidents,
        more_outages=explanation.left_out,
        decisive=tuple(incidents.list_decisive(run, explanation.incidents)),
        next_steps=tuple(dict.fromkeys(next_steps)),
        grids=tuple(grids),
        groups=tuple(groups),
        others_met=others_met,
        notes=tuple(_list_notes(run)),
        origin=_describe_origin(run),
        command=run.invocation.command,
        earlier=earlier,
    )


def _explain_verdict(run: Run, context: RunContext) -> tuple[str, CauseAndCure]:
    """Return the sentence of the verdict, and its cause with the next step."""
    sentence = sentences.describe_verdict(run)
    # Look for a cause, the most specific first.
    agents_requirement = lost_agents.find_missed(run)
    if agents_requirement:
        cure = lost_agents.advise(agents_requirement.found)
        return sentence, CauseAndCure(lost_agents.CAUSE, NextStep(cure) if cure else None)
    if any(item.kind == quorum.LOSS_KIND for item in run.requirements):
        return sentence, CauseAndCure(step=NextStep(quorum.CURE))
    limit = _find_deciding_limit(run)
    if limit:
        diagnosis = advice.explain(run, limit, context.samples, context.history)
        # The sentence goes without the cause, which gets its own line.
        if limit.found.get("explanation"):
            bare = replace(limit, found={**limit.found, "explanation": ""})
            requirements = tuple(bare if item is limit else item for item in run.requirements)
            sentence = sentences.describe_verdict(replace(run, requirements=requirements))
        return sentence, diagnosis
    flaw_requirement = flaws.find_missed(run)
    if flaw_requirement:
        cures = "; ".join(flaw_requirement.found["cures"])
        return sentence, CauseAndCure(step=NextStep(cures))
    if lost_settings.has_lost_settings(run):
        return sentence, CauseAndCure(lost_settings.CAUSE, NextStep(lost_settings.CURE))
    return sentence, CauseAndCure()


def _list_grids(run: Run) -> list[Grid]:
    tables: list[tuple[Sequence[str], Sequence[Sequence[str]]]] = [
        *controllers.list_tables(run),
        *failovers.list_tables(run),
        *readings.list_tables(run),
    ]
    grids = [Grid(tuple(columns), tuple(map(tuple, rows))) for columns, rows in tables]
    return [*grids, *rehearsal_table.list_grids(run)]


def _find_deciding_limit(run: Run) -> Requirement | None:
    """Return the missed limit on requests that the verdict's sentence is about, if any."""
    if run.verdict != "failed" or run.has_cells:
        return None
    first = next(iter(sentences.list_unmet(run)), None)
    if first and first.state == "not met" and first.is_on_probe:
        return first
    return None


def _find_slow_failover(run: Run) -> Failover | None:
    """Return the first failover that was too slow."""
    unmet = sentences.list_unmet(run) if run.verdict == "failed" else []
    return next(filter(None, (failovers.find_limited_failover(run, item) for item in unmet)), None)


def _list_details(run: Run, explained: Failover | None) -> list[str]:
    """Return the verdict's further lines, except those that the table or the causes repeat."""
    shown: list[Requirement | Failover] = [explained] if explained else []
    for requirement in run.requirements:
        # A limit on a probe has a row in the table of limits, unless it belongs to a failover.
        has_row = requirement.is_on_probe and not failovers.find_limited_failover(run, requirement)
        if has_row and requirement.state == "not met":
            shown.append(requirement)
    return sentences.list_details(run, shown)


def _list_next_steps(run: Run, diagnosis: CauseAndCure, *, has_cause: bool) -> list[NextStep]:
    if run.invocation.is_cut_short:
        return []
    if run.recorded.search.advice:
        return [NextStep(run.recorded.search.advice)]
    # The host was overloaded. The advice depends on what used its CPUs.
    if run.verdict == "inconclusive" and run.cause == "busy":
        return [NextStep(load.ADVICE[run.overload])]
    if run.table.blocked:
        flags = blocked_targets.format_flags(run.table.blocked)
        return [NextStep(f"only if the test may use that, add: {flags}")]
    if run.verdict == "failed" and run.table.by_cells:
        return [_FIX_AND_REPEAT if has_cause else READ_THE_LOGS]
    steps = [diagnosis.step] if diagnosis.step else []
    steps += map(NextStep, flaws.list_steps_to_a_decision(run))
    if not flaws.has_runbook_stopped(run):  # no `--accept` lets it run further
        steps += _advise_on_omissions(run)
    if not run.has_cells and not run.invocation.is_cluster_temporary:
        steps += advice.suggest_checkups(run)
    if steps or run.verdict == "passed":
        return steps
    if run.verdict == "inconclusive":
        return _advise_on_doubt(run)
    return [_FIX_AND_REPEAT if has_cause else READ_THE_LOGS]


def _advise_on_doubt(run: Run) -> list[NextStep]:
    """Return the steps for an inconclusive run whose requirements name none."""
    if run.doubt in _STEPS_BY_DOUBT:
        return [_STEPS_BY_DOUBT[run.doubt]]
    if sentences.has_unmet_precondition(run):
        return [_MEET_THE_PRECONDITION]
    if run.ended and not run.lanes:  # it stopped in its set-up, so its timeline is empty
        return [_FIX_AND_REPEAT]
    # Of a cluster that kubedrill did not create, no logs are kept.
    return [_READ_THE_TIMELINE if run.cluster.get("context") else READ_THE_LOGS]


def _advise_on_omissions(run: Run) -> list[NextStep]:
    names = omissions.list_open(run.requirements)
    if not names:
        return []
    steps = []
    if any(item.rule.get("omission") == "edit" and not item.ok for item in run.requirements):
        steps.append(NextStep(lost_settings.CURE))
    flags = " ".join(f"--accept {shlex.quote(name)}" for name in names)
    return [*steps, NextStep(f"only if production can do without that, add: {flags}")]


def _list_notes(run: Run) -> list[str]:
    # Omit the note on failed requests, which the table shows, and notes meant for --verbose.
    notes = [note for note in run.remarks if note not in run.background]
    return [*rehearsal_table.list_warnings(run), *_list_failures_after_undo(run), *notes]


def _list_failures_after_undo(run: Run) -> list[str]:
    """Return notes on the user's Services that lost requests after a fault was undone.

    This matters only if all limits of the Service apply to specific periods, because the table then
    omits those failures.
    """
    if run.has_cells:
        return []
    notes = []
    for figures in run.figures:
        limits = on_purpose.list_limits(run, figures.lane)
        is_uncovered = bool(limits) and all(limit.rule.get("between") for limit in limits)
        failed = sum(recovery.failed for recovery in figures.recoveries if recovery.after == "undo")
        if failed and is_uncovered and words.is_user_probe(run, figures.lane):
            requests = formatting.count(failed, "more request")
            notes.append(f"{words.name_target(run, figures.lane)} lost {requests} after the undo")
    return notes


def _describe_origin(run: Run) -> str:
    cluster = run.cluster.get("name") or run.cluster.get("context")
    place = f" on {cluster}" if cluster else ""
    imported = run.cluster.get("imported") or {}
    source = imported.get("like")
    if source:
        place = f" on a twin of {source}"
    version = f", kubedrill {run.software.version}" if run.software.version else ""
    plugin = f", {run.software.plugin}" if run.software.plugin else ""
    start = _describe_start(run)
    return f"{run.drill}{place}, Kubernetes {run.kubernetes}{plugin}, {start}{version}"


def _describe_start(run: Run) -> str:
    start = formatting.parse_start_time(run.started)
    return f"{start:%Y-%m-%d %H:%M} {start.tzname()}" if start else run.started

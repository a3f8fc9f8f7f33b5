"""Decide the verdict of a rehearsal, which is that of its worst run.

`judge` does no I/O, so `report --again` gets the same result from the saved files.
tests/unit/apps/rehearsal/test_laws.py checks the properties that it must have.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.apps.rehearsal.evidence import EventFailure, Evidence, RowKind, RunOutcome
from kubedrill.apps.rehearsal.judge import containers, omitted, table
from kubedrill.apps.rehearsal.judge.measured_row import MeasuredRow, measure_rows
from kubedrill.apps.rehearsal.judge.table import JudgedCell
from kubedrill.cluster.firewall import blocked_targets
from kubedrill.drill.judge import verdict as run_verdict
from kubedrill.drill.judge.findings import controllers, omissions
from kubedrill.drill.judge.requirements import AWAKE, is_explained_by_state, mark_undecided
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.judge.words import notes
from kubedrill.drill.judge.words.cell_sentences import CONTROLLER, SHALLOW_KINDS
from kubedrill.drill.results import outcomes
from kubedrill.drill.results.run import Cause, Cell, CellState, Requirement, Run, Sample

_CONTROLLER_STATES_WORST_FIRST: tuple[CellState, ...] = (
    "failed",
    "undecided",
    "known",
    "not measured",
)
# The rows that send real requests. A route does not count: its path may be just a health check.
_REAL_REQUEST_KINDS = (RowKind.REQUEST, RowKind.SLOW, RowKind.CLIENT)
# Only requests that take longer than this many seconds can overload the host. Quicker ones mostly
# wait for each other, and use little CPU.
_SLOW_LATENCY_SECONDS = 0.05
# The report gets a note if the probes sent less than this share of the requests asked for.
_MIN_REQUEST_SHARE = 0.8
# The seconds before the first event in which the host's idle load is measured.
_REST_SECONDS = 3
_OVERLOAD_NOTE = "the probes' requests are slow even at rest, and may overload this host"
# The verdict's first line names the targets.
_FIREWALL_DOUBT = "the firewall may be the cause"


def judge(run: Run, samples: Mapping[str, Sequence[Sample]], evidence: Evidence) -> Run:
    """Return the run with its table and verdict, merged with those of the later runs.

    Args:
        samples: by probe name, the result of each request.
    """
    rows = list(measure_rows(run, samples, evidence))
    judged_cells = [
        excuse_blocked_cell(cell, evidence) for cell in table.judge_table(rows, evidence)
    ]
    run_requirements = [
        item if item.ok else omissions.accept(item, evidence.limits.accepted_omissions)
        for item in run.requirements
        if not table.belongs_to_cell(item)
    ]
    run_requirements = excuse_blocked_requirements(run_requirements, evidence)
    drill_requirements = [item for item in run_requirements if not omitted.is_omission(item)]
    cell_requirements = [claim.requirement for cell in judged_cells for claim in cell.claims]
    requirements = (*run_requirements, *cell_requirements)
    this_run = _combine_verdicts(judged_cells, drill_requirements, evidence)
    if evidence.limits.real_requests and this_run.verdict == "passed":
        this_run = _require_real_requests(this_run, drill_requirements, evidence)
    cells = tuple(
        _apply_controller_findings(cell, drill_requirements, evidence) for cell in this_run.cells
    )
    this_run = replace(this_run, blocked=list_blocked_suspects(cells, drill_requirements, evidence))
    run = _merge_with_later_runs(run, this_run, cells, requirements, evidence)
    run = fold_firewall_note(run, evidence)
    remarks = [*_describe_pace(rows, evidence), *_describe_other_containers(evidence)]
    if run.verdict == "failed" and run.rehearsal.by_cells:
        remarks += [f"also: {trouble}" for trouble in _list_later_troubles(evidence)]
    if run.rehearsal.by_cells:  # such a verdict has no line for an omission
        remarks += [item.measured for item in _list_open_omissions(run_requirements)]
    return notes.add_notes(run, [remark for remark in remarks if remark not in run.notes])


def _merge_with_later_runs(
    run: Run,
    this_run: RunOutcome,
    cells: tuple[Cell, ...],
    requirements: tuple[Requirement, ...],
    evidence: Evidence,
) -> Run:
    """Return the run with the cells of all runs, and with the worst of their verdicts."""
    left_out = dict(evidence.played.left_out)
    later_controllers: dict[str, tuple[Requirement, ...]] = {}
    for outcome in evidence.later_runs:
        cells += outcome.cells
        later_controllers.update(outcome.controllers)
        left_out.update(outcome.left_out)
    of_omissions = _judge_omissions(requirements, evidence)
    worst = min([this_run, *evidence.later_runs, of_omissions], key=_rank_worst_first)
    reason = _count_states(cells) if worst.by_cells else worst.reason
    return replace(
        run,
        verdict=worst.verdict,
        cause=worst.cause,
        overload=evidence.ending.overload or run_verdict.find_overload(requirements),
        bare_reason=reason,
        failed_requests="",  # the table shows them
        lanes_in_reason=(),
        requirements=requirements,
        by_requirements=worst.by_requirements,
        rehearsal=replace(
            run.rehearsal,
            cells=cells,
            by_cells=worst.by_cells,
            left_out=left_out,
            later_controllers=later_controllers,
            blocked=worst.blocked if worst.verdict == "inconclusive" else (),
        ),
    )


def _list_open_omissions(requirements: Sequence[Requirement]) -> list[Requirement]:
    return [item for item in requirements if omitted.is_omission(item) and not item.ok]


def _judge_omissions(requirements: Sequence[Requirement], evidence: Evidence) -> RunOutcome:
    """Return the verdict that the omissions outside the table alone give."""
    unmet = [item for item in _list_open_omissions(requirements) if not table.belongs_to_cell(item)]
    if not unmet:
        return RunOutcome("passed", "", "", ())
    judged = run_verdict.judge(Ending(), unmet, [])
    outcome = RunOutcome(judged.verdict, judged.cause, judged.reason, (), by_requirements=True)
    return replace(outcome, blocked=list_blocked_suspects((), unmet, evidence))


def summarize_run(run: Run) -> RunOutcome:
    """Return what a judged run adds to the first run of its rehearsal."""
    rehearsal = run.rehearsal
    outcome = RunOutcome(
        run.verdict, run.cause, run.bare_reason, rehearsal.cells, rehearsal.by_cells
    )
    return replace(
        outcome,
        left_out=rehearsal.left_out,
        controllers=controllers.group_by_drill(run),
        blocked=rehearsal.blocked,
    )


def _rank_worst_first(outcome: RunOutcome) -> int:
    """Return a sort key that is lowest for the worst verdict."""
    return outcomes.WORST_FIRST.index(outcome.verdict)


def _require_real_requests(
    passed: RunOutcome, drill_requirements: Sequence[Requirement], evidence: Evidence
) -> RunOutcome:
    """Apply `--real-requests`: a pass is inconclusive if a row got no real request.

    In a drill of Kubernetes controllers, a workload without a Service is exempt: the drill checks
    it as a controller.
    """
    measured_services = {row.service for row in evidence.rows if row.kind in _REAL_REQUEST_KINDS}
    shallow_rows = [
        row
        for row in evidence.rows
        if row.kind in SHALLOW_KINDS and row.service not in measured_services
    ]
    if controllers.read_observations(drill_requirements):
        shallow_rows = [row for row in shallow_rows if row.kind is not RowKind.PODS]
    names = ", ".join(f"{row.name} (only {SHALLOW_KINDS[row.kind]})" for row in shallow_rows)
    reason = f"no real request has measured {names}; add --service, or a client"
    return RunOutcome("inconclusive", "other", reason, passed.cells) if shallow_rows else passed


def _apply_controller_findings(
    cell: Cell, drill_requirements: Sequence[Requirement], evidence: Evidence
) -> Cell:
    """Lower a passing cell's state if a drill found that its workload fails as a controller.

    The cell alone would miss that: a controller that no longer watches the API is still ready, and
    passes its health check.
    """
    if cell.kind not in SHALLOW_KINDS or cell.state not in ("ok", "no limit"):
        return cell
    names = [row.service for row in evidence.rows if row.name == cell.service]
    requirements = [item for item in drill_requirements if item.rule.get("name") in names]
    verdicts = controllers.list_verdicts(requirements)
    for state in _CONTROLLER_STATES_WORST_FIRST:
        for finding, finding_state in verdicts:
            if finding_state != state:
                continue
            text = finding.describe()
            missed = (CONTROLLER,) if state in ("failed", "known") else ()
            doubt = text if state == "undecided" else ""
            return replace(cell, state=state, missed=missed, doubt=doubt, notes=(text, *cell.notes))
    return cell


def _combine_verdicts(
    judged: Sequence[table.JudgedCell],
    drill_requirements: Sequence[Requirement],
    evidence: Evidence,
) -> RunOutcome:
    """Return the worse of the table's verdict and the verdict of the drill or the run itself."""
    table_outcome = _judge_table(judged, has_drill=bool(drill_requirements))
    ending = evidence.ending
    if not (drill_requirements or ending.error or evidence.doubts):
        return table_outcome
    host_was_suspended = any(requirement.kind == AWAKE for requirement in drill_requirements)
    is_failure_sound = _list_later_troubles(evidence) and not host_was_suspended
    if table_outcome.verdict == "failed" and is_failure_sound:
        return table_outcome
    doubts = [
        run_verdict.RunDoubt.of_pass(doubt) if doubt in evidence.pass_doubts else doubt
        for doubt in evidence.doubts
    ]
    drill_verdict = run_verdict.judge(ending, drill_requirements, doubts)
    drill_outcome = RunOutcome(
        drill_verdict.verdict, drill_verdict.cause, drill_verdict.reason, table_outcome.cells
    )
    # The table does not count if it is empty, the run was aborted, its samples are in doubt, or the
    # host was suspended (which adds an AWAKE requirement).
    is_table_invalid = (
        ending.untrustworthy or ending.error or evidence.doubts or host_was_suspended or not judged
    )
    if is_table_invalid or _rank_worst_first(drill_outcome) < _rank_worst_first(table_outcome):
        return replace(drill_outcome, by_requirements=drill_verdict.by_requirements)
    return table_outcome


def _list_later_troubles(evidence: Evidence) -> list[str]:
    """Return what went wrong after sampling had ended; nothing if the samples are in doubt, too."""
    ending = evidence.ending
    has_ended_early = bool(ending.error) and ending.spoils != "nothing"
    if has_ended_early or set(evidence.doubts) - set(evidence.pass_doubts):
        return []
    return [ending.error] if ending.error else list(evidence.doubts)


def _judge_table(judged: Sequence[table.JudgedCell], *, has_drill: bool) -> RunOutcome:
    """Return the verdict that the cells alone give. A pass needs at least one tested cell."""
    cells = tuple(item.cell for item in judged)
    states = {cell.state for cell in cells}
    if "failed" in states:
        return RunOutcome("failed", cause="", reason="", cells=cells, by_cells=True)
    if states & {"undecided", "not played"}:
        causes = {claim.requirement.undecided for item in judged for claim in item.claims} - {""}
        cause: Cause = "busy" if causes == {"busy"} else "other"
        return RunOutcome("inconclusive", cause, "", cells, by_cells=True)
    if has_drill or any(item.is_tested for item in judged):
        return RunOutcome("passed", cause="", reason="", cells=cells, by_cells=True)
    reason = "no event has reached a row that could measure it"
    return RunOutcome("inconclusive", "other", reason, cells)


def _count_states(cells: Sequence[Cell]) -> str:
    states = Counter(cell.state for cell in cells)
    counts = ", ".join(f"{count} {state}" for state, count in states.most_common())
    return f"{counts} of {len(cells)} cells"


def _describe_pace(rows: Sequence[MeasuredRow], evidence: Evidence) -> Iterator[str]:
    """Yield a note if the probes sent too few requests, or so many that they load the host."""
    unpaced_kinds = (RowKind.CLIENT, RowKind.PODS, RowKind.SLOW)
    probed = [measured for measured in rows if measured.row.kind not in unpaced_kinds]
    windows = [event.window for event in evidence.played.events if event.parts]
    seconds = sum(end - start for start, end in windows)
    if not probed or not seconds:
        return
    # These rows are all sampled at the same rate, so the first can stand for the others.
    series = probed[0].series[0]
    conditions = evidence.played.conditions
    rate = sum(len(series.select(window)) for window in windows) / seconds
    if conditions.interval:
        lowest_usual_rate = _MIN_REQUEST_SHARE / conditions.interval
        probe_rate = 1 / series.probe.interval
        # Compare both the configured and the measured rate. The measured one gets extra tolerance.
        if min(probe_rate, rate / _MIN_REQUEST_SHARE) < lowest_usual_rate:
            pace = f"{rate:.1f} new requests a second instead of {1 / conditions.interval:.3g}"
            yield f"to spare the host, each row got {pace}, so a short outage may have gone unseen"
    latencies = [measured.usual_latency for measured in probed]
    slow_seconds = sum(latency for latency in latencies if latency > _SLOW_LATENCY_SECONDS)
    first_event_start, _ = windows[0]
    rest_window = (first_event_start - _REST_SECONDS, first_event_start)
    # Require a busy host, too. A slow handler may just be waiting, without using any CPU.
    if slow_seconds > series.probe.interval and conditions.load.explains(rest_window):
        yield f"{_OVERLOAD_NOTE}; to send fewer: --interval"


def _describe_other_containers(evidence: Evidence) -> Iterator[str]:
    """Yield a warning for the failed containers of pods that no row measures."""
    pods = [pod for pod in evidence.played.pods if not pod.rows]
    for event in evidence.played.events:
        for text in containers.describe(containers.list_failed(pods, event)):
            yield f"during {event.kind.name}, {text}"


def excuse_blocked_cell(judged: JudgedCell, evidence: Evidence) -> JudgedCell:
    cell = judged.cell
    ends = [event.window[1] for event in evidence.played.events if event.kind.name == cell.event]
    targets = [target for target in evidence.blocked if target.since <= max(ends)]
    if cell.state != "failed" or not targets or cell.problem == EventFailure.NOT_EMPTIED:
        return judged
    if any(is_explained_by_state(claim.requirement) for claim in judged.claims):
        return judged
    claims = [
        claim._replace(requirement=_blame_firewall(claim.requirement)) for claim in judged.claims
    ]
    cell = replace(
        cell,
        state="undecided",
        missed=(),
        doubt=_FIREWALL_DOUBT,
        notes=(_FIREWALL_DOUBT, *cell.notes),
    )
    return judged._replace(cell=cell, claims=claims)


def excuse_blocked_requirements(
    requirements: Sequence[Requirement], evidence: Evidence
) -> list[Requirement]:
    """Return the requirements outside the table, such as that the application starts.

    A proven failure, such as a write that etcd has lost, is not the application's, and stays.
    """
    if not evidence.blocked:
        return list(requirements)
    return [item if _is_beyond_doubt(item) else _blame_firewall(item) for item in requirements]


def list_blocked_suspects(
    cells: Sequence[Cell], requirements: Sequence[Requirement], evidence: Evidence
) -> tuple[str, ...]:
    """Return the blocked targets, if they may be why a run has ended early or has no verdict."""
    doubts = [*(cell.doubt for cell in cells), *(item.excuse for item in requirements)]
    has_not_started = evidence.ending.error and evidence.ending.cause != "busy" and not cells
    return tuple(map(str, evidence.blocked)) if has_not_started or _FIREWALL_DOUBT in doubts else ()


def fold_firewall_note(run: Run, evidence: Evidence) -> Run:
    """Leave the note on the blocked targets to the full report, if the verdict names them."""
    note = blocked_targets.describe(evidence.blocked)
    if run.rehearsal.blocked and note in run.notes and note not in run.background:
        return replace(run, background=(*run.background, note))
    return run


def _is_beyond_doubt(requirement: Requirement) -> bool:
    is_proven = requirement.proven and requirement.rule.get("omission") != "failed-job"
    return is_proven or is_explained_by_state(requirement)


def _blame_firewall(requirement: Requirement) -> Requirement:
    if requirement.state != "not met":
        return requirement
    return mark_undecided(replace(requirement, proven=False), _FIREWALL_DOUBT)

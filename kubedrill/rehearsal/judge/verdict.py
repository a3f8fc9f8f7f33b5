"""The one judge of a rehearsal. Pure, so `report --again` gives the same result.

tests/unit/rehearsal/test_laws.py holds the laws that `judge` obeys.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.judge import verdict as run_verdict
from kubedrill.judge.findings import controllers
from kubedrill.judge.requirements import AWAKE
from kubedrill.judge.words import notes
from kubedrill.judge.words.cell_sentences import CONTROLLER, SHALLOW
from kubedrill.rehearsal.evidence import Evidence, RowKind, RunOutcome
from kubedrill.rehearsal.judge import containers, table
from kubedrill.rehearsal.judge.measured_row import MeasuredRow, measure_rows
from kubedrill.results.run import Cause, Cell, Requirement, Run, Sample

WORST_FIRST = ("failed", "inconclusive", "passed")
# A route may only pass on the health check of its Service.
_REAL = (RowKind.REQUEST, RowKind.SLOW, RowKind.CLIENT)
# Seconds. Quicker requests mostly wait for each other, and take little of a core.
_SLOW = 0.05
# The share of the wanted requests below which the result says so.
_FEWER = 0.8
# Seconds before the first event that show the load at rest.
_REST = 3
_OVERLOAD = "the probes' requests are slow even at rest, and may overload this host"


def judge(run: Run, samples: Mapping[str, Sequence[Sample]], evidence: Evidence) -> Run:
    """Return a run with a new table, and with the worst verdict of it and of its later runs."""
    rows = list(measure_rows(run, samples, evidence))
    judged = list(table.judge_table(rows, evidence))
    of_drill = [item for item in run.requirements if not table.is_of_a_cell(item)]
    requirements = (*of_drill, *(claim.requirement for cell in judged for claim in cell.claims))
    own = _judge_run(judged, of_drill, evidence)
    if evidence.limits.real_requests and own.verdict == "passed":
        own = _demand_real_requests(own, of_drill, evidence)
    cells = tuple(_show_controller(cell, of_drill, evidence) for cell in own.cells)
    left_out = dict(evidence.played.left_out)
    later_controllers: dict[str, tuple[Requirement, ...]] = {}
    for outcome in evidence.later_runs:
        cells += outcome.cells
        later_controllers.update(outcome.controllers)
        left_out.update(outcome.left_out)
    worst = min([own, *evidence.later_runs], key=_rank)
    reason = _count(cells) if worst.by_cells else worst.reason
    run = replace(
        notes.drop_failed_requests(run),
        verdict=worst.verdict,
        cause=worst.cause,
        overload=evidence.ending.overload or run_verdict.find_overload(requirements),
        reason=reason,
        bare_reason=reason,
        lanes_in_reason=(),
        requirements=requirements,
        cells=cells,
        by_cells=worst.by_cells,
        by_requirements=worst is own and own.by_requirements,
        left_out=left_out,
        later_controllers=later_controllers,
    )
    remarks = [*_describe_pace(rows, evidence), *_describe_other_containers(evidence)]
    return notes.add_notes(run, [remark for remark in remarks if remark not in run.notes])


def outcome_of(run: Run) -> RunOutcome:
    """Return what a judged run adds to the first run of its rehearsal."""
    outcome = RunOutcome(run.verdict, run.cause, notes.bare(run), run.cells, run.by_cells)
    return replace(outcome, left_out=run.left_out, controllers=controllers.group_by_drill(run))


def _rank(outcome: RunOutcome) -> int:
    return WORST_FIRST.index(outcome.verdict)


def _demand_real_requests(
    passed: RunOutcome, of_drill: Sequence[Requirement], evidence: Evidence
) -> RunOutcome:
    """A controller has its own verdict, and needs no requests."""
    real = {row.service for row in evidence.rows if row.kind in _REAL}
    shallow = [row for row in evidence.rows if row.kind in SHALLOW and row.service not in real]
    if controllers.read(of_drill):
        shallow = [row for row in shallow if row.kind is not RowKind.PODS]
    names = ", ".join(f"{row.name} (only {SHALLOW[row.kind]})" for row in shallow)
    reason = f"no real request has measured {names}; add --service, or a client"
    return RunOutcome("inconclusive", "other", reason, passed.cells) if shallow else passed


def _show_controller(cell: Cell, of_drill: Sequence[Requirement], evidence: Evidence) -> Cell:
    """Give a cell the verdict on its workload as a controller. A deaf pod is ready and healthy."""
    if cell.kind not in SHALLOW or cell.state not in ("ok", "no limit"):
        return cell
    names = [row.service for row in evidence.rows if row.name == cell.service]
    own = controllers.list_verdicts(item for item in of_drill if item.rule.get("name") in names)
    for state in ("failed", "undecided", "known", "not measured"):
        for text in (item.describe() for item, its_state in own if its_state == state):
            missed = (CONTROLLER,) if state in ("failed", "known") else ()
            doubt = text if state == "undecided" else ""
            return replace(cell, state=state, missed=missed, doubt=doubt, notes=(text, *cell.notes))
    return cell


def _judge_run(
    judged: Sequence[table.JudgedCell], of_drill: Sequence[Requirement], evidence: Evidence
) -> RunOutcome:
    """Return the worse of what the table says, and what a drill or the run itself says."""
    by_table, ending = _judge_table(judged, has_drill=bool(of_drill)), evidence.ending
    if not (of_drill or ending.error or evidence.doubts):
        return by_table
    rest = run_verdict.judge(ending, of_drill, evidence.doubts)
    by_rest = RunOutcome(rest.verdict, rest.cause, rest.reason, by_table.cells)
    has_slept = any(requirement.kind == AWAKE for requirement in of_drill)
    is_void = ending.untrustworthy or ending.error or evidence.doubts or has_slept or not judged
    if is_void or _rank(by_rest) < _rank(by_table):
        return replace(by_rest, by_requirements=rest.by_requirements)
    return by_table


def _judge_table(judged: Sequence[table.JudgedCell], *, has_drill: bool) -> RunOutcome:
    cells = tuple(item.cell for item in judged)
    states = {cell.state for cell in cells}
    if "failed" in states:
        return RunOutcome("failed", "", "", cells, by_cells=True)
    if states & {"undecided", "not played"}:
        causes = {claim.requirement.undecided for item in judged for claim in item.claims} - {""}
        cause: Cause = "busy" if causes == {"busy"} else "other"
        return RunOutcome("inconclusive", cause, "", cells, by_cells=True)
    if has_drill or any(item.is_tested for item in judged):
        return RunOutcome("passed", "", "", cells, by_cells=True)
    reason = "no event has reached a row that could measure it"
    return RunOutcome("inconclusive", "other", reason, cells)


def _count(cells: Sequence[Cell]) -> str:
    states = Counter(cell.state for cell in cells)
    counts = ", ".join(f"{count} {state}" for state, count in states.most_common())
    return f"{counts} of {len(cells)} cells"


def _describe_pace(rows: Sequence[MeasuredRow], evidence: Evidence) -> Iterator[str]:
    """Yield a note if the probes sent fewer requests than wanted, or should have."""
    others = (RowKind.CLIENT, RowKind.PODS, RowKind.SLOW)
    probed = [measured for measured in rows if measured.row.kind not in others]
    windows = [event.window for event in evidence.played.events if event.parts]
    seconds = sum(end - start for start, end in windows)
    if not probed or not seconds:
        return
    new, conditions, begin = probed[0].series[0], evidence.played.conditions, windows[0][0]
    rate, wanted = sum(len(new.select(window)) for window in windows) / seconds, conditions.interval
    if wanted and min(1 / new.probe.interval, rate / _FEWER) < _FEWER / wanted:
        fewer = f"{rate:.1f} new requests a second instead of {1 / wanted:.3g}"
        yield f"to spare the host, each row got {fewer}, so a short outage may have gone unseen"
    slow = [measured.usual_latency for measured in probed if measured.usual_latency > _SLOW]
    # A handler that waits for something takes no core.
    if sum(slow) > new.probe.interval and conditions.load.explains((begin - _REST, begin)):
        yield f"{_OVERLOAD}; to send fewer: --interval"


def _describe_other_containers(evidence: Evidence) -> Iterator[str]:
    """Yield a warning for the failed containers of pods that no row measures."""
    pods = [pod for pod in evidence.played.pods if not pod.rows]
    for event in evidence.played.events:
        for text in containers.describe(containers.list_failed(pods, event)):
            yield f"during {event.kind.name}, {text}"

"""Step 4: judge a run from stored values. Pure, so `report --again` gives the same result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace

from kubedrill.rehearsal.event_kinds import Nature
from kubedrill.rehearsal.evidence import Evidence, RowKind, RunOutcome, TableRow
from kubedrill.rehearsal.judge import table
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.results import notes
from kubedrill.results.run import Cell, Run, Sample
from kubedrill.scenario import run_verdict

_WORST_FIRST = ("failed", "inconclusive", "passed")
# Seconds. Quicker requests mostly wait for each other, and take little of a core.
_SLOW = 0.05
_OVERLOAD = (
    "the probes' requests are slow even at rest, and may overload this host; "
    "to send fewer: --interval"
)


def judge(run: Run, samples: Mapping[str, Sequence[Sample]], record: Evidence) -> Run:
    """Return a run with its table and its verdict, which is the worst of it and its later runs.

    The run may have been judged before: its verdict and its table are replaced.
    """
    rows = _measured_rows(run, samples, record)
    judged_table = table.judge_table(rows, record)
    of_the_drill = [item for item in run.requirements if not table.is_of_a_cell(item)]
    requirements = (*of_the_drill, *judged_table.requirements)
    judged = run_verdict.judge(record.ending, requirements, record.doubts)

    own = RunOutcome(judged.verdict, judged.cause, judged.reason, judged_table.cells)
    outcomes = [own, *record.later_runs]
    worst = min(outcomes, key=lambda outcome: _WORST_FIRST.index(outcome.verdict))
    cells: list[Cell] = []
    for outcome in outcomes:
        cells += outcome.cells
    reason = worst.reason
    if reason == _count(worst.cells) or (worst is own and _cells_tell_all(own, record)):
        reason = _count(cells)
    elif (
        worst is own
        and own.cells
        and not requirements
        and not (record.ending.error or record.doubts)
    ):
        reason = "no event has reached a row that could measure it"

    run = replace(
        notes.drop_failed_requests(run),
        verdict=worst.verdict,
        cause=worst.cause,
        reason=reason,
        bare_reason=reason,
        lanes_in_reason=judged.lanes,
        requirements=requirements,
        cells=tuple(cells),
    )
    if not cells:  # only a note can tell of failed requests
        return notes.noted(run)
    is_news = _overloads_host(rows) and _OVERLOAD not in run.notes
    return notes.add_notes(run, [_OVERLOAD] if is_news else [])


def outcome_of(run: Run) -> RunOutcome:
    """Return what a judged run adds to the first run of its rehearsal."""
    return RunOutcome(run.verdict, run.cause, notes.bare(run), run.cells)


def _measured_rows(
    run: Run, samples: Mapping[str, Sequence[Sample]], record: Evidence
) -> list[MeasuredRow]:
    if not record.played.events:
        return []
    titles = {lane.name: lane.title for lane in run.lanes}
    figures = {item.lane: item for item in run.figures}

    def measure(row: TableRow) -> MeasuredRow:
        behind = tuple(figures[other.lane] for other in _list_rows_behind(row, record.rows))
        lane = row.lane
        return MeasuredRow(row, titles[lane], samples[lane], figures[lane], behind=behind)

    rows = []
    for row in record.rows:
        measured = measure(row)
        if row.kept_lane and record.played.conditions.kept_connections:
            kept = replace(measure(replace(row, lane=row.kept_lane)), beside=measured.samples)
            measured = replace(measured, kept=kept, beside=kept.samples)
        rows.append(measured)
    return rows


def _list_rows_behind(row: TableRow, rows: Sequence[TableRow]) -> list[TableRow]:
    """Return the rows that call the Service of a route directly."""
    if row.kind is not RowKind.ROUTE:
        return []
    direct = [other for other in rows if other.kind is not RowKind.ROUTE]
    return [other for other in direct if other.service == row.service]


def _cells_tell_all(outcome: RunOutcome, record: Evidence) -> bool:
    """Return whether a verdict has no other reason than the cells."""
    natures = {event.kind.nature for event in record.played.events}
    if not natures or Nature.DRILL in natures or record.ending.error:
        return False
    return outcome.verdict != "inconclusive" or outcome.cause == "busy"


def _count(cells: Sequence[Cell]) -> str:
    states = Counter(cell.state for cell in cells)
    counts = ", ".join(f"{count} {state}" for state, count in states.most_common())
    return f"{counts} of {len(cells)} cells"


def _overloads_host(rows: Sequence[MeasuredRow]) -> bool:
    """Return whether the slow requests of one round take longer than the time between rounds."""
    others = (RowKind.CLIENT, RowKind.PODS, RowKind.SLOW)
    probed = [row for row in rows if row.row.kind not in others]
    slow = [row.usual_latency for row in probed if row.usual_latency > _SLOW]
    return bool(slow) and sum(slow) > probed[0].figures.interval

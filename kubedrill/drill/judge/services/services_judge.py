"""Make the requirements on the user's Services, and the cells that group them."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from kubedrill.drill.judge.excuses import excuse_waits
from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import RunRecord
from kubedrill.drill.judge.services import drill_parts, remarks, table, timers
from kubedrill.drill.judge.services.measured_row import measure_rows
from kubedrill.drill.judge.services.record import RowKind, ServicesRecord, TableRow, UserLimits
from kubedrill.drill.judge.services.row_judge import EVENT_KEY, RowJudge
from kubedrill.drill.judge.services.table import JudgedCell
from kubedrill.drill.judge.words.cell_sentences import CONTROLLER, SHALLOW_KINDS
from kubedrill.drill.results.doubts import Doubt, DoubtKind
from kubedrill.drill.results.run import Cell, CellState, Requirement, Run

_CONTROLLER_STATES_WORST_FIRST: tuple[CellState, ...] = (
    "failed",
    "undecided",
    "known",
    "not measured",
)
# The rows that send real requests. A route does not count: its path may be just a health check.
_REAL_REQUEST_KINDS = (RowKind.REQUEST, RowKind.SLOW, RowKind.CLIENT)


class JudgedServices(NamedTuple):
    """What the user's Services add to the verdict of a run."""

    requirements: Sequence[Requirement] = ()
    doubts: Sequence[Doubt] = ()
    cells: tuple[Cell, ...] = ()
    remarks: Sequence[str] = ()


def judge(
    run: Run,
    record: RunRecord,
    measured: Measurements,
    demanded: Sequence[Requirement],
    review: Callable[[Requirement], Requirement],
) -> JudgedServices:
    """Judge each row during each event.

    Args:
        demanded: what the drill has required itself.
        review: as in `TableRules`.
    """
    services = record.services
    if not services.events:
        return JudgedServices()
    events = [
        drill_parts.divide(event, run.faults, services, measured) if event.is_drill else event
        for event in services.events
    ]
    services = replace(services, events=tuple(events))
    rows = list(measure_rows(run, services, measured))
    limited_probes = {item.subject for item in demanded if item.is_on_probe}
    rules = table.TableRules(
        measured.load,
        record.accepted,
        limited_probes,
        lambda wait: excuse_waits([wait], measured),
        review,
    )
    judged = list(table.judge_table(rows, services, rules))
    requirements = [claim.requirement for cell in judged for claim in cell.claims]
    requirements += _check_other_limits(run, services, measured, demanded, record.accepted)
    if all(item.ok for item in requirements):  # or else that is why events are missing
        requirements += _require_unplayed_events(services)
    if not requirements:
        requirements += _require_played_events(judged)
    doubts = []
    if all(item.ok for item in (*demanded, *requirements)):
        doubts = list(_doubt_coverage(judged, services, demanded))
    cells = [
        _apply_controller_findings(item.cell, demanded, services)
        for item in judged
        if item.cell.event
    ]
    notes = [*remarks.describe_pace(rows, services), *remarks.describe_other_containers(services)]
    return JudgedServices(requirements, doubts, tuple(cells), notes)


def _check_other_limits(
    run: Run,
    services: ServicesRecord,
    measured: Measurements,
    demanded: Sequence[Requirement],
    accepted_names: Sequence[str],
) -> Iterator[Requirement]:
    """Hold the user's limits among the demands against production's timers."""
    unmet_probes = {item.subject for item in demanded if not item.ok}
    for other in services.other_limits if services.saved_grace else ():
        if other.probe in unmet_probes:
            continue
        (drill,) = services.events
        known_rows = (row for row in services.rows if row.probe_name == other.probe)
        row = next(known_rows, TableRow(measured.find_probe(other.probe).title, "", other.probe))
        start, end = other.limit.window or drill.window
        parts = tuple(part for part in drill.parts or () if start <= part.start <= end)
        alone = replace(services, rows=(row,), limits=UserLimits())
        (measured_row,) = measure_rows(run, alone, measured)
        row_judge = RowJudge(measured_row, replace(drill, parts=parts), alone)
        met = {other.limit.kind: other.limit.at_most}
        for claim in timers.check(row_judge, met, services.saved_grace, accepted_names):
            rule = {key: value for key, value in claim.requirement.rule.items() if key != EVENT_KEY}
            yield replace(claim.requirement, rule=rule)


def _require_unplayed_events(services: ServicesRecord) -> Iterator[Requirement]:
    for event in services.events:
        if not (event.is_drill or event.was_played):
            problem = event.problem or "an earlier event has not ended well"
            played = _require_playing(event.kind.name)
            yield replace(played, measured=problem, ok=False, undecided="other")


def _require_played_events(judged: Sequence[JudgedCell]) -> list[Requirement]:
    """Return what a table has shown in which no cell has a limit."""
    names = [item.cell.event for item in judged if item.cell.event and item.is_tested]
    return [_require_playing(name) for name in dict.fromkeys(names)]


def _require_playing(event: str) -> Requirement:
    return Requirement(f"{event} is played", "yes", True, {EVENT_KEY: event})


def _doubt_coverage(
    judged: Sequence[JudgedCell], services: ServicesRecord, demanded: Sequence[Requirement]
) -> Iterator[Doubt]:
    """Yield why a run that has met all its requirements has still shown too little."""
    has_drill = any(event.is_drill for event in services.events)
    if not has_drill and not any(item.is_tested for item in judged):
        yield Doubt(DoubtKind.INCOMPLETE, "no event has reached a row that could measure it")
        return
    shallow_rows = _list_shallow_rows(services, demanded) if services.limits.real_requests else ()
    if shallow_rows:
        names = ", ".join(f"{row.name} (only {SHALLOW_KINDS[row.kind]})" for row in shallow_rows)
        text = f"no real request has measured {names}; add --service, or a client"
        yield Doubt(DoubtKind.INCOMPLETE, text)


def _list_shallow_rows(services: ServicesRecord, demanded: Sequence[Requirement]) -> list[TableRow]:
    """Return the rows of the Services and workloads that got no real request.

    In a drill of Kubernetes controllers, a workload without a Service is exempt: the drill checks
    it as a controller.
    """
    measured = {row.service for row in services.rows if row.kind in _REAL_REQUEST_KINDS}
    rows = [row for row in services.rows if row.kind in SHALLOW_KINDS]
    if controllers.read_observations(demanded):
        rows = [row for row in rows if row.kind is not RowKind.PODS]
    return [row for row in rows if row.service not in measured]


def _apply_controller_findings(
    cell: Cell, demanded: Sequence[Requirement], services: ServicesRecord
) -> Cell:
    """Lower a passing cell's state if a drill found that its workload fails as a controller.

    The cell alone would miss that: a controller that no longer watches the API is still ready, and
    passes its health check.
    """
    if cell.kind not in SHALLOW_KINDS or cell.state not in ("ok", "no limit"):
        return cell
    names = [row.service for row in services.rows if row.name == cell.service]
    requirements = [item for item in demanded if item.rule.get("name") in names]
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

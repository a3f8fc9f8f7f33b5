"""Choose the few figures that stand below the verdict of a page. Pure functions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill.judge import controllers
from kubedrill.judge.limits import RECOVERY_TIME
from kubedrill.judge.words.cell_sentences import SHALLOW
from kubedrill.judge.words.requirement_sentences import allowed, outage, seconds, subject, when
from kubedrill.report import figures
from kubedrill.report.formatting import count, milliseconds
from kubedrill.results.old_requirements import read_found
from kubedrill.results.run import OWN, Cell, Gap, ProbeFigures, Requirement, Run

MOST = 4
TONES = {"met": "passed", "not met": "failed", "undecided": "inconclusive"}
_LIMITS = ("gap", "no-failure", "failures", "latency", RECOVERY_TIME)
# States of cells that a limit has judged.
_JUDGED = {"ok": "passed", "failed": "failed", "undecided": "undecided", "known": "passed"}


@dataclass(frozen=True)
class KeyFigure:
    """One large number with its meaning.

    Args:
        label: what the number is: 'longest outage'.
        subject: what was measured, such as the title of a probe.
        note: what was allowed.
        tone: the verdict whose colour the number has; '' if nothing judged it.
    """

    value: str
    label: str
    subject: str = ""
    note: str = ""
    tone: str = ""


@dataclass(frozen=True)
class Intended:
    """An outage that a drill causes on purpose.

    Args:
        title: what the probe calls.
        faults: the numbers of the faults that were active during the outage, from 1.
    """

    title: str
    start: float
    end: float
    faults: tuple[int, ...]


def first_figures(run: Run) -> list[KeyFigure]:
    """Return up to four figures that explain the verdict; none if nothing was measured."""
    if run.cells:
        return _show_rehearsal(run)
    if not any(probe.samples for probe in run.figures):
        return []
    outages = [*_show_limits(run), *_show_unlimited_outages(run)]
    outages = [*outages[:1], *_show_users_failures(run), *outages[1:]]
    other_figures = [*_show_intended_outage(run), *_show_lost_writes(run)]
    if run.verdict == "passed":
        fillers = _tally_requirements(run)
    else:
        other_figures = [*other_figures, *_tally_requirements(run)][-2:]
        fillers = []
    return [
        *_tally_controllers(run),
        *outages[: MOST - len(other_figures)],
        *other_figures,
        *fillers,
        _show_duration(run),
    ][:MOST]


def intended_outages(run: Run) -> list[Intended]:
    """Return the outages that the drill causes on purpose, the longest first.

    A drill that limits the downtime of a probe in some parts of the run has chosen to leave the
    other parts free. An outage counts if a fault began it there, and if it would miss each limit.
    An outage of the user's own Service is never called intended, nor one of a run that broke off.
    """
    if run.cells or run.ended:
        return []
    outages = []
    for probe in run.figures:
        limits = _list_limits(run, probe)
        allowances = [limit.rule["at_most"] for limit in limits if limit.kind == "gap"]
        if probe.lane.startswith(OWN) or not allowances:
            continue
        for gap in probe.gaps:
            if gap.measured <= max(allowances) or any(_covers(limit, gap) for limit in limits):
                continue
            if faults := _list_faults_at_start(run, gap):
                outages.append(Intended(subject(run, probe.lane), gap.start, gap.end, faults))
    return sorted(outages, key=lambda intended: intended.start - intended.end)


def _covers(limit: Requirement, gap: Gap) -> bool:
    """Return whether an outage began in the part of the run for which a limit holds."""
    between = limit.rule.get("between")
    return not between or bool(gap.start < between[1] and gap.begun >= between[0])


def _list_faults_at_start(run: Run, gap: Gap) -> tuple[int, ...]:
    """Return the numbers of the faults that were in place when an outage began."""
    numbers = []
    for number, fault in enumerate(run.faults, 1):
        is_over = fault.healed is not None and fault.healed <= gap.start
        if fault.injected <= gap.begun and not is_over:
            numbers.append(number)
    return tuple(numbers)


def _show_limits(run: Run) -> list[KeyFigure]:
    """Return a figure for each probe with a limit: missed limits first, then the user's own, then longer outages."""
    worst_limits = []
    for probe in run.figures:
        limits = _list_limits(run, probe)
        if limits and probe.samples:
            limits.sort(key=lambda limit: (_rank(limit), -_measure_seconds(run, limit)))
            worst_limits.append((probe, limits[0]))
    worst_limits.sort(
        key=lambda pair: (_rank(pair[1]), not pair[0].lane.startswith(OWN), -_measure_seconds(run, pair[1]))
    )
    return [_show_limit(run, probe, limit) for probe, limit in worst_limits]


def _list_limits(run: Run, probe: ProbeFigures) -> list[Requirement]:
    probe_limits = [limit for limit in run.requirements if limit.kind in _LIMITS]
    return [limit for limit in probe_limits if limit.rule.get("lane") == probe.lane]


def _measure_seconds(run: Run, limit: Requirement) -> float:
    """Return the recovery or the longest outage that a limit is about."""
    if limit.kind != RECOVERY_TIME:
        return outage(run, limit)
    return float(limit.found["at_least"] if limit.found["measured"] is None else limit.found["measured"])


def _rank(limit: Requirement) -> int:
    return figures.STATES.index(limit.state)


def _show_limit(run: Run, probe: ProbeFigures, limit: Requirement) -> KeyFigure:
    """Return the key figure for one limit of a probe: what was measured, and what was allowed."""
    title = subject(run, probe.lane)
    tone = TONES[limit.state]
    if limit.kind == "no-failure":
        value = f"{probe.bad:,} of {probe.samples:,}"
        return KeyFigure(value, "requests failed", title, "allowed: none", tone)
    note = f"allowed: {allowed(limit)}{when(limit)}"
    if limit.kind == "gap":
        value = _format_length(outage(run, limit), limit.rule["at_most"])
        return KeyFigure(value, "outage", title, note, tone)
    values = read_found(limit)
    measurement = values.get("measured")
    if limit.kind == RECOVERY_TIME:
        note = f"allowed: {limit.rule['at_most']:g} s{when(limit)}"
        return KeyFigure("none" if measurement is None else _format_length(measurement), "recovery", title, note, tone)
    if limit.kind == "failures":
        value = f"{values['failed']:.0f} of {values['sent']:.0f}" if values else "unknown"
        return KeyFigure(value, "requests failed", title, note, tone)
    return KeyFigure("unknown" if measurement is None else milliseconds(measurement), "p99 latency", title, note, tone)


def _show_unlimited_outages(run: Run) -> list[KeyFigure]:
    """Return the outages of the user's Services that have no limit.

    If no probe has a limit and none is the user's, return that of the probe that was down longest.
    """
    sampled_probes = [probe for probe in run.figures if probe.samples]
    unlimited_probes = [probe for probe in sampled_probes if not _list_limits(run, probe)]
    chosen_probes = [probe for probe in unlimited_probes if probe.lane.startswith(OWN)]
    if not chosen_probes and unlimited_probes == sampled_probes:
        chosen_probes = [max(sampled_probes, key=lambda probe: probe.longest)]
    return [_show_longest_outage(run, probe) for probe in chosen_probes]


def _show_longest_outage(run: Run, probe: ProbeFigures) -> KeyFigure:
    longest = max(probe.gaps, key=lambda gap: gap.measured, default=None)
    faults = _list_faults_at_start(run, longest) if longest and longest.bad else ()
    title = subject(run, probe.lane)
    return KeyFigure(_format_length(probe.longest), "longest outage", title, _explain_no_limit(faults))


def _show_users_failures(run: Run) -> list[KeyFigure]:
    """Return the failed requests of the user's Services, unless a limit has that figure already."""
    key_figures = []
    for probe in run.figures:
        kinds = {limit.kind for limit in _list_limits(run, probe)}
        failed_count = probe.bad
        if probe.lane.startswith(OWN) and failed_count and not kinds & {"no-failure", "failures"}:
            value = f"{failed_count:,} of {probe.samples:,}"
            title = subject(run, probe.lane)
            key_figures.append(KeyFigure(value, "requests failed", title, "in the whole run"))
    return key_figures


def _show_intended_outage(run: Run) -> list[KeyFigure]:
    outages = intended_outages(run)
    if not outages:
        return []
    longest = outages[0]
    value = _format_length(longest.end - longest.start)
    return [KeyFigure(value, "outage on purpose", longest.title, _explain_no_limit(longest.faults))]


def _explain_no_limit(faults: Sequence[int]) -> str:
    if not faults:
        return "no limit applies"
    names = " and ".join(f"F{number}" for number in faults)
    return f"began with {names}; no limit"


def _show_lost_writes(run: Run) -> list[KeyFigure]:
    for requirement in run.requirements:
        # A restore loses newer writes on purpose, which one number cannot say.
        if requirement.kind != "writes" or "restored" in requirement.rule:
            continue
        if counts := read_found(requirement):
            total_text = f"of {counts['acknowledged']:,.0f} that the API acknowledged"
            tone = "passed" if requirement.ok else ""
            if counts["lost"]:
                tone = "failed"
            return [KeyFigure(f"{counts['lost']:.0f}", "writes lost", total_text, "allowed: none", tone)]
    return []


def _tally_requirements(run: Run) -> list[KeyFigure]:
    if not run.requirements:
        return []
    states = [requirement.state for requirement in run.requirements]
    return [_tally(states, "requirements", bad="not met", good="met")]


def _tally(states: Sequence[str], noun: str, *, bad: str, good: str) -> KeyFigure:
    """Return how many of the states are the worst one among them."""
    for state, tone in ((bad, "failed"), ("undecided", "inconclusive")):
        if state in states:
            return KeyFigure(f"{states.count(state)} of {len(states)}", f"{noun} {state}", tone=tone)
    return KeyFigure(f"{states.count(good)} of {len(states)}", f"{noun} {good}")


def _show_duration(run: Run) -> KeyFigure:
    extent = f"{count(len(run.faults), 'fault')}, {count(len(run.lanes), 'probe')}"
    return KeyFigure(f"{run.duration:,.0f} s", "run time", extent)


def _show_rehearsal(run: Run) -> list[KeyFigure]:
    """Return the key figures of a rehearsal: its checks, its longest outage, and its failed requests."""
    # A deaf operator's pod is ready, so its figures would read like a pass.
    drills = controllers.group_by_drill(run)
    service_cells = [cell for cell in run.cells if not (cell.event in drills and _tells_nothing(cell))]
    key_figures = [*_tally_controllers(run), *_tally_cells(service_cells, "")]
    measured_cells = [cell for cell in service_cells if cell.requests and cell.state != "not measured"]
    if measured_cells:
        worst = max(measured_cells, key=lambda cell: (cell.downtime, cell.failed))
        key_figures.append(_show_cell_outage(worst))
        sent_count = sum(cell.requests for cell in measured_cells)
        failed_count = sum(cell.failed for cell in measured_cells)
        key_figures.append(KeyFigure(f"{failed_count:,} of {sent_count:,}", "requests failed", "in all events"))
    return [*key_figures, *_tally_cells(run.with_fixes, "with the fixes")][:MOST]


def _tells_nothing(cell: Cell) -> bool:
    return cell.kind in SHALLOW and not cell.failed


def _tally_controllers(run: Run) -> list[KeyFigure]:
    states = []
    for requirements in controllers.group_by_drill(run).values():
        verdicts = controllers.list_verdicts(requirements)
        states += [_JUDGED[state] for _, state in verdicts if state in _JUDGED]
    if not states:
        return []
    return [replace(_tally(states, "checks", bad="failed", good="passed"), subject="of controllers")]


def _tally_cells(table: Sequence[Cell], about: str) -> list[KeyFigure]:
    states = [_JUDGED[cell.state] for cell in table if cell.state in _JUDGED]
    if not states:
        return []
    events = ", ".join(dict.fromkeys(cell.event for cell in table if cell.state in _JUDGED))
    figure = _tally(states, "checks", bad="failed", good="passed")
    return [replace(figure, subject=about or events)]


def _show_cell_outage(cell: Cell) -> KeyFigure:
    if not cell.failed:
        return KeyFigure("0 s", "longest outage", "of any Service")
    note = "no limit applies"
    if cell.state == "known":
        note = "not much worse than in the baseline"
    elif cell.allowed:
        note = f"allowed: {cell.allowed}"
    tone = "failed" if cell.state == "failed" else ""
    where = f"{cell.service} during {cell.event}"
    return KeyFigure(_format_length(cell.downtime), "longest outage", where, note, tone)


def _format_length(value: float, limit: float | None = None) -> str:
    return seconds(value, limit) if value else "0 s"

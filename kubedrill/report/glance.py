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
_TONES = {"met": "passed", "not met": "failed", "undecided": "inconclusive"}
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
        return _of_rehearsal(run)
    if not any(probe.samples for probe in run.figures):
        return []
    outages = [*_limits(run), *_outages_without_limit(run)]
    outages = [*outages[:1], *_own_failures(run), *outages[1:]]
    others = [*_on_purpose(run), *_lost_writes(run)]
    if run.verdict == "passed":
        spare = _requirements(run)
    else:
        others = [*others, *_requirements(run)][-2:]
        spare = []
    return [*_of_controllers(run), *outages[: MOST - len(others)], *others, *spare, _duration(run)][:MOST]


def intended_outages(run: Run) -> list[Intended]:
    """Return the outages that the drill causes on purpose, the longest first.

    A drill that limits the downtime of a probe in some parts of the run has chosen to leave the
    other parts free. An outage counts if a fault began it there, and if it would miss each limit.
    An outage of the user's own Service is never called intended, nor one of a run that broke off.
    """
    if run.cells or run.ended:
        return []
    found = []
    for probe in run.figures:
        limits = _limits_of(run, probe)
        allowances = [limit.rule["at_most"] for limit in limits if limit.kind == "gap"]
        if probe.lane.startswith(OWN) or not allowances:
            continue
        for gap in probe.gaps:
            if gap.measured <= max(allowances) or any(_covers(limit, gap) for limit in limits):
                continue
            if faults := _faults_at_start(run, gap):
                found.append(Intended(subject(run, probe.lane), gap.start, gap.end, faults))
    return sorted(found, key=lambda intended: intended.start - intended.end)


def _covers(limit: Requirement, gap: Gap) -> bool:
    """Return whether an outage began in the part of the run for which a limit holds."""
    between = limit.rule.get("between")
    return not between or bool(gap.start < between[1] and gap.begun >= between[0])


def _faults_at_start(run: Run, gap: Gap) -> tuple[int, ...]:
    numbers = []
    for number, fault in enumerate(run.faults, 1):
        is_over = fault.healed is not None and fault.healed <= gap.start
        if fault.injected <= gap.begun and not is_over:
            numbers.append(number)
    return tuple(numbers)


def _limits(run: Run) -> list[KeyFigure]:
    """Return a figure for each probe with a limit: missed limits first, then the user's own, then longer outages."""
    deciding = []
    for probe in run.figures:
        limits = _limits_of(run, probe)
        if limits and probe.samples:
            limits.sort(key=lambda limit: (_rank(limit), -_seconds(run, limit)))
            deciding.append((probe, limits[0]))
    deciding.sort(key=lambda pair: (_rank(pair[1]), not pair[0].lane.startswith(OWN), -_seconds(run, pair[1])))
    return [_limit(run, probe, limit) for probe, limit in deciding]


def _limits_of(run: Run, probe: ProbeFigures) -> list[Requirement]:
    of_probes = [limit for limit in run.requirements if limit.kind in _LIMITS]
    return [limit for limit in of_probes if limit.rule.get("lane") == probe.lane]


def _seconds(run: Run, limit: Requirement) -> float:
    """Return the recovery or the longest outage that a limit is about."""
    if limit.kind != RECOVERY_TIME:
        return outage(run, limit)
    return float(limit.found["at_least"] if limit.found["measured"] is None else limit.found["measured"])


def _rank(limit: Requirement) -> int:
    return figures.STATES.index(limit.state)


def _limit(run: Run, probe: ProbeFigures, limit: Requirement) -> KeyFigure:
    title = subject(run, probe.lane)
    tone = _TONES[limit.state]
    if limit.kind == "no-failure":
        value = f"{probe.bad:,} of {probe.samples:,}"
        return KeyFigure(value, "requests failed", title, "allowed: none", tone)
    note = f"allowed: {allowed(limit)}{when(limit)}"
    if limit.kind == "gap":
        value = _length(outage(run, limit), limit.rule["at_most"])
        return KeyFigure(value, "outage", title, note, tone)
    found = read_found(limit)
    measured = found.get("measured")
    if limit.kind == RECOVERY_TIME:
        note = f"allowed: {limit.rule['at_most']:g} s{when(limit)}"
        return KeyFigure("none" if measured is None else _length(measured), "recovery", title, note, tone)
    if limit.kind == "failures":
        value = f"{found['failed']:.0f} of {found['sent']:.0f}" if found else "unknown"
        return KeyFigure(value, "requests failed", title, note, tone)
    return KeyFigure("unknown" if measured is None else milliseconds(measured), "p99 latency", title, note, tone)


def _outages_without_limit(run: Run) -> list[KeyFigure]:
    """Return the outages of the user's Services that have no limit.

    If no probe has a limit and none is the user's, return that of the probe that was down longest.
    """
    sampled = [probe for probe in run.figures if probe.samples]
    free = [probe for probe in sampled if not _limits_of(run, probe)]
    chosen = [probe for probe in free if probe.lane.startswith(OWN)]
    if not chosen and free == sampled:
        chosen = [max(sampled, key=lambda probe: probe.longest)]
    return [_longest_outage(run, probe) for probe in chosen]


def _longest_outage(run: Run, probe: ProbeFigures) -> KeyFigure:
    longest = max(probe.gaps, key=lambda gap: gap.measured, default=None)
    faults = _faults_at_start(run, longest) if longest and longest.bad else ()
    title = subject(run, probe.lane)
    return KeyFigure(_length(probe.longest), "longest outage", title, _no_limit(faults))


def _own_failures(run: Run) -> list[KeyFigure]:
    """Return the failed requests of the user's Services, unless a limit has that figure already."""
    found = []
    for probe in run.figures:
        kinds = {limit.kind for limit in _limits_of(run, probe)}
        failed = probe.bad
        if probe.lane.startswith(OWN) and failed and not kinds & {"no-failure", "failures"}:
            value = f"{failed:,} of {probe.samples:,}"
            title = subject(run, probe.lane)
            found.append(KeyFigure(value, "requests failed", title, "in the whole run"))
    return found


def _on_purpose(run: Run) -> list[KeyFigure]:
    outages = intended_outages(run)
    if not outages:
        return []
    longest = outages[0]
    value = _length(longest.end - longest.start)
    return [KeyFigure(value, "outage on purpose", longest.title, _no_limit(longest.faults))]


def _no_limit(faults: Sequence[int]) -> str:
    if not faults:
        return "no limit applies"
    names = " and ".join(f"F{number}" for number in faults)
    return f"began with {names}; no limit"


def _lost_writes(run: Run) -> list[KeyFigure]:
    for requirement in run.requirements:
        # A restore loses newer writes on purpose, which one number cannot say.
        if requirement.kind != "writes" or "restored" in requirement.rule:
            continue
        if found := read_found(requirement):
            among = f"of {found['acknowledged']:,.0f} that the API acknowledged"
            tone = "passed" if requirement.ok else ""
            if found["lost"]:
                tone = "failed"
            return [KeyFigure(f"{found['lost']:.0f}", "writes lost", among, "allowed: none", tone)]
    return []


def _requirements(run: Run) -> list[KeyFigure]:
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


def _duration(run: Run) -> KeyFigure:
    extent = f"{count(len(run.faults), 'fault')}, {count(len(run.lanes), 'probe')}"
    return KeyFigure(f"{run.duration:,.0f} s", "run time", extent)


def _of_rehearsal(run: Run) -> list[KeyFigure]:
    # A deaf operator's pod is ready, so its figures would read like a pass.
    drills = controllers.group_by_drill(run)
    others = [cell for cell in run.cells if not (cell.event in drills and _tells_nothing(cell))]
    found = [*_of_controllers(run), *_checks(others, "")]
    measured = [cell for cell in others if cell.requests and cell.state != "not measured"]
    if measured:
        worst = max(measured, key=lambda cell: (cell.downtime, cell.failed))
        found.append(_outage_of(worst))
        sent = sum(cell.requests for cell in measured)
        failed = sum(cell.failed for cell in measured)
        found.append(KeyFigure(f"{failed:,} of {sent:,}", "requests failed", "in all events"))
    return [*found, *_checks(run.with_fixes, "with the fixes")][:MOST]


def _tells_nothing(cell: Cell) -> bool:
    return cell.kind in SHALLOW and not cell.failed


def _of_controllers(run: Run) -> list[KeyFigure]:
    states = []
    for requirements in controllers.group_by_drill(run).values():
        verdicts = controllers.list_verdicts(requirements)
        states += [_JUDGED[state] for _, state in verdicts if state in _JUDGED]
    if not states:
        return []
    return [replace(_tally(states, "checks", bad="failed", good="passed"), subject="of controllers")]


def _checks(table: Sequence[Cell], about: str) -> list[KeyFigure]:
    states = [_JUDGED[cell.state] for cell in table if cell.state in _JUDGED]
    if not states:
        return []
    events = ", ".join(dict.fromkeys(cell.event for cell in table if cell.state in _JUDGED))
    figure = _tally(states, "checks", bad="failed", good="passed")
    return [replace(figure, subject=about or events)]


def _outage_of(cell: Cell) -> KeyFigure:
    if not cell.failed:
        return KeyFigure("0 s", "longest outage", "of any Service")
    note = "no limit applies"
    if cell.state == "known":
        note = "not much worse than in the baseline"
    elif cell.allowed:
        note = f"allowed: {cell.allowed}"
    tone = "failed" if cell.state == "failed" else ""
    where = f"{cell.service} during {cell.event}"
    return KeyFigure(_length(cell.downtime), "longest outage", where, note, tone)


def _length(value: float, limit: float | None = None) -> str:
    return seconds(value, limit) if value else "0 s"

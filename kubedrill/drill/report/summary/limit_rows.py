"""Build the rows of the table of limits, which is the core of a run's summary."""

from dataclasses import replace
from textwrap import shorten

from kubedrill.drill.judge import outages
from kubedrill.drill.judge.limits import FAILURES, LATENCY, RECOVERY_TIME
from kubedrill.drill.judge.measurement import Measurement, from_stored
from kubedrill.drill.judge.requirements import EXPECTATION
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.judge.words.limit_words import milliseconds
from kubedrill.drill.report.summary.model import LimitRow, Mark
from kubedrill.drill.report.summary.on_purpose import IntendedOutage
from kubedrill.drill.results.run import (
    Expectation,
    ProbeFigures,
    Requirement,
    Run,
    find_longest_window,
)

_MARKS: dict[str, Mark] = {"not met": "FAIL", "undecided": "undecided", "met": "PASS"}
_OUTAGE = "longest outage"
_RECOVERY = "time to recover"
_FAILED = "failed requests"
_MAX_WIDTH = 30
_MAX_NAME_WIDTH = 60


def build_requirement_row(run: Run, requirement: Requirement) -> LimitRow | None:
    """Return the row of a requirement; None if it was met, and has no figure."""
    mark = _MARKS[requirement.state]
    values = requirement.found
    figures = words.find_figures(run, requirement)
    if figures:
        return _build_request_row(run, requirement, figures)
    # The kind 'within' limits how long something took.
    if requirement.kind == "within" and values:
        seconds = values["measured"]
        limit = values["limit"]
        return LimitRow(
            mark,
            values["what"],
            words.format_seconds(seconds, limit),
            f"{limit:g} s",
            figure=Measurement.exact(seconds),
            share_used=seconds / limit if limit else 0,
        )
    # Skip this after a restore of etcd, which loses newer writes on purpose.
    if requirement.kind == "writes" and values and "restored" not in requirement.rule:
        lost = f"{values['lost']:.0f} of {values['acknowledged']:.0f}"
        if requirement.ok or values["lost"]:
            # A full `share_used` keeps this row from being dropped when the table is shortened.
            return LimitRow(mark, "writes lost", lost, "0", share_used=1)
    if requirement.kind == EXPECTATION:
        return _build_ending_row(run, requirement)
    # A requirement without a kind comes from `Lab.require`.
    if run.recorded.is_users and not requirement.kind:
        return LimitRow(
            mark, requirement.text, shorten(requirement.measured, _MAX_WIDTH, placeholder="...")
        )
    return None if requirement.ok else LimitRow(mark, requirement.text)


def _build_ending_row(run: Run, requirement: Requirement) -> LimitRow | None:
    """Return the row of the `Unmet` that ended a drill, unless the drill's own wait has one."""
    mark = _MARKS[requirement.state]
    values = requirement.found
    if "what" not in values:
        return LimitRow(mark, shorten(requirement.measured, _MAX_NAME_WIDTH, placeholder=" ..."))
    if Expectation(values["what"], values["limit"], None) in run.recorded.expectations:
        return None
    return LimitRow(mark, values["what"], "never", f"{values['limit']:g} s")


def build_expectation_row(run: Run, expectation: Expectation) -> LimitRow:
    allowed = f"{expectation.within:g} s"
    if expectation.seconds is None:
        mark: Mark = "FAIL" if run.verdict == "failed" else "undecided"
        return LimitRow(mark, expectation.what, "never", allowed)
    return LimitRow("PASS", expectation.what, words.format_seconds(expectation.seconds), allowed)


def build_failed_probe_row(run: Run, figures: ProbeFigures) -> LimitRow:
    """Return the one row of a probe that has lost requests, and has no other row."""
    outage = build_unlimited_rows(run, figures)[0]
    return replace(outage, name=f"{outage.name} ({figures.bad} of {figures.samples} failed)")


def build_unlimited_rows(run: Run, figures: ProbeFigures) -> list[LimitRow]:
    """Return the rows of a probe without a limit: its longest outage, and its failures.

    Its recovery gets a row, too, if it took longer than that outage.
    """
    start, end = find_longest_window(figures.windows)
    is_unfinished = end > start and figures.is_unfinished(end)
    shortest = max((gap.shortest for gap in figures.gaps), default=figures.longest)
    figure = None if is_unfinished else Measurement(end - start, shortest, figures.at_most)
    length = _describe_seconds(end - start, is_unfinished=is_unfinished)
    rows = [_make_row(run, figures.lane, "no limit", _OUTAGE, length, figure=figure)]
    # The description is empty unless failures went on much longer than the longest outage.
    if words.describe_lasting(words.list_fault_recoveries(figures, None), figures.longest):
        recovery = words.describe_recovery(figures)
        rows.append(_make_row(run, figures.lane, "no limit", _RECOVERY, recovery))
    failed = f"{figures.bad} of {figures.samples}"
    return [*rows, _make_row(run, figures.lane, "no limit", _FAILED, failed)]


def build_intended_row(run: Run, outage: IntendedOutage) -> LimitRow:
    length = words.format_seconds(outage.end - outage.start)
    return _make_row(run, outage.probe, "on purpose", _OUTAGE, length, "no limit")


def build_side_effect_row(run: Run, probe: str, seconds: float) -> LimitRow:
    row = _make_row(run, probe, "no limit", _OUTAGE, words.format_seconds(seconds))
    # As a row of the user's, it would move its fault before earlier ones.
    return replace(row, is_user_service=False)


def _build_request_row(run: Run, requirement: Requirement, figures: ProbeFigures) -> LimitRow:
    """Return the row of a limit on the requests of a probe."""
    probe = figures.lane
    mark = _MARKS[requirement.state]
    values = requirement.found
    limit = requirement.rule.get("at_most", 0)
    if requirement.kind == "no-failure":
        return _make_row(run, probe, mark, _FAILED, f"{figures.bad} of {figures.samples}", "0")
    if requirement.kind == FAILURES:
        share = f"{values['measured']:.1f} %" if values else "unknown"
        return _make_row(run, probe, mark, _FAILED, share, f"{limit:g} %")
    if requirement.kind == LATENCY:
        p99 = "unknown" if values.get("measured") is None else milliseconds(values["measured"])
        return _make_row(run, probe, mark, "p99 latency", p99, milliseconds(limit))
    return _build_duration_row(run, requirement, figures)


def _build_duration_row(run: Run, requirement: Requirement, figures: ProbeFigures) -> LimitRow:
    """Return the row of a limit on a probe's recovery time, or on its longest outage."""
    probe = figures.lane
    mark = _MARKS[requirement.state]
    values = requirement.found
    limit = requirement.rule.get("at_most", 0)
    if requirement.kind == RECOVERY_TIME:
        quantity = _RECOVERY
        is_unfinished = values["measured"] is None
        seconds = values["at_least"] if is_unfinished else values["measured"]
        figure = Measurement(
            from_stored(values["measured"]), values["at_least"], from_stored(values["at_most"])
        )
    else:
        quantity = _OUTAGE
        gaps = outages.select_gaps(figures.gaps, requirement.rule.get("between"))
        figure = outages.measure_longest(gaps)
        seconds = words.find_outage_seconds(run, requirement)
        longest_gaps = [gap for gap in gaps if gap.has_failed_requests and gap.measured == seconds]
        is_unfinished = any(figures.is_unfinished(gap.end) for gap in longest_gaps)
    measured = _describe_seconds(seconds, limit, is_unfinished=is_unfinished)
    # An undecided figure may be the fault of a busy host, so do not compare it with other runs.
    comparable = None if requirement.state == "undecided" else figure
    share_used = seconds / limit if limit else 0
    return _make_row(run, probe, mark, quantity, measured, f"{limit:g} s", comparable, share_used)


def _describe_seconds(seconds: float, limit: float | None = None, *, is_unfinished: bool) -> str:
    if is_unfinished:
        return f"over {words.format_seconds(seconds)}" if seconds else "unknown"
    return words.format_seconds(seconds, limit) if seconds else "0 s"


def _make_row(
    run: Run,
    probe: str,
    mark: Mark,
    quantity: str,
    measured: str,
    allowed: str = "",
    figure: Measurement | None = None,
    share_used: float = 0,
) -> LimitRow:
    return LimitRow(
        mark,
        f"{words.name_target(run, probe)}: {quantity}",
        measured,
        allowed,
        probe=probe,
        is_user_service=words.is_user_probe(run, probe),
        figure=figure,
        share_used=share_used,
    )

"""Build the rows of the table of limits, which is the core of a run's summary."""

from dataclasses import replace
from textwrap import shorten

from kubedrill.drill.judge import outages
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, RECOVERY_TIME
from kubedrill.drill.judge.measurement import Measurement, from_stored
from kubedrill.drill.judge.requirements import EXPECTATION
from kubedrill.drill.judge.words import phrases
from kubedrill.drill.judge.words import requirement_sentences as words
from kubedrill.drill.judge.words.phrases import LimitFinding, format_seconds
from kubedrill.drill.report.summary.model import LimitRow, Mark
from kubedrill.drill.report.summary.on_purpose import IntendedOutage
from kubedrill.drill.results.run import Expectation, ProbeFigures, Requirement, Run

_MARKS: dict[str, Mark] = {"not met": "FAIL", "undecided": "undecided", "met": "PASS"}
_MAX_WIDTH = 30
_MAX_NAME_WIDTH = 60


def build_requirement_row(run: Run, requirement: Requirement) -> LimitRow | None:
    """Return the row of a requirement; None only if it was met, and has no figure."""
    row = _build_row_with_figure(run, requirement)
    if row or requirement.ok:
        return row
    return LimitRow(_MARKS[requirement.state], requirement.text)


def _build_row_with_figure(run: Run, requirement: Requirement) -> LimitRow | None:
    mark = _MARKS[requirement.state]
    values = requirement.found
    figures = words.find_figures(run, requirement)
    finding = words.read_finding(run, requirement)
    if figures and finding:
        return _build_request_row(run, requirement, figures, finding)
    # The kind 'within' limits how long something took.
    if requirement.kind == "within" and values:
        seconds = values["measured"]
        limit = values["limit"]
        return LimitRow(
            mark,
            values["what"],
            format_seconds(seconds, limit),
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
    if requirement.kind == EXPECTATION and "what" in values:
        return LimitRow(mark, values["what"], "never", f"{values['limit']:g} s")
    if requirement.kind == EXPECTATION:
        return build_ending_row(mark, requirement.measured)
    # A requirement without a kind comes from `Lab.require`.
    if run.recorded.is_users and not requirement.kind:
        return LimitRow(
            mark, requirement.text, shorten(requirement.measured, _MAX_WIDTH, placeholder="...")
        )
    return None


def build_ending_row(mark: Mark, error: str) -> LimitRow:
    """Return the row of an error that has ended a drill."""
    return LimitRow(mark, shorten(error, _MAX_NAME_WIDTH, placeholder=" ..."))


def build_expectation_row(run: Run, expectation: Expectation) -> LimitRow:
    allowed = f"{expectation.within:g} s"
    if expectation.seconds is None:
        mark: Mark = "FAIL" if run.verdict == "failed" else "undecided"
        return LimitRow(mark, expectation.what, "never", allowed)
    return LimitRow("PASS", expectation.what, format_seconds(expectation.seconds), allowed)


def build_failed_probe_row(run: Run, figures: ProbeFigures) -> LimitRow:
    """Return the one row of a probe that has lost requests, and has no other row."""
    outage = build_unlimited_rows(run, figures)[0]
    return replace(outage, name=f"{outage.name} ({figures.bad} of {figures.samples} failed)")


def build_unlimited_rows(run: Run, figures: ProbeFigures) -> list[LimitRow]:
    """Return the rows of a probe without a limit: its longest outage, and its failures.

    Its recovery gets a row, too, if it took longer than that outage.
    """
    probe = figures.lane
    outage = words.find_longest_outage(figures)
    shortest = max((gap.shortest for gap in figures.gaps), default=figures.longest)
    figure = None if outage.is_unfinished else Measurement(outage.value, shortest, figures.at_most)
    rows = [replace(_make_row(run, probe, "no limit", outage), figure=figure)]
    # The description is empty unless failures went on much longer than the longest outage.
    if words.describe_lasting(words.list_fault_recoveries(figures, None), figures.longest):
        row = _make_row(run, probe, "no limit", LimitFinding(RECOVERY_TIME))
        rows.append(replace(row, measured=words.describe_recovery(figures)))
    return [*rows, _make_row(run, probe, "no limit", _count_failures(figures))]


def build_intended_row(run: Run, outage: IntendedOutage) -> LimitRow:
    finding = LimitFinding(DOWNTIME, outage.end - outage.start)
    return _make_row(run, outage.probe, "on purpose", finding, "no limit")


def build_side_effect_row(run: Run, probe: str, seconds: float) -> LimitRow:
    row = _make_row(run, probe, "no limit", LimitFinding(DOWNTIME, seconds))
    # As a row of the user's, it would move its fault before earlier ones.
    return replace(row, is_user_service=False)


def _build_request_row(
    run: Run, requirement: Requirement, figures: ProbeFigures, finding: LimitFinding
) -> LimitRow:
    """Return the row of a limit on the requests of a probe."""
    mark = _MARKS[requirement.state]
    if requirement.kind == "no-failure":
        return _make_row(run, figures.lane, mark, _count_failures(figures), "0")
    kind, limit = words.read_limit(requirement)
    row = _make_row(run, figures.lane, mark, finding, phrases.format_limit(kind, limit))
    values = requirement.found
    if kind == DOWNTIME:
        gaps = outages.select_gaps(figures.gaps, requirement.rule.get("between"))
        figure = outages.measure_longest(gaps)
    elif kind == RECOVERY_TIME:
        figure = Measurement(
            from_stored(values["measured"]), values["at_least"], from_stored(values["at_most"])
        )
    else:
        return row
    # An undecided figure may be the fault of a busy host, so do not compare it with other runs.
    comparable = None if requirement.state == "undecided" else figure
    return replace(row, figure=comparable, share_used=finding.value / limit if limit else 0)


def _count_failures(figures: ProbeFigures) -> LimitFinding:
    return LimitFinding(FAILURES, failed=figures.bad, sent=figures.samples)


def _make_row(
    run: Run, probe: str, mark: Mark, finding: LimitFinding, allowed: str = ""
) -> LimitRow:
    return LimitRow(
        mark,
        f"{words.name_target(run, probe)}: {finding.quantity}",
        finding.format_figure(),
        allowed,
        probe=probe,
        is_user_service=words.is_user_probe(run, probe),
    )

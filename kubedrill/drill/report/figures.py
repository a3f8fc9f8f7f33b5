"""Build the table of per-probe figures on the HTML page of a run."""

from collections.abc import Iterator
from dataclasses import dataclass

from kubedrill.drill.judge.words.requirement_sentences import describe_recovery, name_target
from kubedrill.drill.report.formatting import (
    NO_VALUE,
    format_with_bound,
    milliseconds,
    moment,
    percent,
    seconds,
)
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Recovery, Run, find_longest_window

# The states of a requirement, the worst first.
STATES = ("not met", "undecided", "met")
# Before, during and after the faults.
PERIODS = ("before", "during", "after")
COLUMNS = (
    "samples",
    "failed",
    "without response",
    "down in total",
    "longest outage",
    "recovery",
    *(f"p50 / p95 {period}" for period in PERIODS),
    "stalled, overhead",
)


@dataclass(frozen=True)
class Row:
    """The figures of one probe, formatted as text.

    Args:
        note: how often the request was sent, and over which kind of connection.
        cells: a text for each of COLUMNS.
        windows: start, end and duration of each outage, and of each pause in the requests.
        suffered: whether the probe had any downtime.
        recoveries: a line for each fault and undo after which requests failed.
    """

    name: str
    title: str
    note: str
    cells: tuple[str, ...]
    windows: tuple[tuple[str, str, str], ...]
    suffered: bool
    recoveries: tuple[str, ...] = ()


def table(run: Run) -> tuple[Row, ...]:
    """Return a row for each probe of a run, even if its description or its figures are missing."""
    rows = []
    for name, probe, figures in pair_probes_with_figures(run):
        rows.append(_build_row(name_target(run, name), name, probe, figures))
    return tuple(rows)


def pair_probes_with_figures(
    run: Run,
) -> Iterator[tuple[str, ProbeInfo | None, ProbeFigures | None]]:
    """Yield each probe's name, description and figures, in the order of the run's probes."""
    probes = {probe.name: probe for probe in run.lanes}
    figures = {item.lane: item for item in run.figures}
    for name in dict.fromkeys([*probes, *figures]):
        yield name, probes.get(name), figures.get(name)


def _build_row(title: str, name: str, probe: ProbeInfo | None, figures: ProbeFigures | None) -> Row:
    note = f"every {seconds(probe.interval)}, {probe.connection} connection" if probe else ""
    if figures is None:
        return Row(name, title, note, cells=(NO_VALUE,) * len(COLUMNS), windows=(), suffered=False)
    cells = (
        f"{figures.samples:,}",
        f"{figures.bad:,}",
        f"{figures.unknown:,}",
        seconds(figures.downtime),
        _describe_longest_outage(figures),
        describe_recovery(figures) or NO_VALUE,
        *(_describe_latency(figures, period) for period in PERIODS),
        f"{seconds(figures.stalled)}, {percent(figures.overhead)}",
    )
    recoveries = tuple(
        _describe_one_recovery(recovery) for recovery in figures.recoveries if recovery.failed
    )
    outages = tuple(_list_outages(figures))
    was_down = bool(figures.downtime)
    return Row(name, title, note, cells, outages, was_down, recoveries)


def _describe_longest_outage(figures: ProbeFigures) -> str:
    start, end = find_longest_window(figures.windows)
    # The outage was still going on when sampling ended, so only a lower bound is known.
    if end > start and figures.is_unfinished(end):
        return f"over {seconds(figures.longest)}"
    return format_with_bound(figures.longest, figures.at_most)


def _describe_one_recovery(recovery: Recovery) -> str:
    causes = {
        "fault": f"F{recovery.fault}",
        "undo": f"the undo of F{recovery.fault}",
        "failure": "a failure",
    }
    failures_text = f"{recovery.failed:,} of {recovery.samples:,} requests failed"
    if recovery.stray:
        failures_text += f", of which {recovery.stray} timed out alone, outside the recovery"
    duration_text = f"still failing after {seconds(recovery.lasted)}"
    if recovery.seconds is not None:
        upper_bound = "" if recovery.at_most is None else f", at most {seconds(recovery.at_most)}"
        bounds = f"at least {seconds(recovery.at_least)}{upper_bound}"
        duration_text = f"{seconds(recovery.seconds)} ({bounds})"
    cause = causes[recovery.after]
    return f"After {cause} at {moment(recovery.start)}: {duration_text}; {failures_text}"


def _list_outages(figures: ProbeFigures) -> Iterator[tuple[str, str, str]]:
    """Yield the start, end and duration of each outage, or possible outage, as text."""
    for gap in figures.gaps:
        has_skipped_requests = bool(gap.silent)
        if gap.has_failed_requests and figures.is_unfinished(gap.end):
            yield moment(gap.start), "the end", f"over {seconds(gap.measured)}"
        elif gap.has_failed_requests:
            yield moment(gap.start), moment(gap.end), format_with_bound(gap.measured, gap.longest)
        elif has_skipped_requests:
            remark = f"no request was sent; an outage of up to {seconds(gap.longest)} is possible"
            yield moment(gap.since), moment(gap.end), remark


def _describe_latency(figures: ProbeFigures, period: str) -> str:
    percentiles = figures.latency.get(period)
    if not percentiles:
        return NO_VALUE
    return f"{milliseconds(percentiles.get('p50'))} / {milliseconds(percentiles.get('p95'))}"

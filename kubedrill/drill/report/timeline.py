"""Build the timeline of a run's HTML report, as a Plotly figure.

A parameter `row` is usually the index of a row, from the top. A "stretch" is a `Segment`.
"""

import html
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from kubedrill.drill.judge.outages import MAX_PAUSE_SECONDS, is_within
from kubedrill.drill.judge.words.requirement_sentences import (
    name_fault_target,
    name_node,
    name_target,
)
from kubedrill.drill.report import history_rows
from kubedrill.drill.report.figures import pair_probes_with_figures
from kubedrill.drill.report.formatting import milliseconds, moment, seconds, shortened
from kubedrill.drill.report.history_rows import Condition, HistoryRow
from kubedrill.drill.report.segments import OUTCOMES_WORST_FIRST, Segment, segments
from kubedrill.drill.report.summary import on_purpose
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import (
    FaultSpan,
    Outcome,
    Phase,
    ProbeFigures,
    Run,
    Sample,
    name_phase,
)

# Row heights and margins, in pixels. A wide screen has a row's labels beside its bars, and a narrow
# screen has them above.
ROW_PIXELS = 30
NARROW_ROW_PIXELS = 48
MARGIN = {"l": 8, "r": 8, "t": 22, "b": 44}
_MARGIN_FOR_LABELS = {"l": 372, "r": 100}
# Characters in a line of a label beside the bars.
_LABEL_LINE_LENGTH = 54
# Positions of the label (on a narrow screen) and of the bar, from the top of a row of height 1.
LABEL_OFFSET = 0.2
BAR_OFFSET = 0.66
# The height of a bar as a share of its row. Bars of failures are taller.
BAR_HEIGHTS: dict[Outcome, float] = {"ok": 0.32, "failed": 0.54, "unknown": 0.54}
_NAMED_BAR_HEIGHT = 0.68
PATTERN: dict[Outcome, str] = {"ok": "", "failed": "/", "unknown": "."}
# Faults that are closer together than this share of the run get one common label, because two
# labels would overlap on a phone.
MIN_LABEL_DISTANCE = 0.06
# If there are more faults than this, they share one row, to keep the timeline short.
_MOST_FAULT_ROWS = 4
# The colour for each condition of a node or a pod. The colours are named after verdicts.
_TONES: dict[Condition, str] = {
    "up": "passed",
    "ready": "passed",
    "stopping": "inconclusive",
    "etcd down": "inconclusive",
    "down": "failed",
    "its node is down": "failed",
}

# A piece of a Plotly figure, such as a trace, an annotation or a layout.
Part = dict[str, Any]


@dataclass(frozen=True)
class Timeline:
    """Timeline as the page draws it.

    Args:
        figure: data and layout for Plotly.
        narrow: the parts of the layout that a narrow screen replaces.
        merged: the titles of probes that changed so often that neighbouring stretches are drawn as
            one.
    """

    figure: Part
    narrow: Part
    merged: tuple[str, ...]


@dataclass(frozen=True)
class _Row:
    """One row: its title, its result in a few words, and its traces."""

    title: str
    result: str
    traces: list[Part]


def timeline(
    run: Run,
    samples: Mapping[str, Sequence[Sample]],
    history: ClusterHistory | None = None,
    probes: Sequence[str] | None = None,
) -> Timeline:
    """Draw what clients saw, and below it why: the observed history, and the faults.

    Args:
        probes: those to draw, in this order; None for all.
    """
    end = find_timeline_end(run, samples)
    if probes is None:
        probes = [name for name, _, _ in pair_probes_with_figures(run)]
    rows: list[_Row] = []
    merged = _add_probes(rows, run, samples, probes)
    for history_row in history_rows.list_rows(history or ClusterHistory(), probes):
        rows.append(_draw_history(history_row, len(rows)))
    # If the API has a virtual IP address, show which node held it when.
    for node in sorted({holder.node for holder in run.endpoint.holders}):
        rows.append(_draw_address_holder(run, node, len(rows)))
    _add_faults(rows, run, end)
    events = rehearsed_events(run)
    if events:
        rows.append(_draw_phases("Rehearsed events", "phases", events, len(rows)))
    if run.recorded.tasks:
        rows.append(_draw_phases("Tasks of the runbook", "tasks", run.recorded.tasks, len(rows)))
    return _assemble(run, rows, end, merged, borders=events)


def draw_other_probes(
    run: Run, samples: Mapping[str, Sequence[Sample]], drawn: Sequence[str]
) -> Timeline:
    """Draw what `timeline` leaves out: probes that are not `drawn`, phases, and cluster events."""
    rows: list[_Row] = []
    probes = [name for name, _, _ in pair_probes_with_figures(run) if name not in drawn]
    merged = _add_probes(rows, run, samples, probes)
    phases = [replace(phase, name=name_phase(phase.name)) for phase in run.phases]
    rows.append(_draw_phases("Phases", "phases", phases, len(rows)))
    event_marks = _draw_events(run, len(rows))
    rows.append(_Row("Cluster events", str(len(run.events) or "none"), [event_marks]))
    return _assemble(run, rows, find_timeline_end(run, samples), merged, borders=run.phases)


def _add_probes(
    rows: list[_Row],
    run: Run,
    samples: Mapping[str, Sequence[Sample]],
    names: Sequence[str],
) -> list[str]:
    """Add a row for each probe. Return the titles of those whose stretches were merged."""
    probes_by_name = {
        name: (probe, figures) for name, probe, figures in pair_probes_with_figures(run)
    }
    merged_titles = []
    for name in names:
        probe, figures = probes_by_name[name]
        stretches = segments(samples.get(name, ()), probe.interval if probe else 0.0)
        title = name_target(run, name)
        # Failures in these periods are caused on purpose, and are drawn in grey.
        expected_downtimes = on_purpose.list_expected_downtimes(run, name)
        failing = [stretch for stretch in stretches if stretch.outcome != "ok"]
        intended = [stretch for stretch in failing if is_within(stretch.start, expected_downtimes)]
        others = [stretch for stretch in stretches if stretch not in intended]
        bars = [
            _draw_outcome(title, name, others, outcome, len(rows))
            for outcome in OUTCOMES_WORST_FIRST
        ]
        bars.append(_draw_intended(title, name, intended, len(rows)))
        rows.append(_Row(title, _sum_up_probe(stretches, figures), bars))
        # A stretch has several outcomes only if neighbouring stretches were merged.
        if any(len(stretch.counts) > 1 for stretch in stretches):
            merged_titles.append(title)
    return merged_titles


def _add_faults(rows: list[_Row], run: Run, end: float) -> None:
    faults = [replace(fault, target=name_fault_target(run, fault)) for fault in run.faults]
    if len(faults) > _MOST_FAULT_ROWS:
        bars = [
            _draw_fault(fault, number, len(rows), end) for number, fault in enumerate(faults, 1)
        ]
        are_all_healed = all(fault.healed is not None for fault in faults)
        rows.append(_Row(f"{len(bars)} faults", "" if are_all_healed else "NOT HEALED", bars))
        return
    for number, fault in enumerate(faults, 1):
        bar = _draw_fault(fault, number, len(rows), end)
        result = "NOT HEALED" if fault.healed is None else ""
        rows.append(_Row(f"F{number} {fault.name} {fault.target}", result, [bar]))


def _assemble(
    run: Run,
    rows: Sequence[_Row],
    end: float,
    merged_titles: Sequence[str],
    *,
    borders: Sequence[Phase],
) -> Timeline:
    """Combine the rows into a figure. A dotted line marks the start of each of the `borders`."""
    rows = rows or [_Row("Nothing was sampled", "", [])]
    marks = [] if run.has_cells else _draw_fault_marks(run, end)
    side_labels = []
    traces = []
    for number, row in enumerate(rows):
        side_labels += _build_side_labels(row, number)
        traces += row.traces
    figure = {
        "data": traces,
        "layout": _build_layout(run, len(rows), end, side_labels + marks, borders),
    }
    narrow_layout = {
        "annotations": [_build_top_label(row, number) for number, row in enumerate(rows)] + marks,
        "height": len(rows) * NARROW_ROW_PIXELS + MARGIN["t"] + MARGIN["b"],
        "margin": MARGIN,
        "yaxis": _build_y_axis(len(rows), 0),
    }
    return Timeline(figure, narrow_layout, tuple(merged_titles))


def rehearsed_events(run: Run) -> list[Phase]:
    """Return the period in which each event of a rehearsal was judged; none for other drills."""
    spans: dict[str, list[float]] = {}
    for requirement in run.requirements:
        event = requirement.rule.get("event")
        between = requirement.rule.get("between")
        if event and between:
            spans.setdefault(event, []).extend(between)
    return [Phase(event, min(times), max(times)) for event, times in spans.items()]


def find_timeline_end(run: Run, samples: Mapping[str, Sequence[Sample]]) -> float:
    """Return the end of the timeline: that of the run, or of the last thing seen after it."""
    ends = [run.duration]
    for probe_samples in samples.values():
        ends += [sample.end for sample in probe_samples]
    ends += [event.time for event in run.events]
    ends += [phase.end for phase in run.phases]
    return max(ends) or 1.0


def fault_name(fault: FaultSpan) -> str:
    """Describe a fault in words: 'kill node lab-control-plane-2 (leads etcd)'."""
    return f"{fault.name} {fault.target}" + (f" ({fault.role})" if fault.role else "")


def _draw_phases(title: str, name: str, phases: Sequence[Phase], row: int) -> _Row:
    lines = [[phase.name, f"{moment(phase.start)} to {moment(phase.end)}"] for phase in phases]
    spans = [(phase.start, phase.end) for phase in phases]
    bars = _draw_bars(name, spans, lines, row, _NAMED_BAR_HEIGHT, "$phase")
    bars["marker"]["color"] = [
        "$phase" if number % 2 else "$phase-other" for number in range(len(phases))
    ]
    named_bars = _with_texts(bars, [phase.name for phase in phases])
    return _Row(title, "" if phases else "none", [named_bars])


def _draw_intended(title: str, probe: str, stretches: Sequence[Segment], row: int) -> Part:
    """Return grey bars for the failures that the drill causes on purpose."""
    spans = [(stretch.start, stretch.end) for stretch in stretches]
    lines = [[*_describe_stretch(title, stretch), "on purpose"] for stretch in stretches]
    bars = _draw_bars(f"{probe} on purpose", spans, lines, row, BAR_HEIGHTS["failed"], "$rule")
    bars["marker"]["line"] = {"color": "$rule", "width": 1}
    return bars


def _draw_history(history_row: HistoryRow, row: int) -> _Row:
    """Return the row of a node or a pod. Its bars are pale, and say what they mean."""
    traces = []
    for condition, spans in history_row.times.items():
        lines = [
            [history_row.title, f"{condition}: {moment(start)} to {moment(end)}"]
            for start, end in spans
        ]
        tone = _TONES[condition]
        name = f"{history_row.title} {condition}"
        bars = _draw_bars(name, spans, lines, row, _NAMED_BAR_HEIGHT, f"${tone}-fill")
        bars["marker"]["line"] = {"color": f"${tone}-text", "width": 1}
        traces.append(_with_texts(bars, [condition] * len(spans)))
    return _Row(history_row.title, "", traces)


def _draw_address_holder(run: Run, node: str, row: int) -> _Row:
    """Return the row that shows when a node held the API's floating address."""
    title = f"Address held by {name_node(run, node)}"
    spans = [(holder.start, holder.end) for holder in run.endpoint.holders if holder.node == node]
    lines = [[title, f"{moment(start)} to {moment(end)}"] for start, end in spans]
    bars = _draw_bars(f"holder {node}", spans, lines, row, 0.4, "$event")
    return _Row(title, seconds(sum(end - start for start, end in spans)), [bars])


def _with_texts(bars: Part, texts: Sequence[str]) -> Part:
    return bars | {
        "text": [_escape(text) for text in texts],
        "textposition": "inside",
        "insidetextanchor": "middle",
        "textangle": 0,
        "textfont": {"color": "$text", "size": 11},
    }


def _draw_fault(fault: FaultSpan, number: int, row: int, end: float) -> Part:
    until = end if fault.healed is None else fault.healed
    undo_text = "not healed" if fault.healed is None else f"healed at {moment(fault.healed)}"
    lines = [f"F{number} {fault_name(fault)}", f"injected at {moment(fault.injected)}, {undo_text}"]
    return _draw_bars(f"fault {number}", [(fault.injected, until)], [lines], row, 0.4, "$fault")


def _draw_outcome(
    title: str, probe: str, stretches: Sequence[Segment], outcome: Outcome, row: int
) -> Part:
    """Return the bars of those stretches of a probe that have one outcome."""
    matching_stretches = [stretch for stretch in stretches if stretch.outcome == outcome]
    spans = [(stretch.start, stretch.end) for stretch in matching_stretches]
    lines = [_describe_stretch(title, stretch) for stretch in matching_stretches]
    bars = _draw_bars(f"{probe} {outcome}", spans, lines, row, BAR_HEIGHTS[outcome], f"${outcome}")
    # The outline keeps trouble of 0.1 s visible in a run of 4 minutes.
    bars["marker"]["line"] = {"color": f"${outcome}", "width": 1 if outcome == "ok" else 2}
    if PATTERN[outcome]:
        bars["marker"]["pattern"] = {
            "shape": PATTERN[outcome],
            "fgcolor": "$pattern",
            "size": 7,
            "solidity": 0.2,
            "bgcolor": f"${outcome}",
        }
    return bars


def _sum_up_probe(stretches: Sequence[Segment], figures: ProbeFigures | None) -> str:
    """Return the short result that is shown to the right of a probe's bars."""
    if not stretches:
        return "no samples"
    if figures is None:
        return "no figures"
    # The report's table of limits already shows the downtime.
    if figures.downtime:
        return ""
    # If no request was sent for more than MAX_PAUSE_SECONDS, an outage may have been missed.
    has_long_pause = any(gap.silent > MAX_PAUSE_SECONDS for gap in figures.gaps)
    return "partly unseen" if has_long_pause else "never down"


def _describe_stretch(title: str, stretch: Segment) -> list[str]:
    latency_text = (
        f"responded in {milliseconds(stretch.median)} (median), "
        f"{milliseconds(stretch.slowest)} (slowest)"
    )
    duration = seconds(stretch.end - stretch.start)
    time_text = f"{stretch.outcome}: {moment(stretch.start)} to {moment(stretch.end)} ({duration})"
    counts_text = ", ".join(f"{number:,} {outcome}" for outcome, number in stretch.counts)
    details = [f"{number:,} x {shortened(detail, 160)}" for detail, number in stretch.details]
    return [title, time_text, counts_text, latency_text, *details]


def _draw_events(run: Run, row: int) -> Part:
    lines = [
        [f"{moment(event.time)} {event.subject}", event.reason, shortened(event.message, 300)]
        for event in run.events
    ]
    return {
        "type": "scatter",
        "mode": "markers",
        "name": "events",
        "x": [event.time for event in run.events],
        # Events come in bursts, so neighbouring marks have different heights.
        "y": [row + BAR_OFFSET + 0.16 * (number % 3 - 1) for number in range(len(run.events))],
        "marker": {
            "symbol": "diamond",
            "size": 9,
            "color": "$event",
            "line": {"color": "$paper", "width": 1},
        },
        "hovertext": [_format_tooltip(line) for line in lines],
        "hovertemplate": "%{hovertext}<extra></extra>",
    }


def _draw_bars(
    name: str,
    spans: Sequence[tuple[float, float]],
    lines: Sequence[list[str]],
    row: int,
    height: float,
    colour: str,
) -> Part:
    """Return a trace with a bar for each span. `lines` has the tooltip of each bar."""
    return {
        "type": "bar",
        "orientation": "h",
        "name": _escape(name),
        "base": [round(start, 3) for start, _ in spans],
        "x": [round(max(end - start, 0.0), 3) for start, end in spans],
        "y": [row + BAR_OFFSET] * len(spans),
        "width": height,
        "marker": {"color": colour, "line": {"width": 0}},
        "hovertext": [_format_tooltip(line) for line in lines],
        "hovertemplate": "%{hovertext}<extra></extra>",
    }


def _build_side_labels(row: _Row, number: int) -> list[Part]:
    """Return the title left of the bars, in up to two lines, and the result right of them."""
    lines = textwrap.wrap(row.title, _LABEL_LINE_LENGTH, max_lines=2, placeholder=" …")
    title = _build_label("<br>".join(map(_escape, lines)), number + BAR_OFFSET)
    title |= {"xanchor": "right", "xshift": -8, "align": "right"}
    if len(lines) > 1:
        title["font"]["size"] = 11
    result = _build_label(_escape(row.result), number + BAR_OFFSET) | {"x": 1, "xshift": 8}
    return [title, result] if row.result else [title]


def _build_top_label(row: _Row, number: int) -> Part:
    max_characters = 44  # what fits the width of a phone
    text = shortened(row.title, max_characters - len(row.result))
    if row.result:
        text += f": {row.result}"
    return _build_label(_escape(text), number + LABEL_OFFSET) | {
        "bgcolor": "$paper",
        "opacity": 0.95,
    }


def _build_label(markup: str, y: float) -> Part:
    return {
        "text": markup,
        "x": 0,
        "xref": "paper",
        "xanchor": "left",
        "y": y,
        "yref": "y",
        "yanchor": "middle",
        "showarrow": False,
        "borderpad": 1,
        "font": {"color": "$text", "size": 12},
    }


def _build_x_axis(end: float) -> Part:
    return {
        "range": [0, end],
        "minallowed": 0,
        "maxallowed": end,
        "ticksuffix": " s",
        "nticks": 9,
        "tickangle": 0,
        "title": {
            "text": "seconds since the start of the run",
            "standoff": 6,
            "font": {"size": 12},
        },
        "gridcolor": "$grid",
        "linecolor": "$rule",
        "ticks": "outside",
        "tickcolor": "$rule",
        "zeroline": False,
        "separatethousands": True,
    }


def _build_y_axis(rows: int, top: float) -> Part:
    return {"range": [rows + top, top], "fixedrange": True, "visible": False}


def _draw_fault_marks(run: Run, end: float) -> list[Part]:
    """Return the labels F1, F2 and so on above the timeline.

    Faults that are close to each other share one.
    """
    groups: list[tuple[float, list[str]]] = []
    for number, fault in sorted(enumerate(run.faults, 1), key=lambda pair: pair[1].injected):
        if groups:
            group_time, group_names = groups[-1]
            if fault.injected - group_time < MIN_LABEL_DISTANCE * end:
                group_names.append(f"F{number}")
                continue
        groups.append((fault.injected, [f"F{number}"]))
    return [
        {
            "text": f"<b>{' '.join(names)}</b>",
            "x": time,
            "xref": "x",
            "xanchor": "left",
            "y": 1,
            "yref": "paper",
            "yanchor": "bottom",
            "showarrow": False,
            "font": {"color": "$fault-text", "size": 12},
        }
        for time, names in groups
    ]


def _draw_background(run: Run, end: float, phases: Sequence[Phase]) -> list[Part]:
    """Return a shaded rectangle for each fault, and a dotted line at the start of each phase."""
    behind_all_rows = {"layer": "below", "xref": "x", "yref": "paper", "y0": 0, "y1": 1}
    shades = [
        {
            "type": "rect",
            **behind_all_rows,
            "x0": fault.injected,
            "x1": end if fault.healed is None else fault.healed,
            "fillcolor": "$shade",
            "line": {"color": "$fault", "width": 1},
            "name": f"fault {number}",
        }
        for number, fault in enumerate(run.faults, 1)
    ]
    borders = [
        {
            "type": "line",
            **behind_all_rows,
            "x0": phase.start,
            "x1": phase.start,
            "line": {"color": "$rule", "width": 1, "dash": "dot"},
            "name": "phase",
        }
        for phase in phases
    ]
    return shades + borders


def _build_layout(
    run: Run, rows: int, end: float, annotations: list[Part], phases: Sequence[Phase]
) -> Part:
    return {
        "height": rows * ROW_PIXELS + MARGIN["t"] + MARGIN["b"],
        "margin": MARGIN | _MARGIN_FOR_LABELS,
        "barmode": "overlay",
        "showlegend": False,
        "hovermode": "closest",
        "paper_bgcolor": "$paper",
        "plot_bgcolor": "$paper",
        "font": {"family": "system-ui, sans-serif", "size": 12, "color": "$text"},
        "hoverlabel": {
            "align": "left",
            "bgcolor": "$hover",
            "bordercolor": "$rule",
            "font": {"color": "$text", "size": 12},
        },
        # Hide text that does not fit into its bar, instead of shrinking it.
        "uniformtext": {"mode": "hide", "minsize": 11},
        "xaxis": _build_x_axis(end),
        "yaxis": _build_y_axis(rows, BAR_OFFSET - 0.5),
        "shapes": _draw_background(run, end, phases),
        "annotations": annotations,
    }


def _format_tooltip(lines: Sequence[str]) -> str:
    wrapped_lines = []
    for line in lines:
        wrapped_lines += textwrap.wrap(line, 46) or [""]
    if not wrapped_lines:
        return ""
    heading, *rest = map(_escape, wrapped_lines)
    return "<br>".join([f"<b>{heading}</b>", *rest])


def _escape(text: str) -> str:
    # Plotly interprets some HTML in texts, such as links.
    return html.escape(text, quote=False)

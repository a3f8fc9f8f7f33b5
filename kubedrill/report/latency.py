"""Draw the latency of a run's probes as a Plotly figure.

Pure functions; colours are named as in timeline.py.
"""

from __future__ import annotations

import html
from collections.abc import Mapping, Sequence

from kubedrill.judge.words.requirement_sentences import subject
from kubedrill.report.timeline import MARGIN, Part, Timeline
from kubedrill.results.run import OWN, Run, Sample

# Points of a line, at most. Each is the slowest response of its share of the run, so that no peak
# is lost.
POINTS = 400
# Probes that are drawn at first, besides the user's own. A click in the legend shows the others.
_FIRST = ("api-write", "service", "pod-service")
# Okabe and Ito's colours, which people with any colour vision tell apart, on light and on dark
# paper.
_COLOURS = ("#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00")
_DASHES = ("solid", "dot", "dash")


def latency(run: Run, samples: Mapping[str, Sequence[Sample]], timeline: Timeline) -> Part | None:
    """Return the figure, with the time axis and the faults of the timeline.

    None if no request succeeded.
    """
    shared = timeline.figure["layout"]
    # A watch gets its events without a request.
    asked = {probe.name for probe in run.lanes if probe.kind != "watch"}
    lines = {
        name: points(its, shared["xaxis"]["range"][1])
        for name, its in samples.items()
        if name in asked
    }
    drawn = sorted((name for name in lines if lines[name]), key=lambda name: not _is_first(name))
    if not drawn:
        return None
    data = [
        {
            "type": "scatter",
            "mode": "lines",
            "name": html.escape(subject(run, name), quote=False),
            "x": [at for at, _ in lines[name]],
            "y": [took for _, took in lines[name]],
            "visible": True if _is_first(name) or not _is_first(drawn[0]) else "legendonly",
            "line": {
                "width": 1.5,
                "color": _COLOURS[number % len(_COLOURS)],
                "dash": _DASHES[number // len(_COLOURS) % len(_DASHES)],
            },
            "hovertemplate": "%{y:.1f} ms at %{x:.1f} s<extra></extra>",
        }
        for number, name in enumerate(drawn)
    ]
    own = {
        "height": 420,
        "margin": {**MARGIN, "l": 60},
        "showlegend": True,
        "legend": {"orientation": "h", "yanchor": "bottom", "y": 1.02},
        "yaxis": {
            "type": "log",
            "ticksuffix": " ms",
            "dtick": 1,
            "gridcolor": "$grid",
            "fixedrange": True,
        },
        "annotations": [],
    }
    return {"data": data, "layout": shared | own}


def points(samples: Sequence[Sample], end: float) -> list[tuple[float, float | None]]:
    """Return (seconds of the run, milliseconds) of a line.

    None stands for failures; empty if all failed.
    """
    parts: dict[int, list[Sample]] = {}
    for item in sorted(samples, key=lambda sample: sample.start):
        parts.setdefault(int(item.start / end * POINTS), []).append(item)
    line: list[tuple[float, float | None]] = []
    for part in parts.values():
        slowest = max(
            (sample.end - sample.start for sample in part if sample.outcome == "ok"), default=None
        )
        # A logarithmic axis has no 0.
        line.append(
            (
                round(part[0].start, 2),
                None if slowest is None else max(round(1000 * slowest, 1), 0.1),
            )
        )
    return line if any(took for _, took in line) else []


def _is_first(name: str) -> bool:
    return name in _FIRST or name.startswith(OWN)

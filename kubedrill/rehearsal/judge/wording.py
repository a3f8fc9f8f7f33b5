"""Word rulings and doubts, for the requirements and the cells of a report. Pure."""

from __future__ import annotations

import math

from kubedrill.rehearsal.evidence import Conditions, TableRow
from kubedrill.rehearsal.judge import limits
from kubedrill.rehearsal.judge.rulings import Doubt, Ruling
from kubedrill.results import cell_sentences
from kubedrill.results.cell_sentences import DOWNTIME, FAILURES, LATENCY, RECOVERY
from kubedrill.results.run import Cause, Requirement

# The key in `Requirement.rule` that ties a requirement to an event.
EVENT = "event"
SHALLOW = (
    "a connection or a health check shows no dependency; name a real request with "
    "--service NAMESPACE/NAME:PORT/PATH, or your own client in rehearse.yaml"
)
ONLY_PLANNED = "slow requests need only survive planned events, such as a rollout or a drain"

_DOUBTS = {
    Doubt.BUSY: "the time ran out while containers waited for a core: too busy for a verdict",
    Doubt.SLOW_NODES: "the nodes are slower than real hardware, too slow for a verdict",
    Doubt.FEW: "too few requests were sent",
    Doubt.CHANCE: "so few requests in a row may all have gone to dead pods by chance",
    Doubt.NOT_MEASURED: "--within sets a limit for it, and it was not measured",
    Doubt.NO_ROOM: "the rehearsal's cluster lacks what the pod needs",
    Doubt.UNWATCHED: "for a while, the API did not tell how its containers ended",
    Doubt.STOPPING: "one of its pods was still stopping at the end; to wait longer: --timeout",
}


def describe_doubt(doubt: Doubt) -> str:
    """Return why the evidence does not decide. `describe_ruling_doubt` has those with figures."""
    return _DOUBTS[doubt]


def describe_ruling_doubt(ruling: Ruling, row: TableRow, conditions: Conditions) -> str:
    """Return why the requests of a row do not decide."""
    assert ruling.doubt, "the ruling is undecided"
    if ruling.doubt is Doubt.LATE:
        why = conditions.unsampled.get(row.name, "an outage may have gone unseen")
        return f"no request was sent for {ruling.unseen:.1f} s: {why}"
    if ruling.doubt is Doubt.CLOSE:
        least, most = ruling.bounds
        return f"the outage may have lasted from {least:.2f} to {most:.2f} s"
    return describe_doubt(ruling.doubt)


def find_cause(ruling: Ruling, row: TableRow, conditions: Conditions) -> Cause:
    """Return whether only a busy machine is in the way of a ruling, as `Run.cause` says it."""
    if ruling.doubt is None:
        return ""
    samples = ruling.series.samples
    # A busy machine delays requests, but only a probe that died stops them for good.
    goes_on = bool(samples) and samples[-1].start >= ruling.stretch.window[1] - ruling.unseen / 2
    is_late = ruling.doubt is Doubt.LATE and goes_on and row.name not in conditions.unsampled
    interval = ruling.series.lane.interval
    is_seldom = (
        ruling.doubt in (Doubt.CHANCE, Doubt.CLOSE) and 0 < 2 * conditions.interval < interval
    )
    return "busy" if ruling.doubt is Doubt.BUSY or is_late or is_seldom else "other"


def as_requirement(
    ruling: Ruling, row: TableRow, event: str, conditions: Conditions
) -> Requirement:
    """Return a ruling as a report lists it."""
    part = ruling.stretch.part
    when = f"while {part.situation}" if part else event
    wanted = cell_sentences.describe_limits({ruling.kind: ruling.limit})
    if ruling.limit == limits.NEVER:
        wanted = "it need not recover, as in the baseline"
    lane = ruling.series.lane
    rule = {
        "kind": {DOWNTIME: "gap", RECOVERY: FAILURES}.get(ruling.kind, ruling.kind),
        "lane": lane.name,
        "at_most": 0 if ruling.kind == RECOVERY else ruling.limit,
        "between": list(ruling.stretch.window),
        "when": when,
        EVENT: event,
    }
    return Requirement(
        f"{lane.title}: {wanted} ({when})",
        _describe_figure(ruling),
        ruling.state in ("met", "known"),
        rule,
        undecided=find_cause(ruling, row, conditions),
        excuse=describe_ruling_doubt(ruling, row, conditions) if ruling.doubt else "",
    )


def _describe_figure(ruling: Ruling) -> str:
    least, most = ruling.bounds
    if ruling.doubt is Doubt.FEW:
        return "unknown"
    if ruling.kind == RECOVERY:
        return "requests went on failing" if least else "requests succeeded again"
    if ruling.kind == LATENCY:
        return "over 1 % failed" if least == math.inf else f"p99 of {1000 * least:.0f} ms"
    if ruling.kind == FAILURES:
        return f"{least:.1f} % failed"
    if ruling.limit == 0:
        return f"{least:g} failed"
    return f"longest outage from {least:.2f} to {most:.2f} s" if most else "no outage"

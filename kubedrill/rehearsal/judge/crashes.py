"""Describe what the loss of a node costs a row, here and with Kubernetes' defaults. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.judge.outages import select_failed
from kubedrill.rehearsal.evidence import EventPart
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.report.cells import UNAVOIDABLE as UNAVOIDABLE
from kubedrill.results.run import Gap

_STUCK = "it is down until the node is back, or somebody removes the node and its pods"


def measure_loss(measured: MeasuredRow, parts: Sequence[EventPart]) -> tuple[float, float]:
    """Return the highest percentage of failed requests until NotReady, and how long that took."""
    worst = (0.0, 0.0)
    for part in parts:
        if part.eviction is None or not part.eviction.not_ready:
            continue
        for series in measured.series:
            requests = series.select((part.start, part.eviction.not_ready))
            if failed := select_failed(requests):  # the fault takes a moment to begin
                since = failed[0].start
                share = 100 * len(failed) / sum(request.start >= since for request in requests)
                worst = max(worst, (round(share, 1), round(part.eviction.not_ready - since, 1)))
    return worst


def describe_defaults(row: str, outages: Sequence[Gap], parts: Sequence[EventPart]) -> list[str]:
    """Say how long an outage would last if Kubernetes took its usual time to evict pods."""
    estimates = []
    for eviction in filter(None, (part.eviction for part in parts)):
        for outage in outages:
            waited_for_eviction = outage.start + 1 < eviction.time < outage.end
            if not waited_for_eviction:
                continue
            if row in eviction.stuck:
                return [_STUCK]
            lasted = min(outage.end, eviction.nodes_returned) - outage.start
            cut_short = outage.end >= eviction.nodes_returned
            estimates.append((lasted + eviction.default_delays[row], cut_short))
    if not estimates:
        return []
    seconds, cut_short = max(estimates)
    about = "at least" if cut_short else "about"
    return [f"with Kubernetes' defaults it would be down for {about} {seconds / 60:.0f} minutes"]

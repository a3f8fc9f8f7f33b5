"""Describe what the loss of a node costs a Service, as measured and as expected in production.

To save time, a rehearsal's cluster marks a dead node NotReady within seconds, and kubedrill evicts
the pods right away. The outage with Kubernetes' default timings can therefore only be estimated.
"""

from collections.abc import Sequence
from typing import NamedTuple

from kubedrill.cluster.config.node_grace import NODE_GRACE
from kubedrill.drill.judge.outages import select_failed
from kubedrill.drill.judge.services.events import EventPart, Eviction
from kubedrill.drill.judge.services.measured_row import MeasuredRow
from kubedrill.drill.results.run import Gap

# Explains why requests fail after a node crash even with the best manifests.
CRASH_EXPLANATION = (
    "requests go to dead pods until their node is NotReady, whatever the manifests say; "
    f"with Kubernetes' defaults that takes about {NODE_GRACE:g} s, and a client with a kept "
    "connection waits until its own timeout"
)
_STUCK_NOTE = "it is down until the node is back, or somebody removes the node and its pods"


class CrashLoss(NamedTuple):
    """The share of requests that failed until a dead node was NotReady, and how long that took."""

    percent: float
    seconds: float


def measure_loss(measured: MeasuredRow, parts: Sequence[EventPart]) -> CrashLoss:
    """Return the worst loss of a row in any part of an event."""
    worst = CrashLoss(0.0, 0.0)
    for part in parts:
        if part.eviction is None or not part.eviction.is_not_ready_time_known:
            continue
        for series in measured.series:
            requests = series.select((part.start, part.eviction.not_ready))
            failed = select_failed(requests)
            if not failed:
                continue
            # The fault takes a moment to begin, so the count starts at the first failure.
            first_failure = failed[0].start
            sent = sum(request.start >= first_failure for request in requests)
            percent = round(100 * len(failed) / sent, 1)
            seconds = round(part.eviction.not_ready - first_failure, 1)
            worst = max(worst, CrashLoss(percent, seconds))
    return worst


def has_awaited_eviction(outage: Gap, eviction: Eviction) -> bool:
    """Return whether an outage began over a second before the eviction, and ended only after it."""
    return outage.start + 1 < eviction.time < outage.end


def describe_defaults(row: str, outages: Sequence[Gap], parts: Sequence[EventPart]) -> list[str]:
    """Return a sentence on how long the outage would last with Kubernetes' default timings.

    The list is empty if no outage lasted until the eviction, so that the timings do not matter.
    """
    estimates = []
    # A drill leaves the eviction to Kubernetes.
    evictions = [part.eviction for part in parts if part.eviction and not part.crash]
    for eviction in evictions:
        for outage in outages:
            if not has_awaited_eviction(outage, eviction):
                continue
            if row in eviction.stuck:
                return [_STUCK_NOTE]
            duration = min(outage.end, eviction.nodes_returned) - outage.start
            was_cut_short = outage.end >= eviction.nodes_returned
            estimates.append((duration + eviction.default_delays[row], was_cut_short))
    if not estimates:
        return []
    seconds, was_cut_short = max(estimates)
    qualifier = "at least" if was_cut_short else "about"
    return [f"with production's timers it would be down for {qualifier} {seconds / 60:.0f} minutes"]

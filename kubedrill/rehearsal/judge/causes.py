"""Explain the cells of a rehearsal: dependencies, findings, and Kubernetes' defaults. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.api import NODE_GRACE
from kubedrill.checkup.findings import Disruption
from kubedrill.rehearsal.evidence import Advice, Dependency, EventPart, TableRow
from kubedrill.rehearsal.judge.measured_row import MeasuredRow
from kubedrill.report.formatting import milliseconds
from kubedrill.results.availability import percentile

UNKNOWN = "the check-up has no finding for this; see the timeline for the first failed request"
SHALLOW = (
    "a connection or a health check shows no dependency; name a real request with "
    "--service NAMESPACE/NAME:PORT/PATH, or your own client in rehearse.yaml"
)
ONLY_PLANNED = "slow requests need only survive planned events, such as a rollout or a drain"
ONLY_KEPT = (
    "only clients that keep their connections lost requests; fix: after SIGTERM, let the server "
    "close idle connections at once, and respond on the others until it closes them"
)
UNAVOIDABLE = (
    "requests go to dead pods until their node is NotReady, whatever the manifests say; "
    f"with Kubernetes' defaults that takes about {NODE_GRACE:g} s, and a client with a kept "
    "connection waits until its own timeout"
)
_STUCK = "it is down until the node is back, or somebody removes the node and its pods"


@dataclass(frozen=True)
class Suffering:
    """The effect on a row of a Service that was down or slow.

    Args:
        fails: whether requests failed, and were not only slow.
    """

    dependency: Dependency
    fails: bool
    note: str

    @property
    def needs(self) -> bool:
        """Whether the row fails while the Service is down."""
        return self.fails and not self.dependency.delay


def find_sufferings(measured: MeasuredRow, parts: Sequence[EventPart]) -> list[Suffering]:
    """Return the faults of other Services that the clients of a row noticed."""
    sufferings = []
    for part in parts:
        if part.dependency is None:
            continue
        requests = measured.sent_in(part.held)
        failed = sum(request.outcome != "ok" for request in requests)
        latencies = [request.end - request.start for request in requests]
        # A busy host loses some requests too.
        if 3 * failed > len(requests):
            note = f"while {part.situation}, {failed} of {len(requests)} requests fail"
            sufferings.append(Suffering(part.dependency, True, note))
        elif _are_delayed(latencies, measured.usual_latency, part.dependency.delay):
            median = milliseconds(percentile(latencies, 50))
            note = f"while {part.situation}, most requests take {median} or more"
            sufferings.append(Suffering(part.dependency, False, note))
    return sufferings


def _are_delayed(latencies: Sequence[float], usual: float, delay: float) -> bool:
    """A busy host delays many requests, but only a slow dependency delays the fastest."""
    if not delay or not latencies:
        return False
    return percentile(latencies, 10) > usual + 0.8 * delay


def cite(advice: Sequence[Advice], row: TableRow, disruption: Disruption) -> list[Advice]:
    """Return the findings that may explain why the requests of a row failed."""
    about_row = [item for item in advice if {row.service, row.controller} & set(item.services)]
    if disruption is Disruption.RELEASE:  # it replaces pods as a rollout does
        return [*cite_release(advice), *cite(advice, row, Disruption.ROLLOUT)]
    return [item for item in about_row if disruption in item.explains]


def cite_release(advice: Sequence[Advice]) -> list[Advice]:
    """Return the findings about the step between two versions. Any row may suffer from them."""
    return [item for item in advice if Disruption.RELEASE in item.explains]


def describe_cut_off(measured: MeasuredRow) -> str:
    """Say what slow requests need to survive the end of their pod."""
    return (
        f"a request of {measured.usual_latency:.0f} s was cut off; fix: let the server finish open "
        "requests after SIGTERM, and give it that time plus preStop's in "
        "terminationGracePeriodSeconds"
    )


def measure_crash(measured: MeasuredRow, parts: Sequence[EventPart]) -> tuple[float, float]:
    """Return the highest percentage of failed requests until NotReady, and how long that took."""
    worst = (0.0, 0.0)
    for part in parts:
        if part.eviction and part.eviction.not_ready:
            requests = measured.sent_in((part.start, part.eviction.not_ready))
            failed = [request for request in requests if request.outcome != "ok"]
            if failed:  # the fault takes a moment to begin
                since = failed[0].start
                share = 100 * len(failed) / sum(request.start >= since for request in requests)
                worst = max(worst, (round(share, 1), round(part.eviction.not_ready - since, 1)))
    return worst


def describe_defaults(measured: MeasuredRow, parts: Sequence[EventPart]) -> list[str]:
    """Say how long an outage would last if Kubernetes took its usual time to evict pods."""
    row = measured.row.name
    estimates = []
    for part in parts:
        eviction = part.eviction
        if eviction is None:
            continue
        for outage in measured.outages_in(part.window):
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

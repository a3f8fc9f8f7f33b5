"""Judge the user's limits as production's timers would have it.

kubedrill may shorten two waits after a crash: for NotReady, and for the eviction. Whatever failed
until one of them ended would fail for that much longer in production. The default limits need none
of this, since they allow no outage that lasts until NotReady, and count the recovery from then.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.limits import DOWNTIME, FAILURES, LATENCY, RECOVERY_TIME
from kubedrill.drill.judge.outages import select_failed
from kubedrill.drill.judge.services import crashes
from kubedrill.drill.judge.services.events import EventPart
from kubedrill.drill.judge.services.measured_row import WATCH_LAG_SECONDS, RequestSeries
from kubedrill.drill.judge.services.row_judge import Claim, RowJudge, name_event
from kubedrill.drill.judge.words.cell_sentences import TIMERS
from kubedrill.drill.judge.words.phrases import describe_allowed
from kubedrill.drill.results.doubts import Doubt
from kubedrill.drill.results.run import Sample

_DOUBT = "this cluster's timers are shorter than production's"
# A p99 is missed if more than this percentage of requests fails or is slower.
_P99_PERCENT = 1


class _Estimate(NamedTuple):
    """A figure in production.

    Args:
        is_certain: whether the row's own dead pods explain it. Else a failover of the application
            may just have ended at the same time as a wait.
        has_no_end: whether it lasted as long as the node was gone.
    """

    value: float
    is_certain: bool = False
    has_no_end: bool = False


def check(
    judge: RowJudge,
    met_limits: Mapping[str, float],
    saved_grace: float | None,
    accepted_names: Collection[str],
) -> Iterator[Claim]:
    """Yield a claim for each of the user's limits that a row has met only thanks to the timers."""
    if saved_grace is None:
        return
    for kind, limit in met_limits.items():
        if kind not in (DOWNTIME, RECOVERY_TIME):
            bound = limit if kind == FAILURES else _P99_PERCENT
            slowest = limit if kind == LATENCY else math.inf
            estimates = list(_estimate_shares(judge, slowest, saved_grace))
        else:
            bound = limit
            estimates = list(_estimate_durations(judge, kind, saved_grace))
        beyond = [item for item in estimates if item.value > bound or item.has_no_end]
        if beyond:
            worst = max(beyond, key=lambda item: (item.is_certain, item.value))
            during = f" during {judge.event.kind.name}" if judge.event.kind.name else ""
            text = (
                f"with production's timers, {judge.row.name} {_describe(kind, worst)}{during} "
                f"(allowed: {describe_allowed(kind, limit)})"
            )
            is_harm = worst.is_certain and worst.value > bound
            omission = Doubt("harm" if is_harm else "untested", text, TIMERS)
            yield _build_claim(omission, judge, accepted_names)


def _build_claim(omission: Doubt, judge: RowJudge, accepted_names: Collection[str]) -> Claim:
    rule = name_event(judge.event)
    if judge.baseline and set(judge.baseline.missed) - {LATENCY}:
        (requirement,) = omissions.list_requirements([omission], accepted_names=())
        known = replace(requirement, ok=True, undecided="", proven=False, rule=rule)
        return Claim(TIMERS, known, is_known=True)
    (requirement,) = omissions.list_requirements([omission], accepted_names)
    requirement = replace(requirement, rule={**requirement.rule, **rule})
    return Claim(TIMERS, replace(requirement, excuse=_DOUBT if requirement.undecided else ""))


def _describe(kind: str, estimate: _Estimate) -> str:
    verb = "would" if estimate.is_certain else "may"
    if kind not in (DOWNTIME, RECOVERY_TIME):
        return f"{verb} lose or delay {estimate.value:.0f} % of its requests"
    what = "be down" if kind == DOWNTIME else "keep failing"
    if estimate.has_no_end:
        return f"{verb} {what} until its node is back"
    seconds = estimate.value
    length = f"{seconds / 60:.0f} minutes" if seconds >= 120 else f"{seconds:.0f} s"
    return f"{verb} {what} for about {length}"


def _estimate_durations(judge: RowJudge, kind: str, saved_grace: float) -> Iterator[_Estimate]:
    """Yield the length of each outage, or of each recovery, that one of the waits has ended."""
    row = judge.row.name
    outages = judge.outages
    for part in judge.parts:
        eviction = part.eviction
        if eviction is None:
            continue
        shortly_before = eviction.not_ready - WATCH_LAG_SECONDS
        halfway = (part.fault_start + shortly_before) / 2
        for outage in outages:
            start = outage.start if kind == DOWNTIME else part.fault_start
            seconds = min(outage.end, eviction.nodes_returned) - start
            if crashes.has_awaited_eviction(outage, eviction):
                delay = eviction.default_delays.get(row, saved_grace)
                has_no_end = outage.end >= eviction.nodes_returned
                yield _Estimate(seconds + delay, row in part.wiped, has_no_end)
            elif outage.start < halfway and shortly_before < outage.end:
                yield _Estimate(seconds + saved_grace, row in part.wiped)
        requests = judge.measured.list_requests_in((shortly_before, eviction.nodes_returned))
        failed = select_failed(requests)
        if kind == RECOVERY_TIME and failed and failed[0].start < eviction.not_ready:
            yield _Estimate(failed[-1].start - part.fault_start + saved_grace, row in part.hit)


def _estimate_shares(judge: RowJudge, slowest: float, saved_grace: float) -> Iterator[_Estimate]:
    """Yield, for each kind of connection, the percentage of requests that fail or are too slow."""

    def count_bad(samples: Sequence[Sample]) -> int:
        return sum(item.outcome != "ok" or item.end - item.start > slowest for item in samples)

    for series in judge.measured.series:
        samples = [sample for window in judge.windows for sample in series.select(window)]
        bad_count = float(count_bad(samples))
        count = float(len(samples))
        for part in judge.parts:
            for waiting, added_seconds in _list_waits(series, part, judge.row.name, saved_grace):
                # A wait without failures must not thin out those of the other one.
                if count_bad(waiting):
                    added_count = added_seconds / series.probe.interval
                    bad_count += added_count * count_bad(waiting) / len(waiting)
                    count += added_count
        if count > len(samples):
            yield _Estimate(100 * bad_count / count)


def _list_waits(
    series: RequestSeries, part: EventPart, row: str, saved_grace: float
) -> Iterator[tuple[list[Sample], float]]:
    """Yield the last requests of each wait, and the seconds that production would add to it."""
    eviction = part.eviction
    if eviction is None:
        return
    halfway = (part.fault_start + eviction.not_ready) / 2
    yield series.select((halfway, eviction.not_ready)), saved_grace
    last_requests = series.select((eviction.time - 1, eviction.time))
    if len(select_failed(last_requests)) > len(last_requests) / 2:
        yield last_requests, eviction.default_delays.get(row, saved_grace) - saved_grace

"""Compute outages and latency from samples. Times are seconds of the run.

During an outage, no request gets a right response within its timeout. It lasts from the first
failed request to the first good response to a later one, or else to the end of sampling. Outages
that overlap or touch count as one. Each outage (`Gap`) has bounds:

- At most, it began right after the last good request before it was sent.
- At least, it lasted until the last request that had to wait for its end: the last but one before
  the good response. A skipped request cuts it in two: the service may have been back meanwhile.

An outage can also go unseen: between two good requests, before the first, or after the last. Such a
time is a `Gap` as well, if a request was skipped in it, or if it lasted SHORTEST_LIMIT or more.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate, groupby, pairwise

from kubedrill._renamed import old_parameters
from kubedrill.judge.measurement import Measurement, find_largest
from kubedrill.results.run import Gap, ProbeFigures, ProbeInfo, Sample, Window

# The end of a sample's `detail` if the connection was refused (probes/http.py).
REFUSED = "connection refused"
# The same for a headless Service without a ready pod: DNS responds, but has no address (cmd/probe).
_NO_ADDRESS = "no such host"
# The shortest limit for an outage that drills set. A shorter one that nobody saw decides nothing.
SHORTEST_LIMIT = 1.0
# Requests may be so late if none may fail. Drills that allow an outage at all allow no less.
UNSEEN = 2.0
# A request was skipped if two others are so many intervals apart. Less is only a late one.
_SKIPPED = 1.9
# Characters that are told of the first failed request.
_TOLD = 120


def in_order(samples: Iterable[Sample]) -> list[Sample]:
    """Return requests in the order in which they were sent."""
    return sorted(samples, key=lambda sample: sample.start)


def select(samples: Iterable[Sample], window: Window) -> list[Sample]:
    """Return the requests that were sent in a window, in order."""
    return in_order(sample for sample in samples if window[0] <= sample.start < window[1])


def select_failed(samples: Iterable[Sample]) -> list[Sample]:
    """Return the requests without a good response."""
    return [sample for sample in samples if sample.outcome != "ok"]


def count_failed(samples: Iterable[Sample]) -> int:
    """Return the number of requests without a good response."""
    return len(select_failed(samples))


def list_latencies(samples: Iterable[Sample]) -> list[float]:
    """Return how long each good response took."""
    return [sample.end - sample.start for sample in samples if sample.outcome == "ok"]


def is_within(time: float, windows: Iterable[Window]) -> bool:
    """Return whether a moment is in one of some windows, each without its end."""
    return any(start <= time < end for start, end in windows)


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the smallest of some values that at least `percent` of them do not exceed."""
    rank = math.ceil(len(values) * percent / 100 - 1e-9)
    return sorted(values)[max(rank, 1) - 1]


@old_parameters(lane="probe_info")
def figures(
    probe_info: ProbeInfo,
    samples: Iterable[Sample],
    faults: Sequence[Window],
    run_end: float,
    *,
    overhead: float = 0.0,
) -> ProbeFigures:
    """Compute the figures of a probe.

    Sampling ended at `run_end`, unless the probe has its own end.
    """
    run_end = run_end if probe_info.ended is None else probe_info.ended
    ordered = in_order(samples)
    windows, failed = downtime(ordered, run_end), select_failed(ordered)
    first_fault = min((start for start, _ in faults), default=math.inf)
    pauses = pairwise([*(sample.start for sample in ordered), run_end])
    return ProbeFigures(
        lane=probe_info.name,
        samples=len(ordered),
        failed=sum(sample.outcome == "failed" for sample in failed),
        unknown=sum(sample.outcome == "unknown" for sample in failed),
        downtime=sum(end - start for start, end in windows),
        longest=max((end - start for start, end in windows), default=0.0),
        windows=windows,
        latency=_measure_latency(ordered, faults, first_fault),
        stalled=max([0.0, *(later - earlier - probe_info.interval for earlier, later in pauses)]),
        overhead=overhead,
        refused=refused(ordered),
        gaps=gaps(ordered, probe_info.interval, run_end, first_fault),
        until=run_end,
        interval=probe_info.interval,
        first_bad=f"{failed[0].start:.1f} s: {failed[0].detail}"[:_TOLD].rstrip(": ")
        if failed
        else "",
    )


def _measure_latency(
    samples: Sequence[Sample], faults: Sequence[Window], first_fault: float
) -> dict[str, dict[str, float]]:
    """A request that was open during a fault is 'during', and one between two faults is 'after'."""
    phases: dict[str, list[float]] = {"before": [], "during": [], "after": []}
    for sample in samples:
        is_during = any(sample.start <= end and sample.end >= start for start, end in faults)
        otherwise = "before" if sample.end < first_fault else "after"
        phases["during" if is_during else otherwise] += list_latencies([sample])
    ranks = {"p50": 50, "p95": 95, "p99": 99, "max": 100}
    return {
        phase: {key: percentile(took, ranks[key]) for key in ranks}
        for phase, took in phases.items()
        if took
    }


def refused(samples: Iterable[Sample]) -> tuple[Window, ...]:
    """Return when nothing listened: from a refused connection to the last one before a response.

    The kernel refuses at once, so a request that only waited neither opens nor ends such a window.
    """
    moments = []
    for sample in samples:
        if sample.outcome == "ok":
            moments.append((sample.end, False))
        elif sample.detail.endswith((REFUSED, _NO_ADDRESS)):
            moments.append((sample.start, True))
    series = [
        list(group)
        for is_refused, group in groupby(sorted(moments), lambda moment: moment[1])
        if is_refused
    ]
    return tuple((group[0][0], group[-1][0]) for group in series)


def together(one: Sequence[Window], other: Sequence[Window]) -> float:
    """Return the longest overlap of a window of one probe with one of the other; 0 without any."""
    overlaps = (
        min(first[1], second[1]) - max(first[0], second[0]) for first in one for second in other
    )
    return max([0.0, *overlaps])


def downtime(samples: Iterable[Sample], run_end: float) -> tuple[Window, ...]:
    """Return the outages without their bounds, in order."""
    ordered = in_order(samples)
    find_response = _index_responses(ordered)
    windows: list[Window] = []
    for sample in select_failed(ordered):
        start, end = sample.start, find_response(sample.start)
        end = max(start, run_end) if end == math.inf else end
        if windows and start <= windows[-1][1]:
            start, end = windows[-1][0], max(windows.pop()[1], end)
        windows.append((start, end))
    return tuple(windows)


def _index_responses(ordered: Sequence[Sample]) -> Callable[[float], float]:
    """Return a function of a moment: when the first good response to a later request came,
    if ever.
    """
    good = [sample for sample in ordered if sample.outcome == "ok"]
    starts = [sample.start for sample in good]
    # Element n is the first response to the n-th of these requests or a later one.
    first = [math.inf, *accumulate((sample.end for sample in reversed(good)), min)][::-1]
    return lambda moment: first[bisect_right(starts, moment)]


def gaps(
    samples: Iterable[Sample], interval: float, run_end: float, began: float = math.inf
) -> tuple[Gap, ...]:
    """Return all gaps of a probe, in order.

    Requests were due from `began` on, or from the first.
    """
    ordered = in_order(samples)
    if not ordered:
        return ()
    find_response, failed = _index_responses(ordered), select_failed(ordered)
    sent = [sample.start for sample in ordered]
    pauses = [later - earlier for earlier, later in pairwise(sent)]
    # Seconds up to each request. No pause between two requests counts for more than the interval.
    watched = [0.0, *accumulate(min(pause, interval) for pause in pauses)]
    after_skip = [number for number, pause in enumerate(pauses, 1) if pause > _SKIPPED * interval]
    began = min(began, sent[0])

    def measure_silence(since: float, until: float) -> float:
        first, last = bisect_left(sent, since), max(bisect_left(sent, until) - 1, 0)
        seen = watched[last] - watched[first] + min(until - sent[last], interval)
        return max(0.0, until - since - seen)

    found = []
    for start, end in downtime(ordered, run_end):
        lost = [sample for sample in failed if start <= sample.start <= end]
        # The request that got the first response, or a later one, did not wait for the outage's
        # end.
        last = bisect_left(sent, end) - (1 if find_response(lost[-1].start) == math.inf else 2)
        first, last = bisect_left(sent, start), max(last, bisect_left(sent, lost[-1].start))
        cuts = [first, *(number for number in after_skip if first < number <= last), last + 1]
        shortest = max(watched[after - 1] - watched[number] for number, after in pairwise(cuts))
        since = sent[first - 1] if first else began
        found.append(
            Gap(since, start, lost[0].end, end, shortest, measure_silence(since, end), len(lost))
        )
    before_skip = {
        began if sent[0] - began > interval else -math.inf,
        *(sent[number - 1] for number in after_skip),
    }
    good = [sample.start for sample in ordered if sample.outcome == "ok"]
    unseen = []
    for since in [began, *good] if began < sent[0] else good:
        end = min(find_response(since), max(run_end, since))
        is_kept = end - since >= SHORTEST_LIMIT or since in before_skip
        if is_kept and not any(gap.since <= since and end <= gap.end for gap in found):
            unseen.append(Gap(since, end, end, end, 0.0, measure_silence(since, end)))
    return tuple(sorted([*found, *unseen], key=lambda gap: gap.since))


def counted(figures: ProbeFigures, between: Window | None) -> tuple[Gap, ...]:
    """Return `in_part` of a probe's gaps. Reports of older versions have only windows."""
    windows = [Gap(start, start, start, end, end - start, bad=1) for start, end in figures.windows]
    return in_part(figures.gaps or windows, between)


def in_part(found: Sequence[Gap], between: Window | None) -> tuple[Gap, ...]:
    """Return the gaps that count for a part of the run; None is all of it.

    An outage counts as a whole if its first failed request was open in this part. Of any other gap,
    only the time within the part counts, as one in which an outage could have gone unseen.
    """
    if between is None:
        return tuple(found)
    ours, (start, end) = [], between
    for gap in found:
        first, last = max(gap.since, start), min(gap.end, end)
        if gap.bad and gap.start < end and gap.begun >= start:
            ours.append(gap)
        elif last - first >= SHORTEST_LIMIT or (first < last and gap.silent > 0 and not gap.bad):
            ours.append(Gap(first, last, last, last, 0.0, min(gap.silent, last - first)))
    return tuple(ours)


def measure_longest(found: Iterable[Gap], fault: int = 0) -> Measurement:
    """Return the longest outage among some gaps, with its bounds."""
    return find_largest(
        (Measurement(gap.measured, gap.shortest, gap.longest) for gap in found), fault
    )


def list_pauses(samples: Iterable[Sample], window: Window, longer: float) -> list[Window]:
    """Return the times of a window in which no request was sent for more than `longer` seconds."""
    moments = [window[0], *(sample.start for sample in select(samples, window)), window[1]]
    return [(earlier, later) for earlier, later in pairwise(moments) if later - earlier > longer]


def list_skipped(
    samples: Iterable[Sample], window: Window, interval: float, until: float
) -> list[float]:
    """Return when a request was due, and none was sent.

    The last before `until` may have been open.
    """
    skipped: list[float] = []
    for earlier, later in list_pauses(samples, window, _SKIPPED * interval):
        if later < math.inf and (later < until or later - earlier > UNSEEN):
            count = math.floor((later - earlier) / interval + 2 - _SKIPPED) - 1
            skipped += [earlier + number * interval for number in range(1, count + 1)]
    return skipped

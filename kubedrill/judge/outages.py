"""Compute outages and latency from samples.

During an outage, no request gets a good answer. The outage begins with the first request that gets none, and ends with
the first good answer to any request that was sent later. A good answer is a right one within the request's timeout.
Slow answers show in the latency.

Samples measure an outage from the first request without a good answer to the first good answer to a later request, or
to the end of sampling if there is none. Outages that overlap or touch count as one. With a request at every moment, the
measured time might be a little longer or shorter. So each outage (`Gap`) has bounds:

- The longest possible outage began right after the last request before it was sent, which still got a good answer.
- The shortest possible outage ended right after the last request was sent that had to wait for the end of the outage.
  This is the last but one of the requests that were sent before the first good answer: the last one may have been
  answered at once. A skipped request cuts it in two: the service may have been back and gone again.

If two neighbouring requests got good answers, an outage between them would have gone unseen. It can have lasted from
the first of the two requests to the first good answer to a later one. The same holds for the time from the first fault
to the first request, and for the time after the last request. Only times with a skipped request, or of
SHORTEST_LIMIT or more, are kept.

So a late request widens the bounds of the outage that it touches, and of no other.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate, groupby, pairwise

from kubedrill.judge.measurement import Measurement, find_largest
from kubedrill.results.run import Gap, Lane, LaneFigures, Outcome, Sample, Window

# The end of a sample's `detail` if the connection was refused (probes/http.py).
REFUSED = "connection refused"
# The same for a headless Service without a ready pod: DNS responds, but has no address (cmd/probe).
_NO_ADDRESS = "no such host"
# The shortest limit for a gap that drills set, in seconds. A shorter gap that nobody saw decides nothing.
SHORTEST_LIMIT = 1.0
# Seconds for which requests may be late if none may fail. Drills that allow an outage at all allow 2 s or more on
# nearly every probe. So an outage that goes unseen here is no longer than what others allow.
UNSEEN = 2.0
# A request was skipped if two others are so many intervals apart. Less is only a late one.
_SKIPPED = 1.9
# Characters that are told of the first request without a good answer.
_TOLD = 120


def figures(
    lane: Lane, samples: Iterable[Sample], faults: Sequence[Window], run_end: float, *, overhead: float = 0.0
) -> LaneFigures:
    """Compute the figures of a probe from its samples.

    Args:
        samples: in any order; they may overlap.
        faults: (start, end) of each fault, in seconds of the run. A fault that was never healed ends with the run.
        run_end: when sampling ended, in seconds of the run. If the probe ended earlier, its own end counts.
        overhead: share of one core that the sampler used, 0 to 1.
    """
    run_end = run_end if lane.ended is None else lane.ended
    ordered = sorted(samples, key=lambda sample: sample.start)
    windows = downtime(ordered, run_end)
    return LaneFigures(
        lane=lane.name,
        samples=len(ordered),
        failed=sum(sample.outcome == "failed" for sample in ordered),
        unknown=sum(sample.outcome == "unknown" for sample in ordered),
        downtime=sum(end - start for start, end in windows),
        longest=max((end - start for start, end in windows), default=0.0),
        windows=windows,
        latency=_latency(ordered, faults),
        stalled=_stalled(ordered, lane.interval, run_end),
        overhead=overhead,
        refused=refused(ordered),
        gaps=gaps(ordered, lane.interval, run_end, min((start for start, _ in faults), default=math.inf)),
        until=run_end,
        interval=lane.interval,
        first_bad=next((_told(sample) for sample in ordered if sample.outcome != "ok"), ""),
    )


def _told(sample: Sample) -> str:
    return f"{sample.start:.1f} s: {sample.detail}"[:_TOLD].rstrip(": ")


def refused(samples: Iterable[Sample]) -> tuple[Window, ...]:
    """Return when nothing listened: from a refused connection to the last refused one before the next answer.

    The kernel refuses a connection at once if no process listens. So a request that waited, for a slow process or for a
    free core, neither opens nor ends such a window. If two refusals follow each other without an answer in between,
    nothing is known to have listened in between.

    Args:
        samples: in any order; they may overlap. An answer counts when it came, a refusal when its request was sent.
    """
    moments = []
    for sample in samples:
        if sample.outcome == "ok":
            moments.append((sample.end, False))
        elif sample.detail.endswith((REFUSED, _NO_ADDRESS)):
            moments.append((sample.start, True))
    moments.sort()
    runs = [[at for at, _ in run] for was_refused, run in groupby(moments, key=lambda moment: moment[1]) if was_refused]
    return tuple((run[0], run[-1]) for run in runs)


def together(one: Sequence[Window], other: Sequence[Window]) -> float:
    """Return the longest overlap of a window of one probe with one of the other, in seconds; 0 without an overlap."""
    overlaps = (min(first[1], second[1]) - max(first[0], second[0]) for first in one for second in other)
    return max([0.0, *overlaps])


def downtime(samples: Iterable[Sample], run_end: float) -> tuple[Window, ...]:
    """Return the windows in which nothing succeeded, as this module's docstring defines them.

    The windows are in order, and none touches another.

    Args:
        samples: in any order; they may overlap.
        run_end: the end of a window after which nothing succeeded.
    """
    ordered = sorted(samples, key=lambda sample: sample.start)
    answer_after = _answers(ordered)
    windows: list[Window] = []
    for sample in ordered:
        if sample.outcome == "ok":
            continue
        end = answer_after(sample.start)
        end = max(sample.start, run_end) if end == math.inf else end
        if windows and sample.start <= windows[-1][1]:
            windows[-1] = (windows[-1][0], max(windows[-1][1], end))
        else:
            windows.append((sample.start, end))
    return tuple(windows)


def _answers(ordered: Sequence[Sample]) -> Callable[[float], float]:
    """Return a function of a moment: when the first good answer to a request sent later came; infinite if none did."""
    answered = [sample for sample in ordered if sample.outcome == "ok"]
    starts = [sample.start for sample in answered]
    # Element n is the time of the first answer to the n-th of these requests or a later one.
    first = [math.inf, *accumulate((sample.end for sample in reversed(answered)), min)][::-1]
    return lambda moment: first[bisect_right(starts, moment)]


def gaps(samples: Iterable[Sample], interval: float, run_end: float, began: float = math.inf) -> tuple[Gap, ...]:
    """Return the outages of a probe with their bounds, and the times in which one could have gone unseen, in order.

    Args:
        samples: in any order; they may overlap.
        interval: seconds between two requests.
        run_end: when sampling ended.
        began: when requests became due: at the first fault. If infinite, at the first request.
    """
    ordered = sorted(samples, key=lambda sample: sample.start)
    if not ordered:
        return ()
    answer_after = _answers(ordered)
    asked = [sample.start for sample in ordered]
    failed = [sample for sample in ordered if sample.outcome != "ok"]
    bad = [sample.start for sample in failed]
    # Seconds up to each request. No pause between two requests counts for more than the interval.
    watched = [0.0, *accumulate(min(later - earlier, interval) for earlier, later in pairwise(asked))]
    after_skip = [
        number for number, (earlier, later) in enumerate(pairwise(asked), 1) if later - earlier > _SKIPPED * interval
    ]
    began = min(began, asked[0])

    def silent(since: float, until: float) -> float:
        """Return the seconds between two moments in which a request was due and none was sent."""
        first, last = bisect_left(asked, since), max(bisect_left(asked, until) - 1, 0)
        seen = watched[last] - watched[first] + min(until - asked[last], interval)
        return max(0.0, until - since - seen)

    found = []
    for start, end in downtime(ordered, run_end):
        first, after = bisect_left(bad, start), bisect_right(bad, end)
        last = bad[after - 1]
        # The request that was answered first, or a later one, did not have to wait for the end of the outage.
        waited = bisect_left(asked, end) - (1 if answer_after(last) == math.inf else 2)
        waited = max(waited, bisect_left(asked, last))
        place = bisect_left(asked, start)
        since = asked[place - 1] if place else began
        cuts = [number for number in after_skip if place < number <= waited]
        parts = zip([place, *cuts], [*(cut - 1 for cut in cuts), waited], strict=True)
        shortest = max(watched[to] - watched[since_number] for since_number, to in parts)
        found.append(Gap(since, start, failed[first].end, end, shortest, silent(since, end), after - first))
    unseen = []
    before_skip = {began if asked[0] - began > interval else -math.inf, *(asked[number - 1] for number in after_skip)}
    for since in [
        *([began] if began < asked[0] else []),
        *(sample.start for sample in ordered if sample.outcome == "ok"),
    ]:
        end = min(answer_after(since), max(run_end, since))
        is_kept = end - since >= SHORTEST_LIMIT or since in before_skip
        if is_kept and not any(gap.since <= since and end <= gap.end for gap in found):
            unseen.append(Gap(since, end, end, end, 0.0, silent(since, end)))
    return tuple(sorted([*found, *unseen], key=lambda gap: gap.since))


def list_pauses(samples: Iterable[Sample], window: Window, longer: float) -> list[Window]:
    """Return the times of a window in which no request was sent for more than `longer` seconds."""
    start, end = window
    moments = [start, *sorted(sample.start for sample in samples if start <= sample.start < end), end]
    return [(earlier, later) for earlier, later in pairwise(moments) if later - earlier > longer]


def list_skipped(samples: Iterable[Sample], window: Window, interval: float, until: float) -> list[float]:
    """Return the moments of a window at which a request was due, and none was sent.

    Args:
        until: when sampling ended. The last requests before that may still have been open.
    """
    skipped: list[float] = []
    for earlier, later in list_pauses(samples, window, _SKIPPED * interval):
        if later < math.inf and (later < until or later - earlier > UNSEEN):
            count = math.floor((later - earlier) / interval + 2 - _SKIPPED) - 1
            skipped += [earlier + number * interval for number in range(1, count + 1)]
    return skipped


def complete(samples: Sequence[Sample], skipped: Sequence[float], outcome: Outcome) -> list[Sample]:
    """Return a history in which all skipped requests had one outcome."""
    return [*samples, *(Sample(moment, moment, outcome, "", "refused") for moment in skipped)]


def select(samples: Iterable[Sample], window: Window) -> list[Sample]:
    """Return the requests that were sent in a window, in order."""
    sent = [sample for sample in samples if window[0] <= sample.start < window[1]]
    return sorted(sent, key=lambda sample: sample.start)


def is_within(time: float, windows: Iterable[Window]) -> bool:
    """Return whether a moment is in one of some windows, each without its end."""
    return any(start <= time < end for start, end in windows)


def measure_longest(found: Iterable[Gap], fault: int = 0) -> Measurement:
    """Return the longest outage among some gaps, with its bounds."""
    return find_largest((Measurement(gap.measured, gap.shortest, gap.longest) for gap in found), fault)


def _latency(ordered: Sequence[Sample], faults: Sequence[Window]) -> dict[str, dict[str, float]]:
    """Return percentiles of the latency of successful samples, before, during and after faults.

    A sample that was open at any moment of a fault counts as 'during', and one between two faults as 'after'.
    """
    phases: dict[str, list[float]] = {"before": [], "during": [], "after": []}
    first = min((start for start, _ in faults), default=math.inf)
    for sample in ordered:
        if sample.outcome != "ok":
            continue
        if any(sample.start <= end and sample.end >= start for start, end in faults):
            phase = "during"
        else:
            phase = "before" if sample.end < first else "after"
        phases[phase].append(sample.end - sample.start)
    return {
        phase: {"p50": percentile(took, 50), "p95": percentile(took, 95), "p99": percentile(took, 99), "max": max(took)}
        for phase, took in phases.items()
        if took
    }


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the nearest-rank percentile: the smallest value that at least `percent` of all values do not exceed.

    Args:
        values: at least one.
        percent: above 0, at most 100.
    """
    rank = math.ceil(len(values) * percent / 100 - 1e-9)
    return sorted(values)[max(rank, 1) - 1]


def _stalled(ordered: Sequence[Sample], interval: float, run_end: float) -> float:
    """Return the longest time beyond the interval between two requests, or from the last one to the run's end."""
    if not ordered:
        return 0.0
    starts = [*(sample.start for sample in ordered), max(run_end, ordered[-1].start)]
    gap = max(later - earlier for earlier, later in pairwise(starts))
    return max(0.0, gap - interval)


def counted(figures: LaneFigures, between: tuple[float, float] | None) -> tuple[Gap, ...]:
    """Return the gaps of a probe that count for a part of the run.

    An outage counts as a whole if it began in this part, or may have begun in it: its first request without success was
    still open in this part. Of any other gap, only the time within this part counts, and only as a time in which an
    outage could have gone unseen.

    Args:
        between: (start, end) of the part; None for the whole run.
    """
    # Reports of older versions have only windows.
    found = figures.gaps or tuple(Gap(start, start, start, end, end - start, bad=1) for start, end in figures.windows)
    return in_part(found, between)


def in_part(found: Sequence[Gap], between: Window | None) -> tuple[Gap, ...]:
    """Return those of some gaps that count for a part of the run, as `counted` does."""
    if between is None:
        return tuple(found)
    start, end = between
    ours = []
    for outage in found:
        first, last = max(outage.since, start), min(outage.end, end)
        if outage.bad and outage.start < end and outage.begun >= start:
            ours.append(outage)
        elif last - first >= SHORTEST_LIMIT or (first < last and outage.silent > 0 and not outage.bad):
            ours.append(Gap(first, last, last, last, 0.0, min(outage.silent, last - first)))
    return tuple(ours)

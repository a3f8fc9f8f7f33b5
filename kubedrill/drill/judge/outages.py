"""Compute outages and latency from the samples of a probe.

An outage lasts from the first failed request to the first successful response to a later request,
or else to the end of sampling. Outages that overlap or touch count as one. A `Gap` is an outage
with bounds on its true length:

- Upper bound: the outage began right after the last successful request was sent.
- Lower bound: the outage lasted until the second-to-last request before the successful response. A
  skipped request splits the outage, because the service may have been up at that moment.

An outage can also go unseen: between two successful requests, before the first, or after the last.
Such a period is a `Gap` too, if a request was skipped in it, or if it lasted SHORTEST_LIMIT or
more.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate, groupby, pairwise
from operator import attrgetter

from kubedrill.drill.judge.measurement import Measurement, find_largest
from kubedrill.drill.judge.windows import WindowIndex, overlap
from kubedrill.drill.results.run import Gap, ProbeFigures, ProbeInfo, Sample, Window

# The end of a sample's `detail` if the connection was refused (drill/probes/http.py).
REFUSED = "connection refused"
# The same for a headless Service without a ready pod: DNS responds, but has no address (cmd/probe).
_NO_ADDRESS = "no such host"
# The shortest outage limit that any drill sets, in seconds. An unseen outage that is shorter cannot
# change a verdict.
SHORTEST_LIMIT = 1.0
# The longest pause between requests, in seconds, that is tolerated if no request may fail. Drills
# that allow any outage allow at least this much.
MAX_PAUSE_SECONDS = 2.0
# If two requests are more than this many intervals apart, one between them was skipped. A shorter
# pause only means that the second request was late.
_SKIP_FACTOR = 1.9
# The longest description of the first failed request.
_MAX_DETAIL_CHARACTERS = 120


def sort_by_start(samples: Iterable[Sample]) -> list[Sample]:
    """Return requests in the order in which they were sent."""
    return sorted(samples, key=attrgetter("start"))


def select(samples: Iterable[Sample], window: Window) -> list[Sample]:
    """Return the requests that were sent in a window, in order."""
    start, end = window
    return sort_by_start([sample for sample in samples if start <= sample.start < end])


def select_sorted(ordered: Sequence[Sample], window: Window) -> Sequence[Sample]:
    """Return the same as `select` for requests that are in order, without a scan of them all."""
    first, last = (bisect_left(ordered, moment, key=attrgetter("start")) for moment in window)
    return ordered[first:last]


def select_failed(samples: Iterable[Sample]) -> list[Sample]:
    return [sample for sample in samples if sample.outcome != "ok"]


def count_failed(samples: Iterable[Sample]) -> int:
    return len(select_failed(samples))


def list_latencies(samples: Iterable[Sample]) -> list[float]:
    """Return how long each good response took."""
    return [sample.end - sample.start for sample in samples if sample.outcome == "ok"]


def is_within(time: float, windows: Iterable[Window]) -> bool:
    """Return whether a moment is in one of some windows, each without its end."""
    return any(start <= time < end for start, end in windows)


def percentile(values: Sequence[float], percent: float) -> float:
    """Return the smallest of some values that at least `percent` of them do not exceed."""
    # The tiny subtraction keeps a floating-point error from raising the rank by one.
    rank = math.ceil(len(values) * percent / 100 - 1e-9)
    return sorted(values)[max(rank, 1) - 1]


def compute_figures(
    probe_info: ProbeInfo,
    samples: Iterable[Sample],
    faults: Sequence[Window],
    run_end: float,
    *,
    overhead: float = 0.0,
) -> ProbeFigures:
    """Compute the figures of a probe.

    Args:
        faults: the periods in which faults were active.
        run_end: when sampling ended, unless the probe has its own end.
        overhead: the share of one core that the probe used; it is only stored.
    """
    run_end = run_end if probe_info.ended is None else probe_info.ended
    ordered = sort_by_start(samples)
    windows = list_outage_windows(ordered, run_end)
    failed = select_failed(ordered)
    first_fault = min((start for start, _ in faults), default=math.inf)
    send_times = [sample.start for sample in ordered]
    pauses = pairwise([*send_times, run_end])
    delays = [later - earlier - probe_info.interval for earlier, later in pauses]
    first_failure = f"{failed[0].start:.1f} s: {failed[0].detail}" if failed else ""
    return ProbeFigures(
        lane=probe_info.name,
        samples=len(ordered),
        failed=sum(sample.outcome == "failed" for sample in failed),
        unknown=sum(sample.outcome == "unknown" for sample in failed),
        downtime=sum(end - start for start, end in windows),
        longest=max((end - start for start, end in windows), default=0.0),
        windows=windows,
        latency=_measure_latency(ordered, faults, first_fault),
        stalled=max([0.0, *delays]),
        overhead=overhead,
        refused=list_refusal_windows(ordered),
        gaps=list_gaps(ordered, probe_info.interval, run_end, first_fault),
        until=run_end,
        interval=probe_info.interval,
        first_bad=first_failure[:_MAX_DETAIL_CHARACTERS].rstrip(": "),
    )


def _measure_latency(
    samples: Sequence[Sample], faults: Sequence[Window], first_fault: float
) -> dict[str, dict[str, float]]:
    """Return percentiles of latency before, during and after the faults.

    A request that was open during a fault is 'during', and one between two faults is 'after'.
    """
    phases: dict[str, list[float]] = {"before": [], "during": [], "after": []}
    fault_times = WindowIndex(faults)
    for sample in samples:
        if fault_times.touches((sample.start, sample.end)):
            phase = "during"
        elif sample.end < first_fault:
            phase = "before"
        else:
            phase = "after"
        phases[phase] += list_latencies([sample])
    ranks = {"p50": 50, "p95": 95, "p99": 99, "max": 100}
    percentiles = {}
    for phase, latencies in phases.items():
        if latencies:
            percentiles[phase] = {name: percentile(latencies, rank) for name, rank in ranks.items()}
    return percentiles


def list_refusal_windows(samples: Iterable[Sample]) -> tuple[Window, ...]:
    """Return the periods in which nothing listened: from the first to the last refusal in a row.

    The kernel refuses a connection immediately, so a timeout neither begins nor ends such a period.
    """
    # Pairs of a time, and whether a connection was refused (True) or a request succeeded (False).
    moments = []
    for sample in samples:
        if sample.outcome == "ok":
            moments.append((sample.end, False))
        elif sample.detail.endswith((REFUSED, _NO_ADDRESS)):
            moments.append((sample.start, True))
    windows = []
    for is_refused, series in groupby(sorted(moments), lambda moment: moment[1]):
        if is_refused:
            times = [time for time, _ in series]
            windows.append((times[0], times[-1]))
    return tuple(windows)


def measure_longest_overlap(one: Sequence[Window], other: Sequence[Window]) -> float:
    """Return the longest overlap in seconds between a window of `one` and a window of `other`."""
    return max((end - start for start, end in overlap(one, other)), default=0.0)


def list_outage_windows(samples: Iterable[Sample], run_end: float) -> tuple[Window, ...]:
    """Return the outages without their bounds, in order."""
    ordered = sort_by_start(samples)
    find_response = _index_responses(ordered)
    windows: list[Window] = []
    for sample in select_failed(ordered):
        start = sample.start
        end = find_response(start)
        if end == math.inf:  # no request succeeded again
            end = max(start, run_end)
        if windows:
            previous_start, previous_end = windows[-1]
            if start <= previous_end:  # merge the two outages
                windows.pop()
                start, end = previous_start, max(previous_end, end)
        windows.append((start, end))
    return tuple(windows)


def _index_responses(ordered: Sequence[Sample]) -> Callable[[float], float]:
    """Return a function that finds the first good response to any request sent after a moment.

    That function returns infinity if no such response came.
    """
    good = [sample for sample in ordered if sample.outcome == "ok"]
    starts = [sample.start for sample in good]
    # Element n is the first response to the n-th of these requests or a later one.
    first_responses = list(accumulate((sample.end for sample in reversed(good)), min))
    first_responses.reverse()
    first_responses.append(math.inf)
    return lambda moment: first_responses[bisect_right(starts, moment)]


def list_gaps(
    samples: Iterable[Sample], interval: float, run_end: float, began: float = math.inf
) -> tuple[Gap, ...]:
    """Return all gaps of a probe, in chronological order.

    Args:
        began: when requests were first due, if that is earlier than the first request.
    """
    ordered = sort_by_start(samples)
    if not ordered:
        return ()
    finder = _GapFinder(ordered, interval, run_end, began)
    outages = [
        finder.bound_outage(start, end) for start, end in list_outage_windows(ordered, run_end)
    ]
    unseen = finder.list_unseen(outages)
    return tuple(sorted([*outages, *unseen], key=lambda gap: gap.since))


class _GapFinder:
    """Finds the bounds of gaps in the requests of one probe, which must be in order."""

    def __init__(
        self, ordered: Sequence[Sample], interval: float, run_end: float, began: float
    ) -> None:
        self._interval = interval
        self._run_end = run_end
        self._failed = select_failed(ordered)
        self._failed_send_times = [sample.start for sample in self._failed]
        self._find_response = _index_responses(ordered)
        self._send_times = [sample.start for sample in ordered]
        self._good_send_times = [sample.start for sample in ordered if sample.outcome == "ok"]
        self._first_due = min(began, self._send_times[0])
        pauses = [later - earlier for earlier, later in pairwise(self._send_times)]
        # For each request, the seconds that were covered by sampling up to it. Each request covers
        # at most one interval.
        self._covered_seconds = [0.0, *accumulate(min(pause, interval) for pause in pauses)]
        # The indexes of the requests that follow a skipped one.
        self._indexes_after_skip = [
            index for index, pause in enumerate(pauses, 1) if pause > _SKIP_FACTOR * interval
        ]

    def bound_outage(self, start: float, end: float) -> Gap:
        """Return an outage with its bounds."""
        first_failed = bisect_left(self._failed_send_times, start)
        failed_requests = self._failed[first_failed : bisect_right(self._failed_send_times, end)]
        last_failure_at = failed_requests[-1].start
        has_ended = self._find_response(last_failure_at) != math.inf
        first_index = bisect_left(self._send_times, start)
        # If the outage has ended, the last request before its end may be the one that succeeded, so
        # only the request before that one proves the outage.
        last_waiting_index = bisect_left(self._send_times, end) - (2 if has_ended else 1)
        last_index = max(last_waiting_index, bisect_left(self._send_times, last_failure_at))
        earliest_start = self._send_times[first_index - 1] if first_index else self._first_due
        return Gap(
            since=earliest_start,
            start=start,
            begun=failed_requests[0].end,
            end=end,
            shortest=self._measure_longest_unskipped(first_index, last_index),
            silent=self._measure_silence(earliest_start, end),
            bad=len(failed_requests),
        )

    def list_unseen(self, outages: Sequence[Gap]) -> list[Gap]:
        """Return the times outside these outages in which a further one may have gone unseen."""
        before_skip = {self._send_times[index - 1] for index in self._indexes_after_skip}
        if self._send_times[0] - self._first_due > self._interval:
            before_skip.add(self._first_due)
        starts = list(self._good_send_times)
        if self._first_due < self._send_times[0]:
            starts.insert(0, self._first_due)
        outage_times = WindowIndex((gap.since, gap.end) for gap in outages)
        unseen = []
        for since in starts:
            end = min(self._find_response(since), max(self._run_end, since))
            is_gap = end - since >= SHORTEST_LIMIT or since in before_skip
            if is_gap and not outage_times.covers((since, end)):
                unseen.append(_build_unseen_gap(since, end, self._measure_silence(since, end)))
        return unseen

    def _measure_longest_unskipped(self, first: int, last: int) -> float:
        """Return the longest time without a skipped request, between two indexes of requests."""
        all_skips = self._indexes_after_skip
        skips = all_skips[bisect_right(all_skips, first) : bisect_right(all_skips, last)]
        pieces = pairwise([first, *skips, last + 1])
        return max(
            self._covered_seconds[end - 1] - self._covered_seconds[start] for start, end in pieces
        )

    def _measure_silence(self, since: float, until: float) -> float:
        """Return the seconds of a time in which requests were due, and none was sent."""
        first = bisect_left(self._send_times, since)
        last = max(bisect_left(self._send_times, until) - 1, 0)
        after_last = min(until - self._send_times[last], self._interval)
        watched = self._covered_seconds[last] - self._covered_seconds[first] + after_last
        return max(0.0, until - since - watched)


def count_failed_in_gaps(gaps: Iterable[Gap]) -> int | None:
    """Return the number of failed requests in some gaps; None if one of them has no count."""
    total = 0
    for gap in gaps:
        if gap.bad is None:
            return None
        total += gap.bad
    return total


def select_gaps(all_gaps: Sequence[Gap], between: Window | None) -> tuple[Gap, ...]:
    """Return the gaps that count for the period `between`; None means the whole run.

    An outage counts in full if its first failed request was in flight during the period. Any other
    gap is clipped to the period, and counts only as time in which an outage could have gone unseen.
    """
    if between is None:
        return tuple(all_gaps)
    start, end = between
    selected = []
    for gap in all_gaps:
        overlap_start = max(gap.since, start)
        overlap_end = min(gap.end, end)
        # The first failed request was in flight from `gap.start` to `gap.begun`.
        if gap.has_failed_requests and gap.start < end and gap.begun >= start:
            selected.append(gap)
            continue
        seconds = overlap_end - overlap_start
        has_only_skips = gap.silent > 0 and not gap.has_failed_requests
        if seconds >= SHORTEST_LIMIT or (seconds > 0 and has_only_skips):
            silent = min(gap.silent, seconds)
            selected.append(_build_unseen_gap(overlap_start, overlap_end, silent))
    return tuple(selected)


def _build_unseen_gap(start: float, end: float, silent_seconds: float) -> Gap:
    """Return a gap without a failed request: a period in which an outage may have gone unseen."""
    return Gap(since=start, start=end, begun=end, end=end, shortest=0.0, silent=silent_seconds)


def measure_longest(all_gaps: Iterable[Gap], fault: int = 0) -> Measurement:
    """Return the longest outage among some gaps, with its bounds."""
    lengths = [Measurement(gap.measured, gap.shortest, gap.longest) for gap in all_gaps]
    return find_largest(lengths, fault)


def list_pauses(samples: Iterable[Sample], window: Window, longer: float) -> list[Window]:
    """Return the times of a window in which no request was sent for more than `longer` seconds."""
    start, end = window
    send_times = [sample.start for sample in select(samples, window)]
    moments = [start, *send_times, end]
    return [(earlier, later) for earlier, later in pairwise(moments) if later - earlier > longer]


def list_skipped(
    samples: Iterable[Sample], window: Window, interval: float, until: float
) -> list[float]:
    """Return the times at which a request was due, but none was sent.

    A short pause just before `until`, the end of sampling, is ignored: its request may still have
    been in flight.
    """
    skipped: list[float] = []
    for earlier, later in list_pauses(samples, window, _SKIP_FACTOR * interval):
        is_short_final_pause = later >= until and later - earlier <= MAX_PAUSE_SECONDS
        if later < math.inf and not is_short_final_pause:
            # One request per interval is missing, with the same tolerance for lateness as above.
            count = math.floor((later - earlier) / interval + 2 - _SKIP_FACTOR) - 1
            skipped += [earlier + number * interval for number in range(1, count + 1)]
    return skipped

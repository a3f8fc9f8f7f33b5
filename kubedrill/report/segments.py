"""Merge thousands of samples into a few bars. Pure functions.

A probe that is sampled ten times a second has 2400 samples in four minutes, but on a good day only
three stretches with the same outcome. The page draws these stretches.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.results.run import Outcome, Sample

# Number of stretches that a probe may have before neighbours are merged. More could not be told
# apart on a screen, and would slow it down.
LIMIT = 400
WORST: tuple[Outcome, ...] = ("failed", "unknown", "ok")
# Number of a probe's intervals that may pass without a request before that shows as a gap.
PATIENCE = 1.5


@dataclass(frozen=True)
class Segment:
    """Stretch of time in which a probe's answers had the same outcome.

    Args:
        start: when the first request was sent (seconds).
        end: when the next stretch began or, if nothing follows, when the last answer came
            (seconds).
        outcome: the outcome of the answers; the worst one if stretches were merged.
        median: the median time to an answer (seconds).
        slowest: the longest time to an answer (seconds).
        details: the most frequent messages, and how often each occurred.
    """

    start: float
    end: float
    outcome: Outcome
    counts: tuple[tuple[Outcome, int], ...]
    median: float
    slowest: float
    details: tuple[tuple[str, int], ...]


def segments(samples: Sequence[Sample], interval: float, limit: int = LIMIT) -> tuple[Segment, ...]:
    """Return the stretches of a probe, in order and without overlap.

    Args:
        samples: of one probe, in any order.
        interval: seconds between two requests. If much more time passed, a gap is left.
        limit: the approximate maximum of stretches. Beyond it, neighbours are merged, and the worst
            outcome wins.
    """
    stretches = _split_into_stretches(
        sorted(samples, key=lambda sample: sample.start), interval or 1.0
    )
    if len(stretches) > limit:
        stretches = _merge_stretches(stretches, limit)
    return tuple(_build_segment(part, end) for part, end in stretches)


def _split_into_stretches(
    sorted_samples: Sequence[Sample], interval: float
) -> list[tuple[list[Sample], float]]:
    """Split samples where the outcome changes or requests pause.

    Return each stretch with its end.
    """
    stretches: list[tuple[list[Sample], float]] = []
    current: list[Sample] = []
    latest_end = 0.0
    for sample in sorted_samples:
        follows_gap = (
            sample.start > max(latest_end, current[-1].start + interval) + PATIENCE * interval
            if current
            else False
        )
        if current and (follows_gap or sample.outcome != current[-1].outcome):
            stretches.append((current, latest_end if follows_gap else sample.start))
            current = []
        current.append(sample)
        latest_end = max(latest_end, sample.end)
    if current:
        stretches.append((current, latest_end))
    return stretches


def _merge_stretches(
    stretches: list[tuple[list[Sample], float]], limit: int
) -> list[tuple[list[Sample], float]]:
    """Divide the time into `limit` equal bins,
    and join the stretches that begin in the same one.
    """
    first_start = stretches[0][0][0].start
    width = (stretches[-1][1] - first_start) / limit or 1.0
    bins: dict[int, tuple[list[Sample], float]] = {}
    for part, end in stretches:
        key = int((part[0].start - first_start) / width)
        earlier_samples = bins[key][0] if key in bins else []
        bins[key] = ([*earlier_samples, *part], end)
    return list(bins.values())


def _build_segment(part: Sequence[Sample], end: float) -> Segment:
    counts = Counter(sample.outcome for sample in part)
    latencies = sorted(sample.end - sample.start for sample in part)
    return Segment(
        start=part[0].start,
        end=end,
        outcome=next(outcome for outcome in WORST if counts[outcome]),
        counts=tuple((outcome, counts[outcome]) for outcome in WORST if counts[outcome]),
        median=latencies[len(latencies) // 2],
        slowest=latencies[-1],
        details=tuple(Counter(sample.detail for sample in part if sample.detail).most_common(3)),
    )

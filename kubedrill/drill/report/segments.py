"""Merge thousands of samples into the few bars that the report's timeline draws.

At ten requests a second, a probe has 2400 samples in four minutes, but often only three segments.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubedrill.drill.results.run import Outcome, Sample

# The number of segments above which neighbours are merged. More could not be told apart on a
# screen, and would slow the page down.
MAX_SEGMENTS = 400
OUTCOMES_WORST_FIRST: tuple[Outcome, ...] = ("failed", "unknown", "ok")
# A pause of more than this many request intervals is drawn as a gap between segments.
MAX_PAUSE_INTERVALS = 1.5


@dataclass(frozen=True)
class Segment:
    """A period in which a probe's requests had the same outcome. Times are seconds.

    Args:
        start: when the first request was sent.
        end: when the next segment began or, if none follows directly, when the last response came.
        outcome: the worst one, if segments were merged.
        counts: the number of requests for each outcome.
        median: the median latency.
        slowest: the highest latency.
        details: the most frequent messages, and how often each occurred.
    """

    start: float
    end: float
    outcome: Outcome
    counts: tuple[tuple[Outcome, int], ...]
    median: float
    slowest: float
    details: tuple[tuple[str, int], ...]


class _Stretch(NamedTuple):
    """The samples of a segment, and its end."""

    samples: list[Sample]
    end: float


def segments(
    samples: Sequence[Sample], interval: float, limit: int = MAX_SEGMENTS
) -> tuple[Segment, ...]:
    """Return the segments of a probe, in order and without overlap.

    Args:
        samples: of one probe, in any order.
        interval: seconds between two requests; 0 if unknown.
        limit: the approximate maximum number of segments. Beyond it, neighbours are merged, and the
            worst outcome wins.
    """
    sorted_samples = sorted(samples, key=lambda sample: sample.start)
    stretches = _split_into_stretches(sorted_samples, interval or 1.0)
    if len(stretches) > limit:
        stretches = _merge_stretches(stretches, limit)
    return tuple(_build_segment(stretch) for stretch in stretches)


def _split_into_stretches(sorted_samples: Sequence[Sample], interval: float) -> list[_Stretch]:
    """Split samples where the outcome changes or requests pause."""
    stretches = []
    current: list[Sample] = []
    latest_end = 0.0
    for sample in sorted_samples:
        if current:
            previous = current[-1]
            expected_at = max(latest_end, previous.start + interval)
            follows_gap = sample.start > expected_at + MAX_PAUSE_INTERVALS * interval
            if follows_gap or sample.outcome != previous.outcome:
                stretches.append(_Stretch(current, latest_end if follows_gap else sample.start))
                current = []
        current.append(sample)
        latest_end = max(latest_end, sample.end)
    if current:
        stretches.append(_Stretch(current, latest_end))
    return stretches


def _merge_stretches(stretches: list[_Stretch], limit: int) -> list[_Stretch]:
    """Divide the time into `limit` equal bins, and join the stretches that begin in one bin."""
    first_start = stretches[0].samples[0].start
    bin_width = (stretches[-1].end - first_start) / limit or 1.0
    bins: dict[int, _Stretch] = {}
    for stretch in stretches:
        index = int((stretch.samples[0].start - first_start) / bin_width)
        samples = bins[index].samples if index in bins else []
        samples += stretch.samples
        bins[index] = _Stretch(samples, stretch.end)
    return list(bins.values())


def _build_segment(stretch: _Stretch) -> Segment:
    counts = Counter(sample.outcome for sample in stretch.samples)
    outcomes = [outcome for outcome in OUTCOMES_WORST_FIRST if counts[outcome]]
    latencies = sorted(sample.end - sample.start for sample in stretch.samples)
    details = Counter(sample.detail for sample in stretch.samples if sample.detail)
    return Segment(
        start=stretch.samples[0].start,
        end=stretch.end,
        outcome=outcomes[0],
        counts=tuple((outcome, counts[outcome]) for outcome in outcomes),
        median=latencies[len(latencies) // 2],
        slowest=latencies[-1],
        details=tuple(details.most_common(3)),
    )

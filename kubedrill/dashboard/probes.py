"""Compute the last minute and the current outage of each probe.

The page draws the last minute of a probe as a strip, with one cell for each half second.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge import outages
from kubedrill.results.run import Sample

# Seconds that a strip shows, and seconds for each of its letters.
SHOWN = 60.0
STEP = 0.5
# Samples older than this many seconds are forgotten, except those of an ongoing outage.
_KEPT_SECONDS = 2 * SHOWN
# Samplers write every second. After this many seconds without a sample, a probe is no longer
# sampled.
_QUIET_SECONDS = 4.0
_LETTER = {"ok": "o", "unknown": "u", "failed": "f"}
# A cell shows the last of these letters that any of its samples has; a blank if it has none.
_PRECEDENCE = " ouf"


@dataclass(frozen=True)
class ProbeState:
    """The state of a probe at one moment.

    Args:
        strip: a letter for each half second of the last minute, the newest last: o (ok), f
            (failed), u (unknown) or a blank (no sample). For several samples, the letter is that of
            the worst.
        sampled: whether samples are still coming.
        gap: the current outage in seconds; 0 if the last request succeeded.
        longest: the longest outage so far, in seconds.
        counts: the numbers of samples that were ok, failed and unknown.
        detail: the message of the newest sample that was not ok.
        succeeded: when the newest successful request was sent, in seconds of the run; -1 if none
            was.
    """

    strip: str
    sampled: bool
    gap: float
    longest: float
    counts: tuple[int, int, int]
    detail: str
    succeeded: float = -1.0


class ProbeTail:
    """The newest samples of a probe, read from a file that is still growing."""

    def __init__(self) -> None:
        self._partial_line = b""
        self._samples: list[Sample] = []
        self._counts = {"ok": 0, "failed": 0, "unknown": 0}
        self._longest = 0.0
        self._detail = ""

    @property
    def newest(self) -> float:
        """When the newest response came, in seconds of the run; 0 if there is none."""
        return max((sample.end for sample in self._samples), default=0.0)

    def take(self, data: bytes) -> None:
        """Add the next bytes of the file, which may end anywhere in a line."""
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in filter(None, lines):
            sample = Sample(**json.loads(line))
            self._samples.append(sample)
            self._counts[sample.outcome] += 1
            if sample.outcome != "ok":
                self._detail = sample.detail

    def now(self, edge: float) -> ProbeState:
        """Return the state of the probe, and forget samples that are too old.

        Args:
            edge: the moment at which the strip ends, in seconds since the start of the run.
        """
        samples = self._samples
        is_sampled = bool(samples) and self.newest > edge - _QUIET_SECONDS
        windows = outages.downtime(samples, edge) if samples else ()
        successes = [sample.start for sample in samples if sample.outcome == "ok"]
        last_success = max(successes, default=-1.0)
        is_failing = any(
            sample.outcome != "ok" and sample.start > last_success for sample in samples
        )
        outage_start = windows[-1][0] if is_failing else edge
        for start, end in windows:
            # Once sampling has stopped, an outage that never ended must not go on growing.
            if is_sampled or end < edge:
                self._longest = max(self._longest, end - start)
        current_outage = edge - outage_start if is_sampled else 0.0

        oldest_kept = min(edge - _KEPT_SECONDS, outage_start - 1)
        self._samples = [sample for sample in samples if sample.end > oldest_kept]
        return ProbeState(
            strip=letters(samples, edge),
            sampled=is_sampled,
            gap=round(current_outage, 2),
            longest=round(self._longest, 2),
            counts=(self._counts["ok"], self._counts["failed"], self._counts["unknown"]),
            detail=self._detail,
            succeeded=last_success,
        )


def letters(samples: Sequence[Sample], edge: float) -> str:
    """Return the strip that ends at a moment of the run.

    Each sample appears at the time of its request.
    """
    cell_count = round(SHOWN / STEP)
    first_step = int(edge / STEP) - cell_count + 1
    cells = [" "] * cell_count
    for sample in samples:
        index = int(sample.start / STEP) - first_step
        if 0 <= index < cell_count:
            cells[index] = max(cells[index], _LETTER[sample.outcome], key=_PRECEDENCE.index)
    return "".join(cells)


# Names of earlier releases.
LaneNow = ProbeState
LaneTail = ProbeTail

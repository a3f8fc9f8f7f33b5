"""Compute what the dashboard shows for each probe of a running drill.

A drill is a test that breaks a cluster and measures the downtime. A "probe" repeats one request
throughout the drill, and logs each as a `Sample` whose outcome is ok, failed, or unknown (no
response). The page draws the last minute of a probe as a "strip", with one cell for each half
second, and shows its current outage. All times are in seconds since the start of the drill.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge import outages
from kubedrill.results.run import Sample

# The seconds that a strip covers.
SHOWN = 60.0
# The seconds that one cell of a strip covers.
STEP = 0.5
# Samples older than this many seconds are forgotten, except those of an ongoing outage.
_KEPT_SECONDS = 2 * SHOWN
# Samples are written every second. After this many seconds without one, the probe counts as
# stopped.
_QUIET_SECONDS = 4.0
_LETTER = {"ok": "o", "unknown": "u", "failed": "f"}
# From best to worst. A cell shows the worst letter among its samples, or a blank if it has none.
_PRECEDENCE = " ouf"


@dataclass(frozen=True)
class ProbeState:
    """The state of a probe at one moment.

    Args:
        strip: a letter for each cell, the newest last: o (ok), f (failed), u (unknown) or a blank
            (no sample).
        sampled: whether samples are still coming.
        gap: the duration of the current outage; 0 if the last request succeeded.
        longest: the duration of the longest outage so far.
        counts: the numbers of samples that were ok, failed and unknown.
        detail: the message of the newest sample that was not ok.
        succeeded: the time at which the newest successful request was sent; -1 if there is none.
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
        """The time at which the newest sample ended; 0 if there is none."""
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
        """Return the state of the probe at the time `edge`, and forget samples that are too old."""
        samples = self._samples
        is_sampled = bool(samples) and self.newest > edge - _QUIET_SECONDS
        outage_periods = outages.downtime(samples, edge) if samples else ()
        successes = [sample.start for sample in samples if sample.outcome == "ok"]
        last_success = max(successes, default=-1.0)
        is_failing = any(
            sample.outcome != "ok" and sample.start > last_success for sample in samples
        )
        outage_start = edge
        if is_failing:
            outage_start, _ = outage_periods[-1]
        for start, end in outage_periods:
            # Once sampling has stopped, an outage that never ended must not go on growing.
            if is_sampled or end < edge:
                self._longest = max(self._longest, end - start)
        current_outage = edge - outage_start if is_sampled else 0.0

        # Keep the samples of an ongoing outage, and one second before it, so its start stays known.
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
    """Return the strip that ends at the time `edge`.

    Each sample falls into the cell in which its request was sent.
    """
    cell_count = round(SHOWN / STEP)
    first_step = int(edge / STEP) - cell_count + 1
    cells = [" "] * cell_count
    for sample in samples:
        index = int(sample.start / STEP) - first_step
        if 0 <= index < cell_count:
            cells[index] = max(cells[index], _LETTER[sample.outcome], key=_PRECEDENCE.index)
    return "".join(cells)


# Aliases under which earlier releases exported these classes.
LaneNow = ProbeState
LaneTail = ProbeTail

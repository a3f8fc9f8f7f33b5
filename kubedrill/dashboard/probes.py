"""Compute the last minute and the current outage of each probe."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge import outages
from kubedrill.results.run import Sample

# Seconds that a strip shows, and seconds for each of its letters.
SHOWN = 60.0
STEP = 0.5
# Samples older than this many seconds are forgotten, except those of a gap that is still open.
_KEPT = 2 * SHOWN
# Samplers write every second. After this many seconds without a sample, a probe is no longer
# sampled.
_QUIET = 4.0
_LETTER = {"ok": "o", "unknown": "u", "failed": "f"}
_WORST = "ouf"


@dataclass(frozen=True)
class ProbeState:
    """The state of a probe at one moment.

    Args:
        strip: a letter for each half second of the last minute, the newest last: o (ok), f
            (failed), u (unknown) or a blank (no sample). For several samples, the letter is that of
            the worst.
        gap: seconds without a success up to now; 0 if the last answer was good.
        longest: the longest gap so far, in seconds.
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
        self._left = b""
        self._samples: list[Sample] = []
        self._counts = {"ok": 0, "failed": 0, "unknown": 0}
        self._longest = 0.0
        self._detail = ""

    @property
    def newest(self) -> float:
        """When the newest answer came, in seconds since the start of the run;
        0 if there is none.
        """
        return max((sample.end for sample in self._samples), default=0.0)

    def take(self, data: bytes) -> None:
        """Add the next bytes of the file, which may end anywhere in a line."""
        *lines, self._left = (self._left + data).split(b"\n")
        for line in filter(None, lines):
            sample = Sample(**json.loads(line))
            self._samples.append(sample)
            self._counts[sample.outcome] += 1
            if sample.outcome != "ok":
                self._detail = sample.detail

    def now(self, edge: float) -> ProbeState:
        """Return the probe at a moment of the run (seconds since its start),
        and forget samples that are too old.
        """
        sampled = bool(self._samples) and self.newest > edge - _QUIET
        windows = outages.downtime(self._samples, edge) if self._samples else ()
        answered = max(
            (sample.start for sample in self._samples if sample.outcome == "ok"), default=-1.0
        )
        failing = any(sample.start > answered for sample in self._samples if sample.outcome != "ok")
        began = windows[-1][0] if failing else edge
        self._longest = max(
            [self._longest, *(end - start for start, end in windows if sampled or end < edge)]
        )
        strip = letters(self._samples, edge)
        self._samples = [
            sample for sample in self._samples if sample.end > min(edge - _KEPT, began - 1)
        ]
        gap = edge - began if sampled else 0.0
        counts = (self._counts["ok"], self._counts["failed"], self._counts["unknown"])
        return ProbeState(
            strip, sampled, round(gap, 2), round(self._longest, 2), counts, self._detail, answered
        )


def letters(samples: Sequence[Sample], edge: float) -> str:
    """Return the strip that ends at a moment of the run.

    Each sample appears at the time of its request.
    """
    count = round(SHOWN / STEP)
    last = int(edge / STEP)
    cells = [-1] * count
    for sample in samples:
        place = count - 1 - (last - int(sample.start / STEP))
        if 0 <= place < count:
            cells[place] = max(cells[place], _WORST.index(_LETTER[sample.outcome]))
    return "".join(_WORST[cell] if cell >= 0 else " " for cell in cells)


# Names of earlier releases.
LaneNow = ProbeState
LaneTail = ProbeTail

"""Released functions on the figures of a probe."""

from __future__ import annotations

from kubedrill.results.run import ProbeFigures, ProbeInfo

Verdict = tuple[bool, str]


def error_share(figures: ProbeFigures) -> float:
    """Return the share of samples that failed or have an unknown outcome, 0 to 1."""
    return (figures.failed + figures.unknown) / figures.samples if figures.samples else 0.0


def judgeable(
    figures: ProbeFigures,
    lane: ProbeInfo,
    minimum_samples: int,
    max_stall: float,
    max_overhead: float,
) -> Verdict:
    """Return whether a probe's measurements are reliable, and a sentence with the numbers.

    Args:
        max_stall: ignored; accepted for existing callers.
        max_overhead: the largest fraction of a CPU core that the probe may have used.
    """
    is_enough = figures.samples >= minimum_samples and figures.overhead <= max_overhead
    overhead = f"the sampler used {figures.overhead:.0%} of a core"
    return is_enough, f"{lane.name}: {figures.samples} samples, {overhead}"

"""Judge samples as a drill does."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kubedrill.judge import outages
from kubedrill.judge import requirements as rules
from kubedrill.judge.limits import RequestLimit
from kubedrill.results.run import ProbeInfo, Requirement, Sample


def require(
    lane: ProbeInfo, limit: RequestLimit, samples: Sequence[Sample], when: str = "", **more: Any
) -> Requirement:
    """Return the requirement. Sampling ends with the last request, unless `until` is given."""
    until = more.pop("until", None) or max(sample.start for sample in samples) + lane.interval
    figures = outages.compute_figures(lane, samples, [], until)
    sampling = rules.describe_sampling(lane, figures, **more)
    return rules.judge_requests(limit, figures, samples, sampling, when)

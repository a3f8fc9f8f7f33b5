"""Judge samples as a drill does."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from kubedrill.results import availability
from kubedrill.results.rulings import RequestLimit
from kubedrill.results.run import Lane, Requirement, Sample
from kubedrill.scenario.judging import requirement_rules as rules


def require(lane: Lane, limit: RequestLimit, samples: Sequence[Sample], when: str = "", **more: Any) -> Requirement:
    """Return the requirement. Sampling ends with the last request, unless `until` is given."""
    until = more.pop("until", None) or max(sample.start for sample in samples) + lane.interval
    figures = availability.figures(lane, samples, [], until)
    sampling = replace(rules.sampling_of(figures), probe=lane, **more)
    return rules.of_requests(limit, figures, samples, sampling, when)

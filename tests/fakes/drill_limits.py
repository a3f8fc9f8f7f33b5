"""Judge samples as a drill does."""

from collections.abc import Sequence
from typing import Any

from kubedrill.drill.judge import outages
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.limits import DOWNTIME, RequestLimit
from kubedrill.drill.results.run import ProbeInfo, Requirement, Sample, Window


def require(
    lane: ProbeInfo, limit: RequestLimit, samples: Sequence[Sample], when: str = "", **more: Any
) -> Requirement:
    """Return the requirement. Sampling ends with the last request, unless `until` is given."""
    until = more.pop("until", None) or max(sample.start for sample in samples) + lane.interval
    figures = outages.compute_figures(lane, samples, [], until)
    sampling = rules.describe_sampling(lane, figures, **more)
    return rules.judge_requests(limit, samples, sampling, when)


def require_downtime(
    lane: ProbeInfo,
    samples: Sequence[Sample],
    at_most: float,
    between: Window | None = None,
    when: str = "",
    **more: Any,
) -> Requirement:
    """Return what `lab.require_downtime` requires."""
    return require(lane, RequestLimit(DOWNTIME, at_most, between), samples, when, **more)


def require_no_failure(
    lane: ProbeInfo, samples: Sequence[Sample], until: float, **more: Any
) -> Requirement:
    """Return what `lab.require_no_failure` requires."""
    never_down = require_downtime(lane, samples, 0, until=until, **more)
    return rules.as_no_failure(
        never_down, lane.title, outages.compute_figures(lane, samples, [], until)
    )

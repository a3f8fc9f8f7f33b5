"""Find reasons why a requirement's result may say nothing about the cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.judge import requirements as rules
from kubedrill.judge.load import Excuse, HostLoad
from kubedrill.results.run import (
    Requirement,
)
from kubedrill.scenario.sampling.monitor import Monitor


def for_delays(
    load: HostLoad, delays: Sequence[tuple[float, float]], at_most: float
) -> Excuse | None:
    """Return the host's excuse for the first delay, if it has one for each of them."""
    excuses = []
    for start, end in delays:
        excess = end - start - at_most if at_most else None
        excuses.append(load.excuse((start, end), excess))
    return excuses[0] if all(excuses) else None


def mark_if_untested(
    requirement: Requirement, untested_reasons: Mapping[str, str], monitor: Monitor
) -> Requirement:
    """Add an excuse to a requirement if its probe could not test it, or sent no requests."""
    probe = requirement.rule.get("lane", "")
    untested_reason = untested_reasons.get(probe)
    if untested_reason:
        requirement = rules.mark_undecided(requirement, untested_reason)
    if requirement.state == "undecided":
        pause_reason = monitor.explain_missing_requests(probe)
        if pause_reason:
            requirement = rules.mark_undecided(requirement, pause_reason)
    return requirement

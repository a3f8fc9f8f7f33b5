"""Find reasons why a requirement's result may say nothing about the cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from kubedrill.drill.judge import failures, outages
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.load import Excuse, HostLoad
from kubedrill.drill.results.run import (
    Requirement,
)
from kubedrill.drill.run.sampling.monitor import Monitor

# For so long the API must have refused writes.
_REFUSAL_SECONDS = 3


def for_delays(
    load: HostLoad, delays: Sequence[tuple[float, float]], at_most: float
) -> Excuse | None:
    """Return the host's excuse for the first delay, if it has one for each of them."""
    excuses = []
    for start, end in delays:
        excess = end - start - at_most if at_most else None
        excuses.append(load.excuse((start, end), excess))
    return excuses[0] if all(excuses) else None


def end_in_refusals(delays: Sequence[tuple[float, float]], monitor: Monitor) -> bool:
    """Return whether the API was refusing all writes when one of these delays ended."""
    writes = monitor.samples_so_far("api-write") if "api-write" in monitor.names() else ()
    for _, end in delays:
        last_writes = outages.select(writes, (end - _REFUSAL_SECONDS, end))
        if last_writes and all(failures.is_refusal(write.detail) for write in last_writes):
            return True
    return False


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

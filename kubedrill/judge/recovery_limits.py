"""Choose the parts of a run to which a limit on the recovery applies."""

from __future__ import annotations

import math
from collections.abc import Sequence

from kubedrill.judge import outages, recoveries
from kubedrill.judge.limits import RECOVERY_TIME, RequestLimit
from kubedrill.judge.recoveries import Period
from kubedrill.results.run import ProbeInfo, Sample, Window


def list_recovery_limits(
    probe: ProbeInfo,
    samples: Sequence[Sample],
    periods: Sequence[Period],
    at_most: float,
    between: Window | None,
    until: float,
) -> list[tuple[RequestLimit, str]]:
    """Return a limit for each fault in `between`, with the words for its part of the run.

    If a Service has also failed outside the faults, and no period is named, a last limit covers
    each episode of failures in the whole run. A runbook's drain, for example, is no fault that we
    see.

    Args:
        until: when sampling ended.
    """
    start, end = between or (0, math.inf)
    sampled = recoveries.list_sampled(periods, min(end, until))
    faults = [period for period in sampled if period.after == "fault" and period.start >= start]
    if not faults:
        fault_in_place = start if between else None
        return [(RequestLimit(RECOVERY_TIME, at_most, between, fault_in_place), "")]
    limits = []
    for period in faults:
        limit = RequestLimit(RECOVERY_TIME, at_most, (period.start, period.end), period.in_place)
        name = "the fault" if len(faults) == 1 else f"fault {period.fault}"
        limits.append((limit, f"after {name}"))
    if between is None and probe.kind == "service" and _fails_outside(faults, samples):
        limits.append((RequestLimit(RECOVERY_TIME, at_most), ""))
    return limits


def _fails_outside(faults: Sequence[Period], samples: Sequence[Sample]) -> bool:
    for sample in outages.select_failed(samples):
        if not any(fault.start <= sample.start < fault.end for fault in faults):
            return True
    return False

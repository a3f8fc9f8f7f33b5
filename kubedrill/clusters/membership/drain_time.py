"""Estimate how long a drain may take, from the specs of its pods. All functions are pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from kubedrill.application.budgets import Budget
from kubedrill.application.metadata import named
from kubedrill.application.pods import grace_period
from kubedrill.kube.objects import Object

# Seconds that a drain gets beyond the needs of its pods, and at most. docs/faults.md states both.
_MARGIN = 120
_LONGEST = 900
# Seconds for a new pod to be scheduled and started, before its probes begin.
_POD_START = 60


def estimate_seconds(pods: Sequence[Object], budgets: Sequence[Budget]) -> float:
    """Return for how long a drain of these pods is awaited.

    Pods stop side by side. Those of one PodDisruptionBudget may have to go in turn, each after the
    replacement of the one before is ready.
    """
    seconds_by_group: Counter[str] = Counter()
    for pod in pods:
        budget = next((budget for budget in budgets if budget.selects(pod)), None)
        if budget is None:
            seconds_by_group[f"pod {named(pod)}"] = grace_period(pod["spec"])
        else:
            seconds_by_group[f"budget {budget}"] += grace_period(pod["spec"]) + _start_seconds(pod)
    return min(_MARGIN + max(seconds_by_group.values(), default=0), _LONGEST)


def _start_seconds(pod: Object) -> int:
    """Return how long a pod like this one may take to get ready, as its probes say."""
    delays = [0]
    for container in pod["spec"].get("containers", ()):
        startup = container.get("startupProbe", {})
        readiness = container.get("readinessProbe", {})
        delay = startup.get("initialDelaySeconds", 0) + readiness.get("initialDelaySeconds", 0)
        delays.append(delay + startup.get("failureThreshold", 0) * startup.get("periodSeconds", 0))
    return _POD_START + max(delays)

"""Estimate the time limit for draining a node, from the specs of the node's pods.

A fixed limit would fail for pods with a long grace period or a slow start.
"""

from collections import Counter
from collections.abc import Sequence

from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.budgets import Budget
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.cluster.manifests.pods import grace_period

# The seconds that are added to the estimate, and the highest limit. The manual states both.
_MARGIN_SECONDS = 120
_MAX_SECONDS = 900
# Seconds for a new pod to be scheduled and started, before its probes begin.
_POD_START_SECONDS = 60


def estimate_seconds(pods: Sequence[Object], budgets: Sequence[Budget]) -> float:
    """Return how many seconds to wait for the eviction of these pods.

    Pods without a PodDisruptionBudget stop in parallel, so each forms a group of its own. Pods that
    share a budget may have to be evicted one by one, each after the previous pod's replacement is
    ready, so their times add up. The slowest group decides.
    """
    seconds_by_group: Counter[str] = Counter()
    for pod in pods:
        budget = next((budget for budget in budgets if budget.selects(pod)), None)
        if budget is None:
            seconds_by_group[f"pod {namespaced_name(pod)}"] = grace_period(pod["spec"])
        else:
            seconds_by_group[f"budget {budget}"] += grace_period(pod["spec"]) + _start_seconds(pod)
    return min(_MARGIN_SECONDS + max(seconds_by_group.values(), default=0), _MAX_SECONDS)


def _start_seconds(pod: Object) -> int:
    """Return how long a pod like this one may take to get ready, as its probes say."""
    delays = [0]
    for container in pod["spec"].get("containers", ()):
        startup = container.get("startupProbe", {})
        readiness = container.get("readinessProbe", {})
        delay = startup.get("initialDelaySeconds", 0) + readiness.get("initialDelaySeconds", 0)
        delays.append(delay + startup.get("failureThreshold", 0) * startup.get("periodSeconds", 0))
    return _POD_START_SECONDS + max(delays)

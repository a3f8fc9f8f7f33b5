"""Decide whether the host may have caused a wait to run out. `limits.py` does so for requests."""

import re
from collections.abc import Iterable

from kubedrill.drill.judge import failures, outages
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.results.doubts import Doubt, Wait
from kubedrill.drill.results.run import ClusterEvent

# For so long the API must have refused writes.
_REFUSAL_SECONDS = 3
# The kubelet's reasons if it cannot prepare a container. Some are timeouts, so the message counts.
_START_FAILURES = ("FailedMount", "Failed", "ErrImageNeverPull")
_LASTING_ERROR = re.compile(
    r"hostPath type check failed|does not exist|not found|couldn't find key|is not present"
)
_ENDS_OF_A_START = ("pod-ready", "pod-ready-unprobed", "pod-deleted", "pod-evicted", "pod-gone")


def excuse_waits(waits: Iterable[Wait | None], measured: Measurements) -> Doubt | None:
    """Return why the host may have caused one of these delays; None if it caused none."""
    for wait in filter(None, waits):
        excuse = measured.load.excuse(wait)
        if excuse and not _ends_in_refusals(wait, measured) and not _has_stuck_pod(wait, measured):
            return excuse
    return None


def _ends_in_refusals(wait: Wait, measured: Measurements) -> bool:
    writes = measured.samples.get("api-write", ())
    last_writes = outages.select(writes, (wait.end - _REFUSAL_SECONDS, wait.end))
    return bool(last_writes) and all(failures.is_refusal(write.detail) for write in last_writes)


def _has_stuck_pod(wait: Wait, measured: Measurements) -> bool:
    """Return whether an awaited pod still lacked a volume, an image or a Secret in the end."""
    for event in filter(_is_lasting_start_failure, measured.events):
        pod = f"{event.namespace}/{event.subject.removeprefix('Pod ')}"
        is_awaited = any(pod == name or pod.startswith(f"{name}-") for name in wait.workloads)
        if not is_awaited or event.time > wait.end:
            continue
        if not any(
            change.name == pod and change.kind in _ENDS_OF_A_START
            for change in measured.history.changes
            if event.time <= change.time <= wait.end
        ):
            return True
    return False


def _is_lasting_start_failure(event: ClusterEvent) -> bool:
    is_of_pod = event.subject.startswith("Pod ") and event.reason in _START_FAILURES
    return is_of_pod and bool(_LASTING_ERROR.search(event.message))

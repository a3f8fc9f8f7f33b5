"""Record the history of the application's pods during a rehearsal."""

import contextlib
import math
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import is_deleting, is_owned_by, namespaced_name
from kubedrill.cluster.manifests.pods import grace_period
from kubedrill.drill.judge import failures
from kubedrill.drill.judge.services.record import ContainerEnd, PodLife
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.recording import object_watch
from kubedrill.drill.run.recording.pod_watch import PodWatch, Termination

_SIGKILL_STATUS = 137
# The exit statuses of SIGABRT and SIGSEGV. In a terminating pod, only these count as a crash,
# because many programs exit with an error after SIGTERM.
_CRASH_STATUSES = (134, 139)
# The kubelet's words for a container that it has lost, as when its node died.
_LOST_REASONS = ("ContainerStatusUnknown", "Unknown")


class PodHistory(PodWatch):
    """The watch of the application's pods."""

    def list_pod_histories(
        self,
        is_own: Callable[[Object], bool],
        list_rows: Callable[[Object], Sequence[str]],
        now: float,
    ) -> list[PodLife]:
        """Return the history of each pod for which `is_own` is true.

        Args:
            list_rows: returns the rows of the result table that measure a pod.
            now: the seconds since the start of the run. Open time spans end there.
        """
        own_pods = [record for record in self.list_seen() if is_own(record.pod)]
        lives = []
        for record in own_pods:
            spec = record.pod["spec"]
            # `gone` is the time at which the pod disappeared; infinite if it has not.
            is_still_stopping = record.deleted is not None and record.gone == math.inf
            life = PodLife(
                name=namespaced_name(record.pod),
                node=spec.get("nodeName", ""),
                rows=tuple(list_rows(record.pod)),
                ready=record.list_ready_times(now),
                stopping=record.find_stopping_time(now),
                is_gone=not is_still_stopping,
                sleeps={item["name"]: _read_pre_stop_seconds(item) for item in spec["containers"]},
                grace=grace_period(spec),
                ends=tuple(filter(None, map(_read_failure, list(record.ends.values())))),
                is_evicted=_is_evicted(record.pod),
            )
            lives.append(life)
        return lives


def _is_evicted(pod: Object) -> bool:
    conditions = pod.get("status", {}).get("conditions") or ()
    return any(condition.get("reason") == "EvictionByEvictionAPI" for condition in conditions)


def _read_failure(end: Termination) -> ContainerEnd | None:
    """Return how a container failed; None if its end is no failure."""
    time = end.time
    container = end.container
    pod = end.pod
    status = end.status.get("exitCode", 0)
    reason = end.status.get("reason", "")
    has_succeeded = not status
    if has_succeeded or reason in _LOST_REASONS or is_owned_by("Job", pod):
        return None
    if not is_deleting(pod) or reason == "OOMKilled" or status in _CRASH_STATUSES:
        return ContainerEnd(time, container, failures.CRASHED, status, reason)
    if status == _SIGKILL_STATUS:
        return ContainerEnd(time, container, failures.KILLED, status, reason)
    return None


def _read_pre_stop_seconds(container: Object) -> float:
    """Return the seconds that a container's preStop hook sleeps; 0 if none are known."""
    hook = (container.get("lifecycle") or {}).get("preStop") or {}
    command = " ".join(hook.get("exec", {}).get("command", ()))
    sleep_command = re.search(r"sleep (\d+)", command)
    seconds_in_command = sleep_command[1] if sleep_command else 0
    return float(hook.get("sleep", {}).get("seconds", seconds_in_command))


@contextlib.contextmanager
def record_pods(lab: Lab, selector: str, history: PodHistory) -> Iterator[None]:
    """Watch the pods that match a field selector into `history`, during a `with` block."""
    stop = threading.Event()
    read_changes = partial(
        lab.api.changes, "/api/v1/pods", selector, seconds=object_watch.REQUEST_SECONDS
    )
    read_version = partial(lab.api.read_version, "/api/v1/pods")
    history.follow(read_changes, read_version, lab.now, stop)
    try:
        yield
    finally:
        # The watching thread ends when its current request does.
        stop.set()

"""Read the lives of the application's pods from their watch, with the containers that failed."""

from __future__ import annotations

import contextlib
import math
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from kubedrill.application.metadata import is_deleting, is_owned_by, named
from kubedrill.application.pods import grace_period
from kubedrill.judge import failures
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.evidence import ContainerEnd, PodLife
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.recording import pod_watch
from kubedrill.scenario.recording.pod_watch import PodWatch, Termination

_SIGKILL = 137
# Many programs end with an error after SIGTERM. Only SIGABRT and SIGSEGV show a crash then.
_FATAL_SIGNALS = (134, 139)
# The kubelet's words for a container that it has lost, as when its node died.
_LOST = ("ContainerStatusUnknown", "Unknown")


class PodHistory(PodWatch):
    """The watch of the application's pods."""

    def list_lives(
        self,
        is_own: Callable[[Object], bool],
        rows_of: Callable[[Object], Sequence[str]],
        now: float,
    ) -> list[PodLife]:
        """Return the lives of some pods until now."""
        own_pods = [record for record in self.list_seen() if is_own(record.pod)]
        lives = []
        for record in own_pods:
            spec = record.pod["spec"]
            life = PodLife(
                name=named(record.pod),
                node=spec.get("nodeName", ""),
                rows=tuple(rows_of(record.pod)),
                ready=record.list_ready_times(now),
                stopping=record.find_stopping_time(now),
                is_gone=record.deleted is None or record.gone < math.inf,
                sleeps={item["name"]: _read_sleep(item) for item in spec["containers"]},
                grace=grace_period(spec),
                ends=tuple(filter(None, map(_read_end, list(record.ends.values())))),
            )
            lives.append(life)
        return lives


def _read_end(end: Termination) -> ContainerEnd | None:
    """Return how a container failed; None if its end is no failure."""
    time = end.time
    container = end.container
    pod = end.pod
    status = end.status.get("exitCode", 0)
    reason = end.status.get("reason", "")
    if not status or reason in _LOST or is_owned_by("Job", pod):
        return None
    if not is_deleting(pod) or reason == "OOMKilled" or status in _FATAL_SIGNALS:
        return ContainerEnd(time, container, failures.CRASHED, status, reason)
    if status == _SIGKILL:
        return ContainerEnd(time, container, failures.KILLED, status, reason)
    return None


def _read_sleep(container: Object) -> float:
    """Return the seconds that a container's preStop hook sleeps; 0 if none are known."""
    hook = (container.get("lifecycle") or {}).get("preStop") or {}
    command = " ".join(hook.get("exec", {}).get("command", ()))
    sleep_command = re.search(r"sleep (\d+)", command)
    seconds_in_command = sleep_command[1] if sleep_command else 0
    return float(hook.get("sleep", {}).get("seconds", seconds_in_command))


@contextlib.contextmanager
def record_pods(lab: Lab, selector: str, history: PodHistory) -> Iterator[None]:
    """Note each change of the pods of a field selector, for the time of a block."""
    stop = threading.Event()
    read_changes = partial(lab.api.changes, "/api/v1/pods", selector, seconds=pod_watch.SECONDS)
    history.follow(read_changes, lab.now, stop)
    lab.monitor.recorder.share(history)
    try:
        yield
    finally:
        stop.set()  # the thread ends with its request

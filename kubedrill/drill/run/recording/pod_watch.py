"""Record the life of pods during a drill, from a Kubernetes watch.

Polling would not do, since a pod's last status is in the API only for a moment.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.client import ApiForbidden, ApiUnavailable
from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.metadata import is_deleting
from kubedrill.drill.judge import windows
from kubedrill.drill.results.run import Window

# The duration of each watch request. It is short, since only a watch's end or a change shows that
# the API still responds.
REQUEST_SECONDS = 5
# Seconds to pause after a failed request.
_RETRY_PAUSE = 0.5


@dataclass(frozen=True)
class Termination:
    """The end of a container, with its pod as it was when the end was first seen."""

    time: float
    container: str
    status: Object
    pod: Object


@dataclass
class SeenPod:
    """A pod as it was seen last, with its changes until then.

    Args:
        ready: the periods in which the pod was ready. An open one ends at infinity.
        deleted: when its deletion began.
        gone: when it ended after that; infinity until then.
        ends: the terminations of its containers, by container ID.
    """

    pod: Object
    ready: list[Window] = field(default_factory=list)
    deleted: float | None = None
    gone: float = math.inf
    ends: dict[str, Termination] = field(default_factory=dict)

    @property
    def is_deleted(self) -> bool:
        """Whether the pod's deletion has begun."""
        return self.deleted is not None

    @property
    def is_stopping(self) -> bool:
        """Whether the pod is deleted, and has not ended yet."""
        return self.is_deleted and self.gone == math.inf

    def record_readiness(self, is_serving: bool, now: float) -> None:
        """Open or close a period in `ready` if the pod has begun or ceased to serve."""
        was_serving = False
        if self.ready:
            ready_since, ready_until = self.ready[-1]
            was_serving = ready_until == math.inf
            if was_serving and not is_serving:
                self.ready[-1] = (ready_since, now)
        if is_serving and not was_serving:
            self.ready.append((now, math.inf))

    def list_ready_times(self, now: float) -> tuple[Window, ...]:
        """Return the times until now in which the pod was ready, and not deleted."""
        return tuple((start, min(end, now)) for start, end in self.ready)

    def find_stopping_time(self, now: float) -> Window | None:
        """Return the time from the pod's deletion until its end, or until now."""
        return None if self.deleted is None else (self.deleted, min(self.gone, now))


class PodWatch:
    """The changes of some pods during a run.

    Attributes:
        version: the resourceVersion up to which all changes are known; '' if some are missing.
    """

    def __init__(self) -> None:
        self._pods_by_uid: dict[str, SeenPod] = {}
        self._lock = threading.Lock()
        self._unwatched: list[Window] = []
        self._interruptions: list[Window] = []
        self._known_until = 0.0
        self.version = ""

    @property
    def _is_in_sync(self) -> bool:
        """Whether all pods have been listed, and no change was lost since."""
        return self.version != ""

    def follow(
        self,
        read_changes: Callable[[str], Iterable[Object]],
        now: Callable[[], float],
        stop: threading.Event,
    ) -> None:
        """Process watch events in a thread, until `stop` is set.

        Args:
            read_changes: gets the resourceVersion to resume from, and yields watch events. Given
                '', it first yields all existing pods, followed by a BOOKMARK.
        """
        arguments = (read_changes, now, stop)
        threading.Thread(
            target=self._process_events, args=arguments, name="pods", daemon=True
        ).start()

    def process_event(self, change: Object, now: float) -> None:
        """Process one watch event, received at the time `now`."""
        # The version has expired, so the next request has to list all pods again.
        if change["type"] == "ERROR":
            self.version = ""
            return
        if change["type"] != "BOOKMARK":
            self._record_pod(change["object"], now, is_gone=change["type"] == "DELETED")
        elif not self._is_in_sync:
            # This BOOKMARK ends a new list. The changes since the last known one are lost.
            self._unwatched.append((self._known_until, now))
        # The versions of listed pods are in no order, so during a list only the BOOKMARK counts.
        if self._is_in_sync or change["type"] == "BOOKMARK":
            self.version = change["object"]["metadata"]["resourceVersion"]
            self._known_until = now

    def list_seen(self) -> list[SeenPod]:
        with self._lock:
            return list(self._pods_by_uid.values())

    def list_stopping(self) -> set[str]:
        """Return the UIDs of the pods that are deleted, and have not ended yet."""
        stopping_pods = [seen_pod for seen_pod in self.list_seen() if seen_pod.is_stopping]
        return {seen_pod.pod["metadata"]["uid"] for seen_pod in stopping_pods}

    def list_unwatched(self, now: float) -> list[Window]:
        """Return the times whose changes are lost."""
        periods = list(self._unwatched)
        if not self._is_in_sync:
            periods.append((self._known_until, now))
        return periods

    def list_unknown(self, now: float) -> list[Window]:
        """Return the times whose changes are lost, or came late because the API did not respond."""
        return windows.unite([*self.list_unwatched(now), *self._interruptions])

    def _process_events(
        self,
        read_changes: Callable[[str], Iterable[Object]],
        now: Callable[[], float],
        stop: threading.Event,
    ) -> None:
        """Process events until `stop` is set.

        After an error, the watch resumes from its last version, so only expired events are lost.
        """
        last_contact = now()
        try:
            while not stop.is_set():
                try:
                    for change in read_changes(self.version):
                        last_contact = now()
                        self.process_event(change, last_contact)
                    last_contact = now()
                except ApiUnavailable as error:
                    # An API server that has just started forbids everything for a moment.
                    stop.wait(REQUEST_SECONDS if isinstance(error, ApiForbidden) else _RETRY_PAUSE)
                    self._interruptions.append((last_contact, now()))
                    last_contact = now()
        finally:
            if not stop.is_set():  # this thread has crashed
                self.process_event({"type": "ERROR"}, now())

    def _record_pod(self, pod: Object, now: float, *, is_gone: bool) -> None:
        with self._lock:
            seen_pod = self._pods_by_uid.setdefault(pod["metadata"]["uid"], SeenPod(pod))
            seen_pod.pod = pod
            if not seen_pod.is_deleted and (is_deleting(pod) or is_gone):
                seen_pod.deleted = now
            has_ended = pod.get("status", {}).get("phase") in ("Succeeded", "Failed")
            if is_gone or (has_ended and seen_pod.is_deleted):
                seen_pod.gone = min(seen_pod.gone, now)
            seen_pod.record_readiness(objects.is_ready(pod) and not seen_pod.is_deleted, now)
            for end in _list_terminations(pod, now):
                seen_pod.ends.setdefault(end.status.get("containerID") or end.container, end)


def _list_terminations(pod: Object, now: float) -> Iterator[Termination]:
    """Yield the terminations of a pod's main containers.

    Init containers often fail until a database is up, and sidecars are killed by design.
    """
    for container in objects.list_container_statuses(pod):
        for state in ("lastState", "state"):
            details = container.get(state) or {}
            status = details.get("terminated")
            if status:
                yield Termination(now, container["name"], status, pod)

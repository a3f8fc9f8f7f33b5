"""Watch the application's pods: when each was ready, when it stopped, and how its containers ended.

A pod's last status is in the API only for a moment, so no polling would see it.
"""

from __future__ import annotations

import contextlib
import math
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from kubedrill.application.metadata import is_deleting, is_owned_by, named
from kubedrill.application.pods import grace_period
from kubedrill.judge import failures
from kubedrill.kube import objects
from kubedrill.kube.client import ApiUnavailable
from kubedrill.kube.objects import Object
from kubedrill.rehearsal.evidence import ContainerEnd, PodLife, Window
from kubedrill.scenario.lab import Lab

# Seconds of each request for changes, and of the pause after one that failed.
_WATCH = 5
_PAUSE = 0.5
_SIGKILL = 137
# Many programs end with an error after SIGTERM. Only SIGABRT and SIGSEGV show a crash then.
_FATAL_SIGNALS = (134, 139)
# The kubelet's words for a container that it has lost, as when its node died.
_LOST = ("ContainerStatusUnknown", "Unknown")


@dataclass
class _SeenPod:
    """A pod as it was last, with its changes until then."""

    pod: Object
    ready: list[Window] = field(default_factory=list)
    deleted: float | None = None
    gone: float = math.inf
    # By the container's ID. None for an end that is no failure.
    ends: dict[str, ContainerEnd | None] = field(default_factory=dict)


class PodHistory:
    """The changes of pods during a run.

    Attributes:
        version: the resourceVersion up to which all changes are known; '' if some are missing.
    """

    def __init__(self) -> None:
        self._seen: dict[str, _SeenPod] = {}
        self._lock = threading.Lock()
        self._unwatched: list[Window] = []
        self._known_until = 0.0
        self.version = ""

    def take(self, change: Object, now: float) -> None:
        """Add an event of `Kube.changes`."""
        if change["type"] == "ERROR":
            self.version = ""
            return
        if change["type"] != "BOOKMARK":
            self._note(change["object"], now, is_gone=change["type"] == "DELETED")
        elif not self.version:  # the end of a list
            self._unwatched.append((self._known_until, now))
        if self.version or change["type"] == "BOOKMARK":
            self.version = change["object"]["metadata"]["resourceVersion"]
            self._known_until = now

    def list_stopping(self) -> set[str]:
        """Return the UIDs of the pods that are deleted, and have not ended yet."""
        with self._lock:
            deleted = {uid: seen for uid, seen in self._seen.items() if seen.deleted is not None}
        return {uid for uid, seen in deleted.items() if seen.gone == math.inf}

    def list_unwatched(self, now: float) -> list[Window]:
        """Return the times whose changes are unknown."""
        return [*self._unwatched, *([] if self.version else [(self._known_until, now)])]

    def _note(self, pod: Object, now: float, *, is_gone: bool) -> None:
        with self._lock:
            seen = self._seen.setdefault(pod["metadata"]["uid"], _SeenPod(pod))
            seen.pod = pod
            if seen.deleted is None and (is_deleting(pod) or is_gone):
                seen.deleted = now
            has_ended = pod.get("status", {}).get("phase") in ("Succeeded", "Failed")
            if is_gone or (has_ended and seen.deleted is not None):
                seen.gone = min(seen.gone, now)
            serves = objects.is_ready(pod) and seen.deleted is None
            has_served = bool(seen.ready) and seen.ready[-1][1] == math.inf
            if serves and not has_served:
                seen.ready.append((now, math.inf))
            elif has_served and not serves:
                seen.ready[-1] = (seen.ready[-1][0], now)
            for container, end in _list_terminations(pod):
                key = end.get("containerID") or container
                seen.ends.setdefault(key, _read_end(pod, container, end, now))

    def list_lives(
        self,
        is_own: Callable[[Object], bool],
        rows_of: Callable[[Object], Sequence[str]],
        now: float,
    ) -> list[PodLife]:
        """Return the lives of some pods until now."""
        with self._lock:
            own = [seen for seen in self._seen.values() if is_own(seen.pod)]
        lives = []
        for seen in own:
            spec = seen.pod["spec"]
            life = PodLife(
                name=named(seen.pod),
                node=spec.get("nodeName", ""),
                rows=tuple(rows_of(seen.pod)),
                ready=tuple((start, min(end, now)) for start, end in seen.ready),
                stopping=None if seen.deleted is None else (seen.deleted, min(seen.gone, now)),
                is_gone=seen.deleted is None or seen.gone < math.inf,
                sleeps={item["name"]: _read_sleep(item) for item in spec["containers"]},
                grace=grace_period(spec),
                ends=tuple(filter(None, seen.ends.values())),
            )
            lives.append(life)
        return lives


def _list_terminations(pod: Object) -> Iterator[tuple[str, Object]]:
    """Init containers often fail until a database is up, and sidecars are killed by design."""
    if is_owned_by("Job", pod):
        return
    for status in objects.containers(pod):
        for state in ("lastState", "state"):
            if end := (status.get(state) or {}).get("terminated"):
                yield status["name"], end


def _read_end(pod: Object, container: str, end: Object, now: float) -> ContainerEnd | None:
    status, reason = end.get("exitCode", 0), end.get("reason", "")
    if not status or reason in _LOST:
        return None
    if not is_deleting(pod) or reason == "OOMKilled" or status in _FATAL_SIGNALS:
        return ContainerEnd(now, container, failures.CRASHED, status, reason)
    if status == _SIGKILL:
        return ContainerEnd(now, container, failures.KILLED, status, reason)
    return None


def _read_sleep(container: Object) -> float:
    hook = (container.get("lifecycle") or {}).get("preStop") or {}
    in_command = re.search(r"sleep (\d+)", " ".join(hook.get("exec", {}).get("command", ())))
    return float(hook.get("sleep", {}).get("seconds", in_command[1] if in_command else 0))


@contextlib.contextmanager
def record_pods(lab: Lab, selector: str, history: PodHistory) -> Iterator[None]:
    """Note each change of the pods of a field selector, for the time of a block."""
    stop = threading.Event()
    arguments = (lab, selector, history, stop)
    threading.Thread(target=_follow, args=arguments, name="pod-history", daemon=True).start()
    try:
        yield
    finally:
        stop.set()  # the thread ends with its request


def _follow(lab: Lab, selector: str, history: PodHistory, stop: threading.Event) -> None:
    """After an error, the watch goes on where it was. So only expired changes are lost."""
    try:
        while not stop.is_set():
            try:
                for change in lab.api.changes("/api/v1/pods", selector, history.version, _WATCH):
                    history.take(change, lab.now())
            except ApiUnavailable:
                stop.wait(_PAUSE)
    finally:
        history.take({"type": "ERROR"}, lab.now())

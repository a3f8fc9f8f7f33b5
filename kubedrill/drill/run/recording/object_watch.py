"""Follow one kind of object through a Kubernetes watch, and record its changes and its gaps.

Polling would not do, since some states are in the API only for a moment.
"""

import threading
from collections.abc import Callable, Iterable

from kubedrill.cluster.kube.client import ApiForbidden, ApiUnavailable
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.judge import windows
from kubedrill.drill.results.observed import StateChange
from kubedrill.drill.results.run import Window

# The duration of each watch request. It is short, since only a watch's end or a change shows that
# the API still responds.
REQUEST_SECONDS = 5
# Seconds to pause after a failed request.
_RETRY_PAUSE = 0.5
# The most changes that a watch keeps. The rest of the run is a gap.
MAX_CHANGES = 20_000

# Gets the time, an object's old state and its new one. One that does not exist is empty.
Comparison = Callable[[float, Object, Object], Iterable[StateChange]]


class ObjectWatch:
    """The changes of some objects during a run. Those of the first list have not changed.

    Attributes:
        version: the resourceVersion up to which all changes are known; '' if some are missing.
    """

    def __init__(self, compare: Comparison = lambda *_: ()) -> None:
        self._compare = compare
        self._lock = threading.Lock()
        self._objects_by_uid: dict[str, Object] = {}
        self._listed_uids: set[str] = set()
        self._changes: list[StateChange] = []
        self._unwatched: list[Window] = []
        self._interruptions: list[Window] = []
        self._known_until = 0.0
        self.version = ""

    @property
    def _is_in_sync(self) -> bool:
        """Whether all objects have been listed, and no change was lost since."""
        return self.version != ""

    @property
    def _has_listed(self) -> bool:
        return bool(self._unwatched)

    def follow(
        self,
        read_changes: Callable[[str], Iterable[Object]],
        read_version: Callable[[], str],
        now: Callable[[], float],
        stop: threading.Event,
    ) -> None:
        """Process watch events in a thread, until `stop` is set.

        Args:
            read_changes: gets the resourceVersion to resume from, and yields watch events. Given
                '', it first yields all existing objects, followed by a BOOKMARK.
            read_version: returns the resourceVersion that the API has reached.
        """
        arguments = (read_changes, read_version, now, stop)
        threading.Thread(
            target=self._process_events, args=arguments, name="object-watch", daemon=True
        ).start()

    def process_event(self, event: Object, now: float) -> None:
        """Process one watch event, received at the time `now`."""
        if event["type"] == "ERROR":  # the version has expired
            self._lose_sync()
            return
        with self._lock:
            if event["type"] != "BOOKMARK":
                self._update(event["object"], now, is_gone=event["type"] == "DELETED")
            elif not self._is_in_sync:
                self._end_list(now)
        # The versions of listed objects are in no order, so during a list only the BOOKMARK counts.
        if self._is_in_sync or event["type"] == "BOOKMARK":
            self.version = event["object"]["metadata"]["resourceVersion"]
            self._known_until = now

    def list_changes(self, now: float) -> list[StateChange]:
        with self._lock:
            return list(self._changes)

    def list_unwatched(self, now: float) -> list[Window]:
        """Return the times whose changes are lost."""
        periods = list(self._unwatched)
        if not self._is_in_sync:
            periods.append((self._known_until, now))
        return periods

    def list_unknown(self, now: float) -> list[Window]:
        """Return the times whose changes are lost, or came late because the API did not respond."""
        return windows.unite([*self.list_unwatched(now), *self._interruptions])

    def list_gaps(self, now: float) -> list[Window]:
        """Return the times that `list_changes` does not cover."""
        is_full = len(self._changes) >= MAX_CHANGES
        overflow = [(self._changes[-1].time, now)] if is_full else []
        return windows.unite([*self.list_unknown(now), *overflow])

    def _lose_sync(self) -> None:
        """Make the next request list all objects again. The time until then is a gap."""
        self.version = ""
        self._listed_uids.clear()

    def _check_for_restore(self, read_version: Callable[[], str]) -> None:
        """List again if etcd has gone back, as after a restore without --bump-revision.

        The API accepts a watch from a version in its future, and withholds all events until then.
        """
        if self._is_in_sync and int(read_version()) < int(self.version):
            self._lose_sync()

    def _record(self, old: Object, new: Object, now: float) -> None:
        """Record a new state of an object. The caller holds the lock."""
        if self._has_listed and len(self._changes) < MAX_CHANGES:
            self._changes += self._compare(round(now, 2), old, new)

    def _update(self, item: Object, now: float, *, is_gone: bool) -> None:
        uid = item["metadata"]["uid"]
        old = self._objects_by_uid.get(uid, {})
        self._objects_by_uid[uid] = item
        if not self._is_in_sync:
            self._listed_uids.add(uid)
        self._record(old, item, now)
        if is_gone:
            del self._objects_by_uid[uid]
            self._record(item, {}, now)

    def _end_list(self, now: float) -> None:
        """Record that the objects which a new list lacks are gone, and that changes are lost."""
        for uid in self._objects_by_uid.keys() - self._listed_uids:
            self._record(self._objects_by_uid.pop(uid), {}, now)
        self._unwatched.append((self._known_until, now))

    def _process_events(
        self,
        read_changes: Callable[[str], Iterable[Object]],
        read_version: Callable[[], str],
        now: Callable[[], float],
        stop: threading.Event,
    ) -> None:
        """Process events until `stop` is set.

        After an error, the watch resumes from its last version, so only expired events are lost.
        """
        last_contact = now()
        was_interrupted = False
        try:
            while not stop.is_set():
                try:
                    if was_interrupted:
                        self._check_for_restore(read_version)
                    requested_at = now()
                    for event in read_changes(self.version):
                        last_contact = now()
                        self.process_event(event, last_contact)
                    last_contact = now()
                    # An API server that shuts down ends its watches early, without an error.
                    was_interrupted = last_contact - requested_at < REQUEST_SECONDS - 1
                    # Events have no bookmarks, so only this shows that a quiet time was watched.
                    if self._is_in_sync and not was_interrupted:
                        self._known_until = last_contact
                except ApiUnavailable as error:
                    was_interrupted = True
                    # An API server that has just started forbids everything for a moment.
                    stop.wait(REQUEST_SECONDS if isinstance(error, ApiForbidden) else _RETRY_PAUSE)
                    self._interruptions.append((last_contact, now()))
                    last_contact = now()
        finally:
            if not stop.is_set():  # this thread has crashed
                self._lose_sync()

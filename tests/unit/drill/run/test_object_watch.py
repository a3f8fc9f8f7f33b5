"""A watch notices a restore of etcd, and knows that a quiet time was watched."""

import threading
from collections.abc import Callable, Iterator

import pytest
from watched_objects import Item, item

from kubedrill.cluster.kube.client import ApiUnavailable
from kubedrill.drill.results.observed import StateChange
from kubedrill.drill.run.recording.object_watch import REQUEST_SECONDS, ObjectWatch


class ScriptedApi:
    """An API whose watches are silent. Each one plays the next step."""

    def __init__(self) -> None:
        self.time = 0.0
        self.version = 100
        self.names = ["old", "new"]
        self.version_reads = 0

    def play(self, *steps: Callable[[], list[Item] | None]) -> ObjectWatch:
        remaining = list(steps)
        stop = threading.Event()

        def read_changes(version: str) -> Iterator[Item]:
            if not version:
                yield from ({"type": "ADDED", "object": item(name)} for name in self.names)
                listing = {"metadata": {"resourceVersion": str(self.version)}}
                yield {"type": "BOOKMARK", "object": listing}
            if remaining:
                yield from remaining.pop(0)() or ()
            else:
                stop.set()

        watch = ObjectWatch(_list_removals)
        watch.follow(read_changes, self._read_version, lambda: self.time, stop)
        assert stop.wait(20)
        return watch

    def stay_quiet(self) -> None:
        self.time += REQUEST_SECONDS

    def _read_version(self) -> str:
        self.version_reads += 1
        return str(self.version)


def _list_removals(time: float, old: Item, new: Item) -> list[StateChange]:
    return [] if new else [StateChange(time, "gone", old["metadata"]["name"])]


@pytest.mark.parametrize("ends_with_error", [True, False])
def test_after_a_restore_the_objects_are_listed_again(ends_with_error: bool) -> None:
    api = ScriptedApi()

    def restore() -> None:
        api.time += 2
        api.version = 99
        api.names = ["old"]
        if ends_with_error:
            raise ApiUnavailable("it is down")

    watch = api.play(api.stay_quiet, restore, api.stay_quiet)
    assert watch.list_changes(20) == [StateChange(7, "gone", "new")]
    assert watch.list_unwatched(20) == [(0, 0), (5, 7)]


def test_a_restart_of_the_api_alone_loses_nothing() -> None:
    api = ScriptedApi()
    watch = api.play(api.stay_quiet, lambda: None, api.stay_quiet, api.stay_quiet)
    assert (watch.list_unwatched(20), api.version_reads) == ([(0, 0)], 1)


def test_quiet_minutes_before_a_version_expires_are_no_gap() -> None:
    api = ScriptedApi()

    def expire() -> list[Item]:
        api.time += 0.25
        return [{"type": "ERROR"}]

    watch = api.play(*[api.stay_quiet] * 120, expire)
    assert watch.list_gaps(700) == [(0, 0), (600, 600.25)]

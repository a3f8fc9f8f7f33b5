"""Judge from the audit log whether a leader that wakes without its Lease stands down. Pure."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from kubedrill.scenario.controllers.api_requests import WRITES, ApiRequest

LEASES = "leases.coordination.k8s.io"
# Every pod may write these: they hold no work.
_NO_WORK = ("events", "events.k8s.io", LEASES, ".authentication.k8s.io", ".authorization.k8s.io")


class StandingDown(NamedTuple):
    """The seconds until an old leader's last work; else what it went on with, or '' if unknown."""

    after: float | None
    work: str = ""


@dataclass(frozen=True)
class OldLeader:
    """A pod that was frozen. Times are seconds of the run.

    Args:
        deadline: from then on, it must know that it has lost its Lease.
    """

    pod: str
    standbys: Collection[str]
    frozen: float
    woke: float
    deadline: float

    def judge(self, requests: Sequence[ApiRequest]) -> StandingDown:
        """Quiet proves something only if the new leader had work, or the old one hears of none."""
        writes = list(filter(_is_work, requests))
        of_others = [write for write in writes if write.client in self.standbys]
        of_every_pod = {write.resource for write in of_others if write.start < self.frozen}
        of_successor = [write for write in of_others if write.start > self.deadline]
        shared = set(map(_name_object, of_successor))
        last = self.woke
        for write in writes:
            is_leaders = write.resource not in of_every_pod or _name_object(write) in shared
            if write.client == self.pod and is_leaders:
                if write.start > self.deadline:
                    return StandingDown(None, f"{write.verb} {_name_object(write)}")
                last = max(last, write.start)
        had_work = any(write.resource not in of_every_pod for write in of_successor)
        if had_work or self._has_stopped_watching(requests):
            return StandingDown(round(last - self.woke, 1))
        return StandingDown(None)

    def _has_stopped_watching(self, requests: Sequence[ApiRequest]) -> bool:
        """Return whether the pod had watches that standbys lack, and has closed them all."""
        before, of_standbys, still = set(), set(), set()
        for watch in (request for request in requests if request.verb == "watch"):
            if watch.client in self.standbys and watch.start < self.frozen:
                of_standbys.add(watch.resource)
            elif watch.client == self.pod:
                if watch.is_open_at(self.frozen) and not watch.name:
                    before.add(watch.resource)
                if watch.end is None or watch.end > self.deadline:
                    still.add(watch.resource)
        of_leader = before - of_standbys
        return bool(of_leader) and of_leader.isdisjoint(still)


def _is_work(request: ApiRequest) -> bool:
    """A write that the API refuses, as for a conflict, shows work too."""
    return request.verb in WRITES and not request.resource.endswith(_NO_WORK)


def _name_object(request: ApiRequest) -> str:
    return f"{request.resource} {'/'.join(filter(None, [request.namespace, request.name]))}".strip()

"""Find the times in which etcd had no quorum, from the observed history of its members."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.judge import windows
from kubedrill.results import observed
from kubedrill.results.observed import ClusterHistory
from kubedrill.results.run import Requirement, Window


@dataclass(frozen=True)
class Explanation:
    """A time in which requests had to fail, and the reason; '' if others give it."""

    start: float
    end: float
    reason: str = ""


@dataclass(frozen=True)
class MemberStop:
    """A time in which a member of etcd was seen to be down.

    Args:
        down: until its node was back, or else its process.
        not_back: the members whose nodes were back at its start, but whose etcd did not run yet.
    """

    member: str
    down: Window
    not_back: tuple[str, ...] = ()


def list_losses(history: ClusterHistory, outages: Sequence[Window] = ()) -> list[Explanation]:
    """Return the times in which etcd was seen to lack its quorum, given the API's outages."""
    return explain_api_outages(_list_stops(history), len(history.members), outages)


def require_kept(history: ClusterHistory, outages: Sequence[Window] = ()) -> Requirement:
    """Return the requirement that most members of etcd had a process at all times."""
    text = "etcd keeps its quorum"
    if losses := list_losses(history, outages):
        return Requirement(text, losses[0].reason, False, proven=True)
    if _may_be_lost_unseen(history):
        return Requirement(text, "its members could not be observed", False, undecided="other")
    return Requirement(text, f"most of its {len(history.members)} members always ran", True)


def _list_stops(history: ClusterHistory) -> list[MemberStop]:
    # For each time without a process: the member, that time, and when its node was back.
    absences = []
    for member, stretches in history.members.items():
        for start, end in observed.select(stretches, "down"):
            downtimes = history.list_node_downtimes(member)
            boots = [boot for _, boot in downtimes if start < boot <= end]
            absences.append((member, start, end, max(boots, default=end)))
    stops = []
    for member, start, _, node_back in sorted(absences, key=lambda absence: absence[1]):
        booting = sorted(other for other, _, end, back in absences if back <= start < end)
        stops.append(MemberStop(member, (start, node_back), tuple(booting)))
    return stops


def _may_be_lost_unseen(history: ClusterHistory) -> bool:
    """Return whether a member was never seen, or one was down while too few were seen to be up."""
    up_times = [observed.select(stretches, "up") for stretches in history.members.values()]
    if not up_times or not all(up_times):
        return True
    for stop in _list_stops(history):
        steady = [times for times in up_times if not windows.subtract([stop.down], times)]
        if 2 * len(steady) <= len(up_times):
            return True
    return False


def explain_api_outages(
    stops: Sequence[MemberStop], members: int, outages: Sequence[Window]
) -> list[Explanation]:
    """Return the times in which etcd lacked its quorum.

    If a drill stops members together, it intends the outage, and only the time until the undo is
    explained. If it stops one before another is back, the whole outage is its own doing.
    """
    explanations = []
    for stop in stops:
        start, end = stop.down
        together = [other for other in stops if other.down[0] <= start < other.down[1]]
        stopped = sorted({other.member for other in together})
        overlapping = [outage for outage in outages if outage[0] <= end and start <= outage[1]]
        if 2 * len(stopped) >= members:
            reason = f"etcd had no quorum while {_join_with_verb(stopped)} down"
            first_back = min(other.down[1] for other in together)
            explanations.append(Explanation(start, first_back, reason))
        elif 2 * len({*stopped, *stop.not_back}) < members:
            continue
        elif not overlapping:
            absent = sorted({*stopped, *stop.not_back})
            reason = f"etcd had no quorum while {_join_with_verb(absent)} down"
            explanations.append(Explanation(start, start, reason))
        else:
            # etcd is back a little sooner than the API servers, which are all that probes see.
            outage_start = max(start, overlapping[0][0])
            outage_end = overlapping[-1][1]
            lasted = f"for up to {outage_end - outage_start:.0f} s"
            cause = f"{stop.member} was shut down before {_join_with_verb(stop.not_back)} back"
            reason = f"etcd had no quorum {lasted}: {cause}"
            explanations.append(Explanation(start, outage_end, reason))
    return explanations


def _join_with_verb(members: Sequence[str]) -> str:
    """Return 'a was', or 'a and b were'."""
    verb = "were" if len(members) > 1 else "was"
    return f"{' and '.join(members)} {verb}"

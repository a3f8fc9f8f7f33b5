"""Find the outages that the cluster's own state explains on any host. No load excuses those."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.results.run import Window


@dataclass(frozen=True)
class Explanation:
    """A time in which requests had to fail, and the reason; '' if others give it."""

    start: float
    end: float
    reason: str = ""


@dataclass(frozen=True)
class MemberStop:
    """A fault that took a member of etcd down.

    Args:
        down: from the fault's start until its undo had ended.
        not_back: the members of earlier faults that were undone, but whose etcd did not run yet.
    """

    member: str
    down: Window
    not_back: tuple[str, ...] = ()


def explain_api_outages(stops: Sequence[MemberStop], members: int, outages: Sequence[Window]) -> list[Explanation]:
    """Return the times in which etcd lacked its quorum.

    If a drill stops members together, it intends the outage, and only the time until the undo is
    explained. If it stops one before another is back, the whole outage is its own doing.
    """
    explanations = []
    for stop in stops:
        start, end = stop.down
        together = [other for other in stops if other.down[0] <= start < other.down[1]]
        stopped = list(dict.fromkeys(other.member for other in together))
        if _lacks_quorum(members, len(stopped)):
            reason = f"etcd had no quorum while {_name(stopped)} down"
            until = min(other.down[1] for other in together)
            explanations.append(Explanation(start, until, reason))
        elif _lacks_quorum(members, len({*stopped, *stop.not_back})):
            hit = [outage for outage in outages if outage[0] <= end and start <= outage[1]]
            if hit:
                explanations.append(_explain_haste(stop, max(start, hit[0][0]), hit[-1][1]))
    return explanations


def _lacks_quorum(members: int, missing: int) -> bool:
    return 2 * missing >= members


def _explain_haste(stop: MemberStop, start: float, end: float) -> Explanation:
    """etcd is back a little sooner than the API servers, which are all that probes see."""
    haste = f"{stop.member} was shut down before {_name(stop.not_back)} back"
    reason = f"etcd had no quorum for up to {end - start:.0f} s: {haste}"
    return Explanation(stop.down[0], end, reason)


def _name(members: Sequence[str]) -> str:
    return f"{' and '.join(members)} {'were' if members[1:] else 'was'}"

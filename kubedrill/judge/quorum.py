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
        stopped = sorted({other.member for other in together})
        hit = [outage for outage in outages if outage[0] <= end and start <= outage[1]]
        if 2 * len(stopped) >= members:
            reason = f"etcd had no quorum while {_name(stopped)} down"
            explanations.append(Explanation(start, min(other.down[1] for other in together), reason))
        elif hit and 2 * len({*stopped, *stop.not_back}) >= members:
            # etcd is back a little sooner than the API servers, which are all that probes see.
            lasted = f"for up to {hit[-1][1] - max(start, hit[0][0]):.0f} s"
            haste = f"{stop.member} was shut down before {_name(stop.not_back)} back"
            explanations.append(Explanation(start, hit[-1][1], f"etcd had no quorum {lasted}: {haste}"))
    return explanations


def _name(members: Sequence[str]) -> str:
    return f"{' and '.join(members)} {'were' if members[1:] else 'was'}"

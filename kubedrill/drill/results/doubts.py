"""`Doubt`, the one value that says: this cannot count.

An *omission* is a doubt about what a run has left out or added. An *excuse* is a doubt that puts a
missed requirement down to something outside the cluster. The field names are a stored format.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Literal

# drill/judge/findings/omissions.py explains the kinds that may be exempt. Of the others, 'harm' is
# known to hurt production, 'connection' was blocked, 'record' could not be read, 'limit' is some
# nodes of a role that a runbook's `--limit` left out, and 'sourced' is a file that a script did not
# get.
OmissionKind = Literal[
    "adapted",
    "added-nodes",
    "binaries",
    "chosen",
    "connection",
    "edit",
    "failed-job",
    "file",
    "harm",
    "limit",
    "load-balancer",
    "node-traffic",
    "object",
    "old-version",
    "packages",
    "plugin",
    "pod-traffic",
    "procedure",
    "record",
    "request",
    "roles",
    "setting",
    "shape",
    "sourced",
    "timers",
    "unread",
    "unread-kubelets",
    "untested",
    "version",
    "zones",
]


class DoubtKind(StrEnum):
    """The kinds of doubts other than omissions."""

    # Excuses. `EXCUSES` says when each applies.
    STARVED = "starved"
    DELAYED = "delayed"
    MISROUTED = "misrouted"
    SLOW_NODES = "slow-nodes"
    FIREWALL = "firewall"
    API_LOST = "api-lost"
    NO_ROOM = "no-room"
    # The samples do not decide a limit.
    LATE = "late"  # for a while, no request was sent
    FEW = "few"
    CHANCE = "chance"  # a few requests in a row may all have gone to dead pods
    CLOSE = "close"  # the limit is between the bounds
    EARLIER = "earlier"  # an outage from before went on
    UNFINISHED = "unfinished"  # the fault ended before a recovery was seen
    NOT_MEASURED = "not-measured"
    UNWATCHED = "unwatched"
    STOPPING = "stopping"  # a pod had not ended yet
    # The run itself went wrong.
    ASLEEP = "asleep"
    UNANSWERED = "unanswered"  # a probe never got a good response
    PRECONDITION = "precondition"
    BROKEN = "broken"  # the set-up, a probe, an undo or the drill's code
    INCOMPLETE = "incomplete"  # not all that was asked for was done


class Effect(StrEnum):
    """What a doubt does to a verdict. None voids a proven failure."""

    NONE = "none"
    # A missed requirement in its scope is undecided, unless the cluster's own state explains it.
    EXCUSES = "excuses"
    # The run cannot pass, and each missed requirement in its scope is undecided.
    VOIDS = "voids"
    FAILS = "fails"


# What overloaded the host: a CPU limit, other programs, or the cluster's own nodes. With 'bursts',
# nodes waited for a core although much of the time was idle.
Overload = Literal["", "limit", "others", "nodes", "bursts"]
# Why a run or a requirement has no verdict: only because the host was busy, or for another reason.
Cause = Literal["", "busy", "other"]

# A scope lists the subjects of requirements: names of probes, and these.
Scope = tuple[str, ...]
ANY_PROBE = "*"
APPLICATION = "(application)"  # a check of the user's pods
CLUSTER = "(cluster)"  # any other check
NOTHING: Scope = ()
SAMPLES: Scope = (ANY_PROBE,)
CHECKS: Scope = (APPLICATION, CLUSTER)
EVERYTHING: Scope = (*SAMPLES, *CHECKS)

# All excuses: which result each makes undecided, and when. The manual shows this table.
EXCUSES: dict[str, tuple[str, str]] = {
    DoubtKind.STARVED: (
        "a request timed out, or a state never came",
        "a node waited for a core for at least half of that time",
    ),
    DoubtKind.DELAYED: (
        "a response was slow, or a state came late",
        "it would have been in time without the waits for a core",
    ),
    DoubtKind.MISROUTED: (
        "a Service refused a connection",
        "kube-proxy may have missed a pod's end, since it or the API had just waited for a core",
    ),
    DoubtKind.LATE: (
        "too few requests were sent",
        "the host has delayed them, or kubedrill sent fewer to spare it",
    ),
    DoubtKind.SLOW_NODES: (
        "any delay, or a failed container",
        "the nodes are emulated, and so slower than real hardware",
    ),
    DoubtKind.FIREWALL: (
        "your application missed a requirement",
        "the firewall had blocked a server by then, which the application may need",
    ),
    DoubtKind.API_LOST: (
        "your application recovered late from the loss of a node, or a container crashed",
        "that node was a control plane, and pods may have been without the API until then",
    ),
    DoubtKind.NO_ROOM: (
        "a pod of yours never started",
        "the cluster has no node or no image for it",
    ),
}
# These omissions do not leave a claim open, but refute it.
_HARMS: tuple[OmissionKind, ...] = ("edit", "failed-job", "harm")


@dataclass(frozen=True)
class Wait:
    """A time in which a run waited for something that came too late, or never.

    Args:
        limit: the seconds that it was allowed to take, if it came at `end`; 0 if it never came.
        workloads: NAMESPACE/NAME of the workloads or pods that were awaited, if that is known.
    """

    start: float
    end: float
    limit: float = 0
    workloads: tuple[str, ...] = ()


@dataclass(frozen=True)
class Doubt:
    """A reason why some result of a run cannot count.

    Args:
        text: what it is, as a clause.
        name: how `--accept` names an omission; '' if its kind bears on no claim.
        exemption: in a finished run, why an omission does not bear on the verdict; '' if it does.
        scope: the requirements that rest on it.
        since: it concerns no requirement whose period had ended by then, in seconds of the run.
        wait: the wait that has run out, if mere slowness may be the reason.
        overload: what used the host's cores, if that is the reason.
    """

    kind: OmissionKind | DoubtKind
    text: str
    name: str = ""
    exemption: str = ""
    scope: Scope = NOTHING
    since: float = 0
    wait: Wait | None = None
    overload: Overload = ""

    @property
    def effect(self) -> Effect:
        if self.exemption:
            return Effect.NONE
        if self.kind in _HARMS:
            return Effect.FAILS
        return Effect.EXCUSES if self.kind in EXCUSES else Effect.VOIDS

    @property
    def cause(self) -> Cause:
        return "busy" if self.overload else "other"

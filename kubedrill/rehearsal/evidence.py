"""The values from which a rehearsal is judged, besides its run and samples.

They are saved as rehearsal.json beside report.json. Times are seconds of the run.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from functools import cached_property
from pathlib import Path

from pydantic import TypeAdapter

from kubedrill.checkup.findings import Disruption
from kubedrill.host.cpu import CpuTime
from kubedrill.judge.load import HostLoad, LoadLog
from kubedrill.judge.verdict import Ending
from kubedrill.rehearsal.event_kinds import EventKind
from kubedrill.results import old_rehearsals
from kubedrill.results.run import Cause, Cell, Requirement, Verdict

FILE = "rehearsal.json"
Window = tuple[float, float]
# An application must recover within this many seconds after a node became NotReady.
RECOVERY_SECONDS = 5
# Seconds after which an operation of the user's own client has failed, whatever its result.
CLIENT_PATIENCE = 5.0
# The same for a request of `--slow` (cmd/probe/own.go).
SLOW_PATIENCE = 60.0


class RowKind(StrEnum):
    """What a row measures."""

    # A rule of an Ingress or HTTPRoute, through a controller.
    ROUTE = "route"
    # A request that users send, too.
    REQUEST = "request"
    # A request that takes seconds, and must not be cut off.
    SLOW = "slow"
    HEALTH = "health"
    CONNECTION = "connection"
    # The operations of the user's own client.
    CLIENT = "client"
    # Whether a workload without a Service has a ready pod.
    PODS = "pods"


@dataclass(frozen=True)
class TableRow:
    """A row of the table.

    Args:
        service: NAMESPACE/NAME of the Service that responds in the end, or of the workload.
        lane: the name of its samples.
        request: what is sent, in words.
        controller: the application's own Service through which a route is called.
        kept_lane: the name of the samples of the same request over kept connections.
    """

    name: str
    service: str
    lane: str
    request: str = ""
    kind: RowKind = RowKind.REQUEST
    controller: str = ""
    kept_lane: str = ""

    @property
    def is_shallow(self) -> bool:
        """Whether the row calls a Service, but sends nothing that its users send."""
        return self.kind in (RowKind.HEALTH, RowKind.CONNECTION)

    @property
    def may_keep_connections(self) -> bool:
        """Whether an event can end a connection that a client of this row keeps."""
        return self.kind in (RowKind.REQUEST, RowKind.HEALTH) or bool(self.controller)


@dataclass(frozen=True)
class Advice:
    """A finding of the check-up, as a cell cites it.

    Args:
        text: the problem, its place in the files, and the fix.
        services: the finding's workload, and the Services that send requests to it.
        is_for_outages: whether it explains only a time in which nothing was served.
    """

    rule: str
    text: str
    services: tuple[str, ...]
    explains: tuple[Disruption, ...]
    is_for_outages: bool = False


@dataclass(frozen=True)
class Eviction:
    """The early eviction of the pods of lost nodes.

    Args:
        nodes_returned: when the nodes were given back.
        default_delays: by row, how much later Kubernetes' defaults would have evicted its pods.
        stuck: the rows that can get no pod until the nodes return.
        not_ready: when the nodes became NotReady; 0 if that is unknown.
    """

    time: float
    nodes_returned: float
    default_delays: Mapping[str, float]
    stuck: tuple[str, ...] = ()
    not_ready: float = 0.0


@dataclass(frozen=True)
class Dependency:
    """A Service that was down or slow on purpose.

    Args:
        delay: seconds added to each round trip; 0 if the Service was down.
    """

    service: str
    delay: float


@dataclass
class EventPart:
    """One fault of an event, with the recovery from it. The event fills it in as it goes.

    Args:
        situation: words that can follow 'while', such as 'worker-1 is dead'.
        hit: the rows whose pods the fault reached.
        wiped: the rows that lost all their pods.
        held: the time in which the fault of a dependency was in place on all nodes.
        blocked: why a drain could not be carried out.
        lost_nodes: those that were dead or cut off.
        evidence: by row, what its pods logged when its requests failed.
        acted: when the fault began, if `start` is a moment earlier; else 0.
        budgets: the PodDisruptionBudgets that allowed no eviction when the drain was blocked.
    """

    situation: str
    start: float
    hit: tuple[str, ...] = ()
    wiped: tuple[str, ...] = ()
    end: float = 0.0
    held: Window = (0, 0)
    blocked: str = ""
    eviction: Eviction | None = None
    dependency: Dependency | None = None
    evidence: dict[str, str] = field(default_factory=dict)
    lost_nodes: tuple[str, ...] = ()
    acted: float = 0.0
    budgets: tuple[str, ...] = ()

    @property
    def window(self) -> Window:
        """The start and the end."""
        return self.start, self.end


class EventFailure(StrEnum):
    """Why an event did not complete."""

    # A drain could not evict a pod.
    BLOCKED = "blocked"
    # The API or Helm refused a release.
    REFUSED = "refused"
    # A hook or a pod of a release failed, or did not start.
    NOT_STARTED = "not-started"
    # The time ran out, and not all pods were ready.
    NOT_READY = "not-ready"
    # The same, since the cluster has no node or no image for one of them.
    NO_ROOM = "no-room"
    # All pods were ready, but requests went on failing.
    STILL_FAILING = "still-failing"
    # A release has deleted data, or changed a Secret under running pods.
    HARMED = "harmed"
    # A webhook has blocked the return of its own pods.
    DEADLOCK = "deadlock"


@dataclass(frozen=True)
class PlayedEvent:
    """What happened in one event.

    Args:
        parts: None if the event was not played.
        problem: the `setback` in words, or why the cluster is not fit for the event.
        setback: how the event failed. It counts only if there is a `problem`.
        failing_rows: those that went on failing.
        verify_problem: why `--verify` failed; '' if it passed; None if it gave no result.
        verify_failure: the kind of that failure: 'status 1', or 'timeout'.
        harms: each object of the setback, with what happened to it: 'Secret a/b: key changed'.
    """

    kind: EventKind
    parts: tuple[EventPart, ...] | None
    problem: str = ""
    verify_problem: str | None = None
    setback: EventFailure = EventFailure.NOT_READY
    failing_rows: tuple[str, ...] = ()
    verify_failure: str = ""
    harms: tuple[str, ...] = ()

    @property
    def window(self) -> Window:
        """The start of the first part, and the end of the last."""
        return (self.parts[0].start, self.parts[-1].end) if self.parts else (0, 0)


@dataclass(frozen=True)
class ContainerEnd:
    """A container that was killed at the end of its grace period, or that crashed.

    Args:
        failure: KILLED or CRASHED, of judge/failures.py.
        reason: the kubelet's word for it, such as OOMKilled.
    """

    time: float
    container: str
    failure: str
    status: int
    reason: str = ""


@dataclass(frozen=True)
class PodLife:
    """The history of one of the application's pods, as the API reported it.

    Args:
        name: NAMESPACE/NAME.
        rows: those that measure the pod.
        ready: the times in which Services sent it requests.
        stopping: from its deletion until it was gone; None if it was not deleted.
        is_gone: False if it was still stopping at the end of the run.
        pre_stop: the longest of `sleeps`, in older runs that lack those.
        sleeps: by container, the seconds that its preStop hook sleeps, as far as is known.
        grace: its terminationGracePeriodSeconds.
    """

    name: str
    node: str
    rows: tuple[str, ...]
    ready: tuple[Window, ...] = ()
    stopping: Window | None = None
    is_gone: bool = True
    pre_stop: float | None = None
    grace: float = 30
    ends: tuple[ContainerEnd, ...] = ()
    sleeps: Mapping[str, float] = field(default_factory=dict)


@dataclass(frozen=True)
class Conditions:
    """What the host and the nodes went through. This decides who is to blame for a missed limit.

    Args:
        slowdown: how many times slower than real hardware the nodes were.
        cpu: the host's CPU time, each second.
        waits: times, each with the seconds that nodes had waited for a core until then. Empty if
            the kernel does not tell.
        unsampled: by row, why a part of the run has no samples.
        nodes_down: by row, the times in which a drill had the nodes of all its pods down.
        kept_connections: False if the cluster's probe is too old to keep any.
        interval: seconds between two requests that the user wanted; 0 in older runs.
        unwatched: the times in which changes of pods went unseen.
        throttled: as `waits`, for the seconds in which a CPU limit stopped the nodes.
    """

    slowdown: float = 1
    cpu: tuple[tuple[float, CpuTime], ...] = ()
    waits: tuple[tuple[float, float], ...] = ()
    unsampled: Mapping[str, str] = field(default_factory=dict)
    nodes_down: Mapping[str, tuple[Window, ...]] = field(default_factory=dict)
    kept_connections: bool = True
    interval: float = 0
    unwatched: tuple[Window, ...] = ()
    throttled: tuple[tuple[float, float], ...] = ()

    @cached_property
    def load(self) -> HostLoad:
        """The load of the host."""
        return HostLoad(LoadLog(self.cpu, self.waits, self.throttled, self.slowdown))


@dataclass(frozen=True)
class GivenLimit:
    """A limit of `--within` for one row.

    Args:
        event: '' if the user named none.
        value: seconds, or percent of failed requests.
        name: the user's name for the row, or for several.
    """

    event: str
    row: str
    kind: str
    value: float
    name: str = ""


@dataclass(frozen=True)
class UserLimits:
    """What the user accepts.

    Args:
        baseline: the cells of an earlier rehearsal.
        accepted: each a kind of `ContainerEnd`, and a row for which it is only a warning.
        real_requests: whether a pass needs real requests to each Service and worker.
    """

    given: tuple[GivenLimit, ...] = ()
    baseline: tuple[Cell, ...] = ()
    accepted: tuple[tuple[str, str], ...] = ()
    real_requests: bool = False


@dataclass(frozen=True)
class Played:
    """The events of a run. There are none if the run broke off.

    Args:
        left_out: by name, why the cluster is not fit for an event that the user did not ask for.
    """

    events: tuple[PlayedEvent, ...] = ()
    conditions: Conditions = Conditions()
    pods: tuple[PodLife, ...] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class RunOutcome:
    """The verdict and the cells of one run. The other values are those of a `Run`."""

    verdict: Verdict
    cause: Cause
    reason: str
    cells: tuple[Cell, ...]
    by_cells: bool = False
    left_out: Mapping[str, str] = field(default_factory=dict)
    by_requirements: bool = False
    controllers: Mapping[str, tuple[Requirement, ...]] = field(default_factory=dict)


@dataclass(frozen=True)
class Evidence:
    """Everything that judging needs to know of one run.

    Args:
        doubts: why the samples cannot be trusted.
        later_runs: the outcomes of the drills that `--event` added after this run.
    """

    rows: tuple[TableRow, ...]
    limits: UserLimits
    advice: tuple[Advice, ...]
    played: Played
    ending: Ending
    doubts: tuple[str, ...] = ()
    later_runs: tuple[RunOutcome, ...] = ()


def save(evidence: Evidence, directory: Path) -> None:
    """Write evidence into the directory of its run."""
    (directory / FILE).write_text(json.dumps(asdict(evidence)) + "\n")


def load(directory: Path) -> Evidence:
    """Return the evidence of a run."""
    content = json.loads((directory / FILE).read_text())
    try:
        old_rehearsals.upgrade_evidence(content)
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"{FILE} lacks a part") from error
    return TypeAdapter(Evidence).validate_python(content)

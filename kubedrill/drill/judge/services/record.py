"""What a run records of the user's Services, so that the judge can make their requirements.

The field names are a stored format.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple

from kubedrill.drill.judge.limits import RequestLimit
from kubedrill.drill.judge.measurements import ProbeConditions
from kubedrill.drill.judge.services.events import DrillCrash, PlayedEvent
from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.run import Cell, Window

# Seconds after which an operation of the user's own client has failed, whatever its result.
CLIENT_TIMEOUT_SECONDS = 5.0
# Seconds after which a request of `--slow` has failed. The probe (cmd/probe/own.go) enforces it.
SLOW_TIMEOUT_SECONDS = 60.0


class RowKind(StrEnum):
    """What a row measures."""

    # A rule of an Ingress or HTTPRoute, through a controller.
    ROUTE = "route"
    # A real request, such as the application's users send.
    REQUEST = "request"
    # A request that takes seconds, and must not be cut off.
    SLOW = "slow"
    # A health check, such as the request of the readiness probe.
    HEALTH = "health"
    # Only a TCP connection, without a request.
    CONNECTION = "connection"
    # The operations of the user's own client.
    CLIENT = "client"
    # Whether a workload without a Service has a ready pod.
    PODS = "pods"


@dataclass(frozen=True)
class TableRow:
    """A row, and how it is measured.

    Args:
        service: NAMESPACE/NAME of the Service that responds in the end, or of the workload; ''
            for a URL.
        lane: the name of the probe that measures the row. The samples are stored under this name.
        request: what is sent, in words.
        controller: the application's own Service through which a route is called.
        kept_lane: the name of a second probe, which sends the same request over keep-alive
            connections; '' if there is none.
    """

    name: str
    service: str
    lane: str
    request: str = ""
    kind: RowKind = RowKind.REQUEST
    controller: str = ""
    kept_lane: str = ""

    @property
    def probe_name(self) -> str:
        """The name of the probe that measures the row, and of its samples."""
        return self.lane

    @property
    def is_shallow(self) -> bool:
        """Whether the row only connects or checks health, and so sends no real request."""
        return self.kind in (RowKind.HEALTH, RowKind.CONNECTION)

    @property
    def may_keep_connections(self) -> bool:
        """Whether the row is also worth measuring over keep-alive connections."""
        return self.kind in (RowKind.REQUEST, RowKind.HEALTH) or bool(self.controller)


@dataclass(frozen=True)
class Advice:
    """A finding of the `checkup` rules, which a failed cell may cite as its cause.

    Args:
        text: the problem, its place in the files, and the fix.
        services: the finding's workload, and the Services that send requests to it.
        explains: the kinds of disruption during which the finding can cause failures.
        is_for_outages: whether it explains only a time in which nothing was served.
    """

    rule: str
    text: str
    services: tuple[str, ...]
    explains: tuple[Disruption, ...]
    is_for_outages: bool = False


@dataclass(frozen=True)
class ContainerEnd:
    """A container that was killed at the end of its grace period, or that crashed.

    Args:
        failure: KILLED or CRASHED, of drill/judge/failures.py.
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
        rows: the names of the rows that measure the pod.
        ready: the times in which Services sent it requests.
        stopping: from its deletion until it was gone; None if it was not deleted.
        is_gone: False if it was still stopping at the end of the run.
        sleeps: by container, the seconds that its preStop hook sleeps, as far as is known. The
            name '' stands for an unknown container.
        grace: its terminationGracePeriodSeconds.
        ends: its containers that were killed or crashed.
        is_evicted: whether it was deleted by an eviction, as a drain requests it.
    """

    name: str
    node: str
    rows: tuple[str, ...]
    ready: tuple[Window, ...] = ()
    stopping: Window | None = None
    is_gone: bool = True
    grace: float = 30
    ends: tuple[ContainerEnd, ...] = ()
    sleeps: Mapping[str, float] = field(default_factory=dict)
    is_evicted: bool = False


@dataclass(frozen=True)
class GivenLimit:
    """A limit of `--within` for one row.

    Args:
        event: '' if the user named none.
        kind: what is limited, such as the downtime or the latency (see
            `kubedrill.drill.judge.limits`).
        value: seconds, or percent of failed requests.
        name: the name as the user wrote it. One name, such as 'all', may cover several rows.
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
        given: the limits of `--within`.
        baseline: the cells of an earlier rehearsal. Failures that they already had are excused.
        accepted: from `--accept`: pairs of a `ContainerEnd.failure` and the row for which that
            failure is only a warning.
        real_requests: whether a pass needs real requests to each Service and worker.
    """

    given: tuple[GivenLimit, ...] = ()
    baseline: tuple[Cell, ...] = ()
    accepted: tuple[tuple[str, str], ...] = ()
    real_requests: bool = False


class ProbeLimit(NamedTuple):
    """A limit of `--within` on one probe. `kind` is what it limits, such as DOWNTIME."""

    probe: str
    kind: str
    at_most: float


@dataclass(frozen=True)
class OtherLimit:
    """A limit of the user's that is among the run's demands. Production's timers apply to it, too.

    Its probe has no row, or the drill applies it only to a part of the run.
    """

    probe: str
    limit: RequestLimit


@dataclass(frozen=True)
class ServicesRecord:
    """The user's Services in one run.

    Args:
        events: empty if the run was aborted before it had measured anything.
        crashes: if the event is a drill, those of its faults that were not planned.
        left_out: by event name, why a default event was skipped on this cluster.
        conditions: by probe.
        unwatched: the times in which changes of `pods` went unseen.
        interval: seconds between two requests that the user wanted; 0 if a drill sets the pace.
        saved_grace: how much sooner than in production a dead node is NotReady; None if the
            limits are judged by the cluster's own timers.
        has_aimed: whether a fault was meant to hit the user's pods.
        unknown_pods: by Service, why nobody knows whether its pods were hit.
    """

    rows: tuple[TableRow, ...] = ()
    events: tuple[PlayedEvent, ...] = ()
    limits: UserLimits = UserLimits()
    has_default_limits: bool = True
    advice: tuple[Advice, ...] = ()
    pods: tuple[PodLife, ...] = ()
    crashes: tuple[DrillCrash, ...] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)
    conditions: Mapping[str, ProbeConditions] = field(default_factory=dict)
    unwatched: tuple[Window, ...] = ()
    interval: float = 0
    saved_grace: float | None = None
    other_limits: tuple[OtherLimit, ...] = ()
    has_aimed: bool = False
    unknown_pods: Mapping[str, str] = field(default_factory=dict)

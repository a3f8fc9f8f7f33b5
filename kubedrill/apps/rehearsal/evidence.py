"""The facts that a rehearsal records, so that it can be judged and later judged again.

The evidence is saved as rehearsal.json, so the field names are a stored format. All times are
seconds since the start of the run.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from functools import cached_property
from pathlib import Path

from kubedrill.apps.checkup.findings import Disruption
from kubedrill.apps.rehearsal.event_kinds import EventKind
from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.host.cpu import CpuTime
from kubedrill.drill.judge.load import HostLoad, LoadLog
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.results import old_rehearsals, run_files
from kubedrill.drill.results.run import Cause, Cell, Requirement, Verdict
from kubedrill.system import formats, paths

FILE = "rehearsal.json"
# A time span: its start and its end.
Window = tuple[float, float]
# An application must recover within this many seconds after a node became NotReady.
RECOVERY_SECONDS = 5
# Seconds until each client of a dead API server has given up its connection, and watches another:
# client-go pings after 30 s, and waits 15 s for the response.
_RECONNECT_SECONDS = 47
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
        service: NAMESPACE/NAME of the Service that responds in the end, or of the workload.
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
class Eviction:
    """The eviction of the pods of lost nodes, which kubedrill does early to save minutes.

    Args:
        time: when the pods were evicted.
        nodes_returned: when the fault was undone, so that the nodes could come back.
        default_delays: by row, how much later Kubernetes' defaults would have evicted its pods.
        stuck: the rows that can get no pod until the nodes return.
        not_ready: when the nodes became NotReady; 0 if that is unknown.
    """

    time: float
    nodes_returned: float
    default_delays: Mapping[str, float]
    stuck: tuple[str, ...] = ()
    not_ready: float = 0.0

    @property
    def is_not_ready_time_known(self) -> bool:
        """Whether `not_ready` was recorded."""
        return self.not_ready != 0


@dataclass(frozen=True)
class Dependency:
    """A Service that was down or slow on purpose.

    Args:
        delay: seconds added to each round trip; 0 if the Service was down.
    """

    service: str
    delay: float

    @property
    def was_down(self) -> bool:
        """Whether the Service was down rather than slow."""
        return self.delay == 0


@dataclass
class EventPart:
    """The record of one part of an event.

    The event fills in the fields while it runs.

    Args:
        situation: words that can follow 'while', such as 'worker-1 is dead'.
        hit: the names of the rows whose pods the fault affected. If the fault is in a `dependency`,
            the rows that might depend on that Service.
        wiped: the names of the rows that lost all their pods.
        held: the time span in which the fault of a dependency was in place on all nodes.
        blocked: why a drain could not be carried out; '' if nothing blocked it.
        evidence: by row, what its pods logged when its requests failed.
        lost_nodes: the nodes that were dead or partitioned.
        acted: when the fault was injected. Only the first part of an event sets this: its `start`
            is about a second earlier, to include the requests that were already in flight. In the
            other parts it is 0, and the fault begins at `start`.
        budgets: the PodDisruptionBudgets that allowed no eviction when the drain was blocked.
        returned: by workload, the name of a pod that was back on the drained node.
        lost_control_plane: whether one of `lost_nodes` was a control plane.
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
    returned: Mapping[str, str] = field(default_factory=dict)
    lost_control_plane: bool = False

    @property
    def window(self) -> Window:
        """The start and the end."""
        return self.start, self.end

    @property
    def fault_start(self) -> float:
        """When the fault was injected."""
        return max(self.start, self.acted)

    @property
    def api_trouble(self) -> Window:
        """The time in which pods may have lacked the API; empty if no control plane was lost."""
        seconds = _RECONNECT_SECONDS if self.lost_control_plane else 0
        return self.fault_start, self.fault_start + seconds


class EventFailure(StrEnum):
    """Why an event did not complete."""

    # A drain could not evict a pod.
    BLOCKED = "blocked"
    # A pod was back on the drained node.
    NOT_EMPTIED = "not-emptied"
    # The API or Helm refused a release, or the API refused new pods.
    REFUSED = "refused"
    # A hook or a pod of a release failed, or did not start.
    NOT_STARTED = "not-started"
    # The time ran out, and not all pods were ready.
    NOT_READY = "not-ready"
    # The time ran out, because the cluster has no node or no image for a pod.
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
        parts: its faults; None if the event was not played.
        problem: why the event did not complete or could not be played; '' if it completed.
        verify_problem: the result of the user's own check, the shell command in `--verify`: why it
            failed, or '' if it passed. None if there is no result, as without that flag.
        setback: the stored name of `failure_kind`.
        failing_rows: the rows whose requests were still failing when the event gave up.
        verify_failure: how the command in `--verify` failed, such as 'status 1' or 'timeout'.
        harms: each affected object with what happened to it, as in 'Secret a/b: key changed'.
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
    def was_played(self) -> bool:
        """Whether the event ran, even if not to its end."""
        return self.parts is not None

    @property
    def is_incomplete(self) -> bool:
        """Whether the event ran, but did not complete."""
        return self.was_played and bool(self.problem)

    @property
    def failure_kind(self) -> EventFailure:
        """Why the event did not complete. This has a meaning only if it `is_incomplete`."""
        return self.setback

    @property
    def has_verify_result(self) -> bool:
        """Whether the command in `--verify` has either passed or failed."""
        return self.verify_problem is not None

    @property
    def window(self) -> Window:
        """The start of the first part, and the end of the last."""
        return (self.parts[0].start, self.parts[-1].end) if self.parts else (0, 0)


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
class Conditions:
    """The conditions of the measurement, such as the load of the host.

    They decide whether a missed limit is the application's fault, or leaves the cell undecided.

    Args:
        cpu: the host's CPU time, each second.
        waits: pairs of a time and the total seconds that the nodes had waited for a CPU core until
            then. Empty if the kernel does not report this.
        unsampled: by row, why a part of the run has no samples.
        nodes_down: by row, the time spans in which all nodes with its pods were down during a
            drill.
        kept_connections: False in a stored run whose probe could not keep a connection alive.
        interval: seconds between two requests that the user wanted; 0 if unknown.
        unwatched: the times in which changes of pods went unseen.
        throttled: like `waits`, but with the seconds in which a CPU limit throttled the nodes.
        saved_grace: how much sooner than in production a dead node is NotReady. None if the user
            set no limit, or the limits are judged by the cluster's timers.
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
    saved_grace: float | None = None

    @cached_property
    def load(self) -> HostLoad:
        return HostLoad(LoadLog(self.cpu, self.waits, self.throttled, self.slowdown))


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
        accepted_omissions: the other names of `--accept`.
    """

    given: tuple[GivenLimit, ...] = ()
    baseline: tuple[Cell, ...] = ()
    accepted: tuple[tuple[str, str], ...] = ()
    real_requests: bool = False
    accepted_omissions: tuple[str, ...] = ()


@dataclass(frozen=True)
class Played:
    """What was recorded while the events ran. Empty if the run was aborted.

    Args:
        left_out: by event name, why a default event was skipped on this cluster.
        has_aimed: whether a fault was meant to hit the application's pods.
    """

    events: tuple[PlayedEvent, ...] = ()
    conditions: Conditions = Conditions()
    pods: tuple[PodLife, ...] = ()
    left_out: Mapping[str, str] = field(default_factory=dict)
    has_aimed: bool = False


@dataclass(frozen=True)
class RunOutcome:
    """The verdict and the cells of one run. The fields are copies of those of `Run`.

    Args:
        cause: the kind of reason for an inconclusive verdict, such as 'busy'.
        by_cells: whether the verdict comes from the cells. The reason is then a count of their
            states.
        left_out: by event name, why the event was skipped.
        by_requirements: whether the verdict comes from a drill's own checks that did not pass,
            rather than from the cells or from an error.
        controllers: by drill name, the results of the checks that the user's Kubernetes controllers
            work again after a fault of the control plane. Only some drills make such checks.
    """

    verdict: Verdict
    cause: Cause
    reason: str
    cells: tuple[Cell, ...]
    by_cells: bool = False
    left_out: Mapping[str, str] = field(default_factory=dict)
    by_requirements: bool = False
    controllers: Mapping[str, tuple[Requirement, ...]] = field(default_factory=dict)
    blocked: tuple[str, ...] = ()


@dataclass(frozen=True)
class Evidence:
    """Everything that judging needs to know of one run, besides its samples and its `Run`.

    Args:
        doubts: why the samples cannot be trusted.
        ending: how the run ended, for example with an error.
        later_runs: the outcomes of the drills that `--event` added after this run.
        pass_doubts: those of the `doubts` that only keep the run from passing.
    """

    rows: tuple[TableRow, ...]
    limits: UserLimits
    advice: tuple[Advice, ...]
    played: Played
    ending: Ending
    doubts: tuple[str, ...] = ()
    later_runs: tuple[RunOutcome, ...] = ()
    pass_doubts: tuple[str, ...] = ()
    blocked: tuple[BlockedTarget, ...] = ()


def save(evidence: Evidence, directory: Path) -> None:
    """Write evidence into the directory of its run."""
    paths.write_atomically(directory / FILE, render(evidence))


def render(evidence: Evidence) -> str:
    return run_files.mask_json(json.dumps(asdict(evidence)))


def load(directory: Path) -> Evidence:
    """Return the evidence of a run."""
    content = formats.read_json(directory / FILE)
    try:
        formats.pop_number(content, FILE)
        old_rehearsals.upgrade_evidence(content)
    except (LookupError, TypeError, AttributeError) as error:
        raise ValueError(f"{FILE} lacks a part") from error
    return formats.find_adapter(Evidence).validate_python(content)

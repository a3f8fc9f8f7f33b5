"""What has happened to the user's Services: events, and their parts.

The field names are a stored format.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from kubedrill.drill.results.disruption import Disruption
from kubedrill.drill.results.doubts import Wait
from kubedrill.drill.results.run import Window

# Seconds until each client of a dead API server has given up its connection, and watches another:
# client-go pings after 30 s, and waits 15 s for the response.
_RECONNECT_SECONDS = 47


class EventCategory(StrEnum):
    """How an event is judged."""

    # A rollout, a drain or a release. Pods stop gracefully, so no request may fail.
    PLANNED = "planned"
    # A node or a zone is lost. Some requests must fail, whatever the manifests say: Services send
    # them to the dead pods until the node is NotReady.
    CRASH = "crash"
    # A Service fails on purpose. Each fault is judged alone, by its effect on the other Services.
    DEPENDENCY = "dependency"
    # All pods of a Service, or the API, are stopped on purpose. They must come back.
    OUTAGE = "outage"
    # A whole drill. Each of its parts has one of the categories above.
    DRILL = "drill"


@dataclass(frozen=True)
class EventKind:
    """An event without the function that plays it.

    Args:
        name: heads its column. A drill that is run alone has the name '', and no column.
        disruption: selects the findings of the `checkup` command that may explain a failure.
    """

    name: str
    nature: EventCategory
    disruption: Disruption

    @classmethod
    def for_drill(cls, name: str) -> EventKind:
        """Return the EventKind under which a whole drill appears in the results."""
        return cls(name, EventCategory.DRILL, Disruption.OTHER)


@dataclass(frozen=True)
class Eviction:
    """The eviction of the pods of lost nodes, which a rehearsal does early to save minutes.

    Args:
        time: when the pods were evicted. In a drill, that is when the nodes returned.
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
        nature: in a drill, how this part is judged; None for no default limit.
        crash: in a drill, the faults of a part that is not planned.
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
    nature: EventCategory | None = None
    crash: DrillCrash | None = None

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
        failure_kind: why the event did not complete, if it `is_incomplete`.
        failing_rows: the rows whose requests were still failing when the event gave up.
        verify_failure: how the command in `--verify` failed, such as 'status 1' or 'timeout'.
        harms: each affected object with what happened to it, as in 'Secret a/b: key changed'.
        wait: the wait that has run out, if mere slowness may be the `problem`.
    """

    kind: EventKind
    parts: tuple[EventPart, ...] | None
    problem: str = ""
    verify_problem: str | None = None
    failure_kind: EventFailure = EventFailure.NOT_READY
    failing_rows: tuple[str, ...] = ()
    verify_failure: str = ""
    harms: tuple[str, ...] = ()
    wait: Wait | None = None

    @property
    def is_drill(self) -> bool:
        return self.kind.nature is EventCategory.DRILL

    @property
    def was_played(self) -> bool:
        """Whether the event ran, even if not to its end."""
        return self.parts is not None

    @property
    def is_incomplete(self) -> bool:
        """Whether the event ran, but did not complete."""
        return self.was_played and bool(self.problem)

    @property
    def has_verify_result(self) -> bool:
        """Whether the command in `--verify` has either passed or failed."""
        return self.verify_problem is not None

    @property
    def window(self) -> Window:
        """The start of the first part, and the end of the last."""
        return (self.parts[0].start, self.parts[-1].end) if self.parts else (0, 0)


@dataclass(frozen=True)
class DrillCrash:
    """The faults of one block of a drill, if no operator would plan them.

    Args:
        in_place: when they had all been injected.
        undo: when their undo began.
        nodes: the nodes at which they were aimed.
        is_aimed_at_service: whether they stop or slow a Service as a whole.
        until_not_ready: the seconds after which the cluster's timers make such a node NotReady.
    """

    start: float
    in_place: float
    undo: float
    nodes: tuple[str, ...] = ()
    hits_control_plane: bool = False
    is_aimed_at_service: bool = False
    until_not_ready: float = 0

"""The values from which a rehearsal is judged, besides its run and samples.

They are saved as rehearsal.json beside report.json. Times are seconds of the run.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from pathlib import Path

from pydantic import TypeAdapter

from kubedrill.checkup.findings import Disruption
from kubedrill.host.cpu import CpuTime
from kubedrill.rehearsal.event_kinds import EventKind
from kubedrill.rehearsal.judge.limits import UserLimits
from kubedrill.results.run import Cause, Cell, Verdict
from kubedrill.scenario.run_verdict import Ending, Excuse

FILE = "rehearsal.json"
Window = tuple[float, float]
# Seconds after a node is NotReady in which an application must have recovered.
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
    def may_keep_connections(self) -> bool:
        """Whether an event can end a connection that a client of this row keeps."""
        return self.kind in (RowKind.REQUEST, RowKind.HEALTH) or bool(self.controller)


@dataclass(frozen=True)
class Advice:
    """A finding of the check-up, as a cell cites it.

    Args:
        text: the problem, its place in the files, and the fix.
        services: those that send requests to the finding's workload.
    """

    rule: str
    text: str
    services: tuple[str, ...]
    explains: tuple[Disruption, ...]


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
        blocked: why the fault could not be carried out.
        evidence: by row, what its pods logged when its requests failed.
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

    @property
    def window(self) -> Window:
        """The start and the end."""
        return self.start, self.end


@dataclass(frozen=True)
class PlayedEvent:
    """What happened in one event.

    Args:
        parts: None if the event was not played, because an earlier one did not end.
        problem: why the event did not end, or was blocked.
        verify_problem: why `--verify` failed; '' if it passed; None if it gave no result.
    """

    kind: EventKind
    parts: tuple[EventPart, ...] | None
    problem: str = ""
    verify_problem: str | None = None


@dataclass(frozen=True)
class Conditions:
    """What the host and the nodes went through. This decides who is to blame for a missed limit.

    Args:
        slowdown: how many times slower than real hardware the nodes were.
        cpu: the host's CPU time, each second.
        heavy_samplers: the excuse of probes that took much of the host's CPU.
        unsampled: by row, why a part of the run has no samples.
        nodes_down: by row, the times in which the nodes of all its pods were down.
        kept_connections: False if the cluster's probe is too old to keep any.
    """

    slowdown: float = 1
    cpu: tuple[tuple[float, CpuTime], ...] = ()
    heavy_samplers: Excuse | None = None
    unsampled: Mapping[str, str] = field(default_factory=dict)
    nodes_down: Mapping[str, tuple[Window, ...]] = field(default_factory=dict)
    kept_connections: bool = True


@dataclass(frozen=True)
class Played:
    """The events of a run. There are none if the run broke off."""

    events: tuple[PlayedEvent, ...] = ()
    conditions: Conditions = Conditions()


@dataclass(frozen=True)
class RunOutcome:
    """The verdict and the cells of one run."""

    verdict: Verdict
    cause: Cause
    reason: str
    cells: tuple[Cell, ...]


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


def save(record: Evidence, directory: Path) -> None:
    """Write a record into the directory of its run."""
    (directory / FILE).write_text(json.dumps(asdict(record)) + "\n")


def load(directory: Path) -> Evidence:
    """Return the record of a run.

    Raises:
        OSError: the file cannot be read.
        ValueError: the file holds no record.
    """
    content = json.loads((directory / FILE).read_text())
    return TypeAdapter(Evidence).validate_python(content)

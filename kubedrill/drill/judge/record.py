"""What a run records for its judge: what the drill requires, its waits, and how it ended.

The field names are a stored format. No value in here depends on the load of the host.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.drill.judge.limits import RequestLimit
from kubedrill.drill.judge.measurements import ProbeConditions
from kubedrill.drill.judge.services.record import ServicesRecord
from kubedrill.drill.judge.verdict import Ending
from kubedrill.drill.results.doubts import Cause, Doubt, Wait
from kubedrill.drill.results.run import Cell, Requirement, Verdict


@dataclass(frozen=True)
class CheckedDemand:
    """Something that a drill requires, and has checked itself.

    Args:
        waits: the delays that made it fail. If the host explains one, it is undecided.
    """

    requirement: Requirement
    waits: tuple[Wait, ...] = ()


@dataclass(frozen=True)
class LimitDemand:
    """A limit on the requests of a probe. Only the judge compares it with the samples.

    Args:
        when: names the limit's window in the report.
        in_a_row: the number of consecutive failed requests that prove an outage.
        counts_failures: report a limit of 0 s as a number of failed requests.
        shutdown_seconds: how long the probe's pods are known to keep serving after their eviction.
    """

    probe: str
    limit: RequestLimit
    when: str = ""
    in_a_row: int = 0
    counts_failures: bool = False
    shutdown_seconds: float = 0
    conditions: ProbeConditions = field(default_factory=ProbeConditions)


Demand = CheckedDemand | LimitDemand


@dataclass(frozen=True)
class RunOutcome:
    """What one run adds to the report of another. The fields are copies of those of `Run`.

    Args:
        controllers: by drill, the requirements on the user's Kubernetes controllers.
    """

    verdict: Verdict
    cause: Cause
    reason: str
    cells: tuple[Cell, ...] = ()
    by_cells: bool = False
    left_out: Mapping[str, str] = field(default_factory=dict)
    controllers: Mapping[str, tuple[Requirement, ...]] = field(default_factory=dict)
    blocked: tuple[str, ...] = ()


@dataclass(frozen=True)
class RunRecord:
    """All that the judge is told of a run, apart from its omissions and its `Measurements`.

    Args:
        ending: as the drill's function ended, without an excuse.
        blocked: the servers from which the firewall has kept the user's application.
        survived: the waits of the drill's own code that ran out, after which it went on. Such a
            doubt counts only if the host explains its wait.
        accepted: the names of the omissions that the user accepts.
        other_runs: further runs on the same application, whose verdicts count, too.
    """

    demands: tuple[Demand, ...] = ()
    ending: Ending = field(default_factory=Ending)
    doubts: tuple[Doubt, ...] = ()
    blocked: tuple[BlockedTarget, ...] = ()
    survived: tuple[Doubt, ...] = ()
    accepted: tuple[str, ...] = ()
    services: ServicesRecord = field(default_factory=ServicesRecord)
    other_runs: tuple[RunOutcome, ...] = ()

"""What a run records for its judge: what the drill requires, its waits, and how it ended.

The field names are a stored format. No value in here depends on the load of the host.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from kubedrill.drill.judge.limits import RequestLimit
from kubedrill.drill.judge.load import HostLoad, Wait
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.verdict import Ending, RunDoubt
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import ClusterEvent, ProbeFigures, ProbeInfo, Requirement, Sample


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
        traced: the periods whose failures the drill has traced to the cluster.
        needs_names: whether the requests depend on CoreDNS, whose lookups were sampled.
        why_untested: why the samples say nothing of this limit; '' if they do.
        why_unsampled: why the probe sent no requests for a while; '' if no reason is known.
    """

    probe: str
    limit: RequestLimit
    when: str = ""
    in_a_row: int = 0
    counts_failures: bool = False
    shutdown_seconds: float = 0
    traced: tuple[Explanation, ...] = ()
    needs_names: bool = False
    why_untested: str = ""
    why_unsampled: str = ""


Demand = CheckedDemand | LimitDemand


@dataclass(frozen=True)
class RunRecord:
    """All that the judge is told of a run, apart from its `Measurements`.

    Args:
        ending: as the drill's function ended, without an excuse.
        blocked: the doubt that the firewall casts, if it has blocked something.
        survived: the waits of the drill's own code that ran out, after which it went on. Such a
            doubt counts only if the host explains its wait.
    """

    demands: tuple[Demand, ...] = ()
    ending: Ending = field(default_factory=Ending)
    doubts: tuple[RunDoubt, ...] = ()
    blocked: RunDoubt | None = None
    survived: tuple[RunDoubt, ...] = ()


@dataclass(frozen=True)
class Measurements:
    """What was measured in a run, or in the part of it that has passed."""

    samples: Mapping[str, Sequence[Sample]]
    find_probe: Callable[[str], ProbeInfo]
    find_figures: Callable[[str], ProbeFigures]
    first_fault: float
    load: HostLoad
    history: ClusterHistory
    events: Sequence[ClusterEvent] = ()

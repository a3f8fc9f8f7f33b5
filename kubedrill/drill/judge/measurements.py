"""What was measured in a run, and what of it explains the failed requests of a probe."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from kubedrill.drill.judge import causes, dns_outages
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.results.observed import ClusterHistory
from kubedrill.drill.results.run import ClusterEvent, ProbeFigures, ProbeInfo, Sample


@dataclass(frozen=True)
class ProbeConditions:
    """What a run knows of a probe besides its samples. The field names are a stored format.

    Args:
        traced: the periods whose failures the drill has traced to the cluster.
        needs_names: whether the requests depend on CoreDNS, whose lookups were sampled.
        why_untested: why the samples say nothing of a limit; '' if they do.
        why_unsampled: why the probe sent no requests for a while; '' if no reason is known.
    """

    traced: tuple[Explanation, ...] = ()
    needs_names: bool = False
    why_untested: str = ""
    why_unsampled: str = ""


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

    def list_explanations(self, probe: str, conditions: ProbeConditions) -> list[Explanation]:
        """Return the times in which the cluster's own state made the requests of a probe fail."""
        outages = self.find_figures(probe).windows
        explanations = list(conditions.traced)
        explanations += causes.explain(self.find_probe(probe), outages, self.history)
        if conditions.needs_names:
            lookups = self.find_figures(dns_outages.DNS_PROBE)
            explanations += dns_outages.explain(lookups.windows, self.history)
        return explanations

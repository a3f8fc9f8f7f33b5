"""What the control plane did at each delay of etcd's disk, and what follows from it. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

from kubedrill.judge import outages
from kubedrill.judge.quorum import Explanation
from kubedrill.kube.components.etcd_metrics import SYNCS, EtcdMetrics
from kubedrill.results.run import DrillFigure, Sample

# Seconds: Kubernetes' objective for a write (API call latency, in the SLOs of SIG Scalability).
SLOW_WRITE = 1.0
TOLERANCE = 0.1
_HARMS = (
    f"a write took over {SLOW_WRITE:g} s",
    "etcd changed its leader",
    "API servers were not ready",
    "the controller manager lost its Lease",
)


@dataclass(frozen=True)
class DiskStep:
    """One delay, in milliseconds, on some members.

    Args:
        where: the members in words: 'the leader'.
        write: the seconds of the slowest write, with its further tries. A stall delays only one.
        unready: the number of API servers whose /readyz failed at least once.
    """

    where: str
    delay: int
    write: float
    leader_changes: int
    unready: int
    lost_lease: bool

    def __str__(self) -> str:
        return f"{self.delay} ms on {self.where}"

    @property
    def harms(self) -> list[str]:
        """What gave way, in words."""
        seen = (self.write > SLOW_WRITE, self.leader_changes, self.unready, self.lost_lease)
        return [harm for harm, is_seen in zip(_HARMS, seen, strict=True) if is_seen]

    def list_readings(self) -> list[DrillFigure]:
        """Return the step's row in the table of the result."""
        return [
            DrillFigure(str(self), "slowest write", round(self.write, 2), "s"),
            DrillFigure(str(self), "new leaders", self.leader_changes),
            DrillFigure(str(self), "unready API servers", self.unready),
            DrillFigure(str(self), "lost Leases", int(self.lost_lease)),
        ]


def doubt_delay(delay: int, usual: float, first: EtcdMetrics, last: EtcdMetrics) -> str:
    """Return why a member's metrics do not confirm a delay beyond its usual sync; '' if they do."""
    if last.has_restarted_since(first):
        return "restarted, and so escaped the delay"
    mean = last.mean_sync_since(first)
    if mean is None:
        return "finished no sync"
    if not delay * (1 - TOLERANCE) <= mean <= usual + delay * (1 + TOLERANCE):
        return f"measured {mean:.0f} ms for a sync, and {usual:.0f} ms without the delay"
    return ""


def list_reachable(pings: Sequence[Sample], servers: int) -> list[Explanation]:
    """Return the times in which all API servers responded in turn.

    No load excuses their endpoint then.
    """
    series = groupby(outages.in_order(pings), lambda ping: ping.outcome == "ok")
    good = [list(group) for is_good, group in series if is_good]
    reason = "each API server responded at its own address"
    return [
        Explanation(group[0].start, group[-1].end, reason)
        for group in good
        if len(group) >= servers
    ]


def summarize(steps: Sequence[DiskStep]) -> str:
    """Return the shortest delay at which each harm was seen."""
    parts = []
    for harm in _HARMS:
        if harmed := [step for step in steps if harm in step.harms]:
            parts.append(f"{harm} from {min(harmed, key=lambda step: step.delay)}")
    return ", ".join(parts) or f"nothing gave way up to {max(step.delay for step in steps)} ms"


def advise_alert(steps: Sequence[DiskStep]) -> str:
    """Return an alert at the longest delay below all that did harm."""
    harmful = [step.delay for step in steps if step.harms]
    harmless = [step.delay for step in steps if all(step.delay < delay for delay in harmful)]
    threshold = max(harmless, default=10)  # etcd's FAQ: the p99 should be below 10 ms
    query = f"histogram_quantile(0.99, rate({SYNCS}_bucket[5m]))"
    return f"in production, alert at the latest on {query} > {threshold / 1000:g}"

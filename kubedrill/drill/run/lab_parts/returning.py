"""Wait for the probes that are still down at the end of a drill, and fail if one never returns."""

import contextlib
from collections.abc import Callable, Sequence
from typing import Protocol

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import failures, outages
from kubedrill.drill.results.run import ProbeFigures, Requirement
from kubedrill.drill.run.lab_parts.lab_record import LabRecord
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut

_TIMEOUT = 90
# If its last sample is older than this, a probe has stopped sending, and shows nothing.
_STALE_SECONDS = 5


class _ProbingLab(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    record: LabRecord
    monitor: Monitor

    def figures(self, probe: str) -> ProbeFigures: ...

    def poll[T](
        self, read: Callable[[], T], check: Callable[[T], object], *, within: float, every: float
    ) -> T: ...


def await_probes(lab: _ProbingLab, down_probes: Sequence[str]) -> Sequence[str]:
    """Return those of the probes that are down even after a wait."""
    titles = ", ".join(lab.monitor.find_probe(name).title for name in down_probes)
    with contextlib.suppress(TimedOut), live_line.waiting_for(f"responses to: {titles}"):
        lab.poll(
            lab.monitor.list_down_probes, set(down_probes).isdisjoint, within=_TIMEOUT, every=2
        )
    return [name for name in lab.monitor.await_proven_recoveries() if name in down_probes]


def require_probes(lab: _ProbingLab, down_probes: Sequence[str], waited_from: float) -> None:
    """Record a missed requirement for each of these probes. Call this once sampling has ended."""
    for name in down_probes:
        samples = outages.sort_by_start(lab.monitor.samples().get(name, ()))
        end = lab.figures(name).until if samples else None
        if end is None or samples[-1].end < end - lab.cluster.limit(_STALE_SECONDS):
            continue
        probe = lab.monitor.find_probe(name)
        last = samples[-1]
        if last.outcome == "ok":
            continue
        measured = f"it was still down {end - waited_from:.0f} s later ({last.detail})"
        requirement = Requirement(f"{probe.title}: works again after the drill", measured, False)
        may_be_slowness = failures.is_timeout(probe, last)
        lab.record.add_requirement(requirement, [(waited_from, end)] if may_be_slowness else ())

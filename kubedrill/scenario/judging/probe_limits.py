"""Have the limits that a drill sets on its probes judged, under the conditions of its run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Protocol

from kubedrill.clusters.cluster import Cluster
from kubedrill.results import recoveries
from kubedrill.results.availability import UNSEEN, Window
from kubedrill.results.core_waits import CoreWaits
from kubedrill.results.recoveries import Period
from kubedrill.results.rulings import RECOVERY_TIME, RequestLimit
from kubedrill.results.run import LaneFigures, Requirement
from kubedrill.scenario.judging import requirement_rules as rules
from kubedrill.scenario.sampling.monitor import Monitor


class Measuring(Protocol):
    """The part of `Lab` that has the samples, and takes requirements."""

    cluster: Cluster
    monitor: Monitor

    def has_lane(self, name: str) -> bool: ...

    def figures(self, lane: str) -> LaneFigures: ...

    def windows(self) -> list[Window]: ...

    def add_requirement(self, one: Requirement) -> None: ...


class ProbeLimits:
    """The limits on the requests of one run.

    Args:
        periods: returns the periods of the faults so far.
        without_pod: returns the times in which the Service of a probe had no pod.

    Attributes:
        of_user: the limits of `--within` that hold for the whole run, as (probe, kind, limit).
    """

    def __init__(
        self,
        lab: Measuring,
        periods: Callable[[], Sequence[Period]],
        without_pod: Callable[[str], Sequence[Window]],
    ) -> None:
        self._lab = lab
        self._periods = periods
        self._without_pod = without_pod
        self.of_user: list[tuple[str, str, float]] = []

    def take_over(self, probe: str, kind: str, default: float) -> float:
        """Return the user's limit of this kind, if any. The drill must then require it itself."""
        taken = [limit for limit in self.of_user if limit[:2] == (probe, kind)]
        self.of_user = [limit for limit in self.of_user if limit not in taken]
        return min((at_most for _, _, at_most in taken), default=default)

    def require(
        self,
        probe: str,
        limit: RequestLimit,
        when: str = "",
        *,
        in_a_row: int = 0,
        counts_failures: bool = False,
    ) -> Requirement | None:
        """Require a limit, and return its requirement; None if this cluster has no such probe.

        Args:
            in_a_row: so many requests must fail in a row to prove an outage.
            counts_failures: word a limit of 0 s as a number of failed requests.
        """
        lab = self._lab
        if not lab.has_lane(probe):
            return None
        monitor = lab.monitor
        figures = lab.figures(probe)
        sampling = replace(
            rules.sampling_of(figures, UNSEEN * lab.cluster.slow, in_a_row),
            probe=monitor.lane(probe),
            first_fault=min((start for start, _ in lab.windows()), default=float("inf")),
            slowdown=lab.cluster.slow,
            waits=CoreWaits(monitor.cores.notes(), monitor.waits.totals),
            without_pod=self._without_pod(probe),
        )
        requirement = rules.of_requests(limit, figures, monitor.samples()[probe], sampling, when)
        if counts_failures:
            requirement = rules.as_no_failure(requirement, sampling.probe.title, figures)
        lab.add_requirement(requirement)
        return requirement

    def require_recovery(self, probe: str, at_most: float, between: Window | None = None, when: str = "") -> float:
        """Do what `Lab.require_recovery` says."""
        if not self._lab.has_lane(probe):
            return 0.0
        start, end = between or (0, float("inf"))
        until = min(end, self._lab.figures(probe).until or end)
        periods = recoveries.list_sampled(self._periods(), until)
        faults = [period for period in periods if period.after == "fault" and period.start >= start]
        limits = []
        for period in faults:
            limit = RequestLimit(RECOVERY_TIME, at_most, (period.start, period.end), period.in_place)
            name = "the fault" if len(faults) == 1 else f"fault {period.fault}"
            limits.append((limit, when or f"after {name}"))
        if not faults:
            limits = [(RequestLimit(RECOVERY_TIME, at_most, between, between and start), when)]
        longest = 0.0
        for limit, words in limits:
            requirement = self.require(probe, limit, words)
            assert requirement, "the probe is sampled"
            seconds = requirement.found["measured"]
            longest = max(longest, float("inf") if seconds is None else seconds)
        return longest

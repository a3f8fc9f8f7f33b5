"""Have the limits that a drill sets on its probes judged, under the conditions of its run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from kubedrill.clusters.cluster import Cluster
from kubedrill.judge import failures, limits, quorum, recoveries, requirements
from kubedrill.judge.limits import RECOVERY_TIME, RequestLimit, Sampling
from kubedrill.judge.load import HostLoad
from kubedrill.judge.measurement import from_stored
from kubedrill.judge.outages import UNSEEN
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.recoveries import Period
from kubedrill.results.run import Lane, LaneFigures, Requirement, Window
from kubedrill.scenario.judging.member_stops import MemberStops
from kubedrill.scenario.sampling.monitor import Monitor


class Measuring(Protocol):
    """The part of `Lab` that has the samples, and takes requirements."""

    cluster: Cluster
    monitor: Monitor
    shared: bool

    def has_lane(self, name: str) -> bool: ...

    def figures(self, lane: str) -> LaneFigures: ...

    def host_load(self) -> HostLoad: ...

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
        self.member_stops = MemberStops(lab.cluster, is_shared=lab.shared)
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
        figures, sampling = lab.figures(probe), self._describe_sampling(probe, in_a_row)
        requirement = requirements.of_requests(limit, figures, lab.monitor.samples()[probe], sampling, when)
        if counts_failures:
            requirement = requirements.as_no_failure(requirement, sampling.probe.title, figures)
        lab.add_requirement(requirement)
        return requirement

    def _describe_sampling(self, name: str, in_a_row: int) -> Sampling:
        lab = self._lab
        probe, load = lab.monitor.lane(name), lab.host_load()
        return requirements.describe_sampling(
            probe,
            lab.figures(name),
            unseen=UNSEEN * lab.cluster.slow,
            in_a_row=in_a_row,
            first_fault=min((start for start, _ in lab.windows()), default=float("inf")),
            load=load,
            explained=self._list_explanations(probe),
            api_stalls=limits.list_api_stalls(lab.monitor.samples(), load),
        )

    def _list_explanations(self, probe: Lane) -> list[Explanation]:
        """Return the times in which the state of the cluster made a probe's requests fail."""
        stops = self.member_stops.stops
        found = [Explanation(*time, "the fault hit every pod") for time in self._without_pod(probe.name)]
        for stop in stops:
            if probe.name == stop.member.replace("control-plane", "cp"):
                found.append(Explanation(*stop.down, f"{stop.member} was down"))
        if stops and failures.is_of_control_plane(probe):
            outages = self._lab.figures(probe.name).windows
            found += quorum.explain_api_outages(stops, self.member_stops.count_members(), outages)
        return found

    def require_recovery(self, probe: str, at_most: float, between: Window | None = None, when: str = "") -> float:
        """Do what `Lab.require_recovery` says."""
        if not self._lab.has_lane(probe):
            return 0.0
        start, end = between or (0, float("inf"))
        until = min(end, self._lab.figures(probe).until or end)
        periods = recoveries.list_sampled(self._periods(), until)
        faults = [period for period in periods if period.after == "fault" and period.start >= start]
        of_faults = []
        for period in faults:
            limit = RequestLimit(RECOVERY_TIME, at_most, (period.start, period.end), period.in_place)
            name = "the fault" if len(faults) == 1 else f"fault {period.fault}"
            of_faults.append((limit, when or f"after {name}"))
        if not faults:
            of_faults = [(RequestLimit(RECOVERY_TIME, at_most, between, between and start), when)]
        longest = 0.0
        for limit, words in of_faults:
            requirement = self.require(probe, limit, words)
            assert requirement, "the probe is sampled"
            longest = max(longest, from_stored(requirement.found["measured"]))
        return longest

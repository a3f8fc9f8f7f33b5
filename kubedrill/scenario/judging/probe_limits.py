"""Have the limits that a drill sets on its probes judged, under the conditions of its run."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from kubedrill.faults.model import Fault
from kubedrill.judge import failures, limits, quorum, recoveries, requirements
from kubedrill.judge.limits import RECOVERY_TIME, RequestLimit
from kubedrill.judge.measurement import from_stored
from kubedrill.judge.outages import UNSEEN
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.recoveries import Period
from kubedrill.kube.client import ApiUnavailable
from kubedrill.results.run import ProbeInfo, Window
from kubedrill.scenario.judging.member_stops import MemberStops
from kubedrill.scenario.sampling import fault_effects

if TYPE_CHECKING:
    from kubedrill.scenario.lab import Lab

_OF_HELLO = ("service", "pod-service")
_EVERY_POD = "the fault hit every pod"


class ProbeLimits:
    """The limits on the requests of one run. `list_periods` returns those of its faults so far."""

    def __init__(self, lab: Lab, list_periods: Callable[[], Sequence[Period]]) -> None:
        self._lab, self._list_periods = lab, list_periods
        self.member_stops = MemberStops(lab.cluster, is_shared=lab.shared)
        # The limits of `--within` that hold for the whole run, as (probe, kind, limit).
        self.of_user: list[tuple[str, str, float]] = []
        # The times in which a setting of the cluster made requests to the API fail.
        self.of_settings: list[Explanation] = []
        # By probe, further times in which the drill has seen that no load made requests fail.
        self.of_probes: dict[str, list[Explanation]] = {}
        # `Sampling.linger` of the drill's own Service, if the drill only evicts its pods.
        self.linger = 0.0
        # The nodes of the pods of the drill's own Service, just before the newest fault.
        self._own_nodes: set[str] = set()

    def prepare(self, fault: Fault) -> None:
        """Look at what may explain an outage, just before a fault."""
        lab = self._lab
        self.member_stops.prepare(fault)
        self._own_nodes = set()
        if not lab.shared and fault_effects.stops_worker(fault, lab.cluster):
            with contextlib.suppress(ApiUnavailable):
                self._own_nodes = {pod.node for pod in lab.api.pods(lab.namespace, "app=hello")}

    def record(self, fault: Fault, lasted: Window) -> None:
        """Add what a fault explains, once it has ended."""
        self.member_stops.record(fault, lasted)
        for start, end in self._lab.services.watched.list_all_down(self._own_nodes):
            for probe in _OF_HELLO if end > lasted[0] else ():
                self.of_probes.setdefault(probe, []).append(Explanation(start, end, _EVERY_POD))

    def take_over(self, probe: str, kind: str, default: float) -> float:
        """Return the user's limit of this kind, if any. The drill must then require it itself."""
        taken = [limit for limit in self.of_user if limit[:2] == (probe, kind)]
        self.of_user = [limit for limit in self.of_user if limit not in taken]
        return min((at_most for _, _, at_most in taken), default=default)

    def require(
        self, probe: str, limit: RequestLimit, when: str = "", *, in_a_row: int = 0, counts_failures: bool = False
    ) -> float:
        """Require a limit if this cluster has the probe, and return the figure.

        Args:
            in_a_row: so many requests must fail in a row to prove an outage.
            counts_failures: word a limit of 0 s as a number of failed requests.
        """
        lab = self._lab
        if not lab.has_probe(probe):
            return 0.0
        figures, samples, load = lab.figures(probe), lab.monitor.samples(), lab.host_load()
        sampling = requirements.describe_sampling(
            lab.monitor.find_probe(probe),
            figures,
            unseen=UNSEEN * lab.cluster.slow,
            in_a_row=in_a_row,
            linger=self.linger if probe in _OF_HELLO else 0,
            first_fault=min((start for start, _ in lab.windows()), default=math.inf),
            load=load,
            explained=self._list_explanations(lab.monitor.find_probe(probe)),
            api_stalls=limits.list_api_stalls(samples, load),
        )
        requirement = requirements.of_requests(limit, figures, samples[probe], sampling, when)
        if counts_failures:
            requirement = requirements.as_no_failure(requirement, sampling.probe.title, figures)
        lab.add_requirement(requirement)
        return from_stored(requirement.found["measured"])

    def preview_recovery(self, probe: str, at_most: float, *, of_undo: bool) -> limits.LimitResult:
        """Judge the recovery from the newest fault or from its undo, while sampling goes on."""
        lab = self._lab
        period = self._list_periods()[-1 if of_undo else -2]
        window = (period.start, min(period.end, lab.now()))
        limit = RequestLimit(RECOVERY_TIME, at_most, window, None if of_undo else period.in_place)
        sampling = limits.Sampling(lab.monitor.find_probe(probe), lab.now(), load=lab.host_load())
        return limits.judge_limit(limit, lab.monitor.samples_so_far(probe), sampling)

    def _list_explanations(self, probe: ProbeInfo) -> list[Explanation]:
        """Return the times in which the state of the cluster made a probe's requests fail."""
        stops, without_pod = self.member_stops.stops, self._lab.services.times_without_pod(probe.name)
        found = [Explanation(*time, _EVERY_POD) for time in without_pod]
        found += self.of_probes.get(probe.name, [])
        for stop in stops:
            if probe.name == stop.member.replace("control-plane", "cp"):
                found.append(Explanation(*stop.down, f"{stop.member} was down"))
        if stops and failures.is_of_control_plane(probe):
            outages = self._lab.figures(probe.name).windows
            found += quorum.explain_api_outages(stops, self.member_stops.count_members(), outages)
        return found + (self.of_settings if failures.is_of_control_plane(probe) else [])

    def require_recovery(self, probe: str, at_most: float, between: Window | None = None, when: str = "") -> float:
        """Do what `Lab.require_recovery` says."""
        if not self._lab.has_probe(probe):
            return 0.0
        start, end = between or (0, math.inf)
        periods = recoveries.list_sampled(self._list_periods(), min(end, self._lab.figures(probe).until or end))
        faults = [period for period in periods if period.after == "fault" and period.start >= start]
        if not faults:
            return self.require(probe, RequestLimit(RECOVERY_TIME, at_most, between, between and start), when)
        longest = 0.0
        for period in faults:
            limit = RequestLimit(RECOVERY_TIME, at_most, (period.start, period.end), period.in_place)
            name = "the fault" if len(faults) == 1 else f"fault {period.fault}"
            longest = max(longest, self.require(probe, limit, when or f"after {name}"))
        return longest

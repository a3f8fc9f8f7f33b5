"""Record a drill's limits on downtime, failures and latency."""

import contextlib
import math
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import (
    causes,
    failures,
    limits,
    recovery_limits,
    requirements,
)
from kubedrill.drill.judge.dns_outages import DNS_PROBE
from kubedrill.drill.judge.limits import DOWNTIME, RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.measurement import from_stored
from kubedrill.drill.judge.measurements import ProbeConditions
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.record import CheckedDemand, LimitDemand
from kubedrill.drill.judge.recoveries import Period
from kubedrill.drill.judge.services.record import ProbeLimit
from kubedrill.drill.results.run import ProbeFigures, ProbeInfo, Requirement, Window
from kubedrill.drill.run.observer import RecordView
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.system.check_results import require_in_order
from kubedrill.system.errors import KubedrillError

# The probes that call `hello`.
NODE_PORT_PROBE = "service"
POD_SERVICE_PROBE = "pod-service"
HELLO_PROBES = (NODE_PORT_PROBE, POD_SERVICE_PROBE)


class SampledRun(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    monitor: Monitor
    now: Callable[[], float]
    requirements: list[Requirement]

    def has_probe(self, name: str) -> bool: ...

    def figures(self, probe: str) -> ProbeFigures: ...

    @property
    def record(self) -> RecordView: ...


class ProbeLimits:
    """The limits on the requests of one run.

    Args:
        list_periods: returns the periods of the run's faults and undos so far.
        never_had_pod: tells whether a probe's Service was found without any ready pod.
        explain_untested: tells why the samples of a probe say nothing of a limit; '' if they do.
    """

    def __init__(
        self,
        lab: SampledRun,
        list_periods: Callable[[], Sequence[Period]],
        never_had_pod: Callable[[str], bool],
        explain_untested: Callable[[str], str],
    ) -> None:
        self._explain_untested = explain_untested
        self._never_had_pod = never_had_pod
        self._lab = lab
        self._list_periods = list_periods
        # The user's limits. The runner checks those that are still here at the end of the run.
        self.user_limits: list[ProbeLimit] = []
        # The limits of the present event, which only `notice_missed` needs before the end.
        self.event_limits: list[ProbeLimit] = []
        # The periods in which a setting of the cluster made requests to the API fail.
        self.api_explanations: list[Explanation] = []
        # Further periods whose failures the drill has traced to the cluster.
        self.explanations_by_probe: dict[str, list[Explanation]] = {}
        # How long the pods of `hello` keep serving after an eviction. Only drills that do nothing
        # worse than evict these pods set it.
        self.hello_linger_seconds = 0.0

    def pop_user_limit(self, probe: str, kind: str, default: float) -> float:
        """Remove the user's limits of one kind on a probe, and return the strictest, or `default`.

        The caller then has to require the limit itself.
        """
        popped_values = []
        other_limits = []
        for limit in self.user_limits:
            limited_probe, limit_kind, at_most = limit
            if limited_probe == probe and limit_kind == kind:
                popped_values.append(at_most)
            else:
                other_limits.append(limit)
        self.user_limits = other_limits
        return min(popped_values, default=default)

    def require(
        self,
        probe: str,
        limit: RequestLimit,
        when: str = "",
        *,
        in_a_row: int = 0,
        counts_failures: bool = False,
    ) -> float:
        """Record a limit on a probe, and return the measured value.

        If the run does not have this probe, record nothing and return 0.

        Args:
            when: describes the limit's time window in the report.
            in_a_row: the number of consecutive failed requests that prove an outage.
            counts_failures: report a limit of 0 s as a number of failed requests.
        """
        lab = self._lab
        require_in_order(limit.window)
        if not lab.has_probe(probe):
            return 0.0
        lab.figures(probe)  # raises if the probe has no samples
        demand = LimitDemand(
            probe,
            limit,
            when,
            in_a_row,
            counts_failures,
            shutdown_seconds=self.hello_linger_seconds if probe in HELLO_PROBES else 0,
            conditions=self.describe_conditions(probe),
        )
        return from_stored(lab.record.add_limit(demand).found["measured"])

    def describe_conditions(self, probe: str) -> ProbeConditions:
        monitor = self._lab.monitor
        probe_info = monitor.find_probe(probe)
        return ProbeConditions(
            traced=tuple(self._list_traced_failures(probe_info)),
            needs_names=self._needs_names(probe_info),
            why_untested=self._explain_untested(probe),
            why_unsampled=monitor.explain_missing_requests(probe),
        )

    def _list_traced_failures(self, probe: ProbeInfo) -> list[Explanation]:
        """Return the times in which the drill has found the cause of a probe's failures."""
        explanations = []
        if self._never_had_pod(probe.name):
            # Missing pods explain the failures of the whole run.
            explanations.append(Explanation(0, math.inf, causes.EVERY_POD))
        explanations += self.explanations_by_probe.get(probe.name, [])
        if failures.calls_api(probe):
            explanations += self.api_explanations
        return explanations

    def _needs_names(self, probe: ProbeInfo) -> bool:
        """Return whether a probe's requests depend on CoreDNS, whose lookups were sampled."""
        monitor = self._lab.monitor
        is_by_address = probe.name == POD_SERVICE_PROBE and bool(monitor.hello_address)
        is_from_pod = probe.name in monitor.list_pod_probe_names()
        is_by_name = is_from_pod and probe.kind in ("service", "dns") and not is_by_address
        return is_by_name and DNS_PROBE in monitor.samples()

    def preview_recovery(self, probe: str, at_most: float, *, of_undo: bool) -> limits.LimitResult:
        """Judge a probe's recovery from the newest fault while sampling goes on. Record nothing.

        With `of_undo`, judge the recovery from that fault's undo instead.
        """
        lab = self._lab
        # Each fault adds two periods: one while it is in place, and one after its undo.
        *_, fault_period, undo_period = self._list_periods()
        period = undo_period if of_undo else fault_period
        window = (period.start, min(period.end, lab.now()))
        fault_in_place = None if of_undo else period.in_place
        limit = RequestLimit(RECOVERY_TIME, at_most, window, fault_in_place)
        sampling = limits.Sampling(
            lab.monitor.find_probe(probe), lab.now(), load=lab.record.host_load()
        )
        return limits.judge_limit(limit, lab.monitor.samples_so_far(probe), sampling)

    def notice_missed(self, foreseen: Iterable[ProbeLimit], since: float) -> None:
        """Pause the run if the samples so far prove that one of these limits will be missed.

        Only an outage and a recovery can be known early. `since` is the start of the fault.
        """
        lab = self._lab
        if not lab.record.pause or not lab.monitor.is_sampling:
            return
        probes = {probe.name: probe for probe in lab.monitor.list_probes()}
        for name, kind, at_most in foreseen:
            if name not in probes or kind not in (DOWNTIME, RECOVERY_TIME):
                continue
            with contextlib.suppress(KubedrillError):  # the probe pod's node may be down
                samples = lab.monitor.samples_so_far(name)
                until = max((sample.end for sample in samples), default=since)
                limit = RequestLimit(kind, at_most, (since, until), since)
                sampling = limits.Sampling(probes[name], until, load=lab.record.host_load())
                result = limits.judge_limit(limit, samples, sampling)
                if result.state == "not met":
                    what = "outage" if kind == DOWNTIME else "recovery"
                    failure = (
                        f"{probes[name].title}: the {what} has taken longer than {at_most:g} s; "
                        f"{result.failed} requests have failed"
                    )
                    missed = CheckedDemand(requirements.missed_expectation(failure))
                    lab.record.notice_failure(failure, missed)

    def require_recovery(
        self, probe: str, at_most: float, between: Window | None = None, when: str = ""
    ) -> float:
        """Require that a probe recovers within `at_most` seconds of each fault.

        `between` selects the faults by time. Return the longest recovery, in seconds.
        """
        lab = self._lab
        require_in_order(between)
        if not lab.has_probe(probe):
            return 0.0
        end_of_sampling = lab.figures(probe).until or math.inf
        samples = lab.monitor.samples()[probe]
        # There is one limit for each fault. A last one, without a window, may cover the whole run.
        planned_limits = recovery_limits.list_recovery_limits(
            lab.monitor.find_probe(probe),
            samples,
            self._list_periods(),
            at_most,
            between,
            end_of_sampling,
        )
        longest = 0.0
        is_missed = False
        for limit, description in planned_limits:
            # Once a limit is missed, skip the one for the whole run: it would report the same
            # outage again.
            covers_whole_run = limit.window is None
            if is_missed and covers_whole_run:
                break
            seconds = self.require(probe, limit, when or description)
            longest = max(longest, seconds)
            new_requirement = lab.requirements[-1]
            if new_requirement.state == "not met":
                is_missed = True
        return longest

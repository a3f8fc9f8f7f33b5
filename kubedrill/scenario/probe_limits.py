"""Check a drill's limits on downtime, failures and latency against the measured samples.

A drill breaks a cluster on purpose, measures the downtime and gives a verdict. A probe is a named
stream of test requests, such as `api-read`, and a sample is the result of one request. This module
gathers the samples and the circumstances of a run, has the package `judge` evaluate a limit, and
records the result as a requirement (a condition for a pass).

An overloaded host normally excuses a missed limit. An `Explanation` prevents that: it is a period
in which the cluster itself is known to have caused the failures. Times are in seconds since the
start of the run.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Protocol

from kubedrill.clusters.cluster import Cluster
from kubedrill.judge import causes, failures, limits, recovery_limits, requirements
from kubedrill.judge.limits import RECOVERY_TIME, RequestLimit
from kubedrill.judge.load import HostLoad
from kubedrill.judge.measurement import from_stored
from kubedrill.judge.outages import UNSEEN
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.recoveries import Period
from kubedrill.results.run import ProbeFigures, ProbeInfo, Requirement, Window
from kubedrill.scenario.sampling.monitor import Monitor
from kubedrill.system.check_results import require_in_order

# The probes that call `hello`, the drill's sample application.
OF_HELLO = ("service", "pod-service")


class SampledRun(Protocol):
    """The part of `Lab` that has the samples, and takes requirements."""

    cluster: Cluster
    monitor: Monitor
    now: Callable[[], float]
    requirements: list[Requirement]

    def has_probe(self, name: str) -> bool: ...

    def figures(self, probe: str) -> ProbeFigures: ...

    def windows(self) -> list[Window]: ...

    def host_load(self) -> HostLoad: ...

    def add_requirement(self, requirement: Requirement) -> None: ...


class ProbeLimits:
    """The limits on the requests of one run.

    Args:
        list_periods: returns the periods of the run's faults and undos so far.
        never_had_pod: tells whether a probe's Service was found without any ready pod.
    """

    def __init__(
        self,
        lab: SampledRun,
        list_periods: Callable[[], Sequence[Period]],
        never_had_pod: Callable[[str], bool],
    ) -> None:
        self._never_had_pod = never_had_pod
        self._lab = lab
        self._list_periods = list_periods
        # The limits of `--within` that hold for the whole run, as (probe, kind, limit).
        self.of_user: list[tuple[str, str, float]] = []
        # The periods in which a setting of the cluster made requests to the API fail.
        self.of_settings: list[Explanation] = []
        # By probe: further periods whose failures the drill has traced to the cluster.
        self.of_probes: dict[str, list[Explanation]] = {}
        # Seconds for which the pods of `hello` keep serving after an eviction; 0 unless the drill
        # only evicts them.
        self.linger = 0.0

    def take_over(self, probe: str, kind: str, default: float) -> float:
        """Remove the user's limit of this kind from `of_user`, and return it, or else `default`.

        The caller then has to require the limit itself.
        """
        matches = [limit for limit in self.of_user if limit[:2] == (probe, kind)]
        self.of_user = [limit for limit in self.of_user if limit not in matches]
        return min((at_most for _, _, at_most in matches), default=default)

    def require(
        self,
        probe: str,
        limit: RequestLimit,
        when: str = "",
        *,
        in_a_row: int = 0,
        counts_failures: bool = False,
    ) -> float:
        """Record a requirement for a limit, and return the measured value; 0 without that probe.

        Args:
            when: describes the limit's time window in the report.
            in_a_row: so many requests must fail in a row to prove an outage.
            counts_failures: report a limit of 0 s as a number of failed requests.
        """
        lab = self._lab
        # Raises if the window ends before it starts.
        require_in_order(limit.window)
        if not lab.has_probe(probe):
            return 0.0
        figures = lab.figures(probe)
        samples = lab.monitor.samples()
        load = lab.host_load()
        sampling = requirements.describe_sampling(
            lab.monitor.find_probe(probe),
            figures,
            # The seconds without any request that even a limit of 0 tolerates.
            unseen=UNSEEN * lab.cluster.slow,
            in_a_row=in_a_row,
            linger=self.linger if probe in OF_HELLO else 0,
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
        # Each fault adds two periods: one while it is in place, and one after its undo.
        period = self._list_periods()[-1 if of_undo else -2]
        window = (period.start, min(period.end, lab.now()))
        limit = RequestLimit(RECOVERY_TIME, at_most, window, None if of_undo else period.in_place)
        sampling = limits.Sampling(lab.monitor.find_probe(probe), lab.now(), load=lab.host_load())
        return limits.judge_limit(limit, lab.monitor.samples_so_far(probe), sampling)

    def _list_explanations(self, probe: ProbeInfo) -> list[Explanation]:
        """Return the times in which the state of the cluster made a probe's requests fail."""
        lab = self._lab
        explanations = []
        if self._never_had_pod(probe.name):
            explanations.append(Explanation(0, math.inf, causes.EVERY_POD))
        history = lab.monitor.recorder.read()
        explanations += causes.explain(probe, lab.figures(probe.name).windows, history)
        explanations += self.of_probes.get(probe.name, [])
        if failures.is_of_control_plane(probe):
            explanations += self.of_settings
        return explanations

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
        until = lab.figures(probe).until or math.inf
        samples = lab.monitor.samples()[probe]
        planned_limits = recovery_limits.list_recovery_limits(
            lab.monitor.find_probe(probe), samples, self._list_periods(), at_most, between, until
        )
        longest = 0.0
        is_missed = False
        for limit, description in planned_limits:
            # Once a limit is missed, skip the one for the whole run: it would report the same
            # outage again.
            if is_missed and limit.window is None:
                break
            longest = max(longest, self.require(probe, limit, when or description))
            is_missed = is_missed or lab.requirements[-1].state == "not met"
        return longest

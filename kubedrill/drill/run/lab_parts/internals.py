"""The part of `Lab` that only kubedrill's own code uses: `lab.internal`."""

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Protocol

from kubedrill.cluster.config.omission import RunOmission
from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.nodes.base import ClusterNodes
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import excuses, run_judge
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.findings.flaws import FLAWS_KIND
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.load import Excuse, HostLoad, Wait
from kubedrill.drill.judge.record import CheckedDemand, Demand, LimitDemand, Measurements
from kubedrill.drill.judge.verdict import DrillStop, RunDoubt
from kubedrill.drill.results.run import (
    CutRecord,
    DrillFigure,
    Expectation,
    FaultSpan,
    Phase,
    ProbeFigures,
    Requirement,
)
from kubedrill.drill.run import timeouts
from kubedrill.drill.run.controllers.demands import ControllerDemands
from kubedrill.drill.run.lab_parts.waiter import Waiter
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.safeguards.rollbacks import Rollbacks
from kubedrill.drill.run.sampling import wait_log
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.system import endings


class _RecordedLab(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    monitor: Monitor
    now: Callable[[], float]
    requirements: list[Requirement]

    def figures(self, probe: str) -> ProbeFigures: ...


class LabInternals:
    """The record of one run, and the services behind `Lab`.

    Attributes:
        only_measures: whether the run has no limits but the user's.
        readings: further figures for the result's table.
        spans: when each fault was in place.
        tasks: the tasks of the user's runbook, for the report's timeline.
        omissions: at the end of the run, each is judged by the run's `claims`.
        demands: what the drill requires. `Lab.requirements` has each as it was judged at once.
        survived_waits: as `RunRecord.survived`.
        background: the entries of `notes` that merely explain. They are printed only with
            `--verbose`.
        pause: called once, with the first failure that is known; None to go on.
        was_stopped_at_pause: whether a signal has ended that pause.
        before_baseline: called when the drill's pods run, and nothing is broken yet.
        is_abandoned: whether a signal has ended the drill, and nothing may wait for the cluster.
        spared_node: a control plane that no fault cuts off, and so runs kubectl; '' for any.
    """

    def __init__(
        self,
        lab: _RecordedLab,
        waiter: Waiter,
        narrator: Narrator,
        services: Services,
        rollbacks: Rollbacks,
    ) -> None:
        self._lab = lab
        self._waiter = waiter
        self._narrator = narrator
        self.services = services
        self.rollbacks = rollbacks
        self.controllers = ControllerDemands()
        self.cluster_nodes: ClusterNodes = lab.cluster
        self.has_verified = False
        self.only_measures = False
        self.is_users_drill = False
        self.is_dns_moving = False
        self.is_abandoned = False
        self.pause: Callable[[str], None] | None = None
        self.was_stopped_at_pause = False
        self.before_baseline: Callable[[], None] = lambda: None
        self.spared_node = ""
        self.expectations: list[Expectation] = []
        self.readings: list[DrillFigure] = []
        self.spans: list[FaultSpan] = []
        self.tasks: list[Phase] = []
        self.cuts = CutRecord()
        self.omissions: list[RunOmission] = []
        self.claims: set[DrillClaim] = set()
        # None until a firewall's record has been read.
        self.blocked_targets: list[BlockedTarget] | None = None
        self.accepted_omissions: Sequence[str] = ()
        self.demands: list[Demand] = []
        self.survived_waits: list[RunDoubt] = []
        self.notes: list[str] = []
        self.background: list[str] = []
        self.facts: dict[str, str] = {}
        self.targets: dict[str, str] = {}

    def expect_quietly[T](
        self,
        read: Callable[[], T],
        check: Callable[[T], object],
        *,
        within: float,
        what: str = "a settled cluster",
        every: float = 0.5,
    ) -> T:
        """Wait as `Lab.expect` does, but without a line in the event log.

        Raise TimedOut if the check does not hold in time.
        """
        return self._waiter.poll(what, read, check, within, every)

    @property
    def is_judged_broken(self) -> bool:
        """Whether the drill itself has found the cluster broken, or was interrupted.

        Nothing waits for the cluster then, and its state is no reason to doubt the run.
        """
        if self.is_abandoned or endings.are_waits_ended():
            return True
        kinds = (rules.CLUSTER_INTACT, FLAWS_KIND)
        return any(item.kind in kinds and not item.ok for item in self._lab.requirements)

    @property
    def has_default_limits(self) -> bool:
        """Whether probes are judged without being named. A rehearsal judges its own rows."""
        return not (self.only_measures or self.services.has_table or self.services.is_rehearsal)

    def span(self) -> tuple[float, float]:
        """Return the (start, end) of the newest fault, as in `windows`."""
        return self.windows()[-1]

    def windows(self) -> list[tuple[float, float]]:
        """Return the (start, end) of each fault so far, in seconds of the run.

        A window starts when the injection began, and ends with the undo, or now if that has failed.
        """
        return [
            (span.injected, span.healed if span.healed is not None else self._lab.now())
            for span in self.spans
        ]

    def host_load(self) -> HostLoad:
        """Return how busy this host's cores were so far, and how long the nodes waited for them."""
        return wait_log.read_load(
            self._lab.monitor.cores, self._lab.monitor.waits, self._lab.cluster.slowdown
        )

    def read_measurements(self) -> Measurements:
        """Return what has been measured so far."""
        monitor = self._lab.monitor
        samples = monitor.samples()
        if not samples and "api-write" in monitor.names():
            samples = {"api-write": monitor.samples_so_far("api-write")}
        return Measurements(
            samples,
            monitor.find_probe,
            self._lab.figures,
            first_fault=min((span.injected for span in self.spans), default=math.inf),
            load=self.host_load(),
            history=monitor.recorder.read_with_changes(),
            events=monitor.recorder.list_events(),
        )

    def ask_for_excuse(self, wait: Wait | None) -> Excuse | None:
        """Ask the judge whether the host explains a wait, by the record so far."""
        return excuses.excuse_waits([wait], self.read_measurements()) if wait else None

    def add_requirement(
        self,
        requirement: Requirement,
        moments: Sequence[tuple[float, float]] = (),
        at_most: float = 0,
        *,
        workloads: Sequence[str] = (),
    ) -> None:
        """Record a requirement that the drill has checked itself.

        Args:
            moments: the (start, end) of each delay that may have made it fail.
            at_most: the seconds that a delay was allowed to take; 0 if it never ended.
            workloads: as in `Wait`.
        """
        requirement = omissions.accept(requirement, self.accepted_omissions)
        if requirement.is_on_probe:
            reasons = self._explain_useless_samples(requirement.rule["lane"])
            requirement = rules.mark_untested(requirement, *reasons)
        waits = tuple(Wait(start, end, at_most, tuple(workloads)) for start, end in moments)
        self._announce(self._add_demand(CheckedDemand(requirement, waits)))

    def add_limit(self, demand: LimitDemand) -> Requirement:
        """Record a limit on requests, and return it as the samples judge it."""
        why_untested, why_unsampled = self._explain_useless_samples(demand.probe)
        demand = replace(demand, why_untested=why_untested, why_unsampled=why_unsampled)
        requirement = self._add_demand(demand)
        self._announce(requirement)
        return requirement

    def leave_newest_limit_untested(self, reason: str) -> None:
        demand = self.demands.pop()
        assert isinstance(demand, LimitDemand)
        self._lab.requirements.pop()
        self._add_demand(replace(demand, why_untested=reason))

    def add_failure(self, error: Exception) -> None:
        """Record the error with which a drill has failed. The event log has told it already."""
        self._add_demand(self.describe_failure(error))

    def describe_failure(self, error: Exception) -> CheckedDemand:
        wait = timeouts.find_wait(error, self._lab.now())
        expected = error.expected if isinstance(error, DrillStop) else None
        requirement = rules.missed_expectation(str(error), expected)
        return CheckedDemand(requirement, (wait,) if wait else ())

    def _explain_useless_samples(self, probe: str) -> tuple[str, str]:
        why_untested = self.services.untested_reasons.get(probe, "")
        return why_untested, self._lab.monitor.explain_missing_requests(probe)

    def _add_demand(self, demand: Demand) -> Requirement:
        if isinstance(demand, CheckedDemand) and (demand.requirement.ok or not demand.waits):
            requirement = demand.requirement
        else:
            requirement = run_judge.judge_demand(demand, self.read_measurements())
        self.demands.append(demand)
        self._lab.requirements.append(requirement)
        return requirement

    def _announce(self, requirement: Requirement) -> None:
        self._narrator.requirement(requirement)
        if requirement.state == "not met":
            self.notice_failure(f"not met: {requirement.text}: {requirement.measured}")

    def notice_failure(self, failure: str, unrecorded: CheckedDemand | None = None) -> None:
        """Pause, if the user has asked for that, and this is the first failure.

        Args:
            unrecorded: the failure, if the drill would record it only after the pause.
        """
        pause = self.pause
        self.pause = None
        if not pause or endings.has_signal():
            return
        try:
            pause(failure)
        except KeyboardInterrupt:
            self.was_stopped_at_pause = True
            if unrecorded:
                self._add_demand(unrecorded)
            raise

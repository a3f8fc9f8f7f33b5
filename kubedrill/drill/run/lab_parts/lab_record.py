"""What a run collects for its judge and its report: `lab.record`."""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Protocol

from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge import run_judge
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.load import HostLoad
from kubedrill.drill.judge.measurements import Measurements
from kubedrill.drill.judge.record import CheckedDemand, Demand, LimitDemand
from kubedrill.drill.judge.verdict import DrillStop
from kubedrill.drill.results.doubts import Doubt, OmissionKind, Wait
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
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.sampling import wait_log
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.system import endings


class _RecordedLab(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    monitor: Monitor
    now: Callable[[], float]
    requirements: list[Requirement]

    def figures(self, probe: str) -> ProbeFigures: ...


class LabRecord:
    """The record of one run while it is being written.

    Code outside `drill/` adds to it only through its methods.

    Attributes:
        readings: further figures for the result's table.
        spans: when each fault was in place.
        tasks: the tasks of the user's runbook, for the report's timeline.
        omissions: at the end of the run, each is rated by the run's `claims`.
        demands: what the drill requires. `Lab.requirements` has each as it was judged at once.
        survived_waits: as `RunRecord.survived`.
        background: the entries of `notes` that merely explain. They are printed only with
            `--verbose`.
        pause: called once, with the first failure that is known; None to go on.
        was_stopped_at_pause: whether a signal has ended that pause.
    """

    def __init__(self, lab: _RecordedLab, narrator: Narrator) -> None:
        self._lab = lab
        self._narrator = narrator
        self.pause: Callable[[str], None] | None = None
        self.was_stopped_at_pause = False
        self.expectations: list[Expectation] = []
        self.readings: list[DrillFigure] = []
        self.spans: list[FaultSpan] = []
        self.tasks: Sequence[Phase] = ()
        self.cuts = CutRecord()
        self.omissions: list[Doubt] = []
        self.claims: set[DrillClaim] = set()
        # None until a firewall's record has been read.
        self.blocked_targets: list[BlockedTarget] | None = None
        self.accepted_omissions: Sequence[str] = ()
        self.demands: list[Demand] = []
        self.survived_waits: list[Doubt] = []
        self.notes: list[str] = []
        self.background: list[str] = []
        self.facts: dict[str, str] = {}
        self.targets: dict[str, str] = {}

    def add_omissions(self, found: Iterable[Doubt]) -> None:
        """Record omissions without the note that `Lab.omit` adds for an exempt one."""
        self.omissions += found

    def withdraw_omissions(self, kind: OmissionKind) -> None:
        self.omissions = [omission for omission in self.omissions if omission.kind != kind]

    def accept(self, names: Iterable[str]) -> None:
        """Add to the names of `--accept`."""
        self.accepted_omissions = tuple(dict.fromkeys([*self.accepted_omissions, *names]))

    def add_claim(self, claim: DrillClaim) -> None:
        self.claims.add(claim)

    def add_span(self, span: FaultSpan) -> None:
        """Record a fault that `Lab.fault` has not injected, such as a runbook's reboot."""
        self.spans.append(span)
        self.spans.sort(key=lambda span: span.injected)

    def set_tasks(self, tasks: Sequence[Phase]) -> None:
        self.tasks = tasks

    def set_cuts(self, cuts: CutRecord) -> None:
        self.cuts = cuts

    def move_to_background(self, note: str) -> None:
        self.background.append(note)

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
        if requirement.is_on_probe:
            why_unsampled = self._lab.monitor.explain_missing_requests(requirement.subject)
            requirement = rules.mark_untested(requirement, "", why_unsampled)
        waits = tuple(Wait(start, end, at_most, tuple(workloads)) for start, end in moments)
        self._announce(self._add_demand(CheckedDemand(requirement, waits)))

    def add_limit(self, demand: LimitDemand) -> Requirement:
        """Record a limit on requests, and return it as the samples judge it."""
        requirement = self._add_demand(demand)
        self._announce(requirement)
        return requirement

    def leave_newest_limit_untested(self, reason: str) -> None:
        demand = self.demands.pop()
        assert isinstance(demand, LimitDemand)
        self._lab.requirements.pop()
        conditions = replace(demand.conditions, why_untested=reason)
        self._add_demand(replace(demand, conditions=conditions))

    def add_failure(self, error: Exception) -> None:
        """Record the error with which a drill has failed. The event log has told it already."""
        self._add_demand(self.describe_failure(error))

    def describe_failure(self, error: Exception) -> CheckedDemand:
        wait = timeouts.find_wait(error, self._lab.now())
        expected = error.expected if isinstance(error, DrillStop) else None
        requirement = rules.missed_expectation(str(error), expected)
        return CheckedDemand(requirement, (wait,) if wait else ())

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

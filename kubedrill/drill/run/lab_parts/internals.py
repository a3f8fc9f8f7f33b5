"""The part of `Lab` that only kubedrill's own code uses: `lab.internal`."""

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from kubedrill.cluster.config.omission import RunOmission
from kubedrill.cluster.firewall.blocked_targets import BlockedTarget
from kubedrill.cluster.nodes.base import ClusterNodes
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.judge import failures, outages
from kubedrill.drill.judge import requirements as rules
from kubedrill.drill.judge.findings import omissions
from kubedrill.drill.judge.findings.flaws import FLAWS_KIND
from kubedrill.drill.judge.findings.omissions import DrillClaim
from kubedrill.drill.judge.limits import Doubt
from kubedrill.drill.judge.load import Excuse, HostLoad
from kubedrill.drill.results.run import (
    CutRecord,
    DrillFigure,
    Expectation,
    FaultSpan,
    Phase,
    Requirement,
)
from kubedrill.drill.run.controllers.demands import ControllerDemands
from kubedrill.drill.run.lab_parts.waiter import Waiter
from kubedrill.drill.run.output.narrator import Narrator
from kubedrill.drill.run.safeguards.rollbacks import Rollbacks
from kubedrill.drill.run.sampling import wait_log
from kubedrill.drill.run.sampling.monitor import Monitor
from kubedrill.drill.run.user_services.lab_services import Services
from kubedrill.system import endings

# For so long the API must have refused writes.
_REFUSAL_SECONDS = 3


class _RecordedLab(Protocol):
    """The members of `Lab` that this module uses."""

    cluster: Cluster
    monitor: Monitor
    now: Callable[[], float]
    requirements: list[Requirement]


class LabInternals:
    """The record of one run, and the services behind `Lab`.

    Attributes:
        only_measures: whether the run has no limits but the user's.
        readings: further figures for the result's table.
        spans: when each fault was in place.
        tasks: the tasks of the user's runbook, for the report's timeline.
        omissions: at the end of the run, each is judged by the run's `claims`.
        excuses: missed time limits for which the host may be at fault. Their requirements are
            undecided.
        background: the entries of `notes` that merely explain. They are printed only with
            `--verbose`.
        pause: called once, with the first failure that is known; None to go on.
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
        self.excuses: list[str] = []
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

    def too_slow(self) -> Excuse | None:
        """Return the excuse for a time limit that slow nodes missed; None if they are not slow."""
        return self.host_load().excuse_slow_nodes()

    def excuse(
        self, moments: Sequence[tuple[float, float]] = (), at_most: float = 0.0
    ) -> Excuse | None:
        """Return why the host may have caused these delays; None if the cluster caused one.

        Args:
            moments: the (start, end) of each delay. By default, the whole run counts.
            at_most: the seconds that each delay was allowed to take.
        """
        delays = moments or [(0.0, self._lab.now())]
        excuse = _excuse_delays(self.host_load(), delays, at_most)
        is_refused = bool(excuse and moments) and _end_in_refusals(delays, self._lab.monitor)
        return None if is_refused else excuse

    def add_requirement(
        self,
        requirement: Requirement,
        moments: Sequence[tuple[float, float]] = (),
        at_most: float = 0,
    ) -> None:
        """Record a requirement, as undecided if there is an excuse for missing it.

        Args:
            moments: the (start, end) of each delay that made it fail. If the host was overloaded
                during all of them, that is an excuse.
            at_most: the seconds that each delay was allowed to take.
        """
        requirement = omissions.accept(requirement, self.accepted_omissions)
        requirement = _mark_if_untested(
            requirement, self.services.untested_reasons, self._lab.monitor
        )
        excuse = None
        is_about_time = bool(moments) or requirement.kind == "within"
        if not requirement.ok and is_about_time:
            excuse = self.excuse(moments, at_most)
        requirement = rules.with_excuse(requirement, excuse)
        was_host_slow = requirement.found.get("doubt") in (Doubt.BUSY, Doubt.SLOW_NODES)
        if excuse or was_host_slow:
            self.excuses.append(
                f"{requirement.text}: {requirement.measured} ({requirement.excuse})"
            )
        self._lab.requirements.append(requirement)
        self._narrator.requirement(requirement)
        if requirement.state == "not met":
            self.notice_failure(f"not met: {requirement.text}: {requirement.measured}")

    def notice_failure(self, failure: str) -> None:
        """Pause, if the user has asked for that, and this is the first failure."""
        pause = self.pause
        self.pause = None
        if pause and not endings.has_signal():
            pause(failure)


def _excuse_delays(
    load: HostLoad, delays: Sequence[tuple[float, float]], at_most: float
) -> Excuse | None:
    """Return the host's excuse for the first delay, if it has one for each of them."""
    excuses = []
    for start, end in delays:
        excess = end - start - at_most if at_most else None
        excuses.append(load.excuse((start, end), excess))
    return excuses[0] if all(excuses) else None


def _end_in_refusals(delays: Sequence[tuple[float, float]], monitor: Monitor) -> bool:
    """Return whether the API was refusing all writes when one of these delays ended."""
    writes = monitor.samples_so_far("api-write") if "api-write" in monitor.names() else ()
    for _, end in delays:
        last_writes = outages.select(writes, (end - _REFUSAL_SECONDS, end))
        if last_writes and all(failures.is_refusal(write.detail) for write in last_writes):
            return True
    return False


def _mark_if_untested(
    requirement: Requirement, untested_reasons: Mapping[str, str], monitor: Monitor
) -> Requirement:
    """Add an excuse to a requirement if its probe could not test it, or sent no requests."""
    probe = requirement.rule.get("lane", "")
    untested_reason = untested_reasons.get(probe)
    if untested_reason:
        requirement = rules.mark_undecided(requirement, untested_reason)
    if requirement.state == "undecided":
        pause_reason = monitor.explain_missing_requests(probe)
        if pause_reason:
            requirement = rules.mark_undecided(requirement, pause_reason)
    return requirement

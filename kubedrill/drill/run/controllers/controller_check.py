"""Check that controllers work again after a failure of the control plane."""

import contextlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.drill.judge.findings import controllers
from kubedrill.drill.judge.findings.controllers import (
    ControllerRow,
    NoEvidence,
    Observation,
    ReactionTime,
    RestartCount,
    Unmeasured,
)
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run import workload
from kubedrill.drill.run.controllers import audit_switch, coverage, watches, workloads
from kubedrill.drill.run.controllers.api_requests import ApiRequest
from kubedrill.drill.run.controllers.audit_log import AuditLog
from kubedrill.drill.run.controllers.demands import OVERTIME_SECONDS, Reaction
from kubedrill.drill.run.controllers.reactions import BuiltInReactions, ReactionTimer
from kubedrill.drill.run.controllers.watches import Interruption, PodsAtFault, WatchComparison
from kubedrill.drill.run.controllers.workloads import is_users
from kubedrill.drill.run.lab import Lab
from kubedrill.system import check_results, live_line
from kubedrill.system.errors import KubedrillError
from kubedrill.system.wait import CheckResult

_BASELINE_SECONDS = 5
_HELLO_REPLICAS = 2
# Seconds between two polls of reactions and watches. Each poll starts several processes.
_POLL_INTERVAL = 1.0
# Seconds that polls may take on top of a limit.
_EXTRA_TIMEOUT = OVERTIME_SECONDS + 120
# Limits for requests to Services and DNS, in seconds and percent. These requests do not need the
# control plane, so none should fail; the limits only allow for a slow host.
_LONGEST_OUTAGE = 5
_FAILED_PERCENT = 10


@contextlib.contextmanager
def check_controllers(lab: Lab) -> Iterator[ControllerCheck]:
    """Switch on the audit log, run `hello`, try each reaction once, and sample a baseline.

    In the block, inject the fault, and then call `await_recovery` and `require_recovery`.

    Raises:
        Inconclusive: a reaction does not work even before any fault.
    """
    with audit_switch.keep_log_enabled(lab):
        try:
            yield ControllerCheck(lab)
        finally:
            # Stop sampling first: disabling the audit log restarts the API server once more.
            lab.monitor.stop()


class ControllerCheck:
    """The watches and reactions of a cluster's controllers. `check_controllers` makes one.

    Attributes:
        workloads: NAMESPACE/NAME of the workload of each pod before the fault.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        lab.from_now()
        # The faults hit the control planes, so hello stays on workers if there are any.
        pod_nodes = lab.pod_nodes()
        workers = [node.name for node in pod_nodes if node.role == "worker"]
        only_on = workers if len(workers) < len(pod_nodes) else []
        hello_pods = workload.run_hello(lab, _HELLO_REPLICAS, only_on=only_on)
        self.built_in = BuiltInReactions(lab, hello_pods)
        self._reactions = [*lab.controllers.reactions, *self.built_in.list_all()]
        self._healthy_times = self._try_reactions()
        lab.baseline(_BASELINE_SECONDS)
        resources = lab.kubectl("api-resources", "--no-headers", check=False).stdout
        self.workloads = lab.read(self._read_workloads)
        self._pods_before = PodsAtFault(lab.now(), self.workloads, watches.read_kinds(resources))
        containers = workloads.list_containers(lab)
        self._restarts_before = workloads.count_restarts(containers)
        self._log = AuditLog(lab, containers)
        # Read the log now: a power cut may destroy its last lines.
        lab.read(self.read_log)
        self._rows: list[ControllerRow | Unmeasured] = []
        self._frozen_pods: tuple[str, ...] = ()
        self._reaction_times: list[ReactionTime] = []
        self._recovery_window = (0.0, 0.0)

    def read_log(self) -> list[ApiRequest]:
        """Return what controllers have requested so far."""
        return self._log.read()

    def _read_workloads(self) -> dict[str, str]:
        return workloads.map_pods_to_workloads(self._lab.api.pods())

    def count_starts(self) -> Counter[str]:
        """Return how often the containers of each pod have restarted."""
        return workloads.count_restarts(workloads.list_containers(self._lab))

    def _try_reactions(self) -> dict[str, float | None]:
        """Return the seconds that each reaction takes on the healthy cluster."""
        lab = self._lab
        timers = [ReactionTimer(lab, reaction) for reaction in self._reactions]
        user_timers = timers[: len(lab.controllers.reactions)]
        for timer in user_timers:
            _require_no_effect_yet(timer)
        with live_line.waiting_for("each reaction on the healthy cluster"):
            within = max((timer.give_up_seconds for timer in timers), default=0) + _EXTRA_TIMEOUT
            lab.poll(
                lambda: _poll_timers(timers),
                _is_nothing_awaited,
                within=within,
                every=_POLL_INTERVAL / 2,
            )
        results = [timer.read() for timer in timers]
        for result in results:
            if not result.is_ok:
                raise Inconclusive(f"before any fault, {result.describe()}")
        return {result.name: result.after for result in results}

    def await_recovery(self, fault: Interruption, *, more: Sequence[Reaction] = ()) -> None:
        """After the fault, trigger each reaction, and wait for all effects and watches.

        Args:
            more: reactions that could not be tried before the fault. If one has a longer limit, all
                reactions get that limit, since they may depend on it. A limit set by the user is
                never raised.
        """
        lab = self._lab
        longest_extra_limit = max((reaction.within or 0 for reaction in more), default=0)
        within = max(lab.controllers.within, longest_extra_limit)
        limit = lab.cluster.limit(lab.controllers.choose_limit(within))
        reactions = list(more)
        reactions += [replace(reaction, within=within) for reaction in self._reactions]
        timers = [ReactionTimer(lab, reaction) for reaction in reactions]
        self._log.rewind()
        self._frozen_pods = fault.frozen
        self._await_watches_and_reactions(fault, timers, within, limit)
        self._reaction_times = []
        for timer in timers:
            healthy_time = self._healthy_times.get(timer.reaction.name)
            self._reaction_times.append(timer.read(healthy_time))
        self._recovery_window = (fault.zero, lab.now())
        # Only a fault that freezes single pods leaves the other watches open.
        has_ended_all_watches = not fault.frozen
        if has_ended_all_watches:
            self._log.mark_cut(fault.since)

    def _await_watches_and_reactions(
        self, fault: Interruption, timers: Sequence[ReactionTimer], within: float, limit: float
    ) -> None:
        """Poll the timers, and update `_rows`, until no result can change any more.

        Args:
            within: the time limit in seconds, before it is lengthened for slow nodes.
            limit: the time limit by which the rows are judged.
        """
        lab = self._lab
        have_watches_settled = False

        def list_awaited() -> list[str]:
            nonlocal have_watches_settled
            awaited = _poll_timers(timers)
            if not have_watches_settled:
                elapsed = lab.now() - fault.zero
                self._rows = self._list_rows(fault, limit)
                unsettled = [row.name for row in self._rows if elapsed < _find_deadline(row, limit)]
                have_watches_settled = not unsettled
                awaited += unsettled
            live_line.show_observed_state(", ".join(awaited))
            return awaited

        lab.say(f"waiting up to {limit:g} s for controllers to watch and react again")
        # A controller that was late in an earlier reference run (the baseline) is allowed more
        # time.
        allowances = [
            lab.controllers.find_allowance(name, limit) for name in lab.controllers.baseline
        ]
        timeout = max([within, *allowances]) + _EXTRA_TIMEOUT
        with live_line.waiting_for("controllers to watch and react again"):
            lab.poll(list_awaited, _is_nothing_awaited, within=timeout, every=_POLL_INTERVAL)

    def _list_rows(self, fault: Interruption, limit: float) -> list[ControllerRow | Unmeasured]:
        """Return each workload's result so far, from its requests before and after the fault."""
        lab = self._lab
        now = lab.now()
        # Take the earliest start of the fault: an API server that shuts down ends watches before
        # `since`.
        fault_starts = [
            span.injected for span in lab.record.spans if span.injected >= self._pods_before.moment
        ]
        before = replace(self._pods_before, moment=min([fault.since, *fault_starts]))
        comparison = WatchComparison(self.read_log(), before, self._read_workloads(), fault, now)
        rows = comparison.list_rows(limit)
        for index, row in enumerate(rows):
            if isinstance(row, ControllerRow):
                rows[index] = replace(row, known=lab.controllers.find_allowance(row.name, limit))
        return rows

    def add_reactions(self, reactions: Sequence[Reaction]) -> None:
        """Time further reactions, after `await_recovery`."""
        lab = self._lab
        timers = [ReactionTimer(lab, reaction) for reaction in reactions]
        within = max(timer.give_up_seconds for timer in timers) + _EXTRA_TIMEOUT
        with live_line.waiting_for("further reactions"):
            lab.poll(
                lambda: _poll_timers(timers),
                _is_nothing_awaited,
                within=within,
                every=_POLL_INTERVAL,
            )
        self._reaction_times += [timer.read() for timer in timers]

    def require_recovery(self, *, counts_restarts: bool = True) -> None:
        """End sampling, and require the watches, the reactions, and that traffic went on.

        Args:
            counts_restarts: False if a restart is the right response to the fault.
        """
        lab = self._lab
        lab.verify()
        for observation in self._list_observations(counts_restarts):
            self._require(observation)
        # Print a summary now: on the user's own cluster, the result comes only after the cleanup.
        lab.say(controllers.sum_up(lab.requirements))
        for probe in ("service", "pod-service", "pod-dns"):
            lab.require_downtime(probe, _LONGEST_OUTAGE)
            lab.require_failures(probe, _FAILED_PERCENT)

    def _list_observations(self, counts_restarts: bool) -> list[Observation]:
        """Return the observed watches, restarts and reactions. Each becomes a requirement.

        Raises:
            Inconclusive: the audit log shows too little for a verdict.
        """
        lab = self._lab
        restarts = self._count_restarts()
        measured_rows = [row for row in self._rows if isinstance(row, ControllerRow)]
        rows = [replace(row, restarts=restarts[row.name]) for row in measured_rows]
        unmeasured_rows = [row for row in self._rows if isinstance(row, Unmeasured)]
        frozen = [name for pod, name in self.workloads.items() if pod in self._frozen_pods]
        lab.assume_true("the audit log shows watches", bool(rows or frozen), f"{len(rows)} rows")

        demands = lab.controllers
        # Only `kubedrill rehearse` sets `has_requests`. Otherwise, the user's services count.
        if demands.has_requests is None:
            demands = replace(demands, has_requests=bool(lab.monitor.own_services))
        all_rows = coverage.add_doubts([*rows, *unmeasured_rows], self.workloads, frozen, demands)
        observations: list[Observation] = list(all_rows)

        user_rows = [row for row in rows if is_users(row.name)]
        allowed_restarts = demands.restarts  # None allows any number
        if allowed_restarts is not None and counts_restarts:
            count = f"{len(user_rows)} workloads"
            lab.assume_true("a pod of yours watches the API", bool(user_rows), count)
            for row in user_rows:
                observations.append(RestartCount(row.name, row.restarts, allowed_restarts))

        user_reactions = {reaction.name for reaction in demands.reactions}
        user_times = [time for time in self._reaction_times if time.name in user_reactions]
        doubt = controllers.describe_unproven(user_rows, user_times)
        if doubt:
            lab.note(doubt)
        return [*observations, *self._reaction_times]

    def _count_restarts(self) -> Mapping[str, int]:
        """Return how often each workload's containers have restarted since before the fault."""
        owners = self.workloads | self._lab.read(self._read_workloads)
        restarts: Counter[str] = Counter()
        new_restarts = self.count_starts() - self._restarts_before
        for pod, count in new_restarts.items():
            restarts[owners.get(pod, pod)] += count
        return restarts

    def _require(self, observation: Observation) -> None:
        """Add the requirement for an observation, with the time in which it may have been delayed.

        A busy host may make a controller late, or cost it a Lease. But it never keeps a
        controller from watching again.
        """
        lab = self._lab
        requirement = controllers.as_requirement(observation)
        has_recovery_time = (
            isinstance(observation, ControllerRow | ReactionTime) and observation.after
        )
        may_be_late = has_recovery_time or isinstance(observation, RestartCount)
        # Slow nodes explain even a wait of no length.
        delay = self._recovery_window if may_be_late else (lab.now(), lab.now())
        lab.record.add_requirement(requirement, [delay] if requirement.state == "not met" else ())


def _require_no_effect_yet(timer: ReactionTimer) -> None:
    """Raise if a reaction's check passes even without the change: it would prove nothing."""
    with contextlib.suppress(KubedrillError):
        is_already_true, _ = check_results.read(timer.reaction.check(timer.token))
        if is_already_true:
            raise Inconclusive(
                f'the effect of "{timer.reaction.name}" is there before its change; let '
                "both commands use $KUBEDRILL_WORD, which is new for each try"
            )


def _find_deadline(row: ControllerRow | Unmeasured, limit: float) -> float:
    """Return for how many seconds after the fault it is worth waiting for a row to change."""
    # Without evidence, wait only if a rare request or an interrupted wait may still come.
    if isinstance(row, Unmeasured):
        return limit if row.reason in (NoEvidence.RARE, NoEvidence.WAITING) else 0
    has_recovered = row.after is not None
    if has_recovered:
        return 0
    allowance_from_baseline = row.known
    return max(limit, allowance_from_baseline) + OVERTIME_SECONDS


def _poll_timers(timers: Sequence[ReactionTimer]) -> list[str]:
    """Poll each timer once, and return the names of the reactions that are not over yet."""
    for timer in timers:
        timer.poll()
    return [timer.reaction.name for timer in timers if not timer.is_over]


def _is_nothing_awaited(waiting: Sequence[str]) -> CheckResult:
    return not waiting, ", ".join(waiting)

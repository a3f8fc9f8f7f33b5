"""`ControllerCheck`: what a drill does before and after its fault to test all controllers."""

from __future__ import annotations

import contextlib
import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from kubedrill.errors import KubedrillError
from kubedrill.kube import namespaces
from kubedrill.results import controllers
from kubedrill.results.controllers import ControllerRow, Observation, ReactionTime, RestartCount
from kubedrill.scenario import requirement_rules, workload
from kubedrill.scenario.controllers import audit_log, watches
from kubedrill.scenario.controllers.audit_log import ApiRequest, AuditLog
from kubedrill.scenario.controllers.demands import OVERTIME, Reaction
from kubedrill.scenario.controllers.reactions import BuiltInReactions, ReactionTimer
from kubedrill.scenario.controllers.watches import Interruption, WatchComparison
from kubedrill.scenario.lab import Lab
from kubedrill.scenario.run_verdict import Inconclusive, busy
from kubedrill.system import live_line
from kubedrill.system.wait import CheckResult

_BASELINE_SECONDS = 5
# Seconds between two looks at reactions and watches. Each look starts several programs.
_POLL = 1.0
# Seconds that looks may take on top of a limit.
_SLACK = OVERTIME + 120
# While nothing on the path of a request is broken, none should fail. These allow for a slow host.
_LONGEST_OUTAGE = 5
_FAILED_PERCENT = 10


@contextlib.contextmanager
def check_controllers(lab: Lab) -> Iterator[ControllerCheck]:
    """Switch on the audit log, run `hello`, try each reaction once, and sample a baseline.

    Raises:
        Inconclusive: a reaction does not work even before any fault.
    """
    with audit_log.switch_on(lab):
        try:
            yield ControllerCheck(lab)
        finally:
            lab.monitor.stop()  # the next restart of the API server is no outage of the drill


class ControllerCheck:
    """The watches and reactions of a cluster's controllers. `check_controllers` makes one.

    Attributes:
        workloads: NAMESPACE/NAME of the workload of each pod before the fault.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._log = AuditLog(lab)
        lab.from_now()
        self.built_in = BuiltInReactions(lab, workload.run_hello(lab, 2))
        self._reactions = [*lab.controllers.reactions, *self.built_in.list_all()]
        self._usual = self._try_reactions()
        lab.baseline(_BASELINE_SECONDS)
        resources = lab.kubectl("api-resources", "--no-headers", check=False).stdout
        self.workloads = lab.read(self._read_workloads)
        self._starts = self.count_starts()
        before = watches.list_open(lab.read(self.read_log))
        self._comparison = WatchComparison(before, self.workloads, watches.read_kinds(resources))
        self._rows: list[ControllerRow] = []
        self._times: list[ReactionTime] = []
        self._waited = (0.0, 0.0)

    def read_log(self) -> list[ApiRequest]:
        """Return what controllers have requested so far."""
        return self._log.read()

    def _read_workloads(self) -> dict[str, str]:
        return watches.name_workloads(self._lab.api.pods())

    def count_starts(self) -> Counter[str]:
        """Return how often the containers of each pod have restarted.

        The nodes are asked, since a kubelet that has lost the API tells it only later.
        """
        attempts: dict[tuple[str, str], int] = {}
        for node in (*self._lab.control_planes(), *self._lab.workers()):
            output = node.run(["crictl", "ps", "--all", "--output=json"], show=False).stdout
            for container in json.loads(output)["containers"]:
                labels, about = container["labels"], container["metadata"]
                pod = f"{labels['io.kubernetes.pod.namespace']}/{labels['io.kubernetes.pod.name']}"
                key = (pod, about["name"])
                attempts[key] = max(attempts.get(key, 0), about.get("attempt", 0))
        counts: Counter[str] = Counter()
        for (pod, _), attempt in attempts.items():
            counts[pod] += attempt
        return counts

    def _try_reactions(self) -> dict[str, float | None]:
        lab = self._lab
        timers = [ReactionTimer(lab, reaction) for reaction in self._reactions]
        for timer in timers[: len(lab.controllers.reactions)]:
            with contextlib.suppress(KubedrillError):
                if timer.reaction.check(timer.word)[0]:
                    raise Inconclusive(
                        f'the effect of "{timer.reaction.name}" is there before its change; let '
                        "both commands use $KUBEDRILL_WORD, which is new for each try"
                    )
        with live_line.running("each reaction on the healthy cluster"):
            within = lab.controllers.within + _SLACK
            lab.expect_quietly(lambda: _poll(timers), _is_over, within=within, every=_POLL / 2)
        times = [timer.read() for timer in timers]
        for time in times:
            if not time.is_ok:
                raise Inconclusive(f"before any fault, {time.describe()}")
        return {time.name: time.after for time in times}

    def await_recovery(self, fault: Interruption, *, more: Sequence[Reaction] = ()) -> None:
        """Make each change now, and wait for all effects and watches until their limits.

        Args:
            more: reactions that could not be tried before the fault. If one has a longer limit,
                all get it, since they may depend on that one.
        """
        lab = self._lab
        within = max([lab.controllers.within, *(reaction.within or 0 for reaction in more)])
        limit = lab.cluster.limit(within)
        reactions = [*more, *(replace(reaction, within=within) for reaction in self._reactions)]
        timers = [ReactionTimer(lab, reaction) for reaction in reactions]
        self._log.rewind()
        is_watching = False

        def look() -> list[str]:
            nonlocal is_watching
            waiting = _poll(timers)
            if not is_watching:
                now = lab.now()
                self._rows = self._comparison.list_rows(
                    self.read_log(), self._read_workloads(), fault, now=now, limit=limit
                )
                deaf = [row.name for row in self._rows if row.after is None]
                is_watching = not deaf or now > fault.zero + limit + OVERTIME
                waiting += [] if is_watching else deaf
            live_line.now(", ".join(waiting))
            return waiting

        lab.say(f"waiting up to {limit:g} s for controllers to watch and react again")
        with live_line.running("controllers to watch and react again"):
            lab.expect_quietly(look, _is_over, within=within + _SLACK, every=_POLL)
        self._times = [timer.read(self._usual.get(timer.reaction.name)) for timer in timers]
        self._waited = (fault.zero, lab.now())

    def add_reactions(self, reactions: Sequence[Reaction]) -> None:
        """Time further reactions, after `await_recovery`."""
        lab = self._lab
        timers = [ReactionTimer(lab, reaction) for reaction in reactions]
        within = max(reaction.within or lab.controllers.within for reaction in reactions) + _SLACK
        with live_line.running("further reactions"):
            lab.expect_quietly(lambda: _poll(timers), _is_over, within=within, every=_POLL)
        self._times += [timer.read() for timer in timers]

    def require_recovery(self, *, counts_restarts: bool = True) -> None:
        """End sampling, and require the watches, the reactions, and that traffic went on.

        Args:
            counts_restarts: False if a restart is the right response to the fault.
        """
        lab = self._lab
        lab.verify()
        restarts = self._count_restarts()
        rows = [replace(row, restarts=restarts[row.name]) for row in self._rows]
        rows.sort(key=lambda row: not is_users(row.name))
        lab.assume_true("the audit log shows watches", bool(rows), f"{len(rows)} controllers")
        observations: list[Observation] = [*rows]
        own = [row for row in rows if is_users(row.name)]
        allowed = lab.controllers.restarts
        if allowed is not None and counts_restarts:
            lab.assume_true("a pod of yours watches the API", bool(own), f"{len(own)} workloads")
            observations += [RestartCount(row.name, row.restarts, allowed) for row in own]
        added = {reaction.name for reaction in lab.controllers.reactions}
        of_user = [time for time in self._times if time.name in added]
        if doubt := controllers.describe_unproven(own, of_user):
            lab.note(doubt)
        for observation in (*observations, *self._times):
            self._require(observation)
        for lane in ("service", "pod-service", "pod-dns"):
            lab.require_downtime(lane, _LONGEST_OUTAGE)
            lab.require_failures(lane, _FAILED_PERCENT)

    def _count_restarts(self) -> Mapping[str, int]:
        workloads = self.workloads | self._lab.read(self._read_workloads)
        restarts: Counter[str] = Counter()
        for pod, count in (self.count_starts() - self._starts).items():
            restarts[workloads.get(pod, pod)] += count
        return restarts

    def _require(self, observation: Observation) -> None:
        """A busy host may make a controller late, or cost it a Lease. It makes none deaf."""
        lab = self._lab
        requirement = controllers.as_requirement(observation)
        excuse = lab.too_slow()
        if isinstance(observation, RestartCount) or observation.after is not None:
            excuse = excuse or busy(lab.monitor.cores.taken([self._waited]))
        if excuse and not requirement.ok:
            requirement = requirement_rules.excused(requirement, excuse.reason, excuse.cause)
        lab.add_requirement(requirement)


def is_users(workload_or_pod: str) -> bool:
    """Return whether NAMESPACE/NAME is no part of Kubernetes, nor of its add-ons."""
    namespace, slash, _ = workload_or_pod.partition("/")
    return bool(slash) and namespace not in namespaces.OF_THE_CLUSTER


def _poll(timers: Sequence[ReactionTimer]) -> list[str]:
    for timer in timers:
        timer.poll()
    return [timer.reaction.name for timer in timers if not timer.is_over]


def _is_over(waiting: Sequence[str]) -> CheckResult:
    return not waiting, ", ".join(waiting)

"""`ComebackCheck`: once the faults of a step have ended, everything must come back by itself."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from kubedrill.cluster.kube.timers import Timers
from kubedrill.cluster.manifests.metadata import namespaced_name
from kubedrill.drill.judge.limits import RECOVERY_TIME, RequestLimit
from kubedrill.drill.judge.verdict import Inconclusive, Unmet
from kubedrill.drill.results.run import Expectation, Window
from kubedrill.drill.run import workload
from kubedrill.drill.run.checks import recovery
from kubedrill.drill.run.controllers import workloads
from kubedrill.drill.run.lab import Lab, names
from kubedrill.drill.search import absences, patience, roles
from kubedrill.drill.search.absences import Absence
from kubedrill.drill.search.roles import Holders, Victim
from kubedrill.system.terminal.console import several
from kubedrill.system.wait import CheckResult

# Seconds by which a long fault outlasts its timer, and for which a brief one lasts.
_MARGIN_SECONDS = 5
# Seconds for which everything must stay back. A container may end right after its start.
_STEADY_SECONDS = 2


class _PlayedStep(NamedTuple):
    """When a step was played, and for which probes the user's limits hold during it."""

    window: Window
    limited_probes: frozenset[str]


class ComebackCheck:
    """Plays the part of a drill that is the same for all steps. Creating it starts the probes.

    Attributes:
        briefly: seconds of a fault that no timer notices.
        until_takeover: seconds after which other controllers have taken the Leases.
        until_eviction: seconds after which the pods of a lost node are evicted.
        limit: seconds after a step's last fault in which everything must be back.
        lost: what never came back; '' so far.
        first_miss: the index of the first step that has missed a limit of the user's, if any.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._steps: list[_PlayedStep] = []
        self.lost = ""
        self.first_miss: int | None = None
        # Faults of this kind may cost any number of requests, unless the user has set a limit.
        lab.internal.only_measures = True
        self._limits = lab.probe_limits.user_limits
        lab.probe_limits.user_limits = []
        # Most faults aim at nodes with pods, so the probe pod has to move least on the others.
        self._probe_nodes = names([*reversed(lab.control_planes()), *lab.workers()])

        timers = recovery.read_timers(lab)
        failover = recovery.predict_failover(lab, timers, names(lab.pod_nodes()))
        not_ready = failover + timers.node_grace + timers.node_monitor
        self.briefly = _MARGIN_SECONDS
        self.until_takeover = timers.takeover + _MARGIN_SECONDS
        self.until_eviction = not_ready + timers.toleration + _MARGIN_SECONDS
        self._note_short_timers(timers)

        with lab.quietly():
            workload.run_hello(lab, replicas=2)
            lab.baseline(seconds=3, inside=self._probe_nodes[0])
        self._before = lab.read(lambda: absences.read_inventory(lab))
        pods = self._before.pods
        self._users_pods = [pod for pod in pods if _is_users(namespaced_name(pod))]
        self.set_limit(patience.predict_limit(lab, timers, self._users_pods))
        with lab.quietly():
            self._await_everything((), steady_seconds=0)

    def set_limit(self, seconds: float) -> None:
        self.limit = seconds
        self._lab.fact("everything must be back within", f"{seconds:g} s")

    def _note_short_timers(self, timers: Timers) -> None:
        default = Timers()
        if timers.node_grace < default.node_grace or timers.toleration < default.toleration:
            self._lab.omit(
                f"the timers are short: a silent node is NotReady after {timers.node_grace:g} s "
                f"(default: {default.node_grace:g} s), and its pods are evicted "
                f"{timers.toleration:g} s later (default: {default.toleration:g} s)",
                kind="timers",
            )

    def read_holders(self) -> Holders:
        return self._lab.read(lambda: roles.read(self._lab))

    def choose(self, holders: Holders, role_names: Sequence[str]) -> tuple[Victim, ...] | None:
        return roles.choose(holders, role_names, self._probe_nodes)

    @contextlib.contextmanager
    def step(
        self, *role_names: str, holders: Holders | None = None
    ) -> Iterator[tuple[Victim, ...]]:
        """Yield a victim for each role, and wait after the block until everything is back.

        Args:
            holders: the result of `read_holders`, if it was just called.

        Raises:
            Unmet: something never came back.
            Inconclusive: a role has no holder, or two roles have the same.
        """
        lab = self._lab
        holders = holders or self.read_holders()
        victims = self.choose(holders, role_names)
        if victims is None:
            raise Inconclusive(_explain_no_victims(holders, role_names))
        spared_nodes = roles.list_spared(self._probe_nodes, victims)
        if lab.monitor.pod_node not in spared_nodes:
            lab.monitor.move_pod(spared_nodes[0], lab.monitor.list_pod_probe_names())
        limited_probes = self._list_limited_probes(victims)
        began_at = lab.now()
        yield victims
        self._await_everything(victims, _STEADY_SECONDS)
        self._steps.append(_PlayedStep((began_at, lab.now()), limited_probes))

    def _list_limited_probes(self, victims: Sequence[Victim]) -> frozenset[str]:
        """Return the probes with a limit, if the victims leave them a quorum and a living pod."""
        lab = self._lab
        hit_nodes = [victim.node for victim in victims if not victim.pod]
        if not self._limits or (hit_nodes and not lab.survives_without(*hit_nodes)):
            return frozenset()
        hit_pods = {f"{victim.namespace}/{victim.pod}" for victim in victims}
        probes = {limit.probe for limit in self._limits}
        for service in lab.services.list_selectors():
            selector = ",".join(map("=".join, service.labels.items()))
            pods = lab.api.pods(service.namespace, selector)
            spared = [pod for pod in pods if f"{pod.namespace}/{pod.name}" not in hit_pods]
            if not any(pod.ready and pod.node not in hit_nodes for pod in spared):
                probes.discard(service.probe)
        return frozenset(probes)

    def _await_everything(self, victims: Sequence[Victim], steady_seconds: float) -> None:
        lab = self._lab
        hit_nodes = {victim.node for victim in victims}
        renewals: dict[str, float] = {}
        last_absence = Absence("the cluster", "")
        absent_at = lab.now()

        def check(absence: Absence | None) -> CheckResult:
            nonlocal last_absence, absent_at
            if absence:
                last_absence, absent_at = absence, lab.now()
            is_back = not absence and lab.now() - absent_at >= steady_seconds
            return is_back, ": ".join(last_absence)

        def read() -> Absence | None:
            return absences.find(lab, self._before, hit_nodes, renewals)

        within = self.limit + steady_seconds
        try:
            lab.expect("everything is back", read, check, within=within, every=1)
        except Unmet as error:
            self.lost = last_absence.subject
            state = f"{self.limit:g} s after the last fault: {last_absence.state}"
            wait = error.wait and replace(error.wait, workloads=(self.lost,))
            loss = Unmet(f"{self.lost} never came back; {state}", wait)
            loss.expected = Expectation(f"{self.lost} comes back", self.limit, None)
            raise loss from error

    def require(self) -> None:
        """End the sampling, and require that no write was lost, and that the user's limits held."""
        lab = self._lab
        if self._steps:
            # A pod that the last step has broken is Ready until its probe has failed a few times.
            with lab.quietly():
                lab.hold(patience.predict_notice(self._users_pods))
                self._await_everything((), steady_seconds=0)
        lab.verify()
        came_back = f"after {several(len(self._steps), 'step')}"
        lab.require("everything comes back by itself", True, came_back)
        lab.summary = f"everything came back {came_back}, and no write was lost"
        lab.require_writes()
        for index, step in enumerate(self._steps):
            self._require_limits(index, step)
        if self._limits:
            count = sum(bool(step.limited_probes) for step in self._steps)
            lab.note(
                f"your limits applied to {count} of {several(len(self._steps), 'step')}: "
                "those that left a quorum and a living pod"
            )

    def _require_limits(self, index: int, step: _PlayedStep) -> None:
        lab = self._lab
        when = f"in step {index + 1} of this run"
        known = len(lab.requirements)
        for probe, kind, at_most in self._limits:
            if probe not in step.limited_probes:
                continue
            in_step = RequestLimit(kind, at_most, step.window)
            lab.services.add_other_limit(probe, in_step)
            if kind == RECOVERY_TIME:
                lab.probe_limits.require_recovery(probe, at_most, step.window, when)
            else:
                lab.probe_limits.require(probe, in_step, when)
        is_missed = any(item.state == "not met" for item in lab.requirements[known:])
        if is_missed and self.first_miss is None:
            self.first_miss = index


def _is_users(pod: str) -> bool:
    return workloads.is_users(pod) and not workloads.is_in_drill_namespace(pod)


def _explain_no_victims(holders: Holders, role_names: Sequence[str]) -> str:
    known_names = sorted(role.name for role in holders)
    for name in role_names:
        if name not in known_names:
            return (
                f'the cluster has no role "{name}"; an application needs --apply; '
                f"its roles are: {', '.join(known_names)}"
            )
    return f"{' and '.join(role_names)} cannot be hit apart: they are on the same node"

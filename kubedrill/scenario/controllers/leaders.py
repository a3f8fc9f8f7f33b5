"""Find the pods that hold Leases, and check that others take over from them."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from kubedrill.judge.findings.controllers import ReactionTime
from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.scenario.controllers.api_requests import WRITES, ApiRequest
from kubedrill.scenario.controllers.controller_check import ControllerCheck
from kubedrill.scenario.controllers.demands import Reaction
from kubedrill.scenario.controllers.old_leader import LEASES, OldLeader, StandingDown
from kubedrill.scenario.controllers.workloads import list_containers
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import CheckResult

# Seconds in which a leader renews its Lease. OpenShift asks for 26.
_RENEWAL = 30
# Seconds for which an old leader must be quiet, once it can know that its Lease is lost.
_QUIET = 15
_NO_WORK = "neither leader had anything to write; add an entry to `reactions` in rehearse.yaml"


@dataclass(frozen=True)
class Leader:
    """A pod that holds a Lease. Names are NAMESPACE/NAME.

    Args:
        identity: what the pod calls itself in the Lease.
        duration: seconds after its last renewal in which nobody else may take the Lease.
        standbys: the other pods of its workload.
    """

    lease: str
    pod: str
    identity: str
    duration: float
    standbys: tuple[str, ...]

    @property
    def takeover_limit(self) -> float:
        """Seconds in which a standby must lead.

        It sees both the last renewal and its end up to two retry periods late. Nothing tells the
        retry period, which is at most a fifth of the duration in the usual settings.
        """
        return 2 * self.duration + 5


def _is_renewal(request: ApiRequest) -> bool:
    return request.resource == LEASES and request.verb in WRITES and request.is_granted


def match_leaders(
    leases: Iterable[Object], requests: Iterable[ApiRequest], workloads: Mapping[str, str]
) -> list[Leader]:
    """Return each Lease whose last writer is a pod. Not every library names its pod in a Lease."""
    writers = {}
    for request in filter(_is_renewal, requests):
        writers[f"{request.namespace}/{request.name}"] = request.client
    leaders = []
    for lease in leases:
        name = f"{lease['metadata']['namespace']}/{lease['metadata']['name']}"
        pod, spec = writers.get(name, ""), lease.get("spec", {})
        if pod in workloads and spec.get("holderIdentity") and spec.get("leaseDurationSeconds"):
            standbys = [other for other in workloads if workloads[other] == workloads[pod]]
            standbys.remove(pod)
            duration = spec["leaseDurationSeconds"]
            leaders.append(Leader(name, pod, spec["holderIdentity"], duration, tuple(standbys)))
    return leaders


class Leaders:
    """The pods that hold Leases in a cluster."""

    def __init__(self, lab: Lab, check: ControllerCheck) -> None:
        self._lab = lab
        self._check = check
        self._running = self._list_running()
        self._frozen = lab.now()
        # For each leader that got a successor: whether that is a new process of its own pod.
        self._has_restarted: dict[Leader, bool] = {}

    def _list_running(self) -> set[tuple[str, str, int]]:
        runs = list_containers(self._lab)
        return {(run.pod, run.name, run.attempt) for run in runs if run.is_running}

    def list_all(self) -> list[Leader]:
        """Return the leaders, once each has renewed its Lease under the audit log."""

        def read() -> tuple[list[Leader], list[str]]:
            leases = self._list_leases()
            leaders = match_leaders(leases, self._check.read_log(), self._check.workloads)
            known = {leader.lease for leader in leaders}
            return leaders, [name for name in self._list_held(leases) if name not in known]

        began = self._lab.now()

        def are_known(found: tuple[list[Leader], list[str]]) -> CheckResult:
            return not found[1] or self._lab.now() - began > _RENEWAL, ", ".join(found[1])

        return self._lab.expect_quietly(read, are_known, within=2 * _RENEWAL, every=2)[0]

    def _list_leases(self) -> list[Object]:
        leases = self._lab.api.items(
            "/apis/coordination.k8s.io/v1/leases",
            fieldSelector="metadata.namespace!=kube-node-lease",
            labelSelector="!apiserver.kubernetes.io/identity",
        )
        return list(leases)

    def _list_held(self, leases: list[Object]) -> list[str]:
        """Return the Leases that have not run out. The newest renewal of any tells the time."""
        renewals = [objects.moment(lease["spec"].get("renewTime")) for lease in leases]
        held = []
        for lease, renewed in zip(leases, renewals, strict=True):
            spec = lease["spec"]
            is_current = renewed + spec.get("leaseDurationSeconds", 0) > max(renewals)
            if spec.get("holderIdentity") and is_current:
                held.append(f"{lease['metadata']['namespace']}/{lease['metadata']['name']}")
        return held

    def _read_holder(self, leader: Leader) -> str:
        namespace, _, name = leader.lease.partition("/")
        path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        leases = self._lab.api.items(path, fieldSelector=f"metadata.name={name}")
        return str(leases[0]["spec"].get("holderIdentity") or "") if leases else ""

    def _has_retaken(self, leader: Leader) -> bool:
        """A frozen process renews nothing, so such a renewal is that of its restarted container."""
        for request in filter(_is_renewal, self._check.read_log()):
            is_own = request.client == leader.pod and self._frozen + 1 < request.start
            if is_own and f"{request.namespace}/{request.name}" == leader.lease:
                return True
        return False

    def expect_takeover(self, leader: Leader) -> Reaction:
        """Return the reaction to a leader that was just frozen. Alone, it needs a restart."""
        self._frozen = self._lab.now()

        def has_successor(_: str) -> CheckResult:
            holder = self._read_holder(leader)
            if not holder:
                return False, "nobody holds it"
            if holder == leader.identity and not self._has_retaken(leader):
                fix = "" if leader.standbys else "; fix: run two pods, or add a liveness probe"
                return False, f"{leader.pod} holds it{fix}"
            self._has_restarted[leader] = self._has_retaken(leader)
            return True, ""

        within = leader.takeover_limit + (0 if leader.standbys else self._lab.controllers.within)
        name = f"another takes the Lease {leader.lease}"
        return Reaction(name, lambda _: None, has_successor, within)

    def expect_standing_down(self, leader: Leader) -> Reaction:
        """Return the reaction of an old leader that wakes: it exits, or leaves work to the new."""
        lab, woke = self._lab, self._lab.now()
        deadline = woke + lab.cluster.limit(leader.duration)
        old = OldLeader(leader.pod, leader.standbys, self._frozen, woke, deadline)
        changes = [reaction.change for reaction in lab.controllers.reactions]
        found, quiet_since = StandingDown(None), deadline

        def is_decided(_: str) -> CheckResult:
            nonlocal found, quiet_since
            survivors = {pod for pod, *_ in self._running & self._list_running()}
            if leader.pod not in survivors or self._has_restarted.get(leader):
                found = StandingDown(round(lab.now() - woke, 1))
                return True, ""
            if lab.now() < deadline:
                return False, "it still runs"
            if self._read_holder(leader) == leader.identity:
                has_lost_it = leader in self._has_restarted
                found = StandingDown(None, "it has taken the Lease back" if has_lost_it else "")
                return True, ""
            while changes:  # give both leaders work
                changes[-1](f"k{secrets.token_hex(4)}")
                changes.pop()
                quiet_since = lab.now()
            seen = old.judge(self._check.read_log())
            if not seen.work and lab.now() < quiet_since + lab.cluster.limit(_QUIET):
                return False, "it still runs"
            found = seen
            return True, ""

        def conclude(time: ReactionTime) -> ReactionTime:
            if found.work:
                problem = f"two leaders are active, since {leader.pod} goes on ({found.work})"
                fix = "fix: exit as soon as the Lease cannot be renewed"
                return replace(time, after=None, problem=f"{problem}; {fix}")
            if found.after is not None:
                return replace(time, after=found.after)
            why = _NO_WORK if leader in self._has_restarted else "nobody took its Lease"
            return replace(time, after=None, problem=time.problem or why, is_measured=False)

        name = f"the old leader of {leader.lease} stands down"
        return Reaction(name, lambda _: None, is_decided, leader.takeover_limit, conclude)

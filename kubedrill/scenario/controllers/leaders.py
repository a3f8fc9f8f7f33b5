"""Find the pods that hold Leases, and check that others take over from them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.scenario.controllers import watches
from kubedrill.scenario.controllers.audit_log import ApiRequest
from kubedrill.scenario.controllers.controller_check import ControllerCheck
from kubedrill.scenario.controllers.demands import Reaction
from kubedrill.scenario.lab import Lab
from kubedrill.system.wait import CheckResult

_LEASES = "leases.coordination.k8s.io"
# Seconds in which a leader renews its Lease. OpenShift asks for 26.
_RENEWAL = 30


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


def match_leaders(
    leases: Iterable[Object], requests: Iterable[ApiRequest], workloads: Mapping[str, str]
) -> list[Leader]:
    """Return each Lease whose last writer is a pod. Not every library names its pod in a Lease."""
    writers = {}
    for request in requests:
        if request.resource == _LEASES and request.verb in ("create", "update", "patch"):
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
        self._starts = check.count_starts()
        self._watches = watches.list_open(check.read_log())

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

    def _has_successor(self, leader: Leader) -> CheckResult:
        namespace, _, name = leader.lease.partition("/")
        path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        leases = self._lab.api.items(path, fieldSelector=f"metadata.name={name}")
        holder = leases[0]["spec"].get("holderIdentity") if leases else ""
        if holder and holder != leader.identity:
            return True, ""
        fix = "" if leader.standbys else "; fix: run two pods, or add a liveness probe"
        return False, f"{leader.pod} holds it{fix}" if holder else "nobody holds it"

    def expect_takeover(self, leader: Leader) -> Reaction:
        """Return the reaction to a frozen leader. Without a standby, only a restart can help."""
        within = leader.takeover_limit
        if not leader.standbys:
            within += self._lab.controllers.within
        name = f"another takes the Lease {leader.lease}"
        return Reaction(name, lambda _: None, lambda _: self._has_successor(leader), within)

    def expect_standing_down(self, leader: Leader) -> Reaction:
        """Return the reaction of an old leader that wakes: it ends, or does as standbys do."""
        of_standbys = {watch.resource for watch in self._watches if watch.client in leader.standbys}
        woke = self._lab.now()

        def has_stood_down(_: str) -> CheckResult:
            has_successor, why = self._has_successor(leader)
            if not has_successor:
                return False, why
            if self._check.count_starts()[leader.pod] != self._starts[leader.pod]:
                return True, ""
            requests = self._check.read_log()
            own = {watch.resource for watch in self._watches if watch.client == leader.pod}
            if own <= of_standbys:  # then only the Lease tells, if the old leader stays away
                return self._lab.now() - woke > leader.duration, "it may take the Lease back"
            still = {
                item.resource for item in watches.list_open(requests) if item.client == leader.pod
            }
            left = sorted(still - of_standbys)
            return not left, f"it still runs, and watches {', '.join(left[:3])}"

        name = f"the old leader of {leader.lease} stands down"
        return Reaction(name, lambda _: None, has_stood_down, leader.takeover_limit)

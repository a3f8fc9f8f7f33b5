"""Test leader election: find the pods that hold Leases, and check what happens if one freezes.

Another process must take over the Lease, and the old leader must "stand down": exit, or stop
writing. The drill itself freezes and resumes the leader, so the change functions of these reactions
do nothing.
"""

import secrets
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace

from kubedrill.cluster.kube import objects
from kubedrill.cluster.kube.objects import Object
from kubedrill.drill.judge.findings.controllers import ReactionTime
from kubedrill.drill.run.controllers.api_requests import WRITE_VERBS, ApiRequest
from kubedrill.drill.run.controllers.controller_check import ControllerCheck
from kubedrill.drill.run.controllers.demands import Reaction
from kubedrill.drill.run.controllers.old_leader import LEASES, OldLeader, StandingDown
from kubedrill.drill.run.controllers.workloads import list_containers
from kubedrill.drill.run.lab import Lab
from kubedrill.system.wait import CheckResult

# The longest expected time between two renewals of a Lease, in seconds. OpenShift recommends 26.
_RENEWAL_SECONDS = 30
# Seconds for which an old leader must be quiet, once it can know that its Lease is lost.
_QUIET_SECONDS = 15
# The message if the test proves nothing, because neither leader wrote anything.
_NO_WORK = "neither leader had anything to write; add an entry to `reactions` in rehearse.yaml"


@dataclass(frozen=True)
class Leader:
    """A pod that holds a Lease.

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

        A standby sees both the last renewal and its end up to two retry periods late. The Lease
        does not tell the retry period, which is at most a fifth of the duration in usual settings.
        """
        return 2 * self.duration + 5


@dataclass
class _StandDownProgress:
    """The state between two polls of an old leader that has resumed.

    Args:
        pending_changes: the user's changes that have yet to be made, to give the leaders work.
        quiet_since: the moment from which the old leader's silence is timed.
        outcome: what the old leader has done, once that is decided.
    """

    old_leader: OldLeader
    pending_changes: list[Callable[[str], object]]
    quiet_since: float
    outcome: StandingDown = field(default_factory=lambda: StandingDown(after=None))


def _name_lease(lease: Object) -> str:
    return f"{lease['metadata']['namespace']}/{lease['metadata']['name']}"


def _is_renewal(request: ApiRequest) -> bool:
    return request.resource == LEASES and request.verb in WRITE_VERBS and request.is_granted


def match_leaders(
    leases: Iterable[Object], requests: Iterable[ApiRequest], workloads: Mapping[str, str]
) -> list[Leader]:
    """Return a `Leader` for each Lease that a pod has last written.

    The pod is taken from the audit log, since not every library puts its name into the Lease.

    Args:
        workloads: the workload of each pod.
    """
    writers = {}
    for request in filter(_is_renewal, requests):
        writers[f"{request.namespace}/{request.name}"] = request.client
    leaders = []
    for lease in leases:
        name = _name_lease(lease)
        pod = writers.get(name, "")
        spec = lease.get("spec", {})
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
        self._containers_before = self._list_running()
        self._frozen_at = lab.now()
        # The leaders whose Lease another process has taken.
        self._replaced_leaders: set[Leader] = set()
        # Those among them whose successor is a new process in the same pod.
        self._restarted_leaders: set[Leader] = set()

    def _list_running(self) -> set[tuple[str, str, int]]:
        """Return the pod, name and attempt of each running container."""
        runs = list_containers(self._lab)
        return {(run.pod, run.name, run.attempt) for run in runs if run.is_running}

    def list_all(self) -> list[Leader]:
        """Return all leaders, once the audit log shows a renewal of each Lease."""

        def read_leaders() -> tuple[list[Leader], list[str]]:
            leases = self._list_leases()
            leaders = match_leaders(leases, self._check.read_log(), self._check.workloads)
            matched = {leader.lease for leader in leaders}
            unmatched = [name for name in self._list_unexpired(leases) if name not in matched]
            return leaders, unmatched

        began_at = self._lab.now()

        def are_all_matched(result: tuple[list[Leader], list[str]]) -> CheckResult:
            _, unmatched = result
            is_over = not unmatched or self._lab.now() - began_at > _RENEWAL_SECONDS
            return is_over, ", ".join(unmatched)

        leaders, _ = self._lab.poll(
            read_leaders, are_all_matched, within=2 * _RENEWAL_SECONDS, every=2
        )
        return leaders

    def _list_leases(self) -> list[Object]:
        """Return all Leases except the heartbeats of nodes and API servers."""
        leases = self._lab.api.items(
            "/apis/coordination.k8s.io/v1/leases",
            fieldSelector="metadata.namespace!=kube-node-lease",
            labelSelector="!apiserver.kubernetes.io/identity",
        )
        return list(leases)

    def _list_unexpired(self, leases: list[Object]) -> list[str]:
        """Return the names of the Leases that have a holder and have not expired.

        The newest renewal of any Lease stands in for the cluster's present time.
        """
        renewals = [objects.parse_time(lease["spec"].get("renewTime")) for lease in leases]
        held = []
        for lease, renewed in zip(leases, renewals, strict=True):
            spec = lease["spec"]
            is_current = renewed + spec.get("leaseDurationSeconds", 0) > max(renewals)
            if spec.get("holderIdentity") and is_current:
                held.append(_name_lease(lease))
        return held

    def _read_holder(self, leader: Leader) -> str:
        namespace, _, name = leader.lease.partition("/")
        path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        leases = self._lab.api.items(path, fieldSelector=f"metadata.name={name}")
        if not leases:
            return ""
        return str(leases[0]["spec"].get("holderIdentity") or "")

    def _has_retaken(self, leader: Leader) -> bool:
        """Return whether a frozen leader's pod has renewed its Lease since the freeze.

        A frozen process renews nothing, so such a renewal comes from a restarted container.
        """
        for request in filter(_is_renewal, self._check.read_log()):
            # Skip the first second: a renewal may have been on its way when the pod was frozen.
            is_after_freeze = request.client == leader.pod and self._frozen_at + 1 < request.start
            if is_after_freeze and f"{request.namespace}/{request.name}" == leader.lease:
                return True
        return False

    def expect_takeover(self, leader: Leader) -> Reaction:
        """Return the reaction to a leader that was just frozen: another process takes its Lease.

        A leader without standbys must be restarted for that.
        """
        self._frozen_at = self._lab.now()

        def has_successor(_token: str) -> CheckResult:
            holder = self._read_holder(leader)
            if not holder:
                return False, "nobody holds it"
            if holder == leader.identity and not self._has_retaken(leader):
                fix = "" if leader.standbys else "; fix: run two pods, or add a liveness probe"
                return False, f"{leader.pod} holds it{fix}"
            if self._has_retaken(leader):
                self._restarted_leaders.add(leader)
            else:
                self._restarted_leaders.discard(leader)
            self._replaced_leaders.add(leader)
            return True, ""

        within = leader.takeover_limit
        if not leader.standbys:
            within += self._lab.controllers.within
        name = f"another takes the Lease {leader.lease}"
        return Reaction(name, lambda _: None, has_successor, within)

    def expect_standing_down(self, leader: Leader) -> Reaction:
        """Return the reaction to a frozen leader that resumes: it exits, or stops writing."""
        lab = self._lab
        woke_at = lab.now()
        # After one Lease duration, the old leader must know that it has lost the Lease.
        deadline = woke_at + lab.cluster.limit(leader.duration)
        old_leader = OldLeader(leader.pod, leader.standbys, self._frozen_at, woke_at, deadline)
        progress = _StandDownProgress(
            old_leader,
            pending_changes=[reaction.change for reaction in lab.controllers.reactions],
            quiet_since=deadline,
        )

        def is_decided(_token: str) -> CheckResult:
            outcome = self._observe_old_leader(leader, progress)
            if outcome is None:
                return False, "it still runs"
            progress.outcome = outcome
            return True, ""

        def conclude(time: ReactionTime) -> ReactionTime:
            return self._add_outcome(time, leader, progress.outcome)

        name = f"the old leader of {leader.lease} stands down"
        return Reaction(name, lambda _: None, is_decided, leader.takeover_limit, conclude)

    def _observe_old_leader(
        self, leader: Leader, progress: _StandDownProgress
    ) -> StandingDown | None:
        """Return what a resumed leader has done; None if it is too early to tell."""
        lab = self._lab
        old_leader = progress.old_leader
        still_running = self._containers_before & self._list_running()
        survivors = {pod for pod, _name, _attempt in still_running}
        # The old process has exited, which is a correct way to stand down.
        if leader.pod not in survivors or leader in self._restarted_leaders:
            return StandingDown(after=round(lab.now() - old_leader.woke, 1))
        if lab.now() < old_leader.deadline:
            return None
        # The old leader holds the Lease: either it took it back, or it never lost it.
        if self._read_holder(leader) == leader.identity:
            had_lost_lease = leader in self._replaced_leaders
            work = "it has taken the Lease back" if had_lost_lease else ""
            return StandingDown(after=None, work=work)
        self._give_leaders_work(progress)
        judgement = old_leader.judge(self._check.read_log())
        quiet_until = progress.quiet_since + lab.cluster.limit(_QUIET_SECONDS)
        if not judgement.has_kept_working and lab.now() < quiet_until:
            return None
        return judgement

    def _give_leaders_work(self, progress: _StandDownProgress) -> None:
        """Make the user's changes, each with a random token, so that both leaders have work."""
        while progress.pending_changes:
            make_change = progress.pending_changes[-1]
            make_change(f"k{secrets.token_hex(4)}")
            # Remove the change only after it has succeeded, so the next poll repeats a failed one.
            progress.pending_changes.pop()
            progress.quiet_since = self._lab.now()

    def _add_outcome(
        self, time: ReactionTime, leader: Leader, outcome: StandingDown
    ) -> ReactionTime:
        """Return the result of the reaction, corrected by what the old leader has done."""
        if outcome.has_kept_working:
            problem = f"two leaders are active, since {leader.pod} goes on ({outcome.work})"
            fix = "fix: exit as soon as the Lease cannot be renewed"
            return replace(time, after=None, problem=f"{problem}; {fix}")
        seconds_to_stop = outcome.after
        if seconds_to_stop is not None:
            return replace(time, after=seconds_to_stop)
        # The old leader was quiet, but that proves nothing.
        had_successor = leader in self._replaced_leaders
        reason = _NO_WORK if had_successor else "nobody took its Lease"
        return replace(time, after=None, problem=time.problem or reason, is_measured=False)

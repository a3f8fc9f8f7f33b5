"""The control plane loses one member, then its quorum."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from kubedrill.api import (
    CheckResult,
    ControllerProbes,
    KillNode,
    Lab,
    Target,
    Timers,
    checks,
    etcd,
    names,
    recovery,
    scenario,
    targets,
    workload,
)

# Seconds. HAProxy removes a server after 2 failed checks, 0.5 s apart.
BALANCER = 1.5
# Seconds for which API servers send every third request to a dead member of an external etcd. Their client takes the
# members in turn, and gives a connection up only after this time without an acknowledgement. No flag changes that
# (keepaliveTimeout in k8s.io/apiserver/pkg/storage/storagebackend/factory).
GIVE_UP = 10
# Seconds that a recovery may take beyond an outage: the kill itself, and a request that waits for its timeout.
KILL = 2
# The controller manager comes first: etcd's leadership is moved to the node that holds its lease.
COMPONENTS = ("kube-controller-manager", "kube-scheduler")
# The part of the run for which the limits hold. Without quorum, the API must be down.
ONE_DOWN = "while one etcd member is down"
DEAD_SERVER = (
    "nothing closes their connections to a dead node: client-go pings after 30 s of silence, and gives up 15 s later"
)
DEAD_MEMBER = f"fare no better here: for {GIVE_UP} s, each API server sends every third request to the dead member"


@scenario(control_planes=3, workers=2, endpoint=True)
def ha_failover(lab: Lab, *, balanced: bool = True) -> None:
    """Kill the control-plane node that leads etcd, then two nodes at once: no acknowledged write may be lost.

    Where etcd has nodes of its own, those are killed instead: its leader, then two of three.

    Its negative control sends requests to the killed control plane instead of the load balancer, and ends after the
    first fault.
    """
    workload.run_hello(lab, 2)
    members = names(etcd.etcd_nodes(lab.cluster.nodes))
    apart = etcd.alone(members[0])  # then killing etcd's leader takes down no control plane and no lease
    with lab.folded(""):
        leases = {} if apart else {name: _find_holder(lab, name) for name in COMPONENTS}
    leader = lab.target(_find_leader(lab) if apart else _make_leader(lab, lab.endpoint.aim(leases[COMPONENTS[0]].node)))
    controllers, timers = ControllerProbes(lab), recovery.read_timers(lab)
    # Without etcd's leader, the other API servers are not ready, and no Lease can be taken.
    election = 2 * timers.etcd_timeout
    lab.baseline(8)
    controllers.await_watches()

    with lab.fault(KillNode(leader), role=leader.role):
        recovery.blame_election(lab, timers)
        responds = "the API responds through the load balancer"
        recovery.await_api(lab, responds, within=30 + election, predicted=max(BALANCER, timers.etcd_election))
        lab.expect(
            "etcd has another leader",
            lambda: targets.etcd_leader(lab.cluster),
            lambda found: (found.node != leader.node, str(found)),
            within=30 + election,
            predicted=timers.etcd_election,
        )
        for name in (name for name, holder in leases.items() if holder.node == leader.node):
            lab.expect(
                f"another {name} holds the lease",
                partial(lab.api.find_leader, name),
                lambda holder: (holder not in ("", leader.node), f"the holder is {holder or 'nobody'}"),
                within=45 + election + timers.election_of(name).takeover,
                predicted=timers.election_of(name).takeover,
            )
        _add_a_replica(lab, within=45 + timers.takeover)
        lab.expect(
            "a new pod is scheduled and runs",
            partial(lab.pods, "hello"),
            lambda pods: checks.pods_running(pods, 3),
            within=45 + timers.takeover,
            # Failed requests may cost the scheduler or the controller manager its lease.
            predicted=(GIVE_UP if apart else 0) + timers.takeover + 3,
            every=1,
        )
        if balanced:  # a node that is back would reset the old connections, and so help their clients
            controllers.await_resumed(predicted=None if apart else controllers.NOTICED)
            recovery.await_requests(lab)
    one_down = lab.span()
    _whole_again(lab, timers)
    if not balanced:
        lab.verify()
        lab.require_downtime(f"cp-{leader.node.rpartition('-')[2]}", 3, between=one_down, when=ONE_DOWN)
        return

    lab.moments.pause()
    leads = _find_leader(lab).node
    pair = [name for name in members if name != leads]
    lab.say("now kill two of three etcd members: without a quorum, the API must stop on purpose")
    with lab.fault(*(KillNode(name) for name in pair), role="etcd loses its quorum"):
        lab.expect("writes stop", partial(lab.monitor.silent_for, "api-write"), _at_least(3), within=30, predicted=3)
        lab.expect("reads stop", partial(lab.monitor.silent_for, "api-read"), _at_least(3), within=30, predicted=3)
        lab.hold(5)
        silent = lab.monitor.silent_for("api-write")
    recovery.await_answer(lab, "reads succeed again", ["api-read"], within=90 + election, predicted=8)
    _whole_again(lab, timers)
    controllers.await_resumed()
    lab.hold(1)

    lab.verify()
    _require_failover(lab, controllers, one_down, GIVE_UP if apart else 0)
    controllers.require_ready_workers()
    controllers.explain(DEAD_MEMBER if apart else DEAD_SERVER)
    lab.require("without a quorum no write is acknowledged", silent > 5, f"none for {silent:.1f} s")
    lab.require_writes()
    lab.require_linearizable()


def _require_failover(
    lab: Lab, controllers: ControllerProbes, one_down: tuple[float, float], unreliable: float
) -> None:
    """Limit what clients saw while one member was down, and sum it up."""
    api = 0.0
    for probe, limit in (("api-read", unreliable + 3), ("api-write", unreliable + 6)):
        api = max(api, lab.require_recovery(probe, limit + KILL, between=one_down, when=ONE_DOWN))
        lab.require_downtime(probe, limit, between=one_down, when=ONE_DOWN)
    lab.require_downtime("service", 2, between=one_down, when=ONE_DOWN)
    pods = controllers.require_connections(between=one_down, when=ONE_DOWN)
    controllers.require_resumed(between=one_down, when=ONE_DOWN)
    parts = [f"the API worked again {api:.1f} s after the node died" if api else "the API needed no recovery"]
    if pods is not None:
        parts.append(f"new connections from pods after {pods:.0f} s" if pods else "pods needed no recovery")
        watches = controllers.resumed_after()
        parts.append(f"controllers after {watches:.0f} s" if watches else "controllers needed no recovery")
    lab.summary = f"{', '.join(parts)}, and no write was lost"


def _make_leader(lab: Lab, holder: str) -> Target:
    """Return the leader of etcd, after moving the leadership to the node that holds a lease or the address."""
    leader = _find_leader(lab)
    if leader.node == holder:
        return leader
    lab.say(f"move etcd's leadership from {leader.node} to {holder}, so that one death hits as much as it can")

    def hand_over() -> Target:
        # On busy cores the handover may time out, and etcd may elect another leader meanwhile.
        found = targets.etcd_leader(lab.cluster)
        if found.node != holder:
            etcd.move_leader(lab.cluster, found.node, holder)
        return found

    return lab.expect(f"{holder} leads etcd", hand_over, lambda found: (found.node == holder, str(found)), within=90)


def _find_leader(lab: Lab) -> Target:
    return lab.read(partial(targets.etcd_leader, lab.cluster), within=60)


def _find_holder(lab: Lab, lease: str) -> Target:
    return lab.target(lab.read(partial(targets.lease_holder, lab.cluster, lease), within=60))


def _add_a_replica(lab: Lab, within: float) -> None:
    """Scale hello up, once. kubectl in a loop would take the cores that a new controller manager needs."""
    scale = partial(lab.kubectl, "scale", f"--namespace={lab.namespace}", "deployment/hello", "--replicas=3")
    with lab.folded(""):
        lab.expect("the API accepts a third replica", scale, lambda _: True, within=within, every=1)


def _whole_again(lab: Lab, timers: Timers) -> None:
    with lab.folded("waiting until all API servers, members of etcd and nodes are back"):
        recovery.await_apis(lab, within=180, predicted=12)
        recovery.await_members(lab, within=90, predicted=15)
        # A node that was back in time has never been NotReady.
        recovery.await_nodes(lab, within=100 + timers.takeover)


def _at_least(seconds: float) -> Callable[[float], CheckResult]:
    return lambda quiet: (quiet >= seconds, f"silent for {quiet:.1f} s")

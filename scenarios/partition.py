"""The network cuts etcd's leader off from the others, both ways or one way only.

The minority must stay silent.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from kubedrill.api import (
    API_PORT,
    ControllerProbes,
    Direction,
    Fault,
    Lab,
    Node,
    NotUndone,
    Partition,
    Target,
    Timers,
    etcd,
    recovery,
    scenario,
    targets,
    workload,
)

# Seconds for which the leader's messages still arrive: until its TCP window is full and it waits
# for an acknowledgement.
WINDOW = 1
# Seconds after which TCP first repeats data that was lost in a cut. Each further wait is twice as
# long (RFC 6298, 5.5).
# Whatever etcd sends after the cut queues behind that data.
REPEAT = 0.21
# Seconds until a cut-off API server ends its watches. Its etcd reports the loss of the leader after
# about 5 s, and it then hopes 30 s for a new one (MaxInternalErrorRetryDuration in
# k8s.io/apiserver/pkg/storage/cacher).
WATCHES_END = 35
# Seconds until the load balancer drops a cut-off API server: 2 s to its next check, and two checks
# that each wait 2 s for etcd.
DROPPED = 6.5
TRIES = 3
PEER_PORT = 2380
STALE_SERVER = (
    "a cut-off API server responds to their pings, but reports no change until it gives up on etcd"
)
MINORITY, UNCUT = "minority-", "uncut-"
# kubectl's words for a request without a response in time, and for an API server that got no
# response from etcd.
_UNKNOWN = re.compile(r"Timeout|timed out|deadline exceeded|connection|EOF", re.IGNORECASE)
CUTS: tuple[tuple[Direction, str], ...] = (
    ("both", "neither side hears the other"),
    ("out", "the leader hears the others, and they do not hear it"),
    ("in", "the others hear the leader, and it does not hear them"),
)


@dataclass(frozen=True)
class Try:
    """A write that was tried on the side of the minority: the name of its object,
    and kubectl's output.
    """

    name: str
    acknowledged: bool
    said: str

    @property
    def refused(self) -> bool:
        """Whether the write was certainly not done. A write that timed out may have been done."""
        return not self.acknowledged and not _UNKNOWN.search(self.said)


# This drill needs a stacked etcd. With an external etcd, each API server sends a third of its
# requests to the member that is cut off. The connections to that member work, so etcd's client
# neither leaves it nor repeats a write elsewhere: it takes the members in turn, and knows nothing
# of leaders (https://github.com/etcd-io/etcd/issues/8673).
# Such a cluster does not go on as this one must.
@scenario(control_planes=3, workers=1, etcd="stacked", kernel=["nft_rt"], endpoint=True)
def partition(lab: Lab, *, healed: bool = True, minority: bool = True) -> None:
    """Cut etcd's leader off from the other two, in three ways;
    the minority must acknowledge nothing.

    The other two elect another leader and go on. Once healed, the history of all writes is one
    history.

    Args:
        healed: whether the network is repaired; False is a negative control.
        minority: whether the writes that must not be acknowledged are tried on the side of the
            minority. False is a negative control: the majority acknowledges them.
    """
    workload.run_hello(lab, 1)
    controllers = ControllerProbes(lab)
    lab.baseline(8)
    tried: list[Try] = []
    uncut: list[Try] = []
    cuts: list[tuple[str, tuple[float, float]]] = []
    timers = recovery.read_timers(lab)
    for direction, words in CUTS:
        controllers.await_watches()
        leader = lab.target(lab.read(lambda: targets.etcd_leader(lab.cluster)))
        others = [node.name for node in lab.control_planes() if node.name != leader.node]
        # Only the cut may keep a write from being acknowledged. So the same write must succeed
        # before the cut.
        asked = lab.node(leader.node if minority else others[0])
        uncut.append(_try(lab, asked, f"{UNCUT}{direction}"))
        fault: Fault = lab.endpoint.seal(Partition(leader, tuple(others), direction))
        lab.say(f"cut {leader.node}, which leads etcd, off from {', '.join(others)}: {words}")
        with lab.fault(fault if healed else NotUndone(fault), role=leader.role):
            began = lab.now()
            tried += _while_cut(lab, leader, others, asked, direction, timers)
            # One long cut is enough to see watches resume without the help of a repair. The others
            # must stay short: after a cut of 27 s, TCP repeats etcd's data only at 53 s, and
            # watches are deaf until then.
            if not cuts:
                controllers.await_resumed(predicted=WATCHES_END)
                # Watches may resume early, before new connections from pods have recovered.
                lab.hold(max(0, round(began + WATCHES_END - lab.now())))
                recovery.await_requests(lab)
        cuts.append((words, lab.span()))
        _whole(lab)
    lab.hold(3)
    there = {node.name: lab.read(partial(_there, node)) for node in lab.control_planes()}

    lab.verify()
    acknowledged = [attempt.name for attempt in tried if attempt.acknowledged]
    refusals = [
        f"{attempt.name}: {attempt.said[-140:]}" for attempt in uncut if not attempt.acknowledged
    ]
    lab.require(
        "the same writes are acknowledged while nothing is cut",
        bool(uncut) and not refusals,
        "; ".join(refusals) or f"{len(uncut)} of {len(uncut)} tried",
    )
    lab.require(
        "the minority acknowledged no write",
        bool(tried) and not acknowledged,
        f"{len(acknowledged)} of {len(tried)} tried",
    )
    # A write without a response may still be done later: a member that hears of the new leader
    # forwards the write, and TCP delivers it after the cut. This was seen in a run. A client
    # without a response cannot know:
    # https://etcd.io/docs/v3.6/learning/api_guarantees/
    late = sorted(set().union(*there.values()))
    lab.fact(
        "of the writes that the minority was sent",
        f"{len(late)} were done after the heal" + (f": {', '.join(late)}" if late else ""),
    )
    refused = [attempt.name for attempt in tried if attempt.refused]
    done = sorted(set(refused).intersection(late))
    lab.require(
        "no write that the minority refused was done later",
        not done,
        ", ".join(done) or f"none of {len(refused)}",
    )
    told = "; ".join(
        f"{name}: {', '.join(sorted(found)) or 'none'}" for name, found in there.items()
    )
    lab.require(
        "every control plane reports the same of these writes",
        all(found == set(late) for found in there.values()),
        told,
    )
    for words, between in cuts:
        for probe, limit in (("api-read", 4), ("api-write", 8)):
            lab.require_downtime(probe, limit, between=between, when=words)
            lab.require_recovery(probe, DROPPED + limit, between=between, when=words)
        controllers.require_resumed(between=between, when=words)
    controllers.require_connections(between=cuts[0][1], when=cuts[0][0])
    lab.require_downtime("service", 1)
    controllers.require_ready_workers()
    controllers.explain(STALE_SERVER)
    lab.require_writes()
    lab.require_linearizable()


def _while_cut(
    lab: Lab,
    leader: Target,
    others: Sequence[str],
    asked: Node,
    direction: Direction,
    timers: Timers,
) -> list[Try]:
    """Wait for the others to go on, and return the writes that were then tried on the control
    plane `asked`.
    """
    # Ask each member separately: a query to all members waits seconds for the one that is cut off.
    lab.expect(
        "the others have elected another leader",
        lambda: [name for name in others if etcd.leads(lab.node(name))],
        lambda found: (bool(found), f"{', '.join(found) or 'none of them'} leads"),
        within=30 + 2 * timers.etcd_timeout,
        predicted=timers.etcd_election + (WINDOW if direction == "in" else 0),
    )
    recovery.await_answer(
        lab,
        "writes through the load balancer succeed",
        ["api-write"],
        recent=0.5,
        within=30,
        predicted=timers.etcd_election + 1,
    )
    tried = [_try(lab, asked, f"{MINORITY}{direction}-{number}") for number in range(1, TRIES + 1)]
    _reads(lab, lab.node(leader.node))
    return tried


def _try(lab: Lab, node: Node, name: str) -> Try:
    """Try a write on the API server of one node, bypassing the load balancer."""
    argv = [
        "kubectl",
        f"--server=https://{node.address}:{API_PORT}",
        "--request-timeout=3s",
        "create",
        "configmap",
        name,
        "--namespace",
        workload.NAMESPACE,
    ]
    lab.command(f"{' '.join(argv)}     (on {node.name})")
    result = node.run(argv, check=False, timeout=20)
    said = " ".join(result.output.split())
    lab.say(f"status {result.status}: {said[-140:]}")
    return Try(name, result.status == 0, said)


def _there(node: Node) -> set[str]:
    """Return those of the minority's writes that one control plane reports,
    bypassing the load balancer.
    """
    argv = [
        "kubectl",
        f"--server=https://{node.address}:{API_PORT}",
        "get",
        "configmaps",
        "--namespace",
        workload.NAMESPACE,
        "-o",
        "name",
    ]
    listed = [name.removeprefix("configmap/") for name in node.run(argv, timeout=60).stdout.split()]
    return {name for name in listed if name.startswith(MINORITY)}


def _reads(lab: Lab, node: Node) -> None:
    """Check that the minority still returns its old data on request,
    but refuses a linearizable read.
    """
    key = "/registry/namespaces/default --keys-only --command-timeout=3s"
    old, new = (
        node.run(
            ["sh", "-c", f"{etcd.ETCDCTL} get {key} --consistency={which}"],
            check=False,
            timeout=20,
            show=False,
        )
        for which in ("s", "l")
    )
    lab.command(
        "etcdctl get /registry/namespaces/default --consistency=s; "
        f"the same with =l     (on {node.name})"
    )
    lab.require(
        f"{node.name} serves a serializable read with its old data, "
        "and refuses a linearizable read",
        old.status == 0 and new.status != 0,
        f"serializable read: status {old.status}, linearizable read: status {new.status}",
    )


def _whole(lab: Lab) -> None:
    start, end = lab.span()
    repeated = REPEAT
    while repeated < end - start:
        repeated = 2 * repeated + REPEAT
    hears = repeated - (end - start)
    recovery.await_members(lab, within=90, predicted=hears)
    # Two members that are each healthy through the leader may not hear each other yet. The next
    # election needs that.
    lab.expect(
        "no connection between etcd's members waits to repeat lost data",
        lambda: [node.name for node in lab.control_planes() if _waits_to_repeat(node)],
        lambda waiting: (not waiting, f"waiting: {', '.join(waiting)}"),
        within=90,
        predicted=hears,
        every=1,
    )
    recovery.await_apis(lab, within=60, predicted=hears + 1)
    recovery.await_balancer(lab, within=30, predicted=hears + 1)
    recovery.await_nodes(lab, within=60)


def _waits_to_repeat(node: Node) -> bool:
    peers = f"sport = :{PEER_PORT} or dport = :{PEER_PORT}"
    return (
        "backoff:"
        in node.run(["ss", "--tcp", "--info", "state", "established", peers], show=False).stdout
    )

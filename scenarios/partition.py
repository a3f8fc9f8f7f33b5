"""The network cuts etcd's leader off from the others, both ways or one way only. The minority must stay silent."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from kubedrill.api import (
    API_PORT,
    Direction,
    Fault,
    Lab,
    LeftOut,
    Node,
    Partition,
    Target,
    etcd,
    recovery,
    scenario,
    targets,
    workload,
)

# Seconds. Each follower waits for 1 to 2 s before it becomes a candidate (--election-timeout 1000 ms, at random up to
# twice that).
ELECTION = 1.5
# Seconds for which the leader's messages still arrive: until its TCP window is full and it waits for an
# acknowledgement.
WINDOW = 1
# Seconds from the end of a cut until the leader hears the others again. TCP repeats data that was lost in the cut after
# 0.2 s, then after twice as long each time (RFC 6298, 5.5). After a cut of 20 s, the next repetition is up to 12.8 s
# away, half of that on average. Whatever etcd sends later queues behind it.
HEARS = 6.5
TRIES = 3
MINORITY, UNCUT = "minority-", "uncut-"
# kubectl's words for a request without a response in time, and for an API server that got no response from etcd.
_UNKNOWN = re.compile(r"Timeout|timed out|deadline exceeded|connection|EOF", re.IGNORECASE)
CUTS: tuple[tuple[Direction, str], ...] = (
    ("both", "neither side hears the other"),
    ("out", "the leader hears the others, and they do not hear it"),
    ("in", "the others hear the leader, and it does not hear them"),
)


@dataclass(frozen=True)
class Try:
    """A write that was tried on the side of the minority: the name of its object, and kubectl's output."""

    name: str
    acknowledged: bool
    said: str

    @property
    def refused(self) -> bool:
        """Whether the write was certainly not done. A write that timed out may have been done."""
        return not self.acknowledged and not _UNKNOWN.search(self.said)


# This drill needs a stacked etcd. With an external etcd, each API server sends a third of its requests to the member
# that is cut off. The connections to that member work, so etcd's client neither leaves it nor repeats a write
# elsewhere: it takes the members in turn, and knows nothing of leaders (https://github.com/etcd-io/etcd/issues/8673).
# Such a cluster does not go on as this one must.
@scenario(control_planes=3, workers=1, etcd="stacked")
def partition(lab: Lab, *, healed: bool = True, minority: bool = True) -> None:
    """Cut etcd's leader off from the other two, in three ways; the minority must acknowledge nothing.

    The other two elect another leader and go on. Once healed, the history of all writes is one history.

    Args:
        healed: whether the network is repaired; False is a negative control.
        minority: whether the writes that must not be acknowledged are tried on the side of the minority. False is a
            negative control: the majority acknowledges them.
    """
    workload.run_hello(lab, 1)
    lab.baseline(8)
    tried: list[Try] = []
    uncut: list[Try] = []
    cuts: list[tuple[str, tuple[float, float]]] = []
    for direction, words in CUTS:
        leader = lab.target(targets.etcd_leader(lab.cluster))
        others = [node.name for node in lab.control_planes() if node.name != leader.node]
        # Only the cut may keep a write from being acknowledged. So the same write must succeed before the cut.
        asked = lab.node(leader.node if minority else others[0])
        uncut.append(_try(lab, asked, f"{UNCUT}{direction}"))
        tried += _cut(lab, leader, others, asked, direction, words, healed=healed)
        cuts.append((words, lab.span()))
        _whole(lab)
    lab.hold(3)
    there = {node.name: lab.read(partial(_there, node)) for node in lab.control_planes()}

    lab.verify()
    acknowledged = [one.name for one in tried if one.acknowledged]
    refusals = [f"{one.name}: {one.said[-140:]}" for one in uncut if not one.acknowledged]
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
    # A write without a response may still be done later: a member that hears of the new leader forwards the write, and
    # TCP delivers it after the cut. This was seen in a run. A client without a response cannot know:
    # https://etcd.io/docs/v3.6/learning/api_guarantees/
    late = sorted(set().union(*there.values()))
    lab.fact(
        "of the writes that the minority was sent",
        f"{len(late)} were done after the heal" + (f": {', '.join(late)}" if late else ""),
    )
    refused = [one.name for one in tried if one.refused]
    done = sorted(set(refused).intersection(late))
    lab.require(
        "no write that the minority refused was done later", not done, ", ".join(done) or f"none of {len(refused)}"
    )
    told = "; ".join(f"{name}: {', '.join(sorted(found)) or 'none'}" for name, found in there.items())
    lab.require(
        "every control plane reports the same of these writes",
        all(found == set(late) for found in there.values()),
        told,
    )
    for words, between in cuts:
        lab.require_downtime("api-read", 4, between=between, when=words)
        lab.require_downtime("api-write", 8, between=between, when=words)
    lab.require_downtime("service", 1)
    lab.require_writes()
    lab.require_linearizable()


def _cut(
    lab: Lab, leader: Target, others: Sequence[str], asked: Node, direction: Direction, words: str, *, healed: bool
) -> list[Try]:
    """Make one cut, and return the writes that were tried during it on the control plane `asked`."""
    fault: Fault = Partition(leader, tuple(others), direction)
    lab.say(f"cut {leader.node}, which leads etcd, off from {', '.join(others)}: {words}")
    with lab.fault(fault if healed else LeftOut(fault), role=leader.role):
        # Ask each member separately: a query to all members waits seconds for the one that is cut off.
        lab.expect(
            "the others have elected another leader",
            lambda: [name for name in others if etcd.leads(lab.node(name))],
            lambda found: (bool(found), f"{', '.join(found) or 'none of them'} leads"),
            within=30,
            predicted=ELECTION + (WINDOW if direction == "in" else 0),
        )
        recovery.await_answer(
            lab,
            "writes through the load balancer succeed",
            ["api-write"],
            recent=0.5,
            within=30,
            predicted=ELECTION + 1,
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
    """Return those of the minority's writes that one control plane reports, bypassing the load balancer."""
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
    """Check that the minority still returns its old data on request, but refuses a linearizable read."""
    key = "/registry/namespaces/default --keys-only --command-timeout=3s"
    old, new = (
        node.run(["sh", "-c", f"{etcd.ETCDCTL} get {key} --consistency={which}"], check=False, timeout=20, show=False)
        for which in ("s", "l")
    )
    lab.command(f"etcdctl get /registry/namespaces/default --consistency=s; the same with =l     (on {node.name})")
    lab.require(
        f"{node.name} serves a serializable read with its old data, and refuses a linearizable read",
        old.status == 0 and new.status != 0,
        f"serializable read: status {old.status}, linearizable read: status {new.status}",
    )


def _whole(lab: Lab) -> None:
    recovery.await_members(lab, within=60, predicted=HEARS)
    recovery.await_apis(lab, within=60, predicted=HEARS + 1)
    recovery.await_balancer(lab, within=30, predicted=HEARS + 1)
    recovery.await_nodes(lab, within=60)

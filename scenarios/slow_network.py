"""The network gets slow: between two nodes, towards a Service,
and around etcd's leader until it is replaced.
"""

from __future__ import annotations

import re
import statistics
from collections.abc import Sequence

from kubedrill.api import (
    Fault,
    Lab,
    NotUndone,
    SlowNetwork,
    SlowService,
    etcd,
    names,
    recovery,
    scenario,
    targets,
    workload,
)

# Milliseconds for the first two faults.
DELAY, JITTER = 100, 10
# Delays around etcd's leader, in election timeouts. A follower begins an election after one or two
# of those without a heartbeat. A sudden delay is one such silence; after it, heartbeats arrive at
# their usual rate again.
STEPS = (0.25, 0.5, 1, 1.5, 2, 3)
# Milliseconds. `SlowNetwork` takes no longer delay.
LONGEST = 10_000
# A write takes several round trips of etcd. With more delay than this, they may exceed the probe's
# timeout of 1 s.
WRITABLE = 100
# Seconds of each fault, unless its delay is longer than half of that.
LASTS = 6
_PINGS = 50


@scenario(control_planes=3, workers=1, etcd="stacked", kernel=["delay"])
def slow_network(lab: Lab, *, healed: bool = True) -> None:
    """Delay packets between nodes, to a Service, and from etcd's leader,
    ever longer until etcd elects another.

    Args:
        healed: whether the first delay ends; False is a negative control.
    """
    workload.run_hello(lab, 1)
    timeout = recovery.read_timers(lab).etcd_timeout
    steps = [round(1000 * timeout * step) for step in STEPS]
    lab.baseline(5)
    _between_nodes(lab, healed=healed)

    with lab.fault(
        SlowService.of(lab.cluster, f"{lab.namespace}/hello", DELAY, JITTER),
        role="the drill's Service",
    ):
        began = lab.now()
        lab.hold(15)  # enough requests for a percentile, even if a busy host sends two a second
        slow_service = (began, lab.now() - 0.5)

    lost_at, writable = 0, (0.0, 0.0)
    for delay in sorted({WRITABLE, *(min(step, LONGEST) for step in steps)}):
        if not _leader_stays(lab, delay):
            lost_at = delay
            break
        writable = lab.span() if delay == WRITABLE else writable
    recovery.await_members(lab, within=60)
    recovery.await_apis(lab, within=60)
    recovery.await_balancer(lab, within=30)

    lab.verify()
    _require_election(lab, lost_at, tolerated=steps[0], certain=steps[-1])
    # A request takes two round trips: one opens its connection.
    when, expected = f"while it is {DELAY} ms away", 2 * (DELAY + JITTER) / 1000
    lab.require_latency("service", expected + 0.15, between=slow_service, when=when)
    lab.require_failures("service", 0, between=slow_service, when=when)
    if lost_at > WRITABLE:
        lab.require_downtime(
            "api-write", 5, between=writable, when=f"while etcd's leader is {WRITABLE} ms away"
        )
    lab.require_writes()


def _require_election(lab: Lab, lost_at: int, *, tolerated: int, certain: int) -> None:
    """Require that etcd elected another leader between two delays.

    `lost_at` is 0 if it never did.
    """
    longest = min(certain, LONGEST)
    lab.fact(
        "etcd lost its leader at a delay of",
        f"{lost_at} ms" if lost_at else f"more than {longest} ms",
    )
    seen = f"it lost its leader at {lost_at} ms" if lost_at else "it never elected another"
    stays = f"etcd keeps its leader up to {min(tolerated, longest)} ms"
    if certain <= LONGEST:
        lab.require(f"{stays}, and elects another by {certain} ms", lost_at > tolerated, seen)
    else:
        lab.require(stays, not lost_at or lost_at > tolerated, seen)
        lab.note(
            "with this --election-timeout, "
            f"no delay of up to {LONGEST} ms is sure to cause an election"
        )


def _between_nodes(lab: Lab, *, healed: bool) -> None:
    """Check with ping that a delay is what was asked for, and that it ends."""
    worker, plane = lab.workers()[0].name, lab.control_planes()[0].name
    before = _round_trip(lab, worker, plane)
    fault: Fault = SlowNetwork((worker,), (plane,), DELAY, JITTER)
    with lab.fault(fault if healed else NotUndone(fault), role="a worker"):
        added = _round_trip(lab, worker, plane) - before
    lab.require(
        f"a round trip takes {DELAY} ms longer, within 10 %",
        abs(added - DELAY) <= DELAY / 10,
        f"{added:.1f} ms",
    )
    lab.expect(
        "a round trip is as fast as before",
        lambda: _round_trip(lab, worker, plane) - before,
        lambda added: (added < DELAY / 10, f"{added:.1f} ms longer"),
        within=10,
    )


def _round_trip(lab: Lab, node: str, other: str) -> float:
    """Return the median of pings from one node to another, in milliseconds."""
    argv = ["ping", "-c", str(_PINGS), "-i", "0.02", "-W", "2", lab.node(other).address]
    lab.command(f"{' '.join(argv)}     (on {node})")
    said = lab.node(node).run(argv, timeout=lab.cluster.limit(30), show=False).stdout
    return statistics.median(map(float, re.findall(r"time=([0-9.]+) ms", said)))


def _leader_stays(lab: Lab, delay: int) -> bool:
    """Delay the packets of etcd's leader to the other members for a while.

    Return whether it led all the time.
    """
    leader = lab.read(lambda: targets.etcd_leader(lab.cluster))
    others = [name for name in names(lab.control_planes()) if name != leader.node]
    term = _term(lab, others)
    with lab.fault(SlowNetwork((leader,), tuple(others), delay), role=f"{leader.role}, {delay} ms"):
        lab.hold(max(LASTS, 2 * delay / 1000))
    stays = _term(lab, others) == term
    lab.say(
        f"at {delay} ms, {leader.node} "
        f"{'still leads' if stays else 'has lost its followers: there was an election'}"
    )
    return stays


def _term(lab: Lab, members: Sequence[str]) -> int:
    """Return the newest term that members know. Each election begins a new one."""
    status = ["sh", "-c", f"{etcd.ETCDCTL} endpoint status -w json"]
    said = lab.read(
        lambda: [lab.node(name).run(status, timeout=30, show=False).stdout for name in members]
    )
    return max(int(term) for text in said for term in re.findall(r'"raftTerm":([0-9]+)', text))

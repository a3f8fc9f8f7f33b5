"""The disk under etcd gets slower and slower: on a follower, on the leader, then on all members."""

from __future__ import annotations

from collections.abc import Sequence

from kubedrill.api import DiskCheck, Lab, recovery, scenario, workload

# Milliseconds: a busy network disk, a throttled one, and a stall beyond etcd's election timeout.
DELAYS = (100, 500, 3000)
# Seconds for which the set-up of `--endpoint` may lead to no API server, although all of them run.
UNREACHABLE_LIMIT = 3


@scenario(control_planes=3, workers=1, etcd="stacked", endpoint=True)
def slow_disk(lab: Lab, *, delays: Sequence[int] = DELAYS, healed: bool = True) -> None:
    """Delay etcd's syncs ever longer, and see what gives way: no acknowledged write may be lost.

    Args:
        healed: whether the last delay ends; False is a negative control.
    """
    workload.run_hello(lab, 1)
    lab.baseline(3, inside=None, every=0.5 if lab.endpoint.swapped else 0.25)
    check = DiskCheck(lab)
    if lab.endpoint.swapped:
        check.watch_endpoint()
    check.calibrate()

    for delay in delays:
        leader = check.choose_leader()
        followers = [member for member in check.members if member != leader]
        check.play("a follower", followers[:1], delay)
    for delay in delays:
        check.play("the leader", [check.choose_leader()], delay)
    for delay in delays:
        check.choose_leader()
        is_last = delay == delays[-1]
        check.play("all members", check.members, delay, healed=healed or not is_last)
    check.await_quick_syncs()
    recovery.await_apis(lab, within=120)
    recovery.await_balancer(lab, within=30)
    recovery.require(lab, within=60)

    lab.verify()
    check.sum_up()
    if lab.endpoint.swapped:
        check.require_endpoint(UNREACHABLE_LIMIT)
    lab.require_writes()
    lab.require_linearizable()

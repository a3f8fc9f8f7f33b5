"""All workers lose their heartbeats, and Kubernetes takes their healthy pods out of
every Service.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from functools import partial

from kubedrill.api import (
    CheckResult,
    FreezeProcess,
    Lab,
    PodSnapshot,
    RemoveStaticPod,
    Timers,
    bystanders,
    checks,
    names,
    recovery,
    require_no_clash,
    scenario,
    workload,
)

MANAGER = "kube-controller-manager"
# Seconds from a change of a pod until kube-proxy on each node has followed it.
PROXY = 5
# Seconds for which the drill lets the outage last.
OUTAGE = 8
# Seconds that a kubelet may take to report its node, and then its pods, as ready again.
REPORTS = 20

Window = tuple[float, float]


@scenario(workers=2, reuse=False)
def lost_heartbeats(lab: Lab, *, watchdog: bool = True) -> None:
    """Freeze all workers' kubelets: healthy pods leave every Service,
    but not with the controller manager stopped.

    Its negative control leaves the controller manager running.
    """
    timers = recovery.read_timers(lab)
    managers = [RemoveStaticPod(node, MANAGER) for node in names(lab.control_planes())]
    require_no_clash(lab.cluster, *managers)
    for worker in names(lab.workers()):
        bystanders.assume_killable(lab, worker, OUTAGE + REPORTS)
    workload.run_hello(lab, 2)
    lab.baseline(5)

    frozen, thawed = lose_all_endpoints(lab, timers)
    guarded = freeze_under_a_watchdog(lab, timers, managers if watchdog else [])

    lab.verify()
    limit, when = REPORTS + PROXY, "after the kubelets went on"
    took = lab.require_recovery("pod-service", limit, between=(thawed, guarded[0]), when=when)
    when = (
        "while the controller manager is stopped" if watchdog else "while the kubelets hang again"
    )
    lab.require_downtime("pod-service", 0, between=guarded, when=when)
    lab.summary = sum_up(lab, (frozen, thawed), took)


def lose_all_endpoints(lab: Lab, timers: Timers) -> Window:
    """Freeze the kubelets until their pods have left the Service. Return when they were frozen."""
    frozen = lab.now()
    with freeze_kubelets(lab):
        lab.expect(
            "no pod of hello counts as ready, although all of them serve",
            partial(lab.pods, "hello"),
            _none_is_ready,
            within=2 * timers.not_ready + 20,
            predicted=timers.not_ready,
        )
        unready = lab.now()
        lab.hold(OUTAGE)
        recovery.blame_cluster(lab, unready, "no pod on a worker counted as ready")
        thawed = lab.now()
    await_recovery(lab)
    return frozen, thawed


def freeze_under_a_watchdog(
    lab: Lab, timers: Timers, managers: Sequence[RemoveStaticPod]
) -> Window:
    """Freeze the kubelets for as long again, while nobody judges their heartbeats.

    Return that time.
    """
    lab.say("again, but with the controller manager stopped, as Gardener's watchdog would")
    start = lab.now()
    with lab.fault(*managers, role="marks silent nodes") if managers else contextlib.nullcontext():
        with freeze_kubelets(lab):
            lab.hold((timers.node_grace + timers.node_monitor + PROXY) / lab.cluster.slow)
        lab.hold(2)  # a kubelet that wakes may report its runtime as down, until its next look
        recovery.await_nodes(lab, within=60)
    have_leaders = partial(checks.led_since, since=time.time())
    lab.expect(
        "the controller manager leads again",
        lab.api.leaders,
        have_leaders,
        within=60 + timers.takeover,
    )
    lab.hold(timers.node_monitor)  # its first look at the nodes
    await_recovery(lab)
    return start, lab.now()


def freeze_kubelets(lab: Lab) -> contextlib.AbstractContextManager[None]:
    """Freeze each worker's kubelet for a block.

    Before Kubernetes 1.35, a restart would mark its pods as not ready.
    """
    faults = [FreezeProcess(worker, "kubelet") for worker in names(lab.workers())]
    return lab.fault(*faults, role="sends its node's heartbeats")


def await_recovery(lab: Lab) -> None:
    """Wait until all nodes and pods count as ready,
    and requests have shown whether they succeed.
    """
    recovery.await_nodes(lab, within=60)
    workload.await_hello(lab, 2)
    lab.await_watched()
    recovery.await_requests(lab)


def sum_up(lab: Lab, freeze: Window, took: float) -> str:
    """Say when the outage began and ended, and what the watchdog made of it."""
    frozen, thawed = freeze
    starts = [start for start, end in lab.figures("pod-service").windows if start < thawed < end]
    if not starts:
        lab.doubts.append("no pod counted as ready, but no outage was seen")
        return ""
    return (
        f"every request failed from {starts[0] - frozen:.0f} s after the kubelets hung until "
        f"{took:.0f} s after they went on; "
        "with the controller manager stopped, the drill's Service lost none"
    )


def _none_is_ready(pods: Sequence[PodSnapshot]) -> CheckResult:
    ready = [pod.name for pod in pods if pod.ready]
    return not ready, f"ready: {', '.join(ready)}"

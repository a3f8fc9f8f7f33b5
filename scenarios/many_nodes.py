"""A thousand nodes: how fast pods are placed on them,
and how fast the pods of dead nodes are replaced.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kubedrill.api import (
    HOLLOW_LABEL,
    CheckResult,
    Lab,
    PodSnapshot,
    SilenceHollowNodes,
    recovery,
    scenario,
    usage,
    workload,
)

# Requests per second of the ReplicaSet controller, each of which creates a pod
# (kube-controller-manager,
# --kube-api-qps).
PODS_A_SECOND = 20
# Nodes whose pods may be evicted per second (--node-eviction-rate): the larger the cluster, the
# longer the wait.
EVICTED_A_SECOND = 0.1
TOLERATE = 5
DEAD = 5


@scenario(workers=1, hollow=1000)
def many_nodes(lab: Lab, *, tolerate: int = TOLERATE) -> None:
    """Run a thousand pods on a thousand hollow nodes, then let five nodes die:
    their pods are replaced on others.

    Args:
        tolerate: seconds that pods stay bound to a dead node. The negative control leaves this at
            Kubernetes' 300.
    """
    count = len(lab.api.hollow())
    lab.assume_true(
        "the cluster has its hollow nodes", count == lab.cluster.spec.hollow > 2 * DEAD, count
    )
    workload.run_hello(lab, 1)
    lab.baseline(5)
    lab.from_now()
    lab.command(
        f"kubectl --namespace {workload.NAMESPACE} create deployment many --replicas={count} ..."
    )
    lab.apply(many(count, tolerate))
    placed = lab.expect(
        f"{count} pods are placed and run",
        lambda: lab.pods("many"),
        lambda pods: _running(pods, count),
        within=6 * count / PODS_A_SECOND + 60,
        every=1,
        predicted=count / PODS_A_SECOND,
    )
    crowded = max(_by_node(placed).values())
    lab.require(
        "pods are spread: no node has more than 3", crowded <= 3, f"at most {crowded} on one node"
    )
    dead = tuple(sorted({pod.node for pod in placed})[:DEAD])
    theirs = sum(pod.node in dead for pod in placed)

    timers = recovery.read_timers(lab)
    noticed = timers.not_ready
    recovery.say_own_toleration(lab, timers, tolerate)
    with lab.fault(SilenceHollowNodes(dead), role="have pods of the Deployment"):
        lab.expect(
            f"{DEAD} nodes are NotReady",
            lab.api.hollow,
            lambda found: _unready(found, dead),
            within=3 * noticed,
            every=1,
            predicted=noticed,
        )
        # Calculated for the drill's own pods, even if the negative control passes another
        # `tolerate`.
        last = noticed + (DEAD - 1) / EVICTED_A_SECOND + TOLERATE
        replaced = lab.require_seen(
            f"the {theirs} pods of {DEAD} dead nodes are replaced on others within "
            f"{2 * last:.0f} s "
            f"({last:.0f} s predicted)",
            lambda: lab.pods("many"),
            lambda pods: _elsewhere(pods, dead, count),
            within=2 * last,
        )
        lab.fact("pods replaced", f"{theirs}" if replaced else "not all")
    _held(lab)
    lab.verify()
    lab.require_downtime("api-read", 2)
    lab.require_downtime("api-write", 2)
    lab.require_writes()


def _held(lab: Lab) -> None:
    """Report the memory and disk space that the control plane needs.

    Both grow with the number of nodes.
    """
    leader = lab.control_planes()[0]
    for program in ("kube-apiserver", "kube-controller-manager", "etcd"):
        held = usage.program(leader, program)
        if held is not None:
            lab.fact(f"{program} holds", f"{held:.0f} MiB")
    data = usage.etcd_data(leader)
    if data is not None:
        lab.fact("etcd's data", f"{data:.0f} MiB")


def many(count: int, tolerate: int) -> dict[str, Any]:
    """Return a Deployment with one pod per hollow node."""
    made = workload.deployment("many", count, tolerate=tolerate, spread=False)
    spec = made["spec"]["template"]["spec"]
    spec["nodeSelector"] = {HOLLOW_LABEL: "true"}
    spec["tolerations"].append({"key": HOLLOW_LABEL, "operator": "Exists", "effect": "NoSchedule"})
    return made


def _by_node(pods: Sequence[PodSnapshot]) -> dict[str, int]:
    found: dict[str, int] = {}
    for pod in pods:
        found[pod.node] = found.get(pod.node, 0) + 1
    return found


def _running(pods: Sequence[PodSnapshot], count: int) -> CheckResult:
    ready = sum(pod.ready for pod in pods)
    return (
        ready >= count,
        f"{ready} of {count} pods run, {sum(not pod.node for pod in pods)} have no node yet",
    )


def _unready(found: Any, dead: Sequence[str]) -> CheckResult:
    silent = [name for name in dead if not found[name]]
    others = sum(not ready for name, ready in found.items() if name not in dead)
    return len(silent) == len(
        dead
    ) and not others, f"NotReady: {len(silent)} of {len(dead)}, and {others} others"


def _elsewhere(pods: Sequence[PodSnapshot], dead: Sequence[str], count: int) -> CheckResult:
    ready = sum(pod.ready and not pod.deleting and pod.node not in dead for pod in pods)
    return ready >= count, f"{ready} of {count} pods run on nodes that live"

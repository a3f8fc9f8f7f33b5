"""The node of a database dies. Its volume is on that node, so no other node can take over."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kubedrill.api import (
    CheckResult,
    KillNode,
    Lab,
    NodeSnapshot,
    PodSnapshot,
    Target,
    bystanders,
    checks,
    recovery,
    scenario,
    workload,
)

GRACE, TOLERATE = 20, 5
_DATA = "/data/written"


@scenario(
    workers=2,
    extraArgs={"controllerManager": {"node-monitor-grace-period": f"{GRACE}s"}},
    prefers=["extraArgs"],
)
def database_node(lab: Lab, *, volume: bool = True) -> None:
    """Kill the node of a database: its pod cannot move, because its volume cannot; with the node,
    all data is back.

    Its negative control has no volume, so the data dies with the pod.
    """
    timers = recovery.read_timers(lab)
    recovery.say_own_toleration(lab, timers, TOLERATE)
    lab.apply(_database(volume), workload.service("hello", workload.NODE_PORT))
    (pod,) = workload.await_hello(lab, 1, "the database runs, and its volume is bound")
    lab.in_pod(pod.name, f"echo acknowledged >{_DATA}")
    victim = lab.target(Target(pod.node, "runs the database", "kubectl get pods -o wide"))
    bystanders.assume_killable(lab, victim.node, TOLERATE + 60)
    lab.baseline(5, inside=next(worker.name for worker in lab.workers() if worker.name != pod.node))

    killed = lab.now()
    with lab.fault(KillNode(victim), role=victim.role):
        lab.expect(
            f"{victim.node} is NotReady",
            lab.api.nodes,
            lambda nodes: _gone(nodes, victim.node),
            within=2 * timers.node_grace + 20,
            predicted=timers.not_ready,
        )
        lab.expect(
            "the database is marked for deletion, but nobody can confirm its end",
            lambda: lab.pods("hello"),
            lambda pods: (all(pod.deleting for pod in pods), _where(pods)),
            within=TOLERATE + 40,
            predicted=timers.not_ready + TOLERATE,
        )
        lab.command(f"kubectl delete pod {pod.name} --force")
        lab.from_now()
        lab.kubectl(
            "delete", "pod", pod.name, "--namespace", lab.namespace, "--force", "--grace-period=0"
        )
        if volume:
            lab.expect(
                "a new pod waits for the node that has the volume",
                lambda: lab.pods("hello"),
                lambda pods: (any("PersistentVolume" in pod.why for pod in pods), _where(pods)),
                within=30,
                predicted=1,
            )
    lab.expect(
        f"{victim.node} is Ready again",
        lab.api.nodes,
        lambda nodes: checks.nodes_ready(nodes, [victim.node]),
        within=120,
        predicted=5,
    )
    (pod,) = workload.await_hello(lab, 1, "the database runs again", within=90)
    lab.fact("without the database", f"{lab.now() - killed:.0f} s")
    found = lab.in_pod(pod.name, f"cat {_DATA}", check=False).stdout.strip()
    lab.hold(2)
    lab.verify()
    lab.require(
        "what the database had written is there", found == "acknowledged", found or "nothing"
    )


def _database(volume: bool) -> dict[str, Any]:
    """Return a StatefulSet of one pod, whose data is in a volume of the default class or in
    the pod itself.
    """
    made = workload.deployment("hello", 1, tolerate=TOLERATE, spread=False)
    pod = made["spec"]["template"]["spec"]
    pod["containers"][0]["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    claim = {
        "metadata": {"name": "data"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "100Mi"}}},
    }
    if volume:
        made["spec"]["volumeClaimTemplates"] = [claim]
    else:
        pod["volumes"] = [{"name": "data", "emptyDir": {}}]
    made["spec"]["serviceName"] = "hello"
    return {**made, "kind": "StatefulSet"}


def _gone(nodes: Sequence[NodeSnapshot], name: str) -> CheckResult:
    ready = next(node.ready for node in nodes if node.name == name)
    return not ready, "still Ready" if ready else "NotReady"


def _where(pods: Sequence[PodSnapshot]) -> str:
    return ", ".join(
        f"{pod.name}: {pod.why or pod.node}{', terminating' if pod.deleting else ''}"
        for pod in pods
    )

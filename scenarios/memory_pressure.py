"""A node runs out of memory, and its kubelet evicts pods one after another."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from functools import partial
from typing import Any, NamedTuple

from kubedrill.api import (
    CheckResult,
    FillMemory,
    Lab,
    NodeSnapshot,
    Objects,
    Target,
    bystanders,
    checks,
    names,
    scenario,
    to_yaml,
    workload,
)

PRIORITY = "kubedrill-important"
EVICTED = "pod is evicted successfully"
PRESSURE = "node.kubernetes.io/memory-pressure"


class Tenant(NamedTuple):
    """A pod on the node: the MiB that it uses, and its resources."""

    name: str
    uses: int
    resources: dict[str, dict[str, str]]
    important: bool = False


# In the order of their eviction. The kubelet first takes pods that use more than they request; of
# those, the lowest priority; and of those, the largest excess
# (https://kubernetes.io/docs/concepts/scheduling-eviction/node-pressure-eviction/#pod-selection-for-kubelet-eviction).
TENANTS = (
    Tenant("best-effort", 50, {}),
    Tenant("burstable", 50, {"requests": {"memory": "30Mi"}}),
    Tenant("burstable-important", 100, {"requests": {"memory": "20Mi"}}, important=True),
    Tenant("guaranteed", 50, {"limits": {"memory": "80Mi", "cpu": "200m"}}),
)


@scenario(workers=2, nodes={"worker": {"memory": "1Gi"}}, prefers=["nodes"])
def memory_pressure(lab: Lab, *, priority: bool = True) -> None:
    """Fill the memory of a worker; the kubelet must evict its pods in the order of
    QoS and priority.

    Args:
        priority: whether the pod that uses most has a higher priority; False is a negative control.
    """
    spec, workers = lab.cluster.spec, names(lab.workers())
    sized = [name for name in workers if spec.settings(name.removeprefix(f"{spec.name}-")).memory]
    lab.assume_true(
        "a worker has a size",
        bool(sized),
        ", ".join(sized) or "none has `memory` in the configuration",
    )
    node = lab.target(lab.aim(sized) or Target(sized[-1], "has a size")).node
    bystanders.assume_drainable(lab, node)
    workload.run_hello(lab, 2)
    lab.baseline(5, inside=next(name for name in workers if name != node))
    important = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": PRIORITY},
    }
    # A pod keeps its priority when the class is gone.
    with lab.fault(
        Objects(to_yaml([{**important, "value": 1000}])), role="a PriorityClass for a new pod"
    ):
        lab.apply(*(_pod(tenant, node, priority=priority) for tenant in TENANTS))
    lab.assume(
        f"four pods hold memory on {node}",
        lambda: lab.pods("tenant"),
        partial(checks.pods_running, count=4),
    )

    lab.assume(
        "the kubelet has measured their memory, by which it ranks them",
        lambda: _unmeasured(lab, node),
        lambda left: (not left, ", ".join(left) or "all four"),
    )

    since = lab.node(node).run(["date", "+@%s"], show=False).stdout.strip()
    with lab.fault(FillMemory(node), role="has a size"):
        lab.expect(
            f"{node} has the taint {PRESSURE}",
            lab.api.nodes,
            lambda nodes: _pressed(nodes, node, wanted=True),
            within=90,
            predicted=10,
        )
        lab.command(f"journalctl --unit kubelet --grep '{EVICTED}'     (on {node})")
        evicted = lab.expect(
            "the kubelet has evicted all four pods",
            lambda: _evicted(lab, node, since),
            lambda found: (len(found) == len(TENANTS), ", ".join(found) or "none"),
            within=180,
            every=1,
        )
    lab.expect(
        f"{node} takes pods again",
        lab.api.nodes,
        lambda nodes: _pressed(nodes, node, wanted=False),
        within=90,
    )
    lab.await_watched()

    lab.verify()
    in_order = evicted == [tenant.name for tenant in TENANTS]
    lab.require("pods are evicted in the order of QoS and priority", in_order, ", ".join(evicted))
    # An eviction for memory has no grace period, so a few requests may still go to the pod of hello
    # that is gone.
    lab.require_failures("service", 5)


def _pod(tenant: Tenant, node: str, *, priority: bool) -> dict[str, Any]:
    made = workload.deployment("tenant", 1, spread=False, linger="0s", grace=1)["spec"]["template"]
    (container,) = made["spec"]["containers"]
    container["env"].append({"name": "HELLO_MEMORY", "value": str(tenant.uses)})
    container["resources"] = tenant.resources
    made["spec"] |= {"nodeName": node, "restartPolicy": "Never"}
    made["spec"] |= {"priorityClassName": PRIORITY} if tenant.important and priority else {}
    made["metadata"] |= {"name": tenant.name, "namespace": workload.NAMESPACE}
    return {"apiVersion": "v1", "kind": "Pod", **made}


def _unmeasured(lab: Lab, node: str) -> list[str]:
    """Return the tenants whose memory the kubelet has yet to see.

    It measures each pod every 10 to 15 s.
    """
    pods = json.loads(
        lab.kubectl("get", "--raw", f"/api/v1/nodes/{node}/proxy/stats/summary").stdout
    )["pods"]
    ours = [pod for pod in pods if pod["podRef"]["namespace"] == lab.namespace]
    seen = {pod["podRef"]["name"]: pod.get("memory", {}).get("workingSetBytes", 0) for pod in ours}
    return [tenant.name for tenant in TENANTS if seen.get(tenant.name, 0) < tenant.uses << 20]


def _evicted(lab: Lab, node: str, since: str) -> list[str]:
    """Return the tenants that the kubelet has evicted, in order.

    The API would not tell that from a kill or an exit.
    """
    log = (
        lab.node(node)
        .run(["journalctl", "--unit=kubelet", f"--since={since}", "--output=cat"], show=False)
        .stdout
    )
    found = re.findall(f'{EVICTED}" pod="{lab.namespace}/([^"]+)"', log)
    return [name for name in dict.fromkeys(found) if any(name == tenant.name for tenant in TENANTS)]


def _pressed(nodes: Sequence[NodeSnapshot], name: str, *, wanted: bool) -> CheckResult:
    (node,) = (node for node in nodes if node.name == name)
    has = any(taint.startswith(PRESSURE) for taint in node.taints)
    return has == wanted, f"taints: {', '.join(node.taints) or 'none'}"

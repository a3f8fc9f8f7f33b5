"""The cluster grows to three control planes and three workers, and shrinks back, under load.

The second control plane brings a load balancer. The probes keep using the API endpoint of the
beginning. So while the load balancer exists, an extra probe samples the API through it, as the
users' kubeconfig does.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from functools import partial

from kubedrill.api import (
    CheckResult,
    Console,
    Lab,
    NodeSnapshot,
    Partition,
    PodSnapshot,
    ShrinkBack,
    checks,
    cluster,
    etcd,
    names,
    scaling,
    scenario,
    whole_cluster,
    workload,
)

MOST = 3
LATE = workload.NODE_PORT + 1
THROUGH_BALANCER = "api-balancer"
# Seconds for which a control plane that is cut off stays behind the load balancer, in a negative
# control. The load balancer's checks notice that after some 1.5 s.
CUT_OFF = 3
# Seconds between two requests of a probe. Six nodes run on your machine in the end, and leave few
# cores for sampling.
EVERY = 0.2
# Predicted seconds. A worker boots and joins. A control plane also waits for its member of etcd.
# The first additional control plane brings the load balancer. A node that leaves is drained, and
# its pods take time to terminate.
WORKER, PLANE, BALANCER, LEAVES = 6, 25, 15, 10


@scenario(control_planes=1, workers=1, reuse=False)
def scale(lab: Lab, *, drained: bool = True, balanced: bool = True) -> None:
    """Grow to three control planes and three workers and shrink back: no failed request,
    no lost write.

    Args:
        drained: whether workers are drained before they are removed; False is a negative control.
        balanced: whether a control plane leaves the load balancer before its API server stops;
            False is a negative control.
    """
    spec = lab.cluster.spec
    size = (spec.control_planes, spec.workers)
    room, on_another = min(size) < MOST, "; on another cluster: invoke scenario scale --fresh"
    lab.assume_true(
        f"the cluster has fewer than {MOST} control planes or workers",
        room,
        f"{size[0]}+{size[1]}{'' if room else on_another}",
    )
    hello = workload.deployment("hello", 2 * MOST, spread=False)
    lab.apply(hello, workload.service("hello", workload.NODE_PORT))
    workload.await_hello(lab, 2 * MOST)
    platform, console = cluster.local_platform(Console()), Console()
    before, had = {node.name: node.address for node in lab.cluster.nodes}, etcd.healthy(lab.cluster)
    lab.baseline(5, every=EVERY)
    began = lab.now()
    # If the cluster had several control planes before, all probes use the load balancer anyway.
    reads = "api-read" if spec.control_planes > 1 else THROUGH_BALANCER
    # When the first control plane began to leave, and when nobody needed the load balancer any
    # more.
    leaving: list[float] = []

    def grow(role: str) -> None:
        plane = role == "control-plane"
        first = plane and len(lab.control_planes()) == 1
        lab.command(f"invoke add-node{' --control-plane' if plane else ''} --name {spec.name}")
        lab.from_now()
        lab.cluster = scaling.add(platform, lab.cluster, console, control_plane=plane)
        if first:
            title = (
                "API read through the load balancer while there is one, each on a new connection"
            )
            lab.monitor.add(THROUGH_BALANCER, title, lab.cluster.server)
        new = (lab.control_planes() if plane else lab.workers())[-1].name
        lab.expect(
            f"{new} is Ready",
            lab.api.nodes,
            partial(_has, new),
            within=60,
            predicted=PLANE + BALANCER * first if plane else WORKER,
        )

    def shrink(key: str) -> None:
        old, plane = f"{spec.name}-{key}", key.startswith("control-plane")
        leaving.extend([lab.now()] if plane and not leaving else [])
        lab.command(f"invoke remove-node {old} --name {spec.name}")
        with contextlib.ExitStack() as cut:
            if plane and not balanced:
                cut.enter_context(
                    lab.fault(
                        Partition(old, ("load-balancer",)), role="the control plane that leaves"
                    )
                )
                lab.hold(CUT_OFF)
            lab.from_now()
            lab.cluster = scaling.remove(
                platform.provider, lab.cluster, old, console, drained=drained, unbalanced=unbalanced
            )
        lab.expect(
            f"{old} is gone", lab.api.nodes, partial(_has_not, old), within=60, predicted=LEAVES
        )

    def unbalanced() -> None:
        leaving.append(lab.now())
        lab.monitor.end(THROUGH_BALANCER)

    def back() -> None:
        """Shrink the cluster to its old size, whatever happened.

        The provider knows which nodes exist; `lab.cluster` may be out of date.
        """
        lab.cluster = cluster.attach(platform.provider, spec.name)
        while key := whole_cluster.surplus(lab.cluster.spec, *size):
            shrink(key)
        # A load balancer whose control plane never joined.
        whole_cluster.shrink(platform, spec.name, *size, console)
        lab.cluster = cluster.attach(platform.provider, spec.name)

    with lab.way_back(ShrinkBack(*size), back):
        while len(lab.workers()) < MOST:
            grow("worker")
        while len(lab.control_planes()) < MOST:
            grow("control-plane")
        grown = lab.now()
        lab.fact(
            f"grown to {len(lab.control_planes())}+{len(lab.workers())} in",
            f"{grown - began:.0f} s",
        )
        # One member for each control plane. If etcd has nodes of its own, their number stays the
        # same.
        healthy, members = etcd.healthy(lab.cluster), etcd.etcd_nodes(lab.cluster.nodes)
        lab.require(
            f"etcd has {len(members)} healthy members",
            len(healthy) == len(members),
            ", ".join(healthy),
        )
        lab.say("spread hello over the new workers, too: kubectl rollout restart")
        lab.kubectl("--namespace", workload.NAMESPACE, "rollout", "restart", "deployment", "hello")
        lab.from_now()
        lab.expect(
            "a pod of hello runs on each worker",
            lambda: lab.pods("hello"),
            partial(_everywhere, names(lab.workers())),
            within=120,
            predicted=15,
        )
        workload.await_hello(lab, 2 * MOST, "the old pods are gone", within=120, predicted=20)
        shrinking = lab.now()
    lab.fact("shrunk back in", f"{lab.now() - shrinking:.0f} s")
    _late(lab)
    lab.hold(3)
    lab.verify()
    after = {node.name: node.address for node in lab.cluster.nodes}
    lab.require("the nodes are the same as before", after == before, ", ".join(sorted(after)))
    healthy = etcd.healthy(lab.cluster)
    lab.require(
        "etcd has the same members as before", bool(had) and healthy == had, ", ".join(healthy)
    )
    lab.require_no_failure("service")
    lab.require_downtime("api-read", 3)
    lab.require_downtime("api-write", 6)
    if leaving:
        first, *rest = leaving
        if reads == THROUGH_BALANCER:
            lab.require_downtime(THROUGH_BALANCER, 3)
        lab.require_downtime(
            reads, 0, between=(first, (rest or [lab.now()])[-1]), when="control planes leave"
        )
    lab.require_writes()


def _late(lab: Lab) -> None:
    """Check that a new Service works at once.

    A component that has lost the API would go on with its old data.
    """
    late = workload.service("hello", LATE)
    late["metadata"]["name"] = "late"
    lab.apply(late)
    url = f"http://{lab.workers()[-1].address}:{lab.node_port('late')}/"
    lab.command(f"curl {url}     (a new Service)")
    lab.from_now()
    plane = lab.control_planes()[0]
    ask = ["curl", "--silent", "--show-error", "--fail", "--max-time", "2", url]
    lab.expect(
        "a new Service responds",
        lambda: plane.run(ask, check=False, show=False),
        lambda answer: (answer.status == 0, answer.output.strip()[-160:]),
        within=30,
        predicted=1,
    )


def _has(name: str, nodes: Sequence[NodeSnapshot]) -> CheckResult:
    return checks.nodes_ready(nodes, [name])


def _everywhere(nodes: Sequence[str], pods: Sequence[PodSnapshot]) -> CheckResult:
    where = {pod.node for pod in pods if pod.ready}
    return where == set(nodes), f"on {', '.join(sorted(where)) or 'none'}"


def _has_not(name: str, nodes: Sequence[NodeSnapshot]) -> CheckResult:
    return name not in [node.name for node in nodes], f"{len(nodes)} nodes"

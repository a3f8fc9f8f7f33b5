"""A zone is cut off, and later it dies. Only an application that is spread over zones survives."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from kubedrill.api import (
    ZONE,
    CheckResult,
    Fault,
    Lab,
    NodeSnapshot,
    Partition,
    PodSnapshot,
    PowerOff,
    Target,
    bystanders,
    checks,
    etcd,
    names,
    recovery,
    scenario,
    workload,
)

GRACE, TOLERATE = 20, 5
TUNED = {"controllerManager": {"node-monitor-grace-period": f"{GRACE}s"}}
REPLICAS = 3
# Seconds from NotReady until kube-proxy has dropped the lost pods.
PROXY = 5


@scenario(
    workers=3,
    zones=3,
    extraArgs=TUNED,
    prefers=["extraArgs", "zones", "workers"],
    kernel=["nft_rt"],
)
def zone_failure(lab: Lab, *, spread: bool = True) -> None:
    """Cut a zone off, then cut its power; an application that is spread over zones
    must survive both.

    Beside it runs one whose pods are all in that zone, which is down until they are replaced.

    Args:
        spread: whether hello is spread over the zones; False is a negative control.
    """
    zone, victim, lost = _choose(lab)
    names_fail = _allow_for_dns(lab, zone, lost)
    timers = recovery.read_timers(lab)
    dropped = timers.node_grace + timers.node_monitor + PROXY
    recovery.say_own_toleration(lab, timers, TOLERATE)
    others = [node.name for node in lab.cluster.nodes if node.name not in lost]
    for name in lost:
        bystanders.assume_killable(lab, name, TOLERATE + 60)
    deployment = partial(workload.deployment, tolerate=TOLERATE, linger="2s", grace=5)
    hello = deployment("hello", REPLICAS, spread=spread, over=ZONE, near="" if spread else victim)
    lab.apply(hello, workload.service("hello", workload.NODE_PORT))
    lab.apply(deployment("unspread", 2, spread=False, near=victim), workload.service("unspread"))
    workload.await_hello(lab, REPLICAS)
    _await_unspread(lab, lost)
    unspread = lab.watch(f"{lab.namespace}/unspread:80/")
    lab.baseline(
        5,
        inside=next(name for name in names(lab.workers()) if name not in lost),
        every=0.2,
        dense=True,
    )

    cut = _lose(lab, zone, lost, [Partition(name, tuple(others)) for name in lost], "is cut off")
    _move_back(lab, lost)
    dead = _lose(lab, zone, lost, [PowerOff((tuple(lost),), orderly=False)], "has no power")
    lab.await_watched()

    lab.verify()
    # This machine still reaches a zone that is cut off, so only a client in another zone sees that
    # fault.
    for probe, how, between in (
        ("pod-service", "is cut off", cut),
        ("service", "has no power", dead),
    ):
        when = f"while {zone} {how}"
        # Until its nodes are NotReady, kube-proxy sends every third connection to the lost zone.
        # Those fail.
        limit = 5 + names_fail if probe == "pod-service" else 5
        lab.require_downtime(probe, limit, between=between, when=when, by_chance=True)
        lab.require_recovery("pod-service", dropped, between=between, when=when)
        start, end = between
        down = max(
            (to - at for at, to in lab.figures(unspread).windows if at < end and to > start),
            default=0,
        )
        lab.require(f"the application in one zone is down {when}", down > 5, f"for {down:.1f} s")
    lab.require_writes()


def _choose(lab: Lab) -> tuple[str, str, list[str]]:
    """Return a zone, a worker in it, and all nodes that the zone takes with it."""
    zones = {node.name: node.zone for node in lab.read(lab.api.nodes)}
    zones |= {
        node.name: lab.cluster.spec.zone_of(node.name)
        for node in lab.cluster.nodes
        if node.role == "etcd"
    }
    workers = [name for name in names(lab.workers()) if zones.get(name)]
    known = sorted({zones[name] for name in workers})
    lab.assume_true(
        "workers are in several zones",
        len(known) > 1,
        ", ".join(known) or "none has a zone (up --zones 3)",
    )
    with_dns = {zones.get(node) for node in _dns_nodes(lab)}
    without_dns = [
        Target(name, "is in a zone without CoreDNS")
        for name in workers
        if zones[name] not in with_dns
    ]
    default = without_dns[-1] if without_dns else Target(workers[-1], "is the last worker")
    target = lab.target(lab.aim(workers[::-1]) or default)
    zone = zones[target.node]
    lost = [node.name for node in lab.cluster.nodes if zones.get(node.name) == zone]
    members, planes = names(etcd.etcd_nodes(lab.cluster.nodes)), names(lab.control_planes())
    if 2 * len(set(members) - set(lost)) <= len(members) or set(planes) <= set(lost):
        spared = [name for name in lost if name in (*members, *planes)]
        lab.note(
            f"{', '.join(spared)} is spared: the control plane would not survive the loss of {zone}"
        )
        lost = [name for name in lost if name not in spared]
    lab.fact(f"nodes of {zone}", ", ".join(lost))
    return zone, target.node, lost


def _dns_nodes(lab: Lab) -> set[str]:
    pods = lab.read(lambda: lab.api.pods("kube-system", "k8s-app=kube-dns"))
    return {pod.node for pod in pods if not pod.deleting}


def _allow_for_dns(lab: Lab, zone: str, lost: Sequence[str]) -> float:
    """Return the seconds for which names may fail if the zone is lost.

    Each lookup sends several queries. While half of them go to a lost pod of CoreDNS, nearly no
    lookup succeeds.
    """
    if _dns_nodes(lab).isdisjoint(lost):
        return 0
    lab.note(
        f"{zone} has a pod of CoreDNS, so pods can resolve few names until its node is NotReady"
    )
    timers = recovery.read_timers(lab)
    return timers.node_grace + timers.node_monitor


def _await_unspread(lab: Lab, lost: Sequence[str]) -> None:
    pods = lab.assume(
        "the second application is ready",
        lambda: lab.pods("unspread"),
        lambda pods: checks.pods_running(pods, 2),
    )
    nodes = sorted({pod.node for pod in pods})
    lab.assume_true("all its pods are in the zone", set(nodes) <= set(lost), ", ".join(nodes))


def _move_back(lab: Lab, lost: Sequence[str]) -> None:
    """Delete the pods that replaced those of the zone.

    Kubernetes does not move them back by itself.
    """
    replaced = workload.await_hello(lab, REPLICAS, "the old pods are gone")
    going = [max(replaced, key=lambda pod: pod.started), *lab.read(lambda: lab.pods("unspread"))]
    lab.change("kubectl delete pod: the scheduler places new ones in the zone again")
    pods = [pod.name for pod in going]
    lab.kubectl_retrying(
        "delete", "pods", "--namespace", lab.namespace, "--ignore-not-found", "--wait=false", *pods
    )
    hello = workload.await_hello(lab, REPLICAS)
    there = [pod.name for pod in hello if pod.node in lost]
    lab.assume_true("hello has a pod in the zone again", bool(there), ", ".join(there) or "none")
    _await_unspread(lab, lost)
    lab.hold(2)


def _lose(
    lab: Lab, zone: str, lost: Sequence[str], faults: Sequence[Fault], how: str
) -> tuple[float, float]:
    """Lose the zone until its pods are replaced, then wait for its return.

    Return when it was lost.
    """
    detect = recovery.read_timers(lab).not_ready
    with lab.fault(*faults, role=f"{zone} {how}"):
        lab.expect(
            f"the nodes of {zone} are NotReady",
            lab.api.nodes,
            lambda nodes: _gone(nodes, lost),
            within=2 * detect + 40,
            predicted=detect,
        )
        for name, count in (("unspread", 2), ("hello", REPLICAS)):
            lab.expect(
                f"{name} has {count} ready pods in other zones",
                partial(lab.pods, name),
                partial(_elsewhere, lost=lost, count=count),
                within=90,
                predicted=detect + TOLERATE + 5,
            )
        recovery.await_requests(lab)
    recovery.await_nodes(lab, within=120, predicted=10)
    lab.expect(
        f"{zone} takes pods again",
        lab.api.nodes,
        lambda nodes: (not (taints := _taints(nodes, lost)), ", ".join(taints) or "no taint"),
        within=60,
    )
    return lab.span()


def _gone(nodes: Sequence[NodeSnapshot], lost: Sequence[str]) -> CheckResult:
    ready = [node.name for node in nodes if node.name in lost and node.ready]
    return not ready, f"still Ready: {', '.join(ready) or 'none'}"


def _taints(nodes: Sequence[NodeSnapshot], lost: Sequence[str]) -> list[str]:
    return [
        taint
        for node in nodes
        if node.name in lost
        for taint in node.taints
        if taint.startswith("node.kubernetes.io/")
    ]


def _elsewhere(pods: Sequence[PodSnapshot], lost: Sequence[str], count: int) -> CheckResult:
    ready = sum(pod.ready and not pod.deleting and pod.node not in lost for pod in pods)
    return ready >= count, f"{ready} of {count}"

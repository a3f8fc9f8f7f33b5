"""The whole cluster goes off and on again: by an orderly shutdown, by a power cut,
and with Docker.
"""

from __future__ import annotations

import contextlib
import re
import secrets
import time
from collections.abc import Iterator
from functools import partial
from typing import Any

from kubedrill.api import (
    Cluster,
    DisableUnit,
    Docker,
    Lab,
    MissingPrerequisite,
    PowerOff,
    StopDocker,
    checks,
    dockerd,
    lifecycle,
    names,
    recovery,
    scenario,
    workload,
)

CONFIG, KEY = "cold-restart", "word"
# Seconds after the start of the nodes in which the API must be back, however they were switched
# off. On two slow cores it takes 19, since all pods start at once.
LIMIT = 25
# The next two constants have one value for a single control plane and one for several, whose
# members of etcd start one after another (lifecycle.start).
# Predicted seconds until the API responds, and until the whole cluster is healthy.
API = {False: 8, True: 20}
WHOLE = {False: 20, True: 35}
# Checksums of all certificates by which nodes recognize each other. Which of these files exist
# depends on the node's role. A load balancer has none.
CERTIFICATES = (
    "cd / && for file in etc/kubernetes/pki/*.crt etc/kubernetes/pki/etcd/*.crt "
    "var/lib/kubelet/pki/*.pem; do "
    'if [ -e "$file" ]; then sha256sum "$file" || exit 1; fi; done'
)
# Container states that end when Docker stops.
ALIVE = ("running", "paused", "restarting")


@scenario(control_planes=1, workers=1)
def cold_restart(lab: Lab) -> None:
    """Shut all nodes down and start them, then cut their power: the same cluster comes back,
    with all its data.
    """
    run(lab)


@scenario(control_planes=1, workers=1, slow=True)
def cold_restart_engine(lab: Lab) -> None:
    """Like cold-restart, then stop and start Docker, too;
    refused if other containers are running.
    """
    run(lab, docker=True)


def run(lab: Lab, *, enabled: bool = True, docker: bool = False) -> None:
    """Run the drill.

    Args:
        enabled: whether the kubelets of the control planes start at boot; False is the negative
            control.
        docker: stop and start Docker, too. That stops every container of your machine for a while.
            So it is refused if other containers are running, or if kubedrill did not start Docker.
    """
    if docker:
        _may_stop_docker(lab)
    word = secrets.token_hex(8)
    hello = workload.deployment("hello", 2, spread=False)
    lab.apply(hello, workload.service("hello", workload.NODE_PORT), _config(word))
    pods = workload.await_hello(lab, 2)
    before, kept = _identity(lab), _config_map(lab)
    unknown = sorted(what for what, said in before.items() if not said)
    lab.assume_true(
        "addresses and certificates can be read",
        not unknown,
        ", ".join(unknown) or f"{len(before)} read",
    )
    lab.baseline(5)
    planes = names(lab.control_planes())
    with contextlib.ExitStack() as stack:
        if not enabled:
            stack.enter_context(
                lab.fault(*(DisableUnit(name, "kubelet") for name in planes), role="control plane")
            )
        tiers = [
            tuple(node.name for node in lab.cluster.nodes if node.role == role)
            for role in lifecycle.DOWNWARDS
        ]
        _off_and_on(lab, "orderly shutdown", PowerOff(tuple(tier for tier in tiers if tier)))
    _off_and_on(lab, "power cut", PowerOff((tuple(names(lab.cluster.nodes)),), orderly=False))
    if docker:
        _docker_off_and_on(lab)
    lab.hold(3)
    lab.verify()
    now = _identity(lab)
    changed = sorted(what for what in before | now if before.get(what) != now.get(what))
    lab.require(
        "addresses and certificates are the same",
        not changed,
        f"changed: {', '.join(changed)}" if changed else f"{len(before)} compared",
    )
    again = _config_map(lab)
    lab.require(
        "the ConfigMap has the same uid and data",
        again == kept and word in again,
        " ".join(again) or "gone",
    )
    same = {pod.uid for pod in pods} & {pod.uid for pod in lab.pods("hello")}
    lab.require(
        "the pods are the same: only their containers restarted",
        len(same) == len(pods),
        f"{len(same)} of {len(pods)}",
    )
    lab.require_writes()


def _off_and_on(lab: Lab, how: str, fault: PowerOff) -> None:
    """Switch all nodes off, wait two seconds, and switch them on again."""
    began = lab.now()
    with lab.fault(fault, role="all nodes"):
        lab.fact(f"{how}: all off after", f"{lab.now() - began:.1f} s")
        lab.hold(2)
        lab.say("start the load balancer, then the control planes, then the workers (invoke start)")
        with _timed(lab) as (began, since):
            lifecycle.start(lab.cluster, _Told(lab))
            _back(lab, how, began, since)


def _docker_off_and_on(lab: Lab) -> None:
    """Stop and start Docker, which stops all nodes and starts them again."""
    _may_stop_docker(lab)  # check again: a minute has passed since the first check
    off, nodes = lab.now(), tuple(names(lab.cluster.nodes))
    with lab.fault(StopDocker(nodes), role="all nodes"), contextlib.ExitStack() as stack:
        # Runs in any case, before the undo; harmless if Docker is running.
        stack.callback(dockerd.ensure_docker)
        lab.say("stop Docker, and every container with it")
        dockerd.stop_docker()
        lab.fact("Docker: off after", f"{lab.now() - off:.1f} s")
        lab.hold(2)
        lab.say("start Docker (invoke setup): it restarts the containers that ran before")
        with _timed(lab) as (began, since):
            dockerd.ensure_docker()
            _back(lab, "Docker stopped and started", began, since)


def _may_stop_docker(lab: Lab) -> None:
    why = why_not(lab.cluster)
    lab.assume_true(
        "Docker may be stopped",
        not why,
        why or "kubedrill started it, and no other container is running",
    )


def why_not(cluster: Cluster) -> str:
    """Return why Docker may not be stopped under a cluster; empty if it may.

    Raises:
        DaemonUnavailable: Docker does not respond.
    """
    try:
        dockerd.find_own_docker()
    except MissingPrerequisite as error:
        return "; ".join([error.what, *error.evidence])
    alive = {
        container["Names"][0].lstrip("/")
        for container in Docker().containers()
        if container["State"] in ALIVE
    }
    others = sorted(alive - set(names(cluster.nodes)))
    return (
        f"other containers are running, and would stop with it: {', '.join(others)}"
        if others
        else ""
    )


def _back(lab: Lab, how: str, began: float, since: float) -> None:
    """Wait until the cluster is as it was, and require that the API was back in time.

    Args:
        how: what happened, in words.
        began: start of the nodes, in seconds of the run.
        since: the same moment, in seconds since 1970.
    """
    several = len(lab.control_planes()) > 1
    recovery.await_api(lab, within=60, every=0.1, predicted=API[several])
    ended = lab.now()
    recovery.await_answer(
        lab, "a write is acknowledged", ["api-write"], within=60, predicted=API[several] + 1
    )
    nodes = names([*lab.control_planes(), *lab.workers()])
    lab.expect(
        "nodes are Ready, and the pod network and CoreDNS work, all reported since the restart",
        lambda: lifecycle.look(lab.api),
        lambda seen: lifecycle.is_whole(
            seen, nodes, nodes, since, flannel=lab.cluster.spec.has_flannel
        ),
        within=120,
        predicted=WHOLE[several],
    )
    lab.expect(
        "hello runs again",
        lambda: lab.pods("hello"),
        lambda pods: checks.started_since(pods, since),
        within=60,
        predicted=WHOLE[several],
    )
    recovery.await_answer(
        lab, "hello responds from outside", ["service"], within=60, predicted=WHOLE[several]
    )
    recovery.await_apis(lab, within=60, predicted=WHOLE[several])
    lab.require_within(f"{how}: the API is back", began, ended, LIMIT)


@contextlib.contextmanager
def _timed(lab: Lab) -> Iterator[tuple[float, float]]:
    """Time the expectations in this block from now.

    Yield this moment in seconds of the run, and since 1970.
    """
    yield lab.from_now(), time.time()


def _identity(lab: Lab) -> dict[str, str]:
    """Return everything by which nodes recognize each other:
    addresses and checksums of certificates.
    """
    server, known = lab.cluster.server, {node.address for node in lab.cluster.nodes}
    found = {
        f"address of {node.name} at {server}": node.address for node in lab.read(lab.api.nodes)
    }
    for node in lab.cluster.nodes:
        told = lab.read(partial(node.run, ["ip", "-o", "-4", "addr", "show"], show=False)).stdout
        # Keep only the addresses that the cluster's nodes use: a node has others, such as
        # flannel's.
        found[f"address of {node.name}"] = " ".join(
            sorted(known.intersection(re.findall(r" inet ([\d.]+)/", told)))
        )
        if node.role != "load-balancer":
            read = partial(node.run, ["sh", "-c", CERTIFICATES], show=False)
            found[f"certificates of {node.name}"] = lab.read(read).stdout
    return found


def _config(word: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": CONFIG, "namespace": workload.NAMESPACE},
        "data": {KEY: word},
    }


def _config_map(lab: Lab) -> list[str]:
    """Return the uid of the ConfigMap, and the word in it."""
    path = f"jsonpath={{.metadata.uid}} {{.data.{KEY}}}"
    read = ("get", "configmap", CONFIG, "--namespace", workload.NAMESPACE, "-o", path)
    return lab.read(lambda: lab.kubectl(*read)).stdout.split()


class _Told:
    """A console that adds each step to the story."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab

    @contextlib.contextmanager
    def step(self, what: str) -> Iterator[None]:
        """Add a step to the event log once it is done."""
        began = self._lab.now()
        yield
        self._lab.say(f"{what} ({self._lab.now() - began:.1f} s)")

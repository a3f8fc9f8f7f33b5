"""The application whose users feel a lab, and the customer who notes when it does not answer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from kubedrill.faults.changes import Objects
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command
from kubedrill.faults.perform import on_a_control_plane
from kubedrill.faults.pods import StaticPod
from kubedrill.kube.network import to_yaml
from kubedrill.probes import in_pod
from kubedrill.providers.base import Computers
from kubedrill.results import availability
from kubedrill.results.run import Gap, Lane, Sample
from kubedrill.scenario import workload
from kubedrill.wait import until

NAMESPACE, WEB, CUSTOMER = "shop", "web", "customer"
_INTERVAL = 0.2
_LANE = Lane("web", "the shop", _INTERVAL, "service", "new")
# Seconds in which a request may still be open, whose line is not in the log yet.
_OPEN = 1.0


def application() -> Objects:
    """Return the shop: two web servers behind a Service."""
    made = [workload.deployment(WEB, 2), workload.service(WEB)]
    there = [{**one, "metadata": {**one["metadata"], "namespace": NAMESPACE}} for one in made]
    space: dict[str, Any] = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
    return Objects(to_yaml([space, *there]))


def open_for_business(cluster: Computers) -> str:
    """Wait until the shop serves, and return the address of its Service."""
    where = ("--namespace", NAMESPACE)
    for argv in (
        ("kubectl", "rollout", "status", f"deployment/{WEB}", *where, "--timeout=60s"),
        ("kubectl", "get", "service", WEB, *where, "--output", "jsonpath={.spec.clusterIP}"),
    ):
        said = on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, argv, timeout=70)).stdout
    return said


def customer(node: str, address: str) -> StaticPod:
    """Return a pod that asks the shop five times a second. It needs neither the API nor DNS, and no drain moves it."""
    lane = in_pod.PodLane(_LANE, f"http://{address}/")
    return StaticPod(node, CUSTOMER, in_pod.pod_manifest(CUSTOMER, "", [lane], namespace=NAMESPACE), NAMESPACE)


def await_customer(cluster: Computers, node: str) -> None:
    """Wait until the customer gets answers."""
    until(
        lambda: _samples(cluster, node, 0.0)[-3:],
        lambda last: (bool(last) and all(one.outcome == "ok" for one in last), "no response yet"),
        within=60,
        what="a response to the shop's customer",
    )


def missed(cluster: Computers, node: str, since: float, end: float) -> tuple[Gap, ...]:
    """Return when the shop did not answer its customer between two moments, in seconds since the first.

    Args:
        node: of the customer.
        since: the first moment, in seconds since 1970.
        end: the second one.
    """
    last = end - since - _OPEN
    asked = [one for one in _samples(cluster, node, since) if 0 <= one.start <= last]
    return tuple(gap for gap in availability.gaps(asked, _INTERVAL, last, 0.0) if gap.bad)


def _samples(cluster: Computers, node: str, since: float) -> Sequence[Sample]:
    """Return the customer's requests. The pod's log is on its node, so the API is not asked."""
    tree = cluster.node(node).read_tree(in_pod.LOGS)
    name = f"{CUSTOMER}-{cluster.node(node).name}"
    return in_pod.parse(in_pod.log_lines(tree, name, NAMESPACE), since).lanes.get(_LANE.name, ())

"""Find out from the objects of the API why a pod gets no response from a Service. Pure.

https://kubernetes.io/docs/tasks/debug/debug-application/debug-service/
https://kubernetes.io/docs/concepts/services-networking/network-policies/
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubedrill.kube import objects
from kubedrill.kube.objects import Object
from kubedrill.kube.selectors import match_selector

_NAMESPACE = "kubernetes.io/metadata.name"


@dataclass(frozen=True)
class Client:
    """Pods that send requests: their namespace and their labels."""

    namespace: str
    labels: Mapping[str, str]


def serving(pods: Sequence[Object]) -> list[Object]:
    """Return the pods that get new connections."""
    return [
        pod for pod in pods if objects.is_ready(pod) and "deletionTimestamp" not in pod["metadata"]
    ]


def no_ready_pod(service: Object, pods: Sequence[Object]) -> str:
    """Return why a Service with a selector has no endpoints; '' if it has some.

    Args:
        pods: those that the Service selects.
    """
    if not pods:
        selector = ",".join(f"{key}={value}" for key, value in service["spec"]["selector"].items())
        return f"it has no endpoints: its selector {selector} matches no pod"
    if serving(pods) or service["spec"].get("publishNotReadyAddresses"):
        return ""
    why = objects.why_waiting(pods[0]) or objects.ready(pods[0]).get("message") or "it is not Ready"
    return f"it has no ready pod, so no endpoints ({pods[0]['metadata']['name']}: {why})"


def target(port: Object, pod: Object) -> int | None:
    """Return the number of a pod's port to which a port of a Service leads;
    None if the pod has none of that name.
    """
    wanted = port.get("targetPort", port["port"])
    if isinstance(wanted, int):
        return wanted
    return next(
        (int(port["containerPort"]) for port in _ports(pod) if port.get("name") == wanted), None
    )


def wrong_port(port: Object, pod: Object, *, refused: bool) -> str:
    """Return why a port of a Service does not lead to a ready pod; '' if nothing suggests that.

    Args:
        refused: whether connections are refused. A process may listen on a port that its pod does
            not declare.
    """
    number, declared = target(port, pod), [int(port["containerPort"]) for port in _ports(pod)]
    if (protocol := port.get("protocol", "TCP")) != "TCP":
        return f"its port {port['port']} is for {protocol}, and probes use TCP"
    if number is None:
        return (
            f"it has no endpoints: its targetPort is '{port['targetPort']}', "
            "and its pods have no port of that name"
        )
    if not refused:
        return ""
    if declared and number not in declared:
        return (
            f"its targetPort is {number}, "
            f"but its pods declare the port {', '.join(map(str, declared))}"
        )
    return (
        f"its pods refuse connections to its targetPort {number}: "
        "they listen on another port, or only on localhost"
    )


def denying_ingress(
    policies: Sequence[Object], client: Client, pod: Object, port: int
) -> list[Object]:
    """Return the policies that select a pod, unless one of them admits the client to the port."""
    selecting = _selecting(policies, "Ingress", pod["metadata"].get("labels") or {})
    admitted = any(
        _has_port(rule, pod, port)
        and _has_peer(rule.get("from"), client, pod["metadata"]["namespace"])
        for policy in selecting
        for rule in policy["spec"].get("ingress") or ()
    )
    return [] if admitted else selecting


def limiting_egress(policies: Sequence[Object], client: Client) -> list[Object]:
    """Return the policies of the client's namespace that select it,
    unless one of them allows all connections.
    """
    selecting = _selecting(policies, "Egress", client.labels)
    rules = [rule for policy in selecting for rule in policy["spec"].get("egress") or ()]
    return [] if any(not rule.get("to") and not rule.get("ports") for rule in rules) else selecting


def admission(denying: Object, service: Object, client: Client, port: int) -> Object:
    """Return a policy that admits the client to one port of a Service's pods.

    It selects only pods that `denying` selects, too. Any other pod would lose all its other clients
    by it.
    """
    selector = dict(denying["spec"].get("podSelector") or {})
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), **service["spec"]["selector"]}
    peer = peer_of(client)
    about = service["metadata"]
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {
            "name": f"kubedrill-to-{about['name']}-{port}",
            "namespace": about["namespace"],
        },
        "spec": {"podSelector": selector, "ingress": [{"from": [peer], "ports": [{"port": port}]}]},
    }


def peer_of(client: Client) -> Object:
    """Return the entry of a policy's `from` that selects a client."""
    return {
        "namespaceSelector": {"matchLabels": {_NAMESPACE: client.namespace}},
        "podSelector": {"matchLabels": dict(client.labels)},
    }


def free_egress(client: Client) -> Object:
    """Return a policy that lets the client open any connection."""
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "kubedrill-probes", "namespace": client.namespace},
        "spec": {
            "podSelector": {"matchLabels": dict(client.labels)},
            "policyTypes": ["Egress"],
            "egress": [{}],
        },
    }


def creation(made: Object, context: str) -> str:
    """Return the command that creates an object. It replaces no other one of that name."""
    text = json.dumps(made, separators=(",", ":"))
    return f"echo {shlex.quote(text)} | kubectl --context {shlex.quote(context)} create -f -"


def _ports(pod: Object) -> list[Object]:
    containers = [*pod["spec"].get("containers", ()), *pod["spec"].get("initContainers", ())]
    return [port for container in containers for port in container.get("ports") or ()]


def _selecting(
    policies: Sequence[Object], direction: str, labels: Mapping[str, str]
) -> list[Object]:
    directed = [policy for policy in policies if direction in policy["spec"].get("policyTypes", ())]
    return [policy for policy in directed if _selects_pods(policy["spec"], labels)]


def _selects_pods(holder: Object, labels: Mapping[str, str]) -> bool:
    return match_selector(holder.get("podSelector") or {}, labels)


def _has_port(rule: Object, pod: Object, port: int) -> bool:
    def covers(one: Object) -> bool:
        first = target(one, pod) if "port" in one else port
        return (
            one.get("protocol", "TCP") == "TCP"
            and first is not None
            and first <= port <= one.get("endPort", first)
        )

    return not rule.get("ports") or any(map(covers, rule["ports"]))


def _has_peer(peers: Sequence[Object] | None, client: Client, namespace: str) -> bool:
    """Return whether the peers of a rule include the client.

    Address blocks are for clients outside of the cluster.
    """

    def includes(peer: Object) -> bool:
        spaces = peer.get("namespaceSelector")
        if "ipBlock" in peer or not _selects_pods(peer, client.labels):
            return False
        if spaces is None:
            return client.namespace == namespace
        return match_selector(spaces, {_NAMESPACE: client.namespace})

    return not peers or any(map(includes, peers))

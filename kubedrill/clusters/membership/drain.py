"""Drain a node. If disruption budgets keep pods there, the error names them."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from kubedrill.application.budgets import Budget as Budget
from kubedrill.application.metadata import named
from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.kube.client import Kube
from kubedrill.kube.diagnosis import refusals
from kubedrill.providers.base import Node

_DNS = "k8s-app=kube-dns"
# kubectl ends with its reasons, one line each.
_REASONS = re.compile(r"pending nodes to be drained:\n \S+\n(.+)", re.DOTALL)


def budgets(first: Node) -> list[Budget]:
    """Return all disruption budgets of a cluster."""
    return [Budget(item) for item in _items(first, "poddisruptionbudgets", "--all-namespaces")]


def require_new_pods(first: Node, api: Kube, again: str) -> None:
    """Raise if the API server refuses new pods in kube-system until somebody changes a setting. Nothing is changed.

    Args:
        again: the command that the error tells the user to run after the fix.

    Raises:
        KubedrillError: the API server's reason.
    """
    image = "registry.k8s.io/pause"  # the name alone matters: no pod is created
    asked = ["kubectl", "run", "kubedrill-asks", f"--image={image}", "--namespace=kube-system", "--dry-run=server"]
    said = first.run(asked, check=False, show=False, timeout=60)
    if not said.status or "does not support dry run" in said.output:
        return
    if todo := refusals.todo(api, said.output, "kube-system"):
        why = re.sub(r"^Error from server( \(\w+\))?: ", "", said.output.strip().splitlines()[-1])
        raise KubedrillError(f"the API refuses new pods: {why}", todo=[*todo, f"then: {again}"])


def require_drainable(first: Node, name: str, flags: Sequence[str], again: str) -> None:
    """Raise if a node can never be drained. Nothing is changed.

    Args:
        flags: further flags of `kubectl drain`, which choose the pods to evict.
        again: the command that the error tells the user to run after the fix.

    Raises:
        KubedrillError: a disruption budget never allows an eviction, or the node has pods that no controller would
            create again.
    """
    try:
        held = _held(first, name, flags, hopeless=True)
    except CommandFailed as error:
        raise _failed(first, name, error, again) from error
    if held:
        raise _refusal(first, name, held, again)


def drain(first: Node, name: str, flags: Sequence[str], *, within: int, again: str) -> None:
    """Cordon a node and evict its pods.

    Args:
        within: seconds.

    Raises:
        KubedrillError: a disruption budget keeps pods on the node, or the API refuses to evict them.
    """
    require_drainable(first, name, flags, again)
    try:
        first.run(["kubectl", "drain", name, *flags, f"--timeout={within}s"], timeout=within + 30)
    except CommandFailed as error:
        held = _held(first, name, flags, hopeless=False)
        raise (_refusal(first, name, held, again) if held else _failed(first, name, error, again)) from error


def protect_dns(first: Node, name: str) -> None:
    """Keep one pod of CoreDNS running while nodes are drained.

    Without a disruption budget, both pods go at once if they share a node. If the user has a budget for CoreDNS
    already, none is added, because a pod with two budgets cannot be evicted.
    """
    pods = _items(first, "pods", "--namespace=kube-system", f"--selector={_DNS}")
    others = [budget for budget in budgets(first) if str(budget) != f"kube-system/{name}"]
    if any(budget.selects(pod) for budget in others for pod in pods):
        unprotect_dns(first, name)
        return
    # Not --min-available: a budget with it would never let an only pod go.
    first.run(
        [
            "sh",
            "-c",
            f"kubectl --namespace kube-system create poddisruptionbudget {name} --selector {_DNS} "
            "--max-unavailable 1 --dry-run=client -o yaml | kubectl apply -f -",
        ],
        timeout=60,
    )


def unprotect_dns(first: Node, name: str) -> None:
    """Remove the disruption budget of `protect_dns`, if there is one."""
    first.run(
        ["kubectl", "--namespace", "kube-system", "delete", "poddisruptionbudget", name, "--ignore-not-found"],
        timeout=60,
    )


def holding(pods: Iterable[Mapping[str, Any]], known: Sequence[Budget], *, hopeless: bool) -> dict[str, list[Budget]]:
    """Return the pods that disruption budgets keep from being evicted.

    Args:
        hopeless: count only budgets that never allow an eviction, not those that only block one now.

    Returns:
        {namespace/pod: budgets}. A pod that two budgets select cannot be evicted at all.
    """
    found = {}
    for pod in pods:
        if pod["metadata"].get("deletionTimestamp") or pod["status"].get("phase") != "Running":
            continue
        its = [budget for budget in known if budget.selects(pod)]
        if len(its) > 1 or any(budget.keeps(pod, hopeless=hopeless) for budget in its):
            found[named(pod)] = its
    return found


def _held(first: Node, name: str, flags: Sequence[str], *, hopeless: bool) -> dict[str, list[Budget]]:
    """Return the pods that `kubectl drain` would evict if disruption budgets allowed it."""
    planned = first.run(["kubectl", "drain", name, *flags, "--dry-run=client"], timeout=60).stdout
    evicted = set(re.findall(r"^evicting pod (\S+)", planned, re.MULTILINE))
    known = budgets(first) if evicted else []
    if not known:
        return {}
    pods = _items(first, "pods", "--all-namespaces", f"--field-selector=spec.nodeName={name}")
    going = [pod for pod in pods if named(pod) in evicted]
    return holding(going, known, hopeless=hopeless)


def _refusal(first: Node, name: str, held: Mapping[str, Sequence[Budget]], again: str) -> KubedrillError:
    names = sorted({str(budget) for its in held.values() for budget in its})
    namespace, _, budget = names[0].partition("/")
    which = (
        f"PodDisruptionBudget {names[0]} allows"
        if len(names) == 1
        else f"PodDisruptionBudgets {', '.join(names)} allow"
    )
    todo = (
        "let it allow an eviction: add ready replicas, or remove the PodDisruptionBudget: "
        f"kubectl --namespace {namespace} delete poddisruptionbudget {budget}"
    )
    return _error(first, name, f"{which} no eviction", [_why(pod, its) for pod, its in held.items()], [todo], again)


def _failed(first: Node, name: str, error: CommandFailed, again: str) -> KubedrillError:
    """Return the error for a drain that failed, with the reason of kubectl or the API server in its first line."""
    found = _REASONS.search(error.output)
    why, *others = found[1].strip().splitlines() if found else (error.what, *error.evidence)
    return _error(first, name, why, others, refusals.todo(None, why, ""), again)


def _error(
    first: Node, name: str, why: str, evidence: Sequence[str], todo: Sequence[str], again: str
) -> KubedrillError:
    cordoned = first.run(["kubectl", "get", "node", name, "-o", "jsonpath={.spec.unschedulable}"]).stdout == "true"
    state = f"{name} stays cordoned" if cordoned else f"{name} was not cordoned"
    back = [f"or let {name} take pods again: kubectl uncordon {name}"] if cordoned else []
    return KubedrillError(
        f"{name} cannot be drained: {why}", evidence=[*evidence, state], todo=[*todo, f"then continue: {again}", *back]
    )


def _why(pod: str, its: Sequence[Budget]) -> str:
    if len(its) > 1:
        return f"{pod}: {len(its)} PodDisruptionBudgets select this pod, so Kubernetes refuses to evict it"
    status = its[0].item.get("status", {})
    return (
        f"{pod}: {its[0]} needs {status.get('desiredHealthy', 0)} healthy pods, "
        f"and has {status.get('currentHealthy', 0)} of {status.get('expectedPods', 0)}"
    )


def _items(first: Node, kind: str, *flags: str) -> list[dict[str, Any]]:
    said = first.run(["kubectl", "get", kind, *flags, "-o", "json"], timeout=60, show=False).stdout
    items: list[dict[str, Any]] = json.loads(said)["items"]
    return items

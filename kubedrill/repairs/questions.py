"""Ask a cluster whether a lab is solved, as its users would notice.

Answers never tell a cause: errors of Kubernetes or of commands are not shown.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Sequence
from typing import Any

from kubedrill.errors import KubedrillError, TimedOut
from kubedrill.faults import perform
from kubedrill.faults.model import ANY_CONTROL_PLANE, Command
from kubedrill.images.store import HELLO
from kubedrill.kube.network import to_yaml
from kubedrill.providers.base import Computers
from kubedrill.repairs.catalogue import Question, on_cluster
from kubedrill.shell import Result
from kubedrill.wait import CheckResult, until

# Seconds in which a healthy cluster starts a pod, also on a busy computer.
WITHIN = 15.0
_LABEL = "asked-by"
_PHASES = 'jsonpath={range .items[*]}{.spec.nodeName}={.status.phase}{"\\n"}{end}'


def ask(cluster: Computers, name: str, question: Question, *, within: float = WITHIN) -> CheckResult:
    """Return whether a user's wish is fulfilled, and what was seen.

    Args:
        name: of the cluster.
        within: seconds to wait for a good answer.
    """
    began = time.monotonic()
    if question.pods:
        missing = _nodes_without_answer(cluster, name, question, within)
        if missing:
            return False, f"not on {', '.join(missing)} within {within:g} s"
    elif not _succeeds(cluster, name, question, within):
        return False, f"not within {within:g} s"
    elif question.stays and not _goes_on(cluster, name, question):
        return False, f"it did not last for {question.stays:g} s"
    return True, f"{time.monotonic() - began:.1f} s"


def _succeeds(cluster: Computers, name: str, question: Question, within: float) -> bool:
    try:
        until(
            lambda: _run(cluster, name, question).status,
            lambda status: (status == 0, "still waiting"),
            within=within,
            every=0.5,
            what="success",
            transient=(KubedrillError,),
        )
    except TimedOut:
        return False
    return True


def _goes_on(cluster: Computers, name: str, question: Question) -> bool:
    """Return whether the command succeeds each second, for as long as the question demands."""
    end = time.monotonic() + question.stays
    status = until(
        lambda: _run(cluster, name, question).status,
        lambda status: (status != 0 or time.monotonic() >= end, "it still succeeds"),
        within=question.stays + WITHIN,
        every=1,
        what="the end of the question",
    )
    return status == 0


def _run(cluster: Computers, name: str, question: Question) -> Result:
    command = ("sh", "-c", on_cluster(question.run, name))
    if question.at:
        return cluster.node(question.at).run(command, check=False, show=False, timeout=WITHIN)
    return perform.on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, command, timeout=WITHIN), check=False)


def _nodes_without_answer(cluster: Computers, name: str, question: Question, within: float) -> Sequence[str]:
    """Run the command in new pods, one on each node of the question. Return the nodes on which it did not succeed."""
    mark = secrets.token_hex(4)
    nodes = [on_cluster(f"{{{node}}}", name) for node in question.pods]
    pods = to_yaml([_pod(f"ask-{mark}-{number}", node, question, mark) for number, node in enumerate(nodes, 1)])
    mine = ("pods", "--namespace", question.namespace, "--selector", f"{_LABEL}={mark}")

    def kubectl(*arguments: str, stdin: str = "") -> str:
        command = Command(ANY_CONTROL_PLANE, ("kubectl", "--request-timeout=5s", *arguments), stdin, timeout=WITHIN)
        return perform.on_a_control_plane(cluster, command).stdout

    def missing() -> Sequence[str]:
        kubectl("apply", "-f", "-", stdin=pods)
        done = kubectl("get", *mine, "--output", _PHASES).split()
        return [node for node in nodes if f"{node}=Succeeded" not in done]

    left: Sequence[str] = nodes

    def check(found: Sequence[str]) -> CheckResult:
        nonlocal left
        left = found
        return not found, "still waiting"

    try:
        until(missing, check, within=within, every=0.5, what="the new pods", transient=(KubedrillError,))
    except TimedOut:
        return left
    finally:
        delete = ("kubectl", "--request-timeout=5s", "delete", *mine, "--wait=false", "--grace-period=0", "--force")
        perform.on_a_control_plane(cluster, Command(ANY_CONTROL_PLANE, delete, timeout=WITHIN), check=False)
    return ()


def _pod(pod: str, node: str, question: Question, mark: str) -> dict[str, Any]:
    """Return a pod that the scheduler must bring to a node, and that ends with the command."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": pod, "namespace": question.namespace, "labels": {_LABEL: mark}},
        "spec": {
            "nodeSelector": {"kubernetes.io/hostname": node},
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "containers": [
                {
                    "name": "ask",
                    "image": HELLO,
                    "imagePullPolicy": "Never",
                    # A single request may fail on a busy computer.
                    "command": ["sh", "-c", f"until ({question.run or 'true'}); do sleep 0.5; done"],
                }
            ],
        },
    }

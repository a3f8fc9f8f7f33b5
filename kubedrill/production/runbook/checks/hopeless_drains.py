"""Spare a runbook the wait for a drain that a PodDisruptionBudget will never let finish.

Only that `kubectl drain` is ended, and it fails as it would at its timeout. So a runbook that is
prepared for the failure goes on, as it would in production.
"""

import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import NamedTuple

from kubedrill.cluster.kube.objects import Object
from kubedrill.cluster.manifests.api_server import schemas
from kubedrill.cluster.manifests.budgets import Budget
from kubedrill.cluster.manifests.metadata import is_deleting, namespaced_name
from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.membership import drain
from kubedrill.drill.judge.findings import flaws
from kubedrill.drill.judge.findings.flaws import Flaw
from kubedrill.drill.run.lab import Lab
from kubedrill.production.runbook.stops.model import FailedStep, StopCause, StopSide
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.terminal_text import printable

# Seconds for which a drain must have run. kubectl repeats a refused eviction every 5 s.
_SHORTEST_TRY = 10
# With these flags, a drain may not need the eviction that is refused.
_PASSES_BUDGETS = re.compile(r"--(disable-eviction|pod-selector|dry-run)")
_HAS_TIMEOUT = re.compile(r"--timeout[= ][0.]*[1-9]")
_REFUSED_EVICTION = re.compile(r"disruption budget|more than one PodDisruptionBudget")
_CURE = "let the PodDisruptionBudget allow an eviction: maxUnavailable: 1, or more replicas"


class DrainProcess(NamedTuple):
    pid: str
    has_timeout: bool


def find_drains(processes: str, node: str) -> Iterator[DrainProcess]:
    """Yield the drains of a node that have tried long enough, from lines 'PID SECONDS COMMAND'."""
    for line in processes.splitlines():
        pid, seconds, program, *arguments = line.split()
        names_node = node in arguments or f"node/{node}" in arguments
        is_drain = PurePath(program).name == "kubectl" and "drain" in arguments and names_node
        if is_drain and int(seconds) >= _SHORTEST_TRY and not _PASSES_BUDGETS.search(line):
            yield DrainProcess(pid, has_timeout=bool(_HAS_TIMEOUT.search(line)))


class HopelessDrains:
    """Ends the hopeless drains of one runbook. `hosts` are where it can run kubectl."""

    def __init__(self, lab: Lab, hosts: Sequence[Node]) -> None:
        self._lab = lab
        self._hosts = hosts
        # The newest block that no wait could end, as a clause.
        self._problem = ""
        self._endless_problem = ""

    def end(self, node: str, kept_pods: Mapping[str, Sequence[Budget]]) -> None:
        """End the drains of a cordoned node, if no wait would let its `kept_pods` leave."""
        lab = self._lab
        with contextlib.suppress(KubedrillError):  # the next poll tries again
            pods = lab.api.items("/api/v1/pods", fieldSelector=f"spec.nodeName={node}")
            budgets = {str(budget): budget for found in kept_pods.values() for budget in found}
            lasting = [
                pod for pod in pods if namespaced_name(pod) in kept_pods and not _has_operator(pod)
            ]
            fixed = [budget for budget in budgets.values() if not _has_operator(budget.item)]
            blocked = drain.select_blocked_pods(lasting, fixed, hopeless=True)
            if not blocked:
                return
            short_name = lab.monitor.recorder.shorten_node_name(node)
            self._problem = printable(
                f"{short_name} cannot be drained: {drain.describe_budgets(blocked)} "
                f"({drain.explain_blocks(blocked)[0]})"
            )
            # At its timeout, the drain would have seen the end of the other pods.
            if not any(map(is_deleting, pods)):
                for host in self._hosts:
                    self._end_on(host, node)

    def _end_on(self, host: Node, node: str) -> None:
        if host.state() != "running":
            return
        listing = host.run(["ps", "-eww", "-o", "pid=,etimes=,args="], show=False, timeout=10)
        for process in find_drains(listing.stdout, node):
            host.run(["sh", "-c", f"kill {process.pid}"], timeout=10)
            self._lab.note(f"kubectl drain was ended early, as at a timeout: {self._problem}")
            if not process.has_timeout:
                self._endless_problem = self._problem

    def explain(self, step: FailedStep) -> StopCause | None:
        """Return the cause if a step has failed at such a PodDisruptionBudget."""
        if self._problem and _REFUSED_EVICTION.search(step.error):
            return StopCause(StopSide.PRODUCTION, self._problem, _CURE, "drain")
        return None

    def require_none_endless(self) -> None:
        """Fail a runbook that went on only because a drain without a timeout was ended."""
        if self._endless_problem:
            flaw = Flaw(f"kubectl drain has no --timeout, and {self._endless_problem}", _CURE)
            self._lab.record.add_requirement(flaws.require_none("each drain ends", [flaw], ""))


def _has_operator(item: Object) -> bool:
    """Return whether an operator owns an object. Some move their pods once a node is cordoned."""
    owners = item["metadata"].get("ownerReferences") or ()
    return any(not schemas.is_built_in({"apiVersion": "v1", **owner}) for owner in owners)

"""Faults that Kubernetes itself carries out: cordon, taint, drain."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from kubedrill.faults.model import (
    ANY_CONTROL_PLANE,
    CONTROL_PLANES,
    Command,
    Evictions,
    OnNode,
    Plan,
    Text,
)
from kubedrill.kube.namespaces import PROBE_LABEL

_KUBECTL = ("kubectl", "--request-timeout=10s")
_TAINT = re.compile(
    r"[a-z0-9][a-z0-9./-]*(=[A-Za-z0-9._-]*)?:(NoSchedule|PreferNoSchedule|NoExecute)"
)


@dataclass(frozen=True)
class Cordon(OnNode):
    """A node that takes no new pods. The undo uncordons the node.

    If the node is cordoned already, the fault is refused.
    """

    name = "cordon"
    sentence = Text("cordon {self.node}")

    def plan(self, node: str) -> Plan:
        return _unschedulable(node, Command(ANY_CONTROL_PLANE, (*_KUBECTL, "cordon", node)))


@dataclass(frozen=True)
class Taint(OnNode):
    """A node with an additional taint. The undo removes the taint.

    If the node has the taint already, the fault is refused.

    Args:
        taint: KEY=VALUE:EFFECT.
        delete_data: as for `Drain`, if the effect is NoExecute.
    """

    name = "taint"
    sentence = Text("taint {self.node} with {self.taint}")
    taint: str
    delete_data: bool = False

    def __post_init__(self) -> None:
        if not _TAINT.fullmatch(self.taint):
            raise ValueError(f"{self.taint!r} is not a taint: write KEY=VALUE:EFFECT")

    def plan(self, node: str) -> Plan:
        pair, _, effect = self.taint.rpartition(":")
        key = pair.partition("=")[0]
        listed = 'jsonpath={range .spec.taints[*]}{.key}:{.effect}{"\\n"}{end}'
        gone = (
            f"taints=$({' '.join(_KUBECTL)} get node {node} -o '{listed}') && "
            f"! echo \"$taints\" | grep -qx '{key}:{effect}'"
        )
        free = Command.shell(ANY_CONTROL_PLANE, gone)
        # kubectl fails if the taint is missing, but then there is nothing left to undo.
        remove = (
            f"if ! {{ {gone}; }}; then {' '.join(_KUBECTL)} taint node {node} {key}:{effect}-; fi"
        )
        return Plan(
            before=(free,),
            inject=(Command(ANY_CONTROL_PLANE, (*_KUBECTL, "taint", "node", node, self.taint)),),
            undo=(Command.shell(ANY_CONTROL_PLANE, remove),),
            healed=(free,),
            evicts=node if effect == "NoExecute" and not self.delete_data else "",
        )


@dataclass(frozen=True)
class Drain(OnNode):
    """A cordoned node whose pods are evicted, except those of DaemonSets and kubedrill's probe pod.

    The undo uncordons the node; the evicted pods stay where they are. If a PodDisruptionBudget
    can never allow an eviction, or the application keeps pods beyond the limit, the drill fails.

    Args:
        limit: seconds that the evictions may take. By default, the pods get their grace periods
            and time for their replacements, up to 15 minutes.
        only: label selector of the pods to evict, as KEY=VALUE; '' for all. Other pods stay, and
            nothing is forced.
        delete_data: also evict pods outside the drill that have files in an emptyDir, or no
            controller. Otherwise such a pod makes the fault be refused.
    """

    name = "drain"
    sentence = Text("drain {self.node}")
    limit: float | None = None
    only: str = ""
    delete_data: bool = False

    def plan(self, node: str) -> Plan:
        everything = ("--delete-emptydir-data", "--force", f"--pod-selector=app!={PROBE_LABEL}")
        which = (f"--pod-selector={self.only}",) if self.only else everything
        plan = _unschedulable(node, Evictions(node, ("--ignore-daemonsets", *which), self.limit))
        # In a node the command outlives its caller. A drain of certain pods may run on the user's
        # host instead, where it ends with its caller, and where other drains are the user's own.
        end = Command.shell(CONTROL_PLANES, f"pkill -f '^kubectl drain {node} ' || true")
        evicts = "" if self.only or self.delete_data else node
        return replace(
            plan,
            undo=plan.undo if self.only else (end, *plan.undo),
            interruptible=True,
            evicts=evicts,
        )


def _unschedulable(node: str, inject: Command | Evictions) -> Plan:
    """Return the plan of a fault that cordons a node."""
    # The assignment is a command of its own. So if kubectl fails, the node does not count as
    # uncordoned.
    script = (
        f"found=$({' '.join(_KUBECTL)} get node {node} -o jsonpath={{.spec.unschedulable}}) && "
        'test -z "$found"'
    )
    open_ = Command.shell(ANY_CONTROL_PLANE, script)
    # `kubectl uncordon` ends with status 0 even if its write has failed. With the check, the undo
    # is repeated then.
    uncordon = Command.shell(ANY_CONTROL_PLANE, f"{' '.join(_KUBECTL)} uncordon {node} && {script}")
    return Plan(before=(open_,), inject=(inject,), undo=(uncordon,), healed=(open_,))

"""Faults of whole nodes: kill, stop, pause, power off several nodes, stop Docker."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from kubedrill._renamed import OldName
from kubedrill.faults.model import (
    ClusterView,
    Command,
    NodeRef,
    OnNode,
    OnNodes,
    Plan,
    Power,
    PowerChange,
    StateIs,
    Text,
    Together,
    join_names,
    node_name,
)
from kubedrill.faults.needs import OWN_MACHINE
from kubedrill.faults.network import isolation

# The signal that stops a container bypasses logind, and so the kubelet's graceful shutdown. A VM
# needs no help.
# A container that ends by itself is started again, so the extra unit holds the shutdown until the
# provider stops it.
_THROUGH_LOGIND = """set -e
systemctl --quiet is-active systemd-logind && systemd-detect-virt --quiet --container || exit 0
systemd-run --quiet --remain-after-exit --property='ExecStop=/bin/sleep 3' true
systemctl poweroff
until [ "$(systemctl is-system-running)" = stopping ]; do sleep 0.1; done
"""
# Seconds that a graceful shutdown may take.
_LONGEST_SHUTDOWN = 900


@dataclass(frozen=True)
class KillNode(OnNode):
    """A power cut at one node: all its processes end at once. The undo starts the node.

    Peers are not told: their connections stay open. The disk stays, with everything that was synced
    to it.
    """

    name = "kill node"
    sentence = Text("kill the node {self.node}")

    def plan(self, node: str) -> Plan:
        return outage([node], [Power(node, "kill")], [Power(node, "start")])


@dataclass(frozen=True)
class StopNode(OnNode):
    """An orderly shutdown of a node: its services stop one by one. The undo starts the node.

    A kubelet with `shutdownGracePeriod` first ends its pods.
    """

    name = "stop node"
    sentence = Text("shut the node {self.node} down")

    def plan(self, node: str) -> Plan:
        end_pods = Command.shell(node, _THROUGH_LOGIND, timeout=_LONGEST_SHUTDOWN)
        return outage([node], [end_pods, Power(node, "stop")], [Power(node, "start")])


@dataclass(frozen=True)
class PauseNode(OnNode):
    """A node that hangs: no process runs and no packet passes, but its connections stay open.

    The undo resumes it.
    """

    name = "pause node"
    sentence = Text("pause the node {self.node}")

    def plan(self, node: str) -> Plan:
        return outage([node], [Power(node, "pause")], [Power(node, "resume")])

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return a plan for VMs, and one for containers,
        whose kernel would go on responding and forwarding.
        """
        node = node_name(cluster, self.node)
        pause, cut = self.plan(node), isolation(node, mark)
        silent = replace(
            cut,
            inject=cut.inject + pause.inject,
            undo=pause.undo + cut.undo,
            healed=pause.healed + cut.healed,
        )
        return replace(pause, needs=((node, OWN_MACHINE),)), silent


@dataclass(frozen=True)
class PowerOff:
    """Several nodes that are switched off. The undo starts them in reverse order.

    Args:
        groups: the nodes of a group are switched off at the same time, and the groups one after the
            other.
        orderly: the services of a node stop one by one. False cuts the power instead.
    """

    groups: tuple[tuple[NodeRef, ...], ...]
    orderly: bool = True

    @property
    def name(self) -> str:
        """Short name of the fault."""
        return "power off" if self.orderly else "power cut"

    @property
    def subject(self) -> str:
        """Names of the affected nodes."""
        return join_names(*(place for group in self.groups for place in group))

    def __str__(self) -> str:
        return f"shut {self.subject} down" if self.orderly else f"cut the power of {self.subject}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        groups = [[node_name(cluster, place) for place in group] for group in self.groups]
        nodes = [name for group in groups for name in group]
        do: PowerChange = "stop" if self.orderly else "kill"
        off = [Together(tuple(Power(name, do) for name in group)) for group in groups]
        return (outage(nodes, off, [Power(name, "start") for name in reversed(nodes)]),)

    # Name of earlier releases.
    ways = OldName("plans")


@dataclass(frozen=True)
class StopDocker(OnNodes):
    """A stopped Docker daemon, which ends all nodes that it runs.

    The drill stops Docker and starts it again, because no node can do that. The journal says only
    that the nodes must run. When Docker starts, it also starts the nodes that ran before. So the
    undo starts only the nodes that did not come back.

    While Docker is off, no undo works: run `invoke setup` first, then `invoke heal`.
    """

    name = "Docker off"
    sentence = Text("stop Docker, which runs {self.subject}")

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        nodes = [node_name(cluster, place) for place in self.nodes]
        return (outage(nodes, [], [Power(name, "start") for name in nodes]),)


def outage(
    nodes: Sequence[str], inject: Sequence[Command | Power | Together], undo: Sequence[Power]
) -> Plan:
    """Return the plan of a fault after which all nodes must run and answer again."""
    running = tuple(StateIs(node, "running") for node in nodes)
    answer = tuple(Command(node, ("true",)) for node in nodes)
    return Plan(before=running, inject=tuple(inject), undo=tuple(undo), healed=(*running, *answer))


def nodes_of(fault: OnNode | OnNodes | PowerOff) -> list[str]:
    """Return the nodes that a fault affects, by the names that the drill gave."""
    if isinstance(fault, OnNode):
        return [join_names(fault.node)]
    if isinstance(fault, OnNodes):
        return [join_names(place) for place in fault.nodes]
    return [join_names(place) for group in fault.groups for place in group]


# Name of earlier releases.
EngineOff = StopDocker

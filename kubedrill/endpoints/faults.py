"""Faults that only the tests of an API endpoint need."""

from __future__ import annotations

from dataclasses import dataclass, replace

from kubedrill.endpoints.layout import CARD
from kubedrill.faults.model import ClusterView, Command, NodeHandle, Plan, Text, node_name
from kubedrill.faults.network import Partition, drop_arriving, join_plans
from kubedrill.faults.pods import RemoveStaticPod


@dataclass(frozen=True)
class StopApiServer(RemoveStaticPod):
    """An API server that ends at once, and stays down. The kubelet alone may take 30 s for that."""

    name = Text("stop {self.component}")
    sentence = Text("stop the API server of {self.node}")
    component: str = "kube-apiserver"

    def plan(self, node: str) -> Plan:
        plan = super().plan(node)
        kill = Command.shell(node, f"pkill -KILL --exact {self.component} || [ $? = 1 ]")
        return replace(plan, inject=(*plan.inject, kill))


@dataclass(frozen=True)
class CutLinks(Partition):
    """A partition that also holds for floating addresses and multicast.

    The receiver knows a packet by the sender's network card, whatever its addresses are.
    """

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        node = cluster.node(node_name(cluster, self.node))
        others = [cluster.node(node_name(cluster, other)) for other in self.others]
        plans = []
        if self.direction != "out":
            plans.append(drop_arriving(node.name, mark, _match_senders(others)))
        if self.direction != "in":
            matches = _match_senders([node])
            plans += [drop_arriving(other.name, mark, matches) for other in others]
        return (join_plans(plans),)


def _match_senders(nodes: list[NodeHandle]) -> list[str]:
    matches = []
    for node in nodes:
        card = node.run(["cat", f"/sys/class/net/{CARD}/address"], show=False).stdout.strip()
        # With use_vmac, keepalived sends from another card.
        matches += [f"ether saddr {card}", f"ip saddr {node.address}"]
    return matches

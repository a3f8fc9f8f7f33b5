"""Fault that silences hollow nodes: Node objects without a machine, which kwok keeps alive."""

from __future__ import annotations

from dataclasses import dataclass

from kubedrill.clusters.add_ons import hollow_parts
from kubedrill.faults.model import ANY_CONTROL_PLANE, ClusterView, Command, OnNodes, Plan, Text

_KUBECTL = ("kubectl", "--request-timeout=30s")


@dataclass(frozen=True)
class SilenceHollowNodes(OnNodes):
    """Hollow nodes that fall silent, as if their machines had died: no heartbeat,
    and no news of their pods.
    """

    name = "silence hollow nodes"
    sentence = Text("silence {self.subject}")
    nodes: tuple[str, ...]

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        """Return a plan that removes the label by which kwok finds the nodes;
        the undo sets the label again.
        """
        label = (*_KUBECTL, "label", "--overwrite", "node", *self.nodes)
        ready = (
            *_KUBECTL,
            "wait",
            "--for=condition=Ready",
            "--timeout=90s",
            *(f"node/{name}" for name in self.nodes),
        )
        return (
            Plan(
                before=(Command(ANY_CONTROL_PLANE, ready, timeout=120),),
                inject=(Command(ANY_CONTROL_PLANE, (*label, f"{hollow_parts.PLAYED}-")),),
                undo=(Command(ANY_CONTROL_PLANE, (*label, f"{hollow_parts.PLAYED}=runs")),),
                healed=(Command(ANY_CONTROL_PLANE, ready, timeout=120),),
            ),
        )

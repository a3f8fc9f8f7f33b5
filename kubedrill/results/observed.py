"""The observed history of a cluster during one run: what was up when, and where each pod ran.

Times are seconds of the run. Nodes go by their names without that of the cluster.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from pydantic import TypeAdapter

from kubedrill.results.run import Window

FILE = "observed.json"
Health = Literal["up", "down", "unknown"]


@dataclass(frozen=True)
class StateSpan:
    """A time in which a node or a member of etcd was seen in one state, or was not seen."""

    start: float
    end: float
    state: Health


@dataclass(frozen=True)
class ObservedPod:
    """A pod of a Service that the run samples.

    Args:
        name: NAMESPACE/NAME.
        node: '' if it never got one.
        probes: those that call its Services.
        ready: the times in which it was ready, and not deleted.
        stopping: from its deletion until it had ended; None if it was not deleted.
    """

    name: str
    node: str
    probes: tuple[str, ...]
    ready: tuple[Window, ...]
    stopping: Window | None = None


@dataclass(frozen=True)
class ClusterHistory:
    """All that a run has observed of its cluster.

    Args:
        nodes: for each node, stretches without a hole from the start of the run.
        members: the same for the process of each member of etcd, by its node.
        pods_unknown: the times in which changes of pods were not received.
    """

    nodes: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    members: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    pods: tuple[ObservedPod, ...] = ()
    pods_unknown: tuple[Window, ...] = ()

    def list_node_downtimes(self, node: str) -> list[Window]:
        """Return the times in which a node was seen to be down."""
        return select(self.nodes.get(node, ()), "down")


def select(stretches: Sequence[StateSpan], state: Health) -> list[Window]:
    """Return the times of one state."""
    return [(stretch.start, stretch.end) for stretch in stretches if stretch.state == state]


def save(history: ClusterHistory, directory: Path) -> None:
    """Write a history into the directory of its run."""
    (directory / FILE).write_bytes(TypeAdapter(ClusterHistory).dump_json(history))


def load(directory: Path) -> ClusterHistory:
    """Return the history of a run. It is empty if the run has none, as in older versions."""
    try:
        return TypeAdapter(ClusterHistory).validate_json((directory / FILE).read_bytes())
    except (OSError, ValueError):
        return ClusterHistory()

"""The state of a cluster over one run of a drill: what was up when, and where each pod ran.

Node names lack the cluster's name as a prefix.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from pydantic import TypeAdapter

from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Window

FILE = "observed.json"
Health = Literal["up", "down", "unknown"]


@dataclass(frozen=True)
class StateSpan:
    """A period in which a node or an etcd member stayed in one state."""

    start: float
    end: float
    state: Health


@dataclass(frozen=True)
class ObservedPod:
    """A pod behind a Service that one of the run's probes calls.

    Args:
        name: NAMESPACE/NAME.
        node: '' if the pod was never scheduled.
        probes: the names of the probes that call the pod's Services.
        ready: the periods in which the pod was ready and not being deleted.
        stopping: from the pod's deletion until it had terminated; None if it was not deleted.
    """

    name: str
    node: str
    probes: tuple[str, ...]
    ready: tuple[Window, ...]
    stopping: Window | None = None


@dataclass(frozen=True)
class ClusterHistory:
    """Everything that a run has observed of its cluster.

    Args:
        nodes: by node name, consecutive spans that begin at the start of the run.
        members: the same for the process of each etcd member, by the name of its node.
        pods_unknown: the periods in which the watch on pods was interrupted.
    """

    nodes: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    members: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    pods: tuple[ObservedPod, ...] = ()
    pods_unknown: tuple[Window, ...] = ()

    def list_node_downtimes(self, node: str) -> list[Window]:
        """Return the times in which a node was seen to be down."""
        return list_state_windows(self.nodes.get(node, ()), "down")


def list_state_windows(spans: Sequence[StateSpan], state: Health) -> list[Window]:
    """Return the (start, end) of each span that has the given state."""
    return [(span.start, span.end) for span in spans if span.state == state]


def save(history: ClusterHistory, directory: Path) -> None:
    run_files.write_json(directory / FILE, TypeAdapter(ClusterHistory).dump_json(history).decode())


def load(directory: Path) -> ClusterHistory:
    """Return the history of a run. It is empty if the run has none, or a damaged one."""
    try:
        return load_strictly(directory)
    except (OSError, ValueError):
        return ClusterHistory()


def load_strictly(directory: Path) -> ClusterHistory:
    return run_files.read_optional(ClusterHistory, directory / FILE) or ClusterHistory()

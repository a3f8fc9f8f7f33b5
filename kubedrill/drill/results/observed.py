"""The state of a cluster over one run of a drill: what was up when, and what changed.

Node names lack the cluster's name as a prefix.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from kubedrill.drill.results import run_files
from kubedrill.drill.results.run import Window
from kubedrill.system import formats

FILE = "observed.json"
# It lies among the logs, since it is no more fit for publication than they are.
LOG_FILE = "logs/warnings.json"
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
class StateChange:
    """Something that has happened to an object of the cluster.

    Args:
        kind: what has happened, such as 'pod-evicted'. report/explanation/words.py has all kinds.
        name: of a node; or NAMESPACE/NAME of a pod, a Service, a Lease or a PodDisruptionBudget.
        node: the node itself, that of the pod, or the new holder of the Lease.
        detail: a reason, a taint, a container with its state, or the pod behind an endpoint.
    """

    time: float
    kind: str
    name: str
    node: str = ""
    detail: str = ""


@dataclass(frozen=True)
class LogLine:
    """A warning or an error of a component. Without a `source`, the node's logs were unreadable.

    Args:
        omitted: if not 0, this marks a cut: so many lines are left out from `time` to `until`.
    """

    time: float
    node: str
    source: str
    text: str
    omitted: int = 0
    until: float = 0.0


@dataclass(frozen=True)
class ClusterHistory:
    """Everything that a run has observed of its cluster.

    Args:
        nodes: by node name, consecutive spans that begin at the start of the run.
        members: the same for the process of each etcd member, by the name of its node.
        pods_unknown: the periods in which the watch on pods was interrupted.
        changes: of the whole run, in order. The spans and `pods` cover only the time of sampling.
        gaps: by kind of object, such as 'pods', the periods in which its changes were not recorded.
    """

    nodes: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    members: Mapping[str, tuple[StateSpan, ...]] = field(default_factory=dict)
    pods: tuple[ObservedPod, ...] = ()
    pods_unknown: tuple[Window, ...] = ()
    changes: tuple[StateChange, ...] = ()
    gaps: Mapping[str, tuple[Window, ...]] = field(default_factory=dict)

    def list_node_downtimes(self, node: str) -> list[Window]:
        """Return the times in which a node was seen to be down."""
        return list_state_windows(self.nodes.get(node, ()), "down")


def list_state_windows(spans: Sequence[StateSpan], state: Health) -> list[Window]:
    """Return the (start, end) of each span that has the given state."""
    return [(span.start, span.end) for span in spans if span.state == state]


def save(history: ClusterHistory, directory: Path) -> None:
    content = formats.find_adapter(ClusterHistory).dump_json(history)
    run_files.write_json(directory / FILE, content.decode())


def load(directory: Path) -> ClusterHistory:
    """Return the history of a run. It is empty if the run has none, or a damaged one."""
    try:
        return load_strictly(directory)
    except OSError, ValueError:
        return ClusterHistory()


def load_strictly(directory: Path) -> ClusterHistory:
    return run_files.read_optional(ClusterHistory, directory / FILE) or ClusterHistory()


def save_log(lines: Sequence[LogLine], directory: Path) -> None:
    if lines:
        file = directory / LOG_FILE
        file.parent.mkdir(exist_ok=True)
        content = formats.find_adapter(list[LogLine]).dump_json(list(lines), exclude_defaults=True)
        run_files.write_json(file, content.decode())


def load_log(directory: Path) -> list[LogLine]:
    """Return the components' warnings and errors; none if the file is missing or damaged."""
    try:
        return run_files.read_optional(list[LogLine], directory / LOG_FILE) or []
    except OSError, ValueError:
        return []

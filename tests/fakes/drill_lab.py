"""A lab as drills call it, on fake nodes: it looks at each expectation once, and no time passes."""

import contextlib
import re
from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any

from kubedrill.cluster.nodes.base import Node
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.drill.faults.model import Target
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run.api_endpoint import ApiEndpoint
from kubedrill.drill.run.lab import Lab

# What a drill calls without a result.
SILENT = re.compile(
    "apply|await_watched|baseline|command|fact|hold|kubectl|require_(linearizable|no_failure|writes)|say|verify"
)


class DrillLab:
    """Base of the labs of single drills.

    Attributes:
        tainted: the nodes that take no pods. At first, these are the control planes.
        required: whether each requirement was met, each time.
        unmet: expectations that were not seen.
    """

    shared = False
    spared_node = ""
    has_external_etcd = Lab.has_external_etcd
    survives_without = Lab.survives_without

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.record = self
        self.endpoint = ApiEndpoint(cluster)
        self.services = SimpleNamespace(is_data_expendable=False)
        self.probe_limits = SimpleNamespace()
        self.tainted = {node.name for node in cluster.nodes if node.role == "control-plane"}
        self.faults: list[Any] = []
        self.required: dict[str, bool] = {}
        self.unmet: list[str] = []

    def nodes(self, *roles: str) -> list[Node]:
        return [node for node in self.cluster.nodes if node.role in roles]

    def control_planes(self) -> list[Node]:
        return self.nodes("control-plane")

    def workers(self) -> list[Node]:
        return self.nodes("worker")

    def pod_nodes(self) -> list[Node]:
        nodes = [*self.workers(), *self.control_planes()]
        return [node for node in nodes if node.name not in self.tainted]

    def target_nodes(self) -> list[Node]:
        return [node for node in self.pod_nodes() if node.role == "worker" or not self.shared]

    def find_watched_node(self, _nodes: Sequence[str]) -> Target | None:
        return None

    def node(self, name: str) -> Node:
        return self.cluster.node(name)

    def read(self, read: Callable[[], Any]) -> Any:
        return read()

    def expect(
        self, what: str, read: Callable[[], Any], check: Callable[[Any], tuple[bool, str]], **_: Any
    ) -> Any:
        state = read()
        if not check(state)[0]:
            self.unmet.append(what)
        return state

    def assume_true(self, what: str, ok: bool, measured: object) -> None:
        if not ok:
            raise Inconclusive(f"{what}: {measured}")

    def require(self, text: str, ok: bool, measured: object) -> None:
        self.required[text] = self.required.get(text, True) and ok

    def omit(self, text: str, name: str = "", kind: str = "untested") -> None:
        self.note(text)

    def node_port(self, _service: str) -> int:
        return 30081

    def now(self) -> float:
        return 0.0

    def from_now(self) -> float:
        return 0.0

    def folded(self, _summary: str) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def quietly(self) -> contextlib.AbstractContextManager[None]:
        return contextlib.nullcontext()

    def __getattr__(self, name: str) -> Callable[..., None]:
        if SILENT.fullmatch(name):
            return lambda *_, **__: None
        raise AttributeError(name)

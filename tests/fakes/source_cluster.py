"""A cluster that `--like` reads: what the API of a cluster of kind has shown,
on any number of nodes.
"""

import copy
import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast

import yaml

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube.client import ApiForbidden, ApiUnavailable, Kube
from kubedrill.cluster.loading.spec_loader import load
from kubedrill.cluster.twin.saved import twin_directory
from kubedrill.production.survey import saving, survey
from kubedrill.system import generated_yaml
from kubedrill.system.paths import repository

RECORDED = json.loads((repository() / "tests" / "data" / "twin" / "kind.json").read_text())
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_KEYS = {
    "kubeadm-config": "ClusterConfiguration",
    "kubelet-config": "kubelet",
    "kube-proxy": "config.conf",
}


class SourceCluster:
    """Three control planes, a to c, and one worker, w. It has only the methods of `Kube` that read.

    Args:
        forbidden: parts of the paths that the user may not read.
    """

    def __init__(self) -> None:
        self.version = RECORDED["version"]
        self.config_maps = copy.deepcopy(RECORDED["configMaps"])
        self.daemon_sets = ["kube-proxy", "kube-flannel-ds"]
        self.nodes: list[dict[str, Any]] = []
        self.pods: list[dict[str, Any]] = []
        self.kubelets: dict[str, dict[str, Any]] = {}
        self.forbidden: list[str] = []
        self.paths: list[str] = []
        for name in "abc":
            self.add_node(name, labels={CONTROL_PLANE: ""}, taint=CONTROL_PLANE)
            for pod in copy.deepcopy(RECORDED["pods"]):
                pod["spec"]["nodeName"] = name
                self.pods.append(pod)
        self.add_node("w")

    def add_node(
        self, name: str, *, labels: dict[str, str] | None = None, taint: str = "", **kubelet: Any
    ) -> None:
        status = {
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": self.version},
        }
        taints = [{"key": taint, "effect": "NoSchedule"}] if taint else []
        self.nodes.append(
            {
                "metadata": {"name": name, "labels": labels},
                "spec": {"taints": taints},
                "status": status,
            }
        )
        self.kubelets[name] = {**copy.deepcopy(RECORDED["configz"]["kubeletconfig"]), **kubelet}

    def pod(self, node: str, component: str) -> dict[str, Any]:
        pods = [pod for pod in self.pods if pod["spec"]["nodeName"] == node]
        return next(pod for pod in pods if pod["metadata"]["labels"]["component"] == component)

    def container(self, node: str, component: str) -> dict[str, Any]:
        return self.pod(node, component)["spec"]["containers"][0]

    def add_flag(self, nodes: Iterable[str], component: str, *flags: str) -> None:
        for node in nodes:
            self.container(node, component)["command"] += flags

    @contextmanager
    def config_map(self, name: str) -> Iterator[dict[str, Any]]:
        """Yield the document in a ConfigMap, and store it as it is afterwards."""
        document = generated_yaml.load(self.config_maps[name][_KEYS[name]])
        yield document
        self.config_maps[name][_KEYS[name]] = yaml.safe_dump(document)

    def save(self, directory: Path) -> Path:
        texts, _ = saving.render(survey.read(cast(Kube, self), "production"), "production")
        twin_directory.write(directory, texts)
        return directory

    def twin(
        self, directory: Path, say: Callable[[str], None] = lambda _: None, **flags: Any
    ) -> ClusterSpec:
        return load(self.save(directory), flags, say)

    def read(self, path: str, *, patience: float = 1) -> dict[str, Any] | None:
        self._ask(path)
        if path == "/version":
            return {"gitVersion": self.version}
        if path.endswith("/proxy/configz"):
            node = path.split("/")[4]
            if node not in self.kubelets:
                raise ApiUnavailable("timed out")
            return {"kubeletconfig": self.kubelets[node]}
        data = self.config_maps.get(path.rpartition("/configmaps/")[2])
        return data and {"data": data}

    def items(self, path: str, *, patience: float = 1, **query: str) -> list[dict[str, Any]]:
        self._ask(path)
        daemon_sets = [{"metadata": {"name": name}} for name in self.daemon_sets]
        return {"nodes": self.nodes, "pods": self.pods, "daemonsets": daemon_sets}[
            path.rpartition("/")[2]
        ]

    def _ask(self, path: str) -> None:
        self.paths.append(path)
        if any(path.endswith(part) for part in self.forbidden):
            raise ApiForbidden(f"{path} returned 403")

"""Recognize the user's network plugin among the workloads of a cluster. Pure.

The plugin's agents are the DaemonSets that mount the nodes' directory of CNI configurations.
Nothing is stored, so a plugin that was installed by hand is found, too. kubedrill's flannel mounts
no such directory.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from kubedrill.kube.objects import Object

CILIUM = "Cilium"
CALICO = "Calico"
# Network plugins, by the beginning of their DaemonSet's name. The first that is found counts.
_NAMES = {
    "cilium": CILIUM,
    "canal": "Canal",
    "calico-node": CALICO,
    "antrea-agent": "Antrea",
    "kube-ovn": "Kube-OVN",
    "kube-router": "kube-router",
    "weave-net": "Weave Net",
    "kindnet": "kindnet",
    "kube-flannel": "flannel",
    "flannel": "flannel",
}
# Operators that create a plugin's agents only once they run.
_OPERATORS = {"tigera-operator": CALICO}
_CNI_DIRECTORY = "/etc/cni"
_RELEASE = "meta.helm.sh/release-name"


@dataclass(frozen=True)
class PluginWorkload:
    """A DaemonSet or Deployment of a plugin. `is_agent` if it sets up the network of its nodes."""

    namespace: str
    name: str
    desired: int
    ready: int
    is_agent: bool = False


@dataclass(frozen=True)
class Plugin:
    """A network plugin at one moment.

    `version` is the tag of its agent's image; '' if there is none.
    """

    name: str
    version: str
    workloads: tuple[PluginWorkload, ...]

    def __str__(self) -> str:
        return f"{self.name} {self.version}".strip()

    @property
    def agents(self) -> list[PluginWorkload]:
        """The DaemonSets that set up the network; empty until an operator has created them."""
        return [workload for workload in self.workloads if workload.is_agent]

    @property
    def namespaces(self) -> list[str]:
        """The namespaces of its workloads, each once."""
        return sorted({workload.namespace for workload in self.workloads})


def name_known(daemon_sets: Sequence[str]) -> str:
    """Return the plugin to which one of these DaemonSets belongs; '' if none is known."""
    for prefix, plugin in _NAMES.items():
        if any(name.startswith(prefix) for name in daemon_sets):
            return plugin
    return ""


def is_agent(daemon_set: Object) -> bool:
    """Return whether a DaemonSet configures the network of pods."""
    volumes = daemon_set.get("spec", {}).get("template", {}).get("spec", {}).get("volumes") or ()
    paths = [(volume.get("hostPath") or {}).get("path", "") for volume in volumes]
    return any(path.startswith(_CNI_DIRECTORY) for path in paths)


def is_sign_of_plugin(item: Object) -> bool:
    """Return whether an object of any kind is an agent, or an operator that creates agents."""
    if item["kind"] == "DaemonSet":
        return is_agent(item)
    return item["kind"] == "Deployment" and _name(item) in _OPERATORS


def find(daemon_sets: Sequence[Object], deployments: Sequence[Object]) -> Plugin | None:
    """Return the plugin among all workloads of a cluster; None if there is none."""
    agents = list(filter(is_agent, daemon_sets))
    operators = [item for item in deployments if _name(item) in _OPERATORS]
    if not agents and not operators:
        return None

    workloads = []
    for item in daemon_sets:
        if any(_belong_together(item, agent) for agent in agents):
            workloads.append(_read_daemon_set(item))
    node_count = max((workload.desired for workload in workloads), default=0)
    for item in deployments:
        if item in operators or any(_belong_together(item, agent) for agent in agents):
            workloads.append(_read_deployment(item, node_count))
    if not agents:
        return Plugin(_OPERATORS[_name(operators[0])], "", tuple(workloads))

    # Multus and service meshes configure the network, too, but on top of a plugin.
    known_name = name_known([_name(agent) for agent in agents])
    main_agent = next(agent for agent in agents if name_known([_name(agent)]) == known_name)
    return Plugin(known_name or _name(main_agent), _read_version(main_agent), tuple(workloads))


def _name(item: Object) -> str:
    return str(item["metadata"]["name"])


def _belong_together(item: Object, agent: Object) -> bool:
    """Return whether a workload is of an agent's release, or has a name like 'cilium-operator'."""
    if item["metadata"]["namespace"] != agent["metadata"]["namespace"]:
        return False
    release = _read_release(agent)
    if release and release == _read_release(item):
        return True
    return _first_word(_name(item)) == _first_word(_name(agent))


def _read_release(item: Object) -> str:
    return str((item["metadata"].get("annotations") or {}).get(_RELEASE, ""))


def _first_word(name: str) -> str:
    return name.removeprefix("kube-").partition("-")[0]


def _read_daemon_set(item: Object) -> PluginWorkload:
    status = item.get("status", {})
    return PluginWorkload(
        namespace=item["metadata"]["namespace"],
        name=_name(item),
        desired=status.get("desiredNumberScheduled", 0),
        ready=status.get("numberReady", 0),
        is_agent=is_agent(item),
    )


def _read_deployment(item: Object, node_count: int) -> PluginWorkload:
    replicas = item["spec"].get("replicas", 0)
    return PluginWorkload(
        namespace=item["metadata"]["namespace"],
        name=_name(item),
        # Such pods keep apart, so a small cluster has no room for all of them.
        desired=min(replicas, node_count or replicas),
        ready=item.get("status", {}).get("readyReplicas", 0),
    )


def _read_version(agent: Object) -> str:
    image = agent["spec"]["template"]["spec"]["containers"][0]["image"]
    last_part = image.partition("@")[0].rpartition("/")[2]
    return str(last_part.partition(":")[2].removeprefix("v"))

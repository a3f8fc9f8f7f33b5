"""Report the state of a cluster, as its provider and Kubernetes see it: `invoke status`."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from kubedrill.bootstrap.kubeadm_config import node_name
from kubedrill.clusters import fault_journals
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.data.lost_volumes import LostClaim, lost_claims
from kubedrill.clusters.fault_journals import LeftFault
from kubedrill.clusters.health import node_checks, outage
from kubedrill.clusters.health.node_checks import NodeProblems
from kubedrill.config.network_plugin import NetworkPlugin
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.kube import checks, client
from kubedrill.kube.client import Kube, NodeSnapshot
from kubedrill.kube.components import etcd, metallb
from kubedrill.providers.base import KUBERNETES, Node
from kubedrill.providers.metadata import half_restored
from kubedrill.providers.record import describe, resume_command

# Seconds that the API may take to answer. If nodes are slow, up to six times as long.
_SECONDS = 5
ANSWERS = "answers"


@dataclass(frozen=True)
class NodeStatus:
    """State of one node: `state` is that of the container or VM,
    `kubernetes` that of the Node object.

    `cordoned` tells whether the node takes no new pods, as after a drain that failed.
    """

    name: str
    role: str
    state: str
    address: str
    kubernetes: str
    cordoned: bool = False
    zone: str = ""


@dataclass(frozen=True)
class ClusterStatus:
    """State of a cluster.

    `api` is ANSWERS, or says why the API does not answer. `healthy` tells whether everything runs
    as the spec says. `hollow` is the number of hollow nodes in the spec, and `hollow_ready` the
    number of hollow nodes that are Ready. `waits` says what the user has yet to install before pods
    can run; '' if nothing is missing. `lost_claims` are the PersistentVolumeClaims whose data is
    gone. They do not make the cluster itself unhealthy. Nor do `left_faults`, which drills have not
    undone. `reset` names the nodes on which `kubeadm reset` ran, and `without_etcd` the running
    nodes whose member of etcd does not run. All three are empty while a lab is open. `plugin` is
    the user's network plugin with its version, and `plugin_problem` says which of its pods are not
    ready.
    """

    name: str
    kubernetes: str
    server: str
    api: str
    healthy: bool
    nodes: tuple[NodeStatus, ...]
    hollow: int = 0
    hollow_ready: int = 0
    waits: str = ""
    lost_claims: tuple[LostClaim, ...] = ()
    left_faults: tuple[LeftFault, ...] = ()
    reset: tuple[str, ...] = ()
    without_etcd: tuple[str, ...] = ()
    plugin: str = ""
    plugin_problem: str = ""

    @property
    def of_hollow(self) -> str:
        """One line that says how many hollow nodes are Ready, and what to do if some are not."""
        if self.api != ANSWERS:
            return f"hollow nodes: {self.hollow}, state unknown"
        again = (
            "; to restart kwok, run the same `invoke up` again"
            if self.hollow_ready < self.hollow
            else ""
        )
        return f"hollow nodes: {self.hollow_ready} of {self.hollow} are Ready{again}"

    @property
    def summary(self) -> str:
        """One line about the nodes that are not Ready; else about the API,
        and about hollow nodes if there are any.
        """
        if self.api == ANSWERS and not self.healthy and self._troubles():
            return ", ".join(self._troubles())
        return f"{self.api_in_words}; {self.of_hollow}" if self.hollow else self.api_in_words

    def _troubles(self) -> list[str]:
        troubles = []
        for node in self.nodes:
            if node.state != "running":
                troubles.append(f"{node.name} is {node.state}")
            elif node.name in self.reset:
                troubles.append(f"{node.name} was reset")
            elif node.name in self.without_etcd:
                troubles.append(f"etcd does not run on {node.name}")
            elif node.kubernetes.startswith("NotReady"):
                troubles.append(f"{node.name} is NotReady")
            elif node.kubernetes == "unknown":
                troubles.append(f"{node.name} has not joined")
        return [*troubles, self.plugin_problem] if self.plugin_problem else troubles

    @property
    def api_in_words(self) -> str:
        """`api` for a person. JSON keeps the released word."""
        return "responds" if self.api == ANSWERS else self.api


def plugin_missing(spec: ClusterSpec, nodes: Collection[NodeSnapshot]) -> str:
    """Say what to install if a cluster has no pod network because its user chose `network: none`;
    '' if it has one.
    """
    wanted = [node_name(spec, key) for key in spec.node_keys()]
    if spec.network != "none" or not checks.without_plugin(nodes, wanted):
        return ""
    subnets = ",".join(spec.pod_subnets())
    return (
        "nodes are NotReady until you install a network plugin; "
        f"set its subnet for pods to {subnets}"
    )


def cluster_status(
    cluster: Cluster, also: Callable[[Kube], object] = lambda _: None
) -> ClusterStatus:
    """Return the state of a cluster.

    If the API or a node does not respond, report that instead of raising.

    Args:
        also: reads more from the API, if that responds.
    """
    states = {node.name: _state(node) for node in cluster.nodes}
    asked = _list_nodes_to_ask(cluster, states)
    members = etcd.etcd_nodes(cluster.nodes)

    def ask(node: Node) -> str:
        return node_checks.ask(node, is_member=node in members, timeout=cluster.limit(_SECONDS))

    with ThreadPoolExecutor(max_workers=16) as pool:
        answers = pool.map(ask, asked)
        seen = _ask_api(cluster, states, also)
        problems = NodeProblems.of(asked, list(answers))
    return replace(
        seen,
        healthy=seen.healthy and problems == NodeProblems(),
        left_faults=fault_journals.find_left(cluster.spec.name),
        reset=problems.reset,
        without_etcd=problems.without_etcd,
    )


def _list_nodes_to_ask(cluster: Cluster, states: Mapping[str, str]) -> list[Node]:
    """Return the running nodes of Kubernetes and etcd; none if a learner works on the cluster."""
    if cluster.installing or fault_journals.has_lab(cluster.spec.name):
        return []
    nodes = [node for node in cluster.nodes if node.role != "load-balancer"]
    return [node for node in nodes if states[node.name] == "running"]


def _ask_api(
    cluster: Cluster,
    states: Mapping[str, str],
    also: Callable[[Kube], object],
) -> ClusterStatus:
    """Return the state of a cluster as far as its provider and its API know it."""
    known: dict[str, NodeSnapshot] = {}
    hollow_ready = 0
    lost: tuple[LostClaim, ...] = ()
    plugin = None
    try:
        off = (
            half_restored(cluster.spec.name, cluster.restoring)
            if cluster.restoring
            else _off(cluster, states)
        )
        if off:
            raise NotFound(off)
        api_of = Kube(cluster.admin_conf(), timeout=cluster.limit(_SECONDS))
        known = {node.name: node for node in api_of.nodes()}
        if cluster.spec.hollow:
            hollow_ready = sum(api_of.hollow().values())
        if not cluster.spec.has_flannel:
            plugin = api_of.plugin()
        api = ANSWERS
        with contextlib.suppress(client.ApiUnavailable):  # the nodes are known all the same
            lost = lost_claims(cluster, api_of)
            also(api_of)
    except NotFound as error:
        api = error.what
    except client.ApiUnavailable as error:
        # Learners find the cause themselves.
        reason = None if fault_journals.has_lab(cluster.spec.name) else outage.why(cluster)
        api = (
            "; ".join([reason.what, *reason.todo])
            if reason
            else f"{error.what}: {'; '.join(error.evidence)}"[:120]
        )
    nodes = tuple(
        NodeStatus(
            node.name,
            node.role,
            states[node.name],
            node.address,
            _seen(node.role, known.get(node.name)),
            node.name in known and known[node.name].unschedulable,
            known[node.name].zone if node.name in known else cluster.spec.zone_of(node.name),
        )
        for node in cluster.nodes
    )
    wanted = cluster.spec.count_nodes()
    waits = "" if plugin else plugin_missing(cluster.spec, known.values())
    is_plugin_ready, plugin_state = checks.plugin_ready(plugin)
    if api == ANSWERS and not plugin and isinstance(cluster.spec.network, NetworkPlugin):
        is_plugin_ready, plugin_state = False, "the network plugin is missing"
    healthy = (
        api == ANSWERS
        and not cluster.unfinished
        and len(nodes) == wanted
        and all(node.state == "running" for node in nodes)
        and (bool(waits) or all(known[node.name].ready for node in nodes if node.name in known))
        and len(known) == len(cluster.spec.node_keys())
        and hollow_ready >= cluster.spec.hollow
        and is_plugin_ready
    )
    return ClusterStatus(
        cluster.spec.name,
        _version(cluster),
        cluster.server,
        api,
        healthy,
        nodes,
        cluster.spec.hollow,
        hollow_ready,
        waits,
        lost,
        plugin=str(plugin or ""),
        plugin_problem="" if is_plugin_ready else plugin_state,
    )


def without_address(cluster: Cluster, api: Kube | None = None) -> list[str]:
    """Return the Services of type LoadBalancer that never get an address,
    because the cluster lacks MetalLB.
    """
    api = api or Kube(cluster.admin_conf(), timeout=cluster.limit(5))
    waiting = [
        f"{service['metadata']['namespace']}/{service['metadata']['name']}"
        for service in api.items("/api/v1/services")
        if service["spec"].get("type") == "LoadBalancer"
        and not service["status"].get("loadBalancer", {}).get("ingress")
    ]
    return waiting if waiting and not api.has_namespace(metallb.NAMESPACE) else []


def _version(cluster: Cluster) -> str:
    """Return the Kubernetes version, and what an interrupted task left."""
    version, name = cluster.spec.version(), cluster.spec.name
    for task, what in cluster.unfinished.items():
        if task == "upgrade":
            version += f" on its way to {what} (continue: {resume_command(name, task, what)})"
        elif task != "restore":  # then the API does not answer, for that reason
            version += f", {describe(name, task, what)}"
    return version


def _state(node: Node) -> str:
    try:
        return node.state()
    except KubedrillError:
        return "gone"


def _off(cluster: Cluster, states: Mapping[str, str]) -> str:
    """Say why the API cannot answer, and which command helps.

    Empty unless the node with the API endpoint is stopped or paused.
    """
    name, first = cluster.spec.name, cluster.nodes[0].name if cluster.nodes else ""
    state = states.get(first, "running")
    if state not in ("stopped", "paused"):
        return ""
    alike = set(states.values()) == {state}
    task = f"invoke {'resume' if state == 'paused' else 'start'} --name {name}"
    return f"{state if alike else f'{first} is {state}'} (run: {task})"


def _seen(role: str, node: NodeSnapshot | None) -> str:
    if role not in KUBERNETES:
        return "-"
    if node is None:
        return "unknown"
    cordoned = ", cordoned" if node.unschedulable else ""
    return f"{'Ready' if node.ready else 'NotReady'}{cordoned} {node.version}"


# Name of earlier releases.
of = cluster_status

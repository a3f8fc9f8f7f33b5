"""Report the state of a cluster: `kubedrill status`."""

import contextlib
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from kubedrill.cluster.config.network_plugin import NetworkPlugin
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.kube import checks, client, plugins
from kubedrill.cluster.kube.access.kubeconfig import PREFIX
from kubedrill.cluster.kube.client import Kube, NodeSnapshot
from kubedrill.cluster.kube.components import etcd, metallb
from kubedrill.cluster.kubeadm.kubeadm_config import node_name
from kubedrill.cluster.kubeadm.repair import reset_nodes
from kubedrill.cluster.nodes.base import KUBERNETES_ROLES, Node, role_of
from kubedrill.cluster.nodes.metadata import JOINED_MARKER_FILE, describe_unfinished_restore
from kubedrill.cluster.nodes.record import describe, resume_command
from kubedrill.cluster.operate import fault_journals
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.data.lost_volumes import LostClaim, lost_claims
from kubedrill.cluster.operate.fault_journals import LeftFault
from kubedrill.cluster.operate.health import outage
from kubedrill.system import parallel
from kubedrill.system.errors import KubedrillError, NotFound
from kubedrill.system.terminal.hints import name_flag

# Time limit for one response of the API or a node.
_RESPONSE_SECONDS = 5
# The value of `ClusterStatus.api` if the API responds.
ANSWERS = "answers"

# The words that NODE_CHECK_SCRIPT prints for the two problems.
_RESET = "reset"
_NO_ETCD = "no-etcd"
# Finds what the API shows late or never: a `kubeadm reset`, or a stopped etcd.
# Shell script whose argument is 'member' if the node should run etcd. A node was reset if it has
# joined the cluster once, but has none of kubeadm's files.
# For etcd, only the process is checked, because a request could time out on a busy host. A stopped
# or zombie process does not count as running. pgrep's status 1 means that no process matched.
NODE_CHECK_SCRIPT = f"""[ -e {JOINED_MARKER_FILE} ] || exit 0
for path in {" ".join(reset_nodes.KUBEADM_FILES)}; do [ ! -e $path ] || found=yes; done
[ -n "$found" ] || {{ echo {_RESET}; exit 0; }}
[ "$1" = member ] || exit 0
pgrep --exact --runstates D,R,S etcd >/dev/null
[ $? != 1 ] || echo {_NO_ETCD}"""


@dataclass(frozen=True)
class NodeProblems:
    """Names of the nodes that were reset, and of those whose member of etcd does not run."""

    reset: tuple[str, ...] = ()
    without_etcd: tuple[str, ...] = ()

    @classmethod
    def from_results(cls, nodes: Sequence[Node], results: Sequence[str]) -> NodeProblems:
        """Return the problems, given the result of `find_node_problem` for each node."""
        pairs = list(zip(nodes, results, strict=True))
        return cls(
            reset=tuple(node.name for node, result in pairs if result == _RESET),
            without_etcd=tuple(node.name for node, result in pairs if result == _NO_ETCD),
        )


def find_node_problem(node: Node, *, has_etcd_member: bool, timeout: float) -> str:
    """Return _RESET, _NO_ETCD, or '' if a node has no problem or does not respond in time."""
    command = ["sh", "-c", NODE_CHECK_SCRIPT, "sh", "member" if has_etcd_member else "other"]
    try:
        return node.run(command, check=False, show=False, timeout=timeout).stdout.strip()
    except KubedrillError:
        return ""


@dataclass(frozen=True)
class NodeStatus:
    """State of one node.

    Args:
        state: the state of the container or VM, such as 'running'; 'missing' if there is none.
        kubernetes: the state of the Node object with the kubelet's version, such as 'Ready
            v1.34.3'. It is 'unknown' if the API lacks the node, and '-' for a load balancer or an
            etcd node.
        cordoned: whether the node takes no new pods, as after a drain that failed.
    """

    name: str
    role: str
    state: str
    address: str
    kubernetes: str
    cordoned: bool = False
    zone: str = ""


@dataclass(frozen=True)
class StatusProblem:
    """A reason why a cluster is not healthy, and the next step; '' if `what` names it."""

    what: str
    advice: str = ""


@dataclass(frozen=True)
class ClusterStatus:
    """State of a cluster.

    Lost claims and left faults do not make the cluster itself unhealthy. While a lab is open,
    `left_faults`, `reset` and `without_etcd` are empty, so that they do not reveal the cause.

    Args:
        api: ANSWERS, or the reason why the API does not respond.
        problems: all that does not run as the spec says.
        hollow: the number of hollow nodes in the spec.
        hollow_ready: the number of hollow nodes that are Ready.
        waits: what the user has yet to install before pods can run; '' if nothing is missing.
        lost_claims: the PersistentVolumeClaims whose data is gone.
        left_faults: the faults that drills have not undone.
        reset: the nodes on which `kubeadm reset` ran.
        without_etcd: the running nodes whose member of etcd does not run.
        plugin: the user's network plugin, with its version.
        plugin_problem: which pods of that plugin are not ready.
    """

    name: str
    kubernetes: str
    server: str
    api: str
    problems: tuple[StatusProblem, ...]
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
    def healthy(self) -> bool:
        return not self.problems

    @property
    def does_api_respond(self) -> bool:
        return self.api == ANSWERS

    @property
    def hollow_summary(self) -> str:
        if not self.does_api_respond:
            return f"hollow nodes: {self.hollow}, state unknown"
        return f"hollow nodes: {self.hollow_ready} of {self.hollow} are Ready"

    @property
    def summary(self) -> str:
        """One line about the problems, or else about the API."""
        if self.does_api_respond and self.problems:
            return ", ".join(problem.what for problem in self.problems)
        return self.api_in_words

    @property
    def api_in_words(self) -> str:
        """The value of `api` for display. JSON output keeps 'answers', which scripts rely on."""
        return "responds" if self.does_api_respond else self.api


def plugin_missing(spec: ClusterSpec, nodes: Collection[NodeSnapshot]) -> str:
    """If the user chose `network: none` and has installed no plugin yet, say what to install.

    Return '' otherwise.
    """
    node_names = [node_name(spec, key) for key in spec.node_keys()]
    if spec.network != "none" or not checks.without_plugin(nodes, node_names):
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
        also: called with the API client if the API responds, so that the caller can read more.
    """
    states = {node.name: _read_state(node) for node in cluster.nodes}
    nodes_to_check = _list_nodes_to_check(cluster, states)
    etcd_nodes = etcd.etcd_nodes(cluster.nodes)

    def check_node(node: Node) -> str:
        return find_node_problem(
            node, has_etcd_member=node in etcd_nodes, timeout=cluster.limit(_RESPONSE_SECONDS)
        )

    with parallel.ThreadPool() as pool:
        # The nodes are checked in the background while this thread reads the API.
        checks = pool.start_each(check_node, nodes_to_check)
        report = _read_api(cluster, states, also)
        found = NodeProblems.from_results(nodes_to_check, parallel.results(checks))
    status = _build_status(cluster, states, report, found)
    return replace(status, problems=tuple(_list_problems(cluster, status, report)))


def _list_nodes_to_check(cluster: Cluster, states: Mapping[str, str]) -> list[Node]:
    """Return the running nodes of Kubernetes and etcd; none if a learner works on the cluster."""
    if cluster.awaits_manual_install or fault_journals.has_lab(cluster.spec.name):
        return []
    nodes = [node for node in cluster.nodes if node.role != "load-balancer"]
    return [node for node in nodes if states[node.name] == "running"]


@dataclass
class _ApiReport:
    """What the API has reported. If it stops responding, the fields that were read stay.

    Args:
        state: ANSWERS, or the reason why the API does not respond.
        has_advice: whether that reason names a command that helps.
    """

    state: str = ANSWERS
    has_advice: bool = False
    nodes: Mapping[str, NodeSnapshot] = field(default_factory=dict)
    hollow_ready: int = 0
    plugin: plugins.Plugin | None = None
    lost_claims: tuple[LostClaim, ...] = ()


def _read_api(
    cluster: Cluster, states: Mapping[str, str], read_more: Callable[[Kube], object]
) -> _ApiReport:
    """Read nodes, the network plugin and lost claims from the API, or find out why it is down.

    Args:
        states: the state of each container or VM, by node name.
    """
    if half_restored_checkpoint := cluster.restoring:
        reason = describe_unfinished_restore(cluster.spec.name, half_restored_checkpoint)
        return _ApiReport(state=reason, has_advice=True)
    if reason := _explain_stopped_endpoint(cluster, states):
        return _ApiReport(state=reason, has_advice=True)
    report = _ApiReport()
    try:
        api = cluster.open_api(_RESPONSE_SECONDS)
        report.nodes = {node.name: node for node in api.nodes()}
        if cluster.spec.hollow:
            report.hollow_ready = sum(api.hollow().values())
        if not cluster.spec.has_flannel:
            report.plugin = api.plugin()
        # A failure of these extra requests does not make the API count as down.
        with contextlib.suppress(client.ApiUnavailable):
            report.lost_claims = lost_claims(cluster, api)
            read_more(api)
    except NotFound as error:
        report.state = error.what
    except client.ApiUnavailable as error:
        # During a lab, do not reveal the cause: the learner has to find it.
        cause = None if fault_journals.has_lab(cluster.spec.name) else outage.find_cause(cluster)
        if cause:
            report.state = "; ".join([cause.what, *cause.todo])
            report.has_advice = bool(cause.todo)
        else:
            report.state = f"{error.what}: {'; '.join(error.evidence)}"[:120]
    return report


def _build_status(
    cluster: Cluster, states: Mapping[str, str], report: _ApiReport, found: NodeProblems
) -> ClusterStatus:
    """Return the state of a cluster, still without its problems."""
    spec = cluster.spec
    nodes = [
        _build_node_status(spec, node, states[node.name], report.nodes.get(node.name))
        for node in cluster.nodes
    ]
    for key in spec.all_keys():
        name = node_name(spec, key)
        if name not in states:
            kubernetes = _describe_node_object(role_of(key), report.nodes.get(name))
            nodes.append(NodeStatus(name, role_of(key), "missing", "-", kubernetes))
    is_plugin_ready, plugin_state = checks.plugin_ready(report.plugin)
    if report.state == ANSWERS and not report.plugin and isinstance(spec.network, NetworkPlugin):
        is_plugin_ready = False
        plugin_state = "the network plugin is missing"
    return ClusterStatus(
        name=spec.name,
        kubernetes=_describe_version(cluster),
        server=cluster.server,
        api=report.state,
        problems=(),
        nodes=tuple(nodes),
        hollow=spec.hollow,
        hollow_ready=report.hollow_ready,
        waits="" if report.plugin else plugin_missing(spec, report.nodes.values()),
        lost_claims=report.lost_claims,
        left_faults=fault_journals.find_leftover_faults(spec.name),
        reset=found.reset,
        without_etcd=found.without_etcd,
        plugin=str(report.plugin or ""),
        plugin_problem="" if is_plugin_ready else plugin_state,
    )


def _list_problems(
    cluster: Cluster, status: ClusterStatus, report: _ApiReport
) -> Iterator[StatusProblem]:
    name = status.name
    if cluster.unfinished:  # it explains all else, and no other command may come between
        for task, subject in cluster.unfinished.items():
            command = resume_command(name, task, subject)
            yield StatusProblem(f"`{task}` has not finished", f"continue it: {command}")
        return
    if report.has_advice:  # the cause of the API's outage comes first, and has its command
        yield StatusProblem(status.api)
        return
    repair = f"repair the cluster: kubedrill {_choose_repair(status.nodes)}{name_flag(name)}"
    for node in status.nodes:
        if node.name in status.without_etcd:
            advice = outage.suggest_etcd_log(name, node.name)
            yield StatusProblem(f"etcd does not run on {node.name}", advice)
        elif what := _describe_node_problem(node, status, report):
            yield StatusProblem(what, repair)
        elif _is_not_ready(report.nodes.get(node.name), status):  # `up` would only wait for it
            yield StatusProblem(f"{node.name} is NotReady", _advise_restart(name, node.name))
    if not status.does_api_respond:
        yield StatusProblem(status.api, repair)
        return
    for stranger in sorted(report.nodes.keys() - {node.name for node in status.nodes}):
        kubectl = f"kubectl --context {PREFIX}{name}"
        advice = f"if that node is gone for good: {kubectl} delete node {shlex.quote(stranger)}"
        yield StatusProblem(f"kubedrill has not created the node {stranger}", advice)
    if status.hollow_ready < status.hollow:
        yield StatusProblem(status.hollow_summary, repair)
    if status.plugin_problem:
        yield StatusProblem(status.plugin_problem, repair)


def _choose_repair(nodes: Collection[NodeStatus]) -> str:
    """Return the command that brings all nodes back. `start` refuses a cluster that lacks one."""
    states = {node.state for node in nodes} - {"running"}
    if states == {"stopped"}:
        return "start"
    return "resume" if states == {"paused"} else "up"


def _describe_node_problem(node: NodeStatus, status: ClusterStatus, report: _ApiReport) -> str:
    if node.state != "running":
        return f"{node.name} is {node.state}"
    if node.name in status.reset:
        return f"`kubeadm reset` ran on {node.name}"
    is_expected = node.role in KUBERNETES_ROLES and status.does_api_respond
    return (
        f"{node.name} has no Node object" if is_expected and node.name not in report.nodes else ""
    )


def _is_not_ready(node: NodeSnapshot | None, status: ClusterStatus) -> bool:
    # Until the user has installed a network plugin, NotReady is expected.
    return node is not None and not node.ready and not status.waits


def _advise_restart(cluster: str, node: str) -> str:
    return (
        f"see why: kubedrill components {node}{name_flag(cluster)}; or restart its services: "
        f"kubedrill exec{name_flag(cluster)} {node} systemctl restart containerd kubelet"
    )


def _build_node_status(
    spec: ClusterSpec, node: Node, state: str, snapshot: NodeSnapshot | None
) -> NodeStatus:
    return NodeStatus(
        name=node.name,
        role=node.role,
        state=state,
        address=node.address,
        kubernetes=_describe_node_object(node.role, snapshot),
        cordoned=snapshot.unschedulable if snapshot else False,
        zone=snapshot.zone if snapshot else spec.zone_of(node.name),
    )


def without_address(cluster: Cluster, api: Kube | None = None) -> list[str]:
    """Return the Services of type LoadBalancer that get no address because MetalLB is missing."""
    api = api or cluster.open_api(5)
    waiting = [
        f"{service['metadata']['namespace']}/{service['metadata']['name']}"
        for service in api.items("/api/v1/services")
        if service["spec"].get("type") == "LoadBalancer"
        and not service["status"].get("loadBalancer", {}).get("ingress")
    ]
    return waiting if waiting and not api.has_namespace(metallb.NAMESPACE) else []


def _describe_version(cluster: Cluster) -> str:
    """Return the Kubernetes version, followed by a note on each interrupted command."""
    name = cluster.spec.name
    version = cluster.spec.version()
    for task, subject in cluster.unfinished.items():
        if task == "upgrade":
            command = resume_command(name, task, subject)
            version += f" on its way to {subject} (continue: {command})"
        elif task != "restore":  # the line about the API names an unfinished restore
            version += f", {describe(name, task, subject)}"
    return version


def _read_state(node: Node) -> str:
    try:
        return node.state()
    except KubedrillError:
        return "gone"


def _explain_stopped_endpoint(cluster: Cluster, states: Mapping[str, str]) -> str:
    """If the node with the API endpoint is stopped or paused, say so, and which command helps.

    Return '' otherwise.
    """
    # The first node is the load balancer, or the only control plane.
    endpoint_node = cluster.nodes[0].name if cluster.nodes else ""
    state = states.get(endpoint_node, "running")
    if state not in ("stopped", "paused"):
        return ""
    are_all_alike = set(states.values()) == {state}
    description = state if are_all_alike else f"{endpoint_node} is {state}"
    command = "resume" if state == "paused" else "start"
    return f"{description} (run: kubedrill {command}{name_flag(cluster.spec.name)})"


def _describe_node_object(role: str, node: NodeSnapshot | None) -> str:
    if role not in KUBERNETES_ROLES:
        return "-"
    if node is None:
        return "unknown"
    cordoned = ", cordoned" if node.unschedulable else ""
    return f"{'Ready' if node.ready else 'NotReady'}{cordoned} {node.version}"

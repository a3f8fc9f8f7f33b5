"""Stop, start, pause and resume a cluster, and wait until it is healthy.

Nodes keep their disks and addresses, so a cluster is the same after a restart. Nodes stop in this
order: workers, control planes, nodes of an external etcd, load balancer. They start in the opposite
order.

Members of etcd start one after another. kubeadm makes each member compare its data with the other
members' before it serves (etcd's feature InitialCorruptCheck). A peer that is just starting does
not answer, and each such peer costs 7 s: 14 s if three members start at once. A peer that is off
refuses the connection at once, and a peer that serves answers.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kubedrill.bootstrap.repair import deleted_nodes
from kubedrill.clusters import fault_journals
from kubedrill.clusters.health import certificates, outage
from kubedrill.errors import Hopeless, KubedrillError, NotFound, TimedOut
from kubedrill.kube import checks, client
from kubedrill.kube.client import ClusterSnapshot, Kube, PodSnapshot
from kubedrill.kube.components import etcd, static_manifest
from kubedrill.kube.diagnosis.missing_pods import MissingPods
from kubedrill.kube.network import FLANNEL_NAMESPACE
from kubedrill.providers import node_clock
from kubedrill.providers.base import KUBERNETES, Node, Role, State, names
from kubedrill.providers.metadata import require_no_unfinished_restore
from kubedrill.providers.nodes import of_role
from kubedrill.system import dry_run, live_line
from kubedrill.system.wait import CheckResult, until
from kubedrill.terminal.console import Steps

if TYPE_CHECKING:
    from kubedrill.clusters.cluster import Cluster

DOWNWARDS: tuple[Role, ...] = ("worker", "control-plane", "etcd", "load-balancer")
UPWARDS: tuple[Role, ...] = DOWNWARDS[::-1]
# Seconds. A limit, not an expectation: ten times what a slow machine with two cores took for six
# nodes.
_WHOLE = 300
# Seconds to wait for a member of etcd; it took 3 s when measured. If it takes longer, the start
# goes on, and later checks find the cause.
_ETCD = 15
_SYSTEM = ("kube-system", FLANNEL_NAMESPACE)
# kubeadm's Corefile keeps CoreDNS serving for 5 s after it is told to end (`lameduck 5s`), for
# clients that do not know yet. When all clients stop too, nobody needs that, so CoreDNS is killed.
# The kubelet would start CoreDNS again, so the kubelet stops first.
_DNS_OFF = ["sh", "-c", "systemctl stop kubelet; pkill -KILL -x coredns"]
_KUBELET_ON = ["systemctl", "start", "kubelet"]
_DNS_OFF_SECONDS = 10


@dataclass(frozen=True)
class Seen:
    """What the API reports at one moment about nodes, heartbeats, system pods and leaders."""

    cluster: ClusterSnapshot
    heartbeats: Mapping[str, float]
    pods: tuple[PodSnapshot, ...]
    leaders: Mapping[str, float]


def states(cluster: Cluster) -> dict[str, State]:
    """Return the state of each node, by name."""
    return {node.name: node.state() for node in cluster.nodes}


def stop(cluster: Cluster, console: Steps) -> bool:
    """Shut all nodes down in order.

    Paused nodes resume first, because a frozen node cannot shut down.

    Returns:
        Whether any node had to be stopped.
    """

    def down(node: Node) -> None:
        if node.state() == "paused":
            node.resume()
        if node.role in KUBERNETES:
            # A node that does not answer is stopped all the same.
            with contextlib.suppress(KubedrillError):
                node.run(_DNS_OFF, check=False, show=False, timeout=cluster.limit(_DNS_OFF_SECONDS))
        try:
            node.stop()
        except KubedrillError:
            if node.role in KUBERNETES:  # the node is still running, and needs its kubelet
                with contextlib.suppress(KubedrillError):
                    node.run(
                        _KUBELET_ON,
                        check=False,
                        show=False,
                        timeout=cluster.limit(_DNS_OFF_SECONDS),
                    )
            raise

    return _tier_by_tier(cluster, DOWNWARDS, ("running", "paused"), down, "stopped", console)


def start(cluster: Cluster, console: Steps) -> bool:
    """Start all stopped nodes, and resume all paused nodes.

    This function does not wait until the cluster is healthy. It only gives each member of etcd some
    time to serve before the next member starts.

    Returns:
        Whether any node had to be started or resumed.
    """
    require_no_unfinished_restore(cluster.spec.name, cluster.restoring)
    wanted = cluster.spec.count_nodes()
    if len(cluster.nodes) < wanted and not cluster.removing:
        there = ", ".join(node.name for node in cluster.nodes) or "none"
        raise NotFound(
            f"{cluster.spec.name} has only {len(cluster.nodes)} of {wanted} nodes",
            evidence=[f"nodes: {there}"],
            todo=[
                f"if a node was being added: invoke add-node --name {cluster.spec.name}",
                f"else create the missing nodes: invoke up --name {cluster.spec.name}",
            ],
        )

    members = [node.name for node in etcd.etcd_nodes(cluster.nodes) if node.state() == "stopped"]

    def up(node: Node) -> None:
        if node.state() == "paused":
            node.resume()
            return
        node.start()
        if node.name in members[:-1]:
            _etcd_serves(node, cluster.limit(_ETCD))

    def apart(nodes: Sequence[Node]) -> list[Sequence[Node]]:
        rest = [node for node in nodes if node.name not in members]
        return [
            group for group in (*([node] for node in nodes if node.name in members), rest) if group
        ]

    return _tier_by_tier(cluster, UPWARDS, ("stopped", "paused"), up, "started", console, apart)


def pause(cluster: Cluster, console: Steps) -> bool:
    """Freeze every process of all running nodes. The processes keep their memory and use no CPU."""
    return _tier_by_tier(
        cluster, DOWNWARDS, ("running",), lambda node: node.pause(), "paused", console
    )


def resume(cluster: Cluster, console: Steps) -> bool:
    """Resume all paused nodes."""
    return _tier_by_tier(
        cluster, UPWARDS, ("paused",), lambda node: node.resume(), "resumed", console
    )


def start_and_wait(
    cluster: Cluster,
    console: Steps,
    *,
    within: float = _WHOLE,
    left: Hopeless | None = None,
) -> bool:
    """Start or resume all nodes, renew expired certificates, and wait until the cluster is healthy.

    Nodes on which a learner still installs Kubernetes are only started. Nodes whose Node object was
    deleted register again, unless a lab is open.

    Args:
        left: the error for faults that a drill has left; raised unless the cluster is healthy soon.

    Returns:
        Whether any node had to be started or resumed.
    """
    before, began = states(cluster), time.time()
    did = start(cluster, console)
    if cluster.installing:
        return did
    cluster.require_finished(ignore=["upgrade", "add-node"])
    did = certificates.renew(cluster, console) or did
    planes = of_role(cluster.nodes, "control-plane")
    if left and not outage.has_api_manifest(cluster) and not outage.answers(cluster):
        raise left
    if not fault_journals.has_lab(cluster.spec.name):
        outage.require_no_reset(cluster)
    dry_run.stop_before_change(
        f"wait until {cluster.spec.name} is healthy: its nodes are running already",
        ["if needed, it would restart kubelets, and register nodes again"],
    )
    if not did and not outage.answers(cluster):
        did = True
        # The nodes may have started with this host, a moment ago.
        if late := [node for node in planes if not outage.is_starting(node, cluster.slow)]:
            with console.step(
                "the API does not respond: restarted the kubelets of its control planes"
            ):
                _all_at_once(late, _restart_kubelet)

    def register(api: Kube) -> None:
        if not fault_journals.has_lab(cluster.spec.name):
            deleted_nodes.register_again(cluster.spec, cluster.nodes, api, console, cluster.slow)

    wait_until_whole(
        cluster,
        console,
        _in(before, "stopped"),
        began,
        resumed=_in(before, "paused"),
        within=within,
        once_responding=register,
        suspect=fault_journals.suspect(left, cluster.limit(outage.STARTING)),
    )
    return did


def _restart_kubelet(node: Node) -> None:
    """Let a kubelet start its static pods now.

    After several failures it would wait up to five minutes each time.
    """
    node.run(["systemctl", "restart", "kubelet"], timeout=120)


def whole_after_pause(cluster: Cluster, console: Steps, *, within: float = _WHOLE) -> bool:
    """Resume all paused nodes, and wait until the cluster is healthy,
    unless a learner still installs Kubernetes.
    """
    before, began = states(cluster), time.time()
    did = resume(cluster, console)
    require_running(cluster)
    if cluster.installing:
        return did
    cluster.require_finished(ignore=["upgrade", "add-node"])
    certificates.renew(cluster, console)
    wait_until_whole(cluster, console, [], began, resumed=_in(before, "paused"), within=within)
    return did


def wait_until_whole(
    cluster: Cluster,
    console: Steps,
    booted: Sequence[str],
    since: float,
    *,
    resumed: Sequence[str] = (),
    within: float = _WHOLE,
    once_responding: Callable[[Kube], None] = lambda _: None,
    suspect: Callable[[], Hopeless | None] = lambda: None,
) -> None:
    """Wait until the API answers, all nodes are Ready, and flannel and CoreDNS work.

    If the network plugin is the user's, its pods count instead of flannel's. Before there is a
    plugin, nodes only have to be registered.

    Right after a start or a resume, the API still reports the state from before: every node is
    Ready and every pod is running. So a node that was off or paused counts only after a new
    heartbeat from its kubelet. The pods of a node that was off count only after they have started
    again.

    A controller manager or scheduler may end after a pause that is longer than its limit for
    renewing its lease (10 s). Another one takes over when the lease expires. So after a resume,
    each of the two must have a leader that has renewed its lease since.

    Args:
        since: time of the start or resume by this host's clock, in seconds since 1970.
        within: seconds to wait at most, or several times as long on slow nodes.
        suspect: returns a reason, known from elsewhere, why the cluster is not healthy.
    """
    within = cluster.limit(within)
    if (booted or resumed) and not cluster.shares_kernel:
        since += node_clock.ahead(of_role(cluster.nodes, "control-plane")[0])
    api = Kube(cluster.admin_conf(), timeout=cluster.limit(2))
    wanted = names(of_role(cluster.nodes, *KUBERNETES))
    flannel = cluster.spec.has_flannel
    starting = any(
        outage.is_starting(node, cluster.slow) for node in of_role(cluster.nodes, "control-plane")
    )
    missing = MissingPods(
        api,
        cluster.spec.name,
        wanted,
        _SYSTEM,
        starting=cluster.limit(outage.STARTING) if starting else 0,
    )
    began = time.monotonic()
    with console.step(f"the API of {cluster.spec.name} responds"):
        until(
            api.readyz,
            lambda answer: (answer == "ok", answer),
            within=within,
            every=0.1,
            what="the API",
            seen=live_line.now,
            transient=(client.ApiUnavailable,),
            because=lambda: suspect() or outage.why(cluster),
        )
    once_responding(api)
    with console.step(checks.goal(flannel=flannel)):
        until(
            lambda: look(api),
            lambda seen: is_whole(seen, wanted, booted, since, resumed, flannel=flannel),
            every=0.3,
            within=max(1.0, within - (time.monotonic() - began)),
            what="a healthy cluster",
            seen=live_line.now,
            transient=(client.ApiUnavailable,),
            because=lambda: suspect() or missing.why(),
        )


def is_whole(
    seen: Seen,
    wanted: Sequence[str],
    booted: Sequence[str],
    since: float,
    resumed: Sequence[str] = (),
    *,
    flannel: bool = True,
) -> CheckResult:
    """Check whether a cluster is healthy now,
    and the API does not just report the state from before a restart.

    Args:
        booted: names of the nodes that were off. They need a new heartbeat, and newly started pods.
        since: time of the start or resume, in seconds since 1970.
        resumed: names of the nodes that were paused. They need a new heartbeat, and leaders with
            renewed leases.
        flannel: False if the user installs the network plugin.
    """
    fresh = [name for name in booted if name in wanted]
    on_them = [pod for pod in seen.pods if pod.node in fresh]
    verdicts = [
        checks.heard_since(
            seen.heartbeats, [name for name in wanted if name in (*booted, *resumed)], since
        ),
        checks.cluster_ready(wanted, flannel=flannel)(seen.cluster),
        checks.started_since(on_them, since) if fresh else (True, "no node was off"),
        checks.led_since(seen.leaders, since) if resumed else (True, "no node was paused"),
    ]
    return checks.combine(verdicts)


def require_running(cluster: Cluster, nodes: Sequence[Node] | None = None) -> None:
    """Raise if nodes that a task needs are not running."""
    require_no_unfinished_restore(cluster.spec.name, cluster.restoring)
    found = {node.name: node.state() for node in (cluster.nodes if nodes is None else nodes)}
    away = {state for state in found.values() if state != "running"}
    if away:
        name, how = cluster.spec.name, " and ".join(sorted(away))
        all_alike = set(states(cluster).values()) == away
        silent = None if all_alike else outage.without_majority(cluster)
        raise KubedrillError(
            f"the cluster {name} is {how}"
            if all_alike
            else silent.what
            if silent
            else f"nodes of {name} are {how}",
            evidence=[f"{node}: {state}" for node, state in found.items()],
            todo=[f"run: invoke {'resume' if away == {'paused'} else 'start'} --name {name}"],
        )


def look(api: Kube) -> Seen:
    """Ask the API for everything that `is_whole` checks."""
    cluster = api.cluster()
    namespaces = dict.fromkeys([*_SYSTEM, *(cluster.plugin.namespaces if cluster.plugin else ())])
    pods = tuple(pod for namespace in namespaces for pod in api.pods(namespace))
    return Seen(cluster, api.heartbeats(), pods, api.leaders())


def _in(found: Mapping[str, State], state: State) -> list[str]:
    return [name for name, its in found.items() if its == state]


def _tier_by_tier(
    cluster: Cluster,
    order: Sequence[Role],
    which: Sequence[State],
    do: Callable[[Node], None],
    done: str,
    console: Steps,
    groups: Callable[[Sequence[Node]], Sequence[Sequence[Node]]] = lambda nodes: [nodes],
) -> bool:
    """Call `do` for all nodes in certain states: role after role,
    and within a role group after group.

    Return whether there was any such node.
    """
    if dry_run.is_on():
        chosen_names = [name for name, state in states(cluster).items() if state in which]
        if chosen_names:
            dry_run.stop_before_change(details=[f"nodes to be {done}: {', '.join(chosen_names)}"])
    did = False
    for role in order:
        nodes = [node for node in cluster.nodes if node.role == role and node.state() in which]
        for group in groups(nodes):
            if group:
                did = True
                with console.step(f"{', '.join(node.name for node in group)}: {done}"):
                    _all_at_once(group, do)
    return did


def _etcd_serves(node: Node, within: float) -> None:
    """Wait until a node's member of etcd serves its peers.

    If it does not in time, return all the same.

    The metrics port tells: kubeadm's etcd opens it last.
    """
    with contextlib.suppress(TimedOut, static_manifest.SettingsClash):
        url = static_manifest.read(node, "etcd").health_url.replace("/readyz", "/metrics")
        asked = ["curl", "--silent", "--output", "/dev/null", "--max-time", "1", url]
        until(
            lambda: node.run(asked, check=False, show=False).status,
            lambda status: (status == 0, f"curl ends with status {status}"),
            within=within,
            every=0.2,
            what=f"etcd on {node.name}",
        )


def _all_at_once(nodes: Sequence[Node], do: Callable[[Node], None]) -> None:
    """Call `do` for several nodes at the same time.

    If it fails for one node, the others still finish.
    """

    def attempt(node: Node) -> KubedrillError | None:
        try:
            do(node)
        except KubedrillError as error:
            return error
        return None

    with ThreadPoolExecutor(max_workers=16) as pool:
        failed = {
            node.name: error
            for node, error in zip(nodes, pool.map(attempt, nodes), strict=True)
            if error
        }
    if failed:
        raise KubedrillError(
            "the command failed on some nodes",
            evidence=[
                line
                for name, error in failed.items()
                for line in (f"{name}: {error.what}", *error.evidence)
            ],
            todo=[
                *dict.fromkeys(hint for error in failed.values() for hint in error.todo),
                "see their state: invoke status",
            ],
        )


# Names of earlier releases.
need_running = require_running
whole = start_and_wait

"""Find out why the API of a cluster does not answer: etcd has no majority,
or certificates have expired.
"""

from __future__ import annotations

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from kubedrill.bootstrap.repair import crash_loops, reset_nodes
from kubedrill.clusters.health import certificates
from kubedrill.errors import Hopeless, KubedrillError
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.kube.components import etcd
from kubedrill.providers import speed
from kubedrill.providers.base import Node
from kubedrill.providers.metadata import has_file

if TYPE_CHECKING:
    from kubedrill.clusters.cluster import Cluster

# The second is that of a self-hosted control plane (kubedrill-selfhosted).
_API_MANIFESTS = (
    "/etc/kubernetes/manifests/kube-apiserver.yaml",
    "/etc/kubernetes/selfhosted/checkpoint/kube-apiserver.json",
)
# Seconds for one answer of the API.
_ANSWER = 5
# Seconds that a node may take for its static pods after its kubelet was started; several times as
# long if it is slow.
STARTING = 60
# Prints how often systemd had to start a kubelet again, and for how many seconds it has been
# running: 0 if it has not started yet.
_KUBELET = [
    "sh",
    "-c",
    "read -r up idle </proc/uptime; show() { systemctl show kubelet --property=$1 --value; }; "
    "again=$(show NRestarts); since=$(show ActiveEnterTimestampMonotonic); "
    "echo ${again:-0} $((${since:-0} ? ${up%.*} - ${since:-0} / 1000000 : 0))",
]


def answers(cluster: Cluster) -> bool:
    """Return whether the API is ready now."""
    try:
        return Kube(cluster.admin_conf(), timeout=cluster.limit(_ANSWER)).readyz() == "ok"
    except ApiUnavailable:
        return False


def require_api(cluster: Cluster) -> None:
    """Raise if the API does not answer, and the reason is known.

    A command would otherwise wait for it in vain.

    Raises:
        Hopeless: etcd has no majority, or certificates have expired.
    """
    if not answers(cluster) and (reason := why(cluster)):
        raise reason


def has_api_manifest(cluster: Cluster) -> bool:
    """Return whether any control plane has the static pod of an API server,
    or a checkpoint that starts one.
    """
    planes = [node for node in cluster.nodes if node.role == "control-plane"]
    return any(has_file(node, path) for node in planes for path in _API_MANIFESTS)


def require_no_reset(cluster: Cluster) -> None:
    """Raise Hopeless if `kubeadm reset` ran on a node. Such a node does not join by itself."""
    if reset := [node.name for node in cluster.nodes if reset_nodes.was_reset(node)]:
        raise Hopeless(
            f"`kubeadm reset` ran on {', '.join(reset)}",
            todo=[f"repair the cluster: invoke up --name {cluster.spec.name}"],
        )


def why(cluster: Cluster) -> Hopeless | None:
    """Return why the API does not answer; None if etcd has a majority and all
    certificates are valid.
    """
    try:
        # While a control plane comes or goes, etcd may have a member less than the settings say.
        changing = "control-plane" in f"{cluster.adding} {cluster.removing}"
        return expired(cluster) or (None if changing else without_majority(cluster))
    except KubedrillError:  # a node that does not answer says nothing
        return None


def expired(cluster: Cluster) -> Hopeless | None:
    """Return the error that names expired certificates, if there are any."""
    found = certificates.expired(cluster.nodes)
    if not found:
        return None
    since = min(end for its in found.values() for end in its.values())
    return Hopeless(
        f"certificates of {cluster.spec.name} have expired, the first one on {since}",
        evidence=certificates.told(found),
        todo=[f"renew them: invoke start --name {cluster.spec.name}"],
    )


def without_majority(cluster: Cluster) -> Hopeless | None:
    """Return the error that names the members of etcd that do not run,
    if the others are no majority.

    A member that a kubelet is still starting counts as one that runs.
    """
    name, members = cluster.spec.name, etcd.etcd_nodes(cluster.nodes)
    count = len(cluster.spec.etcd_keys()) or cluster.spec.control_planes
    with ThreadPoolExecutor(max_workers=len(members) or 1) as pool:
        found = pool.map(lambda node: _state(node, cluster.slow), members)
        states = dict(zip([node.name for node in members], found, strict=True))
    running, needed = sum(state in (_RUNS, _STARTS) for state in states.values()), count // 2 + 1
    if running >= needed:
        return None
    return Hopeless(
        f"etcd of {name} has no quorum: "
        f"{running} of {count} members run{'s' * (running == 1)}, {needed} needed",
        evidence=[f"{node}: {state}" for node, state in states.items()],
        todo=_ways(name, states, count),
    )


_RUNS, _STARTS = "its member runs", "its kubelet is starting"


def is_starting(node: Node, slow: float) -> bool:
    """Return whether a running node may still lack static pods,
    because its kubelet was started a moment ago.
    """
    again, seconds = [
        *node.run(_KUBELET, check=False, show=False, timeout=30).stdout.split(),
        "",
        "",
    ][:2]
    return again == "0" and seconds.isdigit() and int(seconds) < speed.limit(STARTING, slow)


def _state(node: Node, slow: float) -> str:
    """Return whether the node's member of etcd runs, or why not."""
    if (state := node.state()) != "running":
        return state
    if node.run(["pgrep", "-x", "etcd"], check=False, show=False, timeout=30).status == 0:
        return _RUNS
    if is_starting(node, slow):
        return _STARTS
    crash = next((crash for crash in crash_loops.find_crashes(node) if crash.part == "etcd"), None)
    return f"etcd does not run{f'; it said: {crash.words[-1]}' if crash and crash.words else ''}"


def _ways(name: str, states: Mapping[str, str], count: int) -> list[str]:
    if len(states) < count:
        return [f"replace the missing nodes, or see what is left: invoke up --name {name}"]
    if {"stopped", "paused"} & set(states.values()):
        return [f"start the others: invoke start --name {name}"]
    node = next(node for node, state in states.items() if state not in (_RUNS, _STARTS))
    return [
        suggest_etcd_log(name, node),
        f"or restore a checkpoint: invoke restore NAME --name {name}",
    ]


def suggest_etcd_log(cluster: str, node: str) -> str:
    """Return the advice for a member of etcd that does not run."""
    log = "/var/log/pods/kube-system_etcd-*/etcd/*.log"
    return f"see why: invoke exec --name {cluster} {node} 'tail {log}'"

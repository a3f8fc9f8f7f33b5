"""Helpers with which drills wait for a cluster to recover, and require that it has recovered.

The `await_*` functions pass `within` and `predicted` on to `Lab.expect`.
"""

import contextlib
from collections.abc import Callable, Collection, Sequence

from kubedrill.cluster.kube import checks, timers
from kubedrill.cluster.kube.components import etcd
from kubedrill.cluster.kube.timers import Timers
from kubedrill.drill.faults import targets
from kubedrill.drill.faults.model import Target
from kubedrill.drill.judge import quorum
from kubedrill.drill.judge.quorum import Explanation
from kubedrill.drill.judge.recoveries import SUCCESSES_NEEDED
from kubedrill.drill.run.lab import Lab, names
from kubedrill.system.errors import TimedOut
from kubedrill.system.wait import CheckResult

_API_PROBES = ("api-read", "api-write")
# A working API never leaves a probe without a response for this many seconds. Slow nodes are
# sampled less often, so their limit is longer.
_SILENCE_SECONDS = 2
# Seconds for which the last requests before a recovery may still fail.
_OPEN_REQUEST_SECONDS = 1
# Seconds for which a proxy without checks may skip a server that has failed.
_SKIPPED_SERVER_SECONDS = 15
# Seconds for a network plugin on a node that has booted. Cilium's agent compiles its programs
# again.
PLUGIN_RESTART = 300
# Seconds in which a controller manager that has taken the Lease fills its caches.
_MANAGER_START_SECONDS = 5
# Prints when a node booted, in seconds since 1970. A container's /proc/uptime is that of the host.
_BOOT_TIME_SCRIPT = "echo $(($(date +%s) - $(ps -o etimes= -p 1) - 1))"


def read_timers(lab: Lab) -> Timers:
    """Return the timers of the running cluster. Call this before a fault.

    A timer that the cluster does not reveal has Kubernetes' default.
    """
    return timers.read(lab.api, lab.cluster.spec.extra_args)


def node_grace(lab: Lab) -> int:
    """Return the seconds without a heartbeat after which the cluster marks a node NotReady."""
    return round(read_timers(lab).node_grace)


def list_killable_nodes(lab: Lab) -> list[str]:
    """Return the workers that take pods, or else such control planes as the cluster can lose."""
    nodes = [node for node in lab.pod_nodes() if lab.survives_without(node.name)]
    return names([node for node in nodes if node.role == "worker"] or nodes)


def predict_failover(lab: Lab, timers: Timers, lost_nodes: Collection[str]) -> float:
    """Return by how much the loss of control planes can delay Kubernetes' reaction; 0 for workers.

    etcd elects a leader, and another controller manager takes over. That one has seen no
    heartbeat yet, so it counts the grace period from its own start.
    """
    if set(lost_nodes).isdisjoint(names(lab.control_planes())):
        return 0
    return 2 * timers.etcd_timeout + timers.takeover + _MANAGER_START_SECONDS


def blame_election(lab: Lab, timers: Timers) -> None:
    """If etcd's election timeout is longer than the default, record it as the outage's cause.

    Call this once etcd has lost its leader. Load on the host then does not excuse the outage.
    """
    timeout = timers.etcd_timeout
    default_timeout = Timers.etcd_timeout
    if timeout <= default_timeout:
        return
    reason = (
        f"etcd has --election-timeout={1000 * timeout:g}, "
        f"so it needs {timeout:g} to {2 * timeout:g} s for a new leader"
    )
    lab.probe_limits.api_explanations.append(Explanation(lab.now(), lab.now() + timeout, reason))


def blame_cluster(lab: Lab, since: float, reason: str) -> None:
    """Name the cause of all failed requests to Services from `since` until now.

    The drill has seen this cause itself, so load on the host does not excuse these failures.
    """
    for probe in lab.monitor.list_probes():
        if probe.kind == "service":
            explanations = lab.probe_limits.explanations_by_probe.setdefault(probe.name, [])
            explanations.append(Explanation(since, lab.now(), reason))


def say_own_toleration(lab: Lab, timers: Timers, seconds: float) -> None:
    """Add a note if the drill's pods tolerate a dead node for other than the default time."""
    if seconds != timers.toleration:
        other_pods = f"other pods stay for {timers.toleration:g} s, unless they say otherwise"
        text = f"the drill's pods tolerate a dead node for {seconds:g} s; {other_pods}"
        lab.omit(text, kind="timers")


def silent(lab: Lab) -> Callable[[float], CheckResult]:
    """Return a check of whether a silence, in seconds, is too long for a working API."""
    limit = lab.cluster.limit(_SILENCE_SECONDS)
    return lambda seconds: (seconds > limit, f"for {seconds:.1f} s")


def await_answer(
    lab: Lab,
    what: str,
    probes: Collection[str],
    *,
    within: float,
    predicted: float | None = None,
    recent: float = 1,
) -> None:
    """Wait until each of these probes has had a good response in the last `recent` seconds."""

    def read_longest_silence() -> float:
        return max(map(lab.monitor.silent_for, probes))

    def is_recent(seconds: float) -> CheckResult:
        return seconds < recent, f"silent for {seconds:.1f} s"

    lab.expect(what, read_longest_silence, is_recent, within=within, predicted=predicted)


def await_requests(lab: Lab) -> None:
    """Wait until each probe has sent enough further requests to show whether it has recovered."""
    interval = max(lab.monitor.find_probe(name).interval for name in lab.monitor.names())
    # SUCCESSES_NEEDED successes in a row prove a recovery. `lab.hold` multiplies its argument by
    # the nodes' slowness, which `interval` already includes.
    lab.hold((SUCCESSES_NEEDED + 1) * interval / lab.cluster.slowdown + _OPEN_REQUEST_SECONDS)


def await_api(
    lab: Lab,
    what: str = "the API responds",
    *,
    within: float,
    predicted: float | None = None,
    every: float = 0.2,
) -> None:
    """Wait until the API says that it is ready."""
    lab.expect(
        what,
        lab.api.readyz,
        lambda response: (response == "ok", response),
        within=within,
        predicted=predicted,
        every=every,
    )


def await_apis(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until the API of every control plane responds."""
    # With several control planes, each has its own probe: cp-1, cp-2 and so on.
    probes = [name for name in lab.monitor.names() if name.startswith("cp-")]
    if not probes:
        probes = ["api-read"]
    await_answer(
        lab, "the API of every control plane responds", probes, within=within, predicted=predicted
    )


def await_members(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until all members of etcd are healthy."""
    members = etcd.etcd_nodes(lab.cluster.nodes)

    def check(healthy: Sequence[str]) -> CheckResult:
        return len(healthy) == len(members), f"healthy: {', '.join(healthy) or 'none'}"

    what = "all members of etcd are healthy"
    lab.expect(what, lambda: etcd.healthy(lab.cluster), check, within=within, predicted=predicted)


def await_balancer(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until the load balancer uses every control plane."""
    planes = names(lab.control_planes())
    # Unlike kubedrill's load balancer, that of `--endpoint` does not report which servers it uses.
    users_balancer = lab.endpoint.swapped
    if users_balancer:
        expected_servers = users_balancer.control_planes
        # Without a proxy, only the node that holds the floating address gets requests.
        if not users_balancer.proxy:
            expected_servers = expected_servers[:1]
        await_endpoint(lab, expected_servers)
        return

    def uses_all(servers: Sequence[Target]) -> CheckResult:
        used_nodes = ", ".join(server.node for server in servers) or "none"
        return len(servers) == len(planes), f"it uses {used_nodes}"

    lab.expect(
        "the load balancer uses every control plane",
        lambda: targets.behind_balancer(lab.cluster),
        uses_all,
        within=within,
        predicted=predicted,
    )


def await_endpoint(lab: Lab, servers: Collection[str]) -> None:
    """Give the API endpoint time to use as many servers as before, and to move its address back.

    A proxy may prefer one server for good, so a timeout is no failure.
    """
    layout = lab.endpoint.layout
    lab.hold(layout.settle_seconds)
    within = _SKIPPED_SERVER_SECONDS + layout.rise_seconds

    def are_used(used_servers: Sequence[str]) -> CheckResult:
        return len(used_servers) >= len(servers), ", ".join(used_servers)

    with contextlib.suppress(TimedOut):
        lab.poll(lab.endpoint.list_servers, are_used, within=within, every=2)


def await_nodes(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until all nodes are Ready, and then all pods of the user's network plugin."""
    node_names = names([*lab.control_planes(), *lab.workers()])
    lab.expect(
        "all nodes are Ready",
        lab.api.nodes,
        lambda nodes: checks.nodes_ready(nodes, node_names),
        within=within,
        predicted=predicted,
    )
    await_plugin(lab)


def await_control_plane(lab: Lab, timers: Timers) -> None:
    """Wait until all API servers, members of etcd and nodes are back."""
    with lab.folded("waiting until all API servers, members of etcd and nodes are back"):
        await_apis(lab, within=180, predicted=12)
        await_members(lab, within=90, predicted=15)
        # A node that was back in time has never been NotReady.
        await_nodes(lab, within=100 + timers.takeover)


def await_plugin(lab: Lab) -> None:
    """Wait until all pods of the user's network plugin are ready.

    A node becomes Ready long before the plugin's agent does. The wait is skipped for kubedrill's
    own flannel, and on a shared cluster.
    """
    if lab.shared or lab.cluster.spec.has_flannel:
        return
    nodes = [node for node in (*lab.control_planes(), *lab.workers()) if node.state() == "running"]
    boot_times = {
        node.name: int(node.run(["sh", "-c", _BOOT_TIME_SCRIPT], show=False).stdout)
        for node in nodes
    }

    def check_plugin() -> CheckResult:
        plugin = lab.api.plugin()
        results = [checks.plugin_ready(plugin)]
        # Soon after a node's boot, the API still has the state of its pods from before.
        agents = plugin.agents if plugin else ()
        for agent in agents:
            for pod in lab.api.pods(agent.namespace):
                if pod.owner == f"DaemonSet/{agent.name}" and pod.node in boot_times:
                    results.append(checks.started_since([pod], boot_times[pod.node]))
        return checks.combine(results)

    what = "all pods of the network plugin are ready"
    lab.expect(what, check_plugin, lambda result: result, within=PLUGIN_RESTART, every=1)


def require_quorum(lab: Lab) -> None:
    """Require that etcd was never seen without a quorum. Call it after `lab.verify`."""
    history = lab.monitor.recorder.read()
    lab.record.add_requirement(quorum.require_kept(history, lab.figures("api-write").windows))


def note_help_of_balancer(lab: Lab) -> None:
    """Note that the drill took API servers out of the load balancer, as kubeadm would not."""
    if len(lab.control_planes()) > 1:
        lab.omit(
            "the drill took each API server out of the load balancer before its restart; "
            "kubeadm does not",
            kind="procedure",
        )


def require(lab: Lab, *, within: float, when: str = "") -> bool:
    """Require that API reads and writes succeed again.

    They share one time limit, because whatever blocks one blocks the other.

    Args:
        within: seconds.
        when: the situation in words, for the report: 'once it is right'.

    Returns:
        Whether they succeeded in time.
    """
    requirement = "reads and writes succeed again"
    if when:
        requirement += f" {when}"
    return lab.require_seen(
        requirement,
        lambda: [name for name in _API_PROBES if not lab.monitor.works(name)],
        _do_both_succeed,
        within=within,
    )


def _do_both_succeed(failing_probes: Sequence[str]) -> CheckResult:
    if failing_probes:
        return False, f"failing: {', '.join(failing_probes)}"
    return True, "both succeed"

"""Wait until parts of the control plane work again, and check that the API is silent or serves."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Sequence

from kubedrill._renamed import old_parameters
from kubedrill.endpoints.layout import Layout
from kubedrill.errors import TimedOut
from kubedrill.faults import targets
from kubedrill.faults.model import Target
from kubedrill.judge import quorum
from kubedrill.judge.quorum import Explanation
from kubedrill.judge.recoveries import CALM
from kubedrill.kube import checks, timers
from kubedrill.kube.components import etcd
from kubedrill.kube.timers import Timers
from kubedrill.scenario.lab import Lab, names
from kubedrill.system.wait import CheckResult

_PROBES = ("api-read", "api-write")
# A working API never leaves a probe without an answer for this many seconds. Slow nodes are sampled
# less often, so their limit is longer.
_SILENT = 2
# Seconds for which the last requests before a recovery may still fail.
_OPEN = 1
# Seconds for which a proxy without checks may skip a server that has failed.
_SKIPPED = 15
_LONGEST_ELECTION = 60
# Seconds for a network plugin on a node that has booted. Cilium's agent compiles its programs
# again.
PLUGIN_RESTART = 300
# Prints when a node booted, in seconds since 1970. A container's /proc/uptime is that of the host.
_BOOT_TIME = "echo $(($(date +%s) - $(ps -o etimes= -p 1) - 1))"


def read_timers(lab: Lab) -> Timers:
    """Return the timers of the running cluster.

    Call it before a fault. What it hides has Kubernetes' defaults.
    """
    return timers.read(lab.api, lab.cluster.spec.extra_args)


def node_grace(lab: Lab) -> int:
    """Return the seconds without a heartbeat after which the cluster marks a node NotReady."""
    return round(read_timers(lab).node_grace)


def blame_election(lab: Lab, timers: Timers) -> None:
    """Let a longer election timeout explain the API's outage.

    Call it once etcd has lost its leader.
    """
    if (timeout := timers.etcd_timeout) > Timers.etcd_timeout:
        takes = f"{timeout:g} to {2 * timeout:g} s"
        reason = (
            f"etcd has --election-timeout={1000 * timeout:g}, so it needs {takes} for a new leader"
        )
        lab.probe_limits.of_settings.append(Explanation(lab.now(), lab.now() + timeout, reason))


def blame_cluster(lab: Lab, since: float, reason: str) -> None:
    """Let a state that the drill has seen until now explain the failed requests of all Services,
    at any load.
    """
    for probe in lab.monitor.list_probes():
        if probe.kind == "service":
            lab.probe_limits.of_probes.setdefault(probe.name, []).append(
                Explanation(since, lab.now(), reason)
            )


def say_own_toleration(lab: Lab, timers: Timers, seconds: float) -> None:
    """Note that the drill's pods leave a dead node at another time than the user's would."""
    if seconds != timers.toleration:
        usual = f"other pods stay for {timers.toleration:g} s, unless they say otherwise"
        lab.note(f"the drill's pods tolerate a dead node for {seconds:g} s; {usual}")


def silent(lab: Lab) -> Callable[[float], CheckResult]:
    """Return a check that a probe has been silent for longer than a working API ever is."""
    limit = lab.cluster.limit(_SILENT)
    return lambda seconds: (seconds > limit, f"for {seconds:.1f} s")


@old_parameters(lanes="probes")
def await_answer(
    lab: Lab,
    what: str,
    probes: Collection[str],
    *,
    within: float,
    predicted: float | None = None,
    recent: float = 1,
) -> None:
    """Wait until each of these probes had a good answer in the last second, or in another time."""

    def quiet() -> float:
        return max(map(lab.monitor.silent_for, probes))

    def check(seconds: float) -> CheckResult:
        return seconds < recent, f"silent for {seconds:.1f} s"

    lab.expect(what, quiet, check, within=within, predicted=predicted)


def await_requests(lab: Lab) -> None:
    """Keep a fault in place until each probe has sent enough further requests to show that it
    has recovered.
    """
    interval = max(lab.monitor.find_probe(name).interval for name in lab.monitor.names())
    lab.hold((CALM + 1) * interval / lab.cluster.slow + _OPEN)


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
        lambda said: (said == "ok", said),
        within=within,
        predicted=predicted,
        every=every,
    )


def await_apis(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until the API of every control plane answers."""
    probes = [name for name in lab.monitor.names() if name.startswith("cp-")] or ["api-read"]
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
    if lab.endpoint.swapped:  # only kubedrill's own tells its state
        layout = lab.endpoint.swapped
        await_endpoint(lab, layout.planes if layout.proxy else layout.planes[:1])
        return

    def check(found: Sequence[Target]) -> CheckResult:
        return len(found) == len(
            planes
        ), f"it uses {', '.join(target.node for target in found) or 'none'}"

    what = "the load balancer uses every control plane"
    lab.expect(
        what,
        lambda: targets.behind_balancer(lab.cluster),
        check,
        within=within,
        predicted=predicted,
    )


def await_endpoint(lab: Lab, servers: Collection[str]) -> None:
    """Give the API's endpoint the time to use as many servers again, and to move its address back.

    A proxy may prefer one server for good, so this is no expectation.
    """
    layout = lab.endpoint.layout
    lab.hold(seconds_to_settle(layout))
    check = layout.proxy.check if layout.proxy else None
    within = _SKIPPED + (check.rise * check.interval if check else 0)

    def are_used(found: Sequence[str]) -> CheckResult:
        return len(found) >= len(servers), ", ".join(found)

    with contextlib.suppress(TimedOut):
        lab.expect_quietly(lab.endpoint.list_servers, are_used, within=within, every=2)


def seconds_to_settle(layout: Layout) -> float:
    """Return after how many seconds keepalived has chosen its holder among healthy nodes."""
    seconds = [0.0]
    for host in layout.hosts:
        if instance := host.instance:
            rise = max((script.rise * script.interval for script in instance.scripts), default=0)
            seconds.append(rise + 4 * instance.advert + instance.preempt_delay)
    return min(max(seconds) + 1, _LONGEST_ELECTION)


def await_nodes(lab: Lab, *, within: float, predicted: float | None = None) -> None:
    """Wait until all nodes of Kubernetes are Ready,
    and then all pods of the user's network plugin.
    """
    wanted = names([*lab.control_planes(), *lab.workers()])
    lab.expect(
        "all nodes are Ready",
        lab.api.nodes,
        lambda nodes: checks.nodes_ready(nodes, wanted),
        within=within,
        predicted=predicted,
    )
    await_plugin(lab)


def await_plugin(lab: Lab) -> None:
    """Wait until all pods of the user's network plugin are ready.

    A node is Ready long before its agent.
    """
    if lab.shared or lab.cluster.spec.has_flannel:
        return

    def read() -> CheckResult:
        plugin = lab.api.plugin()
        results = [checks.plugin_ready(plugin)]
        # Soon after a node's boot, the API still has the state of its pods from before.
        for agent in plugin.agents if plugin else ():
            for pod in lab.api.pods(agent.namespace):
                if pod.owner == f"DaemonSet/{agent.name}" and pod.node in boots:
                    results.append(checks.started_since([pod], boots[pod.node]))
        return checks.combine(results)

    nodes = [node for node in (*lab.control_planes(), *lab.workers()) if node.state() == "running"]
    boots = {
        node.name: int(node.run(["sh", "-c", _BOOT_TIME], show=False).stdout) for node in nodes
    }
    what = "all pods of the network plugin are ready"
    lab.expect(what, read, lambda result: result, within=PLUGIN_RESTART, every=1)


def require_quorum(lab: Lab) -> None:
    """Require that etcd was never seen without a quorum. Call it after `lab.verify`."""
    history = lab.monitor.recorder.read()
    lab.add_requirement(quorum.require_kept(history, lab.figures("api-write").windows))


def note_help_of_balancer(lab: Lab) -> None:
    """Say that the drill has spared the API's clients, in a way that plain kubeadm does not."""
    if len(lab.control_planes()) > 1:
        lab.note(
            "the drill took each API server out of the load balancer before its restart; "
            "kubeadm does not"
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
    return lab.require_seen(
        f"reads and writes succeed again{when and ' '}{when}",
        lambda: [name for name in _PROBES if not lab.monitor.works(name)],
        _none,
        within=within,
    )


def _none(silent: Sequence[str]) -> CheckResult:
    return not silent, f"failing: {', '.join(silent)}" if silent else "both succeed"

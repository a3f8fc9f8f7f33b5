"""Run a drill behind the user's own API load balancer, as named by `--endpoint`.

The set-up takes the place of kubedrill's own load balancer, behind a firewall, until the drill
ends.
"""

import contextlib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.firewall.rules import KERNEL_NEEDS
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.faults.injection import inject
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.judge.verdict import Inconclusive
from kubedrill.drill.run import Scenario
from kubedrill.drill.run.extension import Extension, RunOptions
from kubedrill.drill.run.lab import Lab
from kubedrill.drill.run.twins import shape
from kubedrill.production.endpoint import causes, directory, install, layout, programs, running
from kubedrill.production.endpoint.directory import SetUp
from kubedrill.production.endpoint.syntax import HAPROXY
from kubedrill.system import live_line, parallel
from kubedrill.system.errors import InvalidSpec, KubedrillError, TimedOut

# Seconds in which a set-up must serve the API, beyond what its own timers take.
_START_SECONDS = 20
_PROXY_METRICS = "http://127.0.0.1:10249/metrics"
_SYNC_COUNT_ABOVE_ZERO = re.compile(r"kubeproxy_sync_proxy_rules_duration_seconds_count\S* [1-9]")
_GUARD_HINT = "without --reach, scripts reach only the cluster; see the mapped files: --dry"


def require_endpoint_support(drills: Sequence[Scenario], known: Sequence[Scenario]) -> None:
    """Raise InvalidSpec if a chosen drill does not support `--endpoint`.

    `known` are all drills. The error suggests those that do support it.
    """
    unfit_drills = ", ".join(drill.name for drill in drills if not drill.endpoint)
    if unfit_drills:
        fit_drills = ", ".join(drill.name for drill in known if drill.endpoint)
        raise InvalidSpec(
            f"--endpoint does not work with {unfit_drills}",
            todo=[f"name one of these drills: {fit_drills}"],
        )


@dataclass(frozen=True)
class EndpointExtension(Extension):
    """Runs a drill behind the set-up of this name or directory."""

    name: str

    def adapt_drill(self, drill: Scenario) -> Scenario:
        return with_endpoint(drill, self.name)

    def adapt_needs(self, drill: Scenario, settings: Mapping[str, Any]) -> Scenario:
        """Restore the set-up's nodes, if an earlier extension has made the cluster smaller."""
        return _with_nodes_for(drill, directory.read(self.name))

    def require_supported(self, drill: Scenario, spec: ClusterSpec) -> None:
        if self.name != directory.DEFAULT:
            install.require_supported_cluster(spec)

    def adapt_run(self, options: RunOptions) -> RunOptions:
        """Accept that a twin lacks its source's load balancer: the user asks about another."""
        accepted = (*options.watching.accepted, *shape.list_requested([], has_endpoint=True))
        return replace(options, watching=replace(options.watching, accepted=accepted))


@dataclass(frozen=True)
class SingleFault(Extension):
    """Restricts the drill `endpoint-failover` to the one fault that `--fault` names."""

    name: str

    def adapt_drill(self, drill: Scenario) -> Scenario:
        body: Callable[..., object] = drill.body
        body_with_fault = partial(body, harms=[causes.FAULTS[self.name]])
        return replace(drill, body=body_with_fault)


def widen(drill: Scenario, names: Sequence[str]) -> Scenario:
    """Return the drill with its own function, and a cluster that suits all these set-ups."""
    for name in filter(None, names):
        drill = replace(with_endpoint(drill, name), body=drill.body)
    return drill


def _with_nodes_for(drill: Scenario, setup: SetUp) -> Scenario:
    needs = layout.arrange(setup).needs
    # Settings that the set-up needs are no longer optional for the drill.
    prefers = tuple(key for key in drill.prefers if key not in needs)
    # These are minimums. `Scenario.within` would take them for the user's choice.
    counts = {key: max(count, drill.needs.get(key, 0)) for key, count in needs.items()}
    min_workers = max(drill.chosen_workers, needs["workers"])
    return replace(
        drill, needs={**drill.needs, **counts}, prefers=prefers, chosen_workers=min_workers
    )


def with_endpoint(drill: Scenario, name: str) -> Scenario:
    """Return a copy of a drill that runs behind the named set-up, and has enough nodes for it."""
    setup = directory.read(name)
    enlarged_drill = _with_nodes_for(drill, setup)
    # The default set-up is the cluster's own load balancer, so nothing has to be swapped.
    if name == directory.DEFAULT:
        return enlarged_drill

    def body(lab: Lab) -> object:
        with _swap_endpoint(lab, setup):
            return drill.body(lab)

    return replace(enlarged_drill, body=body, reuse=False, kernel=(*drill.kernel, *KERNEL_NEEDS))


@contextlib.contextmanager
def _swap_endpoint(lab: Lab, setup: SetUp) -> Iterator[None]:
    """Serve the API through a set-up, in place of the cluster's load balancer, during a block."""
    cluster = lab.cluster
    endpoint = running.attach(lab)
    swap = _prepare_swap(lab, setup)
    # The stacks unwind in reverse order: first the swap is undone, and then `after_undo` runs.
    with contextlib.ExitStack() as after_undo, contextlib.ExitStack() as undo_stack:
        with live_line.waiting_for("the set-up to serve the API"):
            undo_stack.enter_context(inject(swap, cluster, Journal.of(cluster.spec.name)))
            for remark in sorted(swap.remarks):
                lab.note(remark)
            _await_working_endpoint(lab)
            _restart_clients(lab)
        after_undo.callback(_restart_unready_kubelets, lab)
        # Time the drill's waits from here, and not from before the swap.
        lab.from_now()
        try:
            yield
        finally:
            # Stop sampling first: the undo causes an outage that must not count for the drill.
            lab.monitor.stop()
            with contextlib.suppress(KubedrillError):  # a node may still be off
                # Read which node had the floating address when, before the undo removes the
                # programs.
                endpoint.read_holders(lab.record.spans)
            lab.say("giving the cluster its own load balancer again")


def _prepare_swap(lab: Lab, setup: SetUp) -> install.SwapEndpoint:
    """Assign the set-up's programs to nodes, fetch them, and return the change to inject."""
    cluster = lab.cluster
    endpoint = running.attach(lab)
    install.require_supported_cluster(cluster.spec)
    setup_layout = layout.arrange(setup, endpoint.addresses, len(lab.workers()))
    lab.say(f"the API endpoint is {setup.name}:")
    for line in setup_layout.mapping:
        lab.say(f"  {line}")
    first_host = setup_layout.hosts[0]
    archive = None
    # HAProxy alone needs no download. Any other program has to be fetched first.
    if first_host.programs != [HAPROXY]:
        archive = programs.fetch_keepalived_and_nginx(cluster.node(first_host.node), lab.say)
    swap = install.SwapEndpoint(cluster, setup_layout, archive)
    endpoint.swapped = setup_layout
    lab.fact("API endpoint", setup.name)
    return swap


def _await_working_endpoint(lab: Lab) -> None:
    """Raise Inconclusive unless the set-up serves the API, and its checks find it healthy."""
    endpoint = running.attach(lab)
    lab.hold(endpoint.layout.settle_seconds)
    stopped_programs = endpoint.list_stopped()
    if stopped_programs:
        host, program = stopped_programs[0]
        log = endpoint.read_log(host, program)
        # HAProxy marks fatal errors with ALERT, and nginx with emerg.
        alerts = [line for line in log if "ALERT" in line or "emerg" in line]
        evidence = alerts[:3]
        if not alerts:
            evidence = [*log[-5:], *endpoint.run_checks(host)]
        raise _build_setup_error(f"{program} stopped on {host.node}", evidence)
    try:
        lab.poll(
            lab.api.readyz, lambda response: (response == "ok", response), within=_START_SECONDS
        )
    except TimedOut as error:
        evidence = [*error.evidence, *_explain_unreachable_api(lab)]
        raise _build_setup_error(
            f"the API does not work through {endpoint.layout.name}", evidence
        ) from error
    try:
        lab.poll(
            endpoint.list_failing_checks, lambda failing: (not failing, ""), within=_START_SECONDS
        )
    except TimedOut as error:
        raise _build_setup_error("a check fails on every node", _explain_checks(lab)) from error


def _restart_clients(lab: Lab) -> None:
    """Restart kubelets and kube-proxy, and wait until each kube-proxy has read its Services.

    The swap was an outage for these clients. Without a restart, their watches would back off for up
    to a minute, which would distort the drill.
    """
    lab.say("restarting kubelets and kube-proxy, so that they connect through it at once")
    nodes = [*lab.control_planes(), *lab.workers()]
    have_proxy = parallel.each(_restart_node_clients, nodes)
    proxy_nodes = [node for node, has_proxy in zip(nodes, have_proxy, strict=True) if has_proxy]

    def list_unsynced() -> list[str]:
        return [node.name for node in proxy_nodes if not _has_synced(node)]

    lab.poll(
        list_unsynced,
        lambda unsynced: (not unsynced, ", ".join(unsynced)),
        within=90,
        what="every kube-proxy to read its Services",
        every=1,
    )


def _restart_node_clients(node: Node) -> bool:
    """Restart a node's clients of the API. Return whether kube-proxy is among them."""
    has_proxy = node.run(["pkill", "--exact", "kube-proxy"], check=False, timeout=30).status == 0
    node.run(["systemctl", "restart", "kubelet"], timeout=60)
    return has_proxy


def _restart_unready_kubelets(lab: Lab) -> None:
    """Restart the kubelet of each node that is NotReady.

    After a long outage, a kubelet's watch may pause for a minute before it sees that state.
    """
    # Errors can be ignored: a check of the cluster's health follows.
    with contextlib.suppress(KubedrillError):
        for node in lab.read(lab.api.nodes, within=10):
            if not node.ready:
                lab.node(node.name).run(["systemctl", "restart", "kubelet"], timeout=60)


def _has_synced(node: Node) -> bool:
    """Return whether a node's kube-proxy has written its rules at least once."""
    request = ["curl", "--silent", "--max-time", "2", "--noproxy", "*", _PROXY_METRICS]
    response = node.run(request, check=False, show=False, timeout=30).stdout
    return bool(_SYNC_COUNT_ABOVE_ZERO.search(response))


def _explain_checks(lab: Lab) -> list[str]:
    """Return the failing health checks, and their output on the first load balancer node."""
    endpoint = running.attach(lab)
    failing_checks = endpoint.list_failing_checks()
    if not failing_checks:
        return []
    return failing_checks + endpoint.run_checks(endpoint.layout.hosts[0])


def _explain_unreachable_api(lab: Lab) -> list[str]:
    """Return evidence for why the API does not respond through the set-up."""
    endpoint = running.attach(lab)
    first_host = endpoint.layout.hosts[0]
    proxy = endpoint.layout.proxy
    lines = _explain_checks(lab)
    if not endpoint.list_active():
        lines.append("no node holds the floating address")
    if first_host.instance and first_host.instance.is_strict:
        lines.append("with vrrp_strict, keepalived drops the packets to its floating address")
    if proxy:
        lines += endpoint.read_log(first_host, proxy.program)[-3:]
    return lines


def _build_setup_error(problem: str, evidence: Sequence[str]) -> Inconclusive:
    error = KubedrillError(f"before any fault, {problem}", evidence=evidence, todo=[_GUARD_HINT])
    return Inconclusive(str(error))

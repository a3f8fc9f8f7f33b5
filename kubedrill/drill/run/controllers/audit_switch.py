"""Enable the audit log of a running cluster, and detect the watches lost in that restart.

A client that never reconnects after this restart would not appear in the log at all. So watches and
connections are counted before and after the restart.
"""

import contextlib
import re
from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from kubedrill.cluster.kube.network import API_PORT
from kubedrill.cluster.nodes.base import names
from kubedrill.drill.faults import perform
from kubedrill.drill.faults.control_plane import api_server
from kubedrill.drill.faults.injection import inject, require_no_clash
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.drill.run.controllers import audit_log, workloads
from kubedrill.drill.run.controllers.demands import DEFAULT_LIMIT_SECONDS
from kubedrill.drill.run.lab import Lab
from kubedrill.system import live_line
from kubedrill.system.errors import TimedOut
from kubedrill.system.terminal.console import join_first

# Matches the API server's metric of open watches, and captures the resource and the count. Watches
# of single objects are left out: kubelets have some for each pod, and pods come and go.
_WATCH_GAUGE = re.compile(r',resource="([^"]+)",scope="(?:cluster|namespace)".*"WATCH".* (\d+)')
_LIST_API_CONNECTIONS = (
    f"conntrack --dump --proto tcp --state ESTABLISHED --reply-port-src {API_PORT}"
)


class Watchers(NamedTuple):
    """What is known of watches without an audit log.

    Args:
        counts: the open watches of each resource.
        pods: the user's pods that have a connection to the API.
    """

    counts: Counter[str]
    pods: frozenset[str]


@contextlib.contextmanager
def keep_log_enabled(lab: Lab) -> Iterator[None]:
    """Keep the audit log enabled during a block. Restart the API servers only if necessary."""
    if lab.controllers.is_audited:
        yield
        return
    logging = contextlib.nullcontext() if audit_log.is_built_in(lab) else _restart_with_log(lab)
    with logging:
        lab.controllers.is_audited = True
        try:
            yield
        finally:
            lab.controllers.is_audited = False


@contextlib.contextmanager
def _restart_with_log(lab: Lab) -> Iterator[None]:
    """Restart the API servers with the audit log, and after the block again without it."""
    nodes = names(lab.control_planes())
    change = audit_log.build_flag_change(nodes)
    # Both calls raise: if the user has not allowed this change, or if another fault conflicts.
    lab.internal.rollbacks.require_consent(change)
    require_no_clash(lab.cluster, change)
    before = _find_steady_watchers(lab)
    lab.say("restarting the API server with an audit log, which tells who watches what")
    # The outer stack keeps the line of progress on the screen while the inner one runs the undo.
    with contextlib.ExitStack() as progress_stack, contextlib.ExitStack() as fault_stack:
        journal = Journal.of(lab.cluster.spec.name)
        fault_stack.enter_context(inject(change, lab.cluster, journal, note=lab.note))
        try:
            _restart_api_servers(lab, nodes)
            lab.say("waiting for all clients to open their watches again, which may take 2 minutes")
            with live_line.waiting_for("clients to open their watches again"):
                _await_watchers(lab, before)
            # Time the drill's next waits from here, and not from before the restart.
            lab.from_now()
            yield
        finally:
            lab.say("restarting the API server without its audit log")
            progress_stack.enter_context(
                live_line.waiting_for("the API server to restart without its log")
            )


def _restart_api_servers(lab: Lab, nodes: list[str]) -> None:
    with live_line.waiting_for("the API server to restart"):
        for node in nodes:
            for step in api_server.list_restart_steps(node):
                perform.mend(lab.cluster, step)


def _find_steady_watchers(lab: Lab) -> Watchers:
    """Return the watchers that are seen twice, a second apart. Others may be short waits."""
    first = lab.read(partial(_find_watchers, lab))
    lab.hold(1)
    second = lab.read(partial(_find_watchers, lab))
    return Watchers(first.counts & second.counts, first.pods & second.pods)


def _find_watchers(lab: Lab) -> Watchers:
    """Count watches from the API servers' metrics, and find connected pods with conntrack."""
    counts: Counter[str] = Counter()
    for node in lab.control_planes():
        script = f"kubectl --server=https://{node.address}:{API_PORT} get --raw /metrics"
        output = node.run(["sh", "-c", f"{script} | grep _longrunning_"], show=False).stdout
        for resource, count in _WATCH_GAUGE.findall(output):
            counts[resource] += int(count)
    client_addresses = set()
    for node in (*lab.control_planes(), *lab.workers()):
        script = f"{_LIST_API_CONNECTIONS} --family ipv6; {_LIST_API_CONNECTIONS} --family ipv4"
        output = node.run(["sh", "-c", script], show=False).stdout
        client_addresses.update(re.findall(r"ESTABLISHED src=(\S+)", output))
    connected_pods = workloads.map_pods_to_workloads(
        pod for pod in lab.api.pods() if pod.ip in client_addresses
    )
    return Watchers(counts, frozenset(filter(workloads.is_users, connected_pods)))


def _await_watchers(lab: Lab, before: Watchers) -> None:
    """Wait until clients watch again, and record the pods and resources whose watches stay lost."""
    # Everything counts as lost until it is seen again. Pods that no longer exist are dropped.
    lost_resources = set(before.counts)
    lost_pods = set(before.pods)

    def list_missing() -> list[str]:
        watchers = _find_watchers(lab)
        lost_resources.intersection_update(before.counts - watchers.counts)
        lost_pods.difference_update(watchers.pods)
        lost_pods.intersection_update(workloads.map_pods_to_workloads(lab.api.pods()))
        return [*sorted(lost_pods), *sorted(lost_resources)]

    with contextlib.suppress(TimedOut):
        lab.poll(
            list_missing, lambda missing: (not missing, ""), within=DEFAULT_LIMIT_SECONDS, every=2
        )
    lab.controllers.lost_pods = lost_pods
    # Missing watches count against the user's pods only if one of these had a connection.
    if before.pods:
        lab.controllers.lost_resources = lost_resources
    elif lost_resources:
        lab.note(
            "no pod of yours had a connection to the API, but since its restart for the audit log "
            f"there are fewer watches of {join_first(sorted(lost_resources))}"
        )

"""Give a running cluster the audit log, and find out who did not survive the restart for it."""

from __future__ import annotations

import contextlib
import re
from collections import Counter
from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from kubedrill.application.omissions import join_some
from kubedrill.errors import TimedOut
from kubedrill.faults import perform
from kubedrill.faults.control_plane import api_server
from kubedrill.faults.injection import inject, require_no_clash
from kubedrill.faults.undo.journal import Journal
from kubedrill.kube.network import API_PORT
from kubedrill.providers.base import names
from kubedrill.scenario.controllers import audit_log, workloads
from kubedrill.scenario.controllers.demands import WITHIN
from kubedrill.scenario.lab import Lab
from kubedrill.system import live_line

# Without the watches of single objects: kubelets have some for each pod, and pods come and go.
_WATCH_GAUGE = re.compile(r',resource="([^"]+)",scope="(?:cluster|namespace)".*"WATCH".* (\d+)')
_CONNECTIONS = f"conntrack --dump --proto tcp --state ESTABLISHED --reply-port-src {API_PORT}"


class Watchers(NamedTuple):
    """What is known of watches without an audit log.

    Args:
        counts: the open watches of each resource.
        pods: the user's that have a connection to the API.
    """

    counts: Counter[str]
    pods: frozenset[str]


@contextlib.contextmanager
def switch_on(lab: Lab) -> Iterator[None]:
    """Let the API servers log watches for the time of a block, unless they do already."""
    if lab.controllers.is_audited:
        yield
        return
    with contextlib.nullcontext() if audit_log.is_built_in(lab) else _restart_with_log(lab):
        lab.controllers.is_audited = True
        try:
            yield
        finally:
            lab.controllers.is_audited = False


@contextlib.contextmanager
def _restart_with_log(lab: Lab) -> Iterator[None]:
    nodes = names(lab.control_planes())
    change = audit_log.as_change(nodes)
    lab.rollbacks.require_consent(change)
    require_no_clash(lab.cluster, change)
    first = lab.read(partial(_find_watchers, lab))
    lab.hold(1)  # what only one look sees may be a short wait
    second = lab.read(partial(_find_watchers, lab))
    before = Watchers(first.counts & second.counts, first.pods & second.pods)
    lab.say("restarting the API server with an audit log, which tells who watches what")
    with contextlib.ExitStack() as undoing, contextlib.ExitStack() as stack:
        journal = Journal.of(lab.cluster.spec.name)
        stack.enter_context(inject(change, lab.cluster, journal, note=lab.note))
        try:
            with live_line.running("the API server to restart"):
                for node in nodes:
                    for step in api_server.list_restart_steps(node):
                        perform.mend(lab.cluster, step)
            lab.say("waiting for all clients to open their watches again, which may take 2 minutes")
            with live_line.running("clients to open their watches again"):
                _await_watchers(lab, before)
            lab.from_now()
            yield
        finally:
            lab.say("restarting the API server without its audit log")
            undoing.enter_context(live_line.running("the API server to restart without its log"))


def _find_watchers(lab: Lab) -> Watchers:
    counts: Counter[str] = Counter()
    for node in lab.control_planes():
        script = f"kubectl --server=https://{node.address}:{API_PORT} get --raw /metrics"
        output = node.run(["sh", "-c", f"{script} | grep _longrunning_"], show=False).stdout
        for resource, count in _WATCH_GAUGE.findall(output):
            counts[resource] += int(count)
    sources = set()
    for node in (*lab.control_planes(), *lab.workers()):
        script = f"{_CONNECTIONS} --family ipv6; {_CONNECTIONS} --family ipv4"
        output = node.run(["sh", "-c", script], show=False).stdout
        sources.update(re.findall(r"ESTABLISHED src=(\S+)", output))
    connected = workloads.name_workloads(pod for pod in lab.api.pods() if pod.ip in sources)
    return Watchers(counts, frozenset(filter(workloads.is_users, connected)))


def _await_watchers(lab: Lab, before: Watchers) -> None:
    """The log has only those watches that are opened again, so keep what is known of the others."""
    resources, pods = set(before.counts), set(before.pods)

    def list_missing() -> list[str]:
        now = _find_watchers(lab)
        resources.intersection_update(before.counts - now.counts)
        pods.difference_update(now.pods)
        pods.intersection_update(workloads.name_workloads(lab.api.pods()))
        return [*sorted(pods), *sorted(resources)]

    with contextlib.suppress(TimedOut):
        lab.expect_quietly(list_missing, lambda missing: (not missing, ""), within=WITHIN, every=2)
    lab.controllers.lost_pods = pods
    if before.pods:
        lab.controllers.lost_resources = resources
    elif resources:
        lab.note(
            "no pod of yours had a connection to the API, but since its restart for the audit log "
            f"there are fewer watches of {join_some(sorted(resources))}"
        )

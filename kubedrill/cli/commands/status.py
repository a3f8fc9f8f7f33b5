"""The command `status`. Scripts poll it, so this module imports as little as it can."""

import json
import os
from dataclasses import asdict
from typing import NamedTuple

from kubedrill.cluster.operate import cluster, fault_journals
from kubedrill.cluster.operate.cluster import Cluster
from kubedrill.cluster.operate.health.status import (
    ClusterStatus,
    cluster_status,
    without_address,
)
from kubedrill.system.errors import KubedrillError
from kubedrill.system.terminal.console import Console, fail, raw
from kubedrill.system.terminal.hints import name_flag


class _StatusReport(NamedTuple):
    """The state of a cluster, and its LoadBalancer Services that will get no address."""

    status: ClusterStatus
    pending_services: list[str]


def status(console: Console, name: str | None, *, as_json: bool) -> int:
    """Print the cluster `name`, or all clusters; return 0 if all are healthy, else 1."""
    # Save start-up time: pydantic would read the metadata of every installed package to look for
    # plugins.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    platform = cluster.local_platform(console)
    platform.provider.check()
    cluster_names = [name] if name else platform.provider.clusters()
    reports = []
    has_error = False
    for cluster_name in cluster_names:
        try:
            named_cluster = platform.attach(cluster_name)
            reports.append(_read_status(named_cluster))
        except KubedrillError as error:
            # When listing all clusters, print the error and go on with the next cluster.
            if name:
                raise
            fail(error)
            has_error = True

    statuses = [report.status for report in reports]
    if as_json:
        document = json.dumps([_describe_for_json(status) for status in statuses], indent=1)
        raw(document + "\n")
    elif not cluster_names:
        console.line("there is no cluster; create one with: kubedrill up")
    else:
        for report in reports:
            _print_status(console, report.status, report.pending_services)
    is_healthy = not has_error and all(status.healthy for status in statuses)
    return 0 if is_healthy else 1


def _read_status(named_cluster: Cluster) -> _StatusReport:
    pending_services: list[str] = []
    status = cluster_status(
        named_cluster, lambda api: pending_services.extend(without_address(named_cluster, api))
    )
    return _StatusReport(status, pending_services)


def _describe_for_json(status: ClusterStatus) -> dict[str, object]:
    return {**asdict(status), "healthy": status.healthy}


def _print_status(console: Console, status: ClusterStatus, pending_services: list[str]) -> None:
    console.line(
        f"{status.name}: Kubernetes {status.kubernetes}, API {status.server}: {status.api_in_words}"
    )
    _print_nodes(console, status)
    for node in status.nodes:
        if node.cordoned:
            console.line(
                f"{node.name} takes no new pods; to change that: kubectl uncordon {node.name}"
            )
    # During a lab, advice on repairs would give away the solution.
    if fault_journals.has_lab(status.name):
        console.line(
            "a lab is open here, for you to repair: "
            f"kubedrill course --check{name_flag(status.name)}"
        )
    else:
        for line in _list_next_steps(status):
            console.line(line)
    _print_remarks(console, status)
    if pending_services:
        console.line(f"without an address: {', '.join(pending_services)}")
        console.line(f"to give them one: kubedrill up --load-balancer{name_flag(status.name)}")


def _print_remarks(console: Console, status: ClusterStatus) -> None:
    """Print the state of volumes, of the network plugin, and of simulated nodes."""
    for claim in status.lost_claims:
        console.line("\n".join(claim.lines()))
    if status.plugin:
        state = "" if status.plugin_problem else "; all its pods are ready"
        console.line(f"network plugin: {status.plugin}{state}")
    if status.waits:
        console.line(status.waits)
    if status.hollow and not (status.does_api_respond and status.hollow_ready < status.hollow):
        console.line(status.hollow_summary)


def _print_nodes(console: Console, status: ClusterStatus) -> None:
    # Each column has the name of the node's attribute that it shows.
    columns = ["role", "state", "address", "kubernetes"]
    if any(node.zone for node in status.nodes):
        columns.append("zone")
    rows = []
    for node in status.nodes:
        cells = [getattr(node, column) for column in columns]
        rows.append((node.name, *cells))
    console.table(("node", *columns), rows)


def _list_next_steps(status: ClusterStatus) -> list[str]:
    """Return a line for each problem, and then the advice, each once."""
    # The first line of the output has the state of the API.
    lines = [problem.what for problem in status.problems if problem.what != status.api]
    if status.left_faults:  # `heal` comes first, and may repair everything
        return [*lines, *fault_journals.describe_leftover_faults(status.name, status.left_faults)]
    advice = dict.fromkeys(problem.advice for problem in status.problems if problem.advice)
    return [*lines, *advice]

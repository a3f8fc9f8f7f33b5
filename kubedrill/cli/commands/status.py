"""The command `status`. Scripts poll it, so it imports as little as it can."""

from __future__ import annotations

import json
import os
from dataclasses import asdict

from kubedrill.clusters import cluster, fault_journals
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.health import outage
from kubedrill.clusters.health.status import ANSWERS, ClusterStatus, cluster_status, without_address
from kubedrill.errors import KubedrillError
from kubedrill.terminal.console import Console, fail, raw
from kubedrill.terminal.program_name import hinted


def status(console: Console, name: str | None, *, as_json: bool) -> int:
    """Print clusters and their nodes; return 0 if all are healthy, else 1."""
    # pydantic would read the metadata of every installed package to look for plugins.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "__all__")
    platform = cluster.local_platform(console)
    platform.provider.check()
    found, broken = [], False
    for each in [name] if name else platform.provider.clusters():
        try:
            found.append(_read(cluster.attach(platform.provider, each)))
        except KubedrillError as error:
            if name:
                raise
            fail(error)
            broken = True
    if as_json:
        raw(
            hinted(json.dumps([asdict(status) for status, _ in found], indent=1), keep_names=True)
            + "\n"
        )
    elif not found and not broken:
        console.line("there is no cluster; create one with: invoke up")
    for status, waiting in found if not as_json else []:
        _print(console, status, waiting)
    return 0 if not broken and all(status.healthy for status, _ in found) else 1


def _read(there: Cluster) -> tuple[ClusterStatus, list[str]]:
    """Return the state of a cluster, and its Services that never get an address."""
    waiting: list[str] = []
    return cluster_status(there, lambda api: waiting.extend(without_address(there, api))), waiting


def _print(console: Console, status: ClusterStatus, waiting: list[str]) -> None:
    console.line(
        f"{status.name}: Kubernetes {status.kubernetes}, API {status.server}: {status.api_in_words}"
    )
    columns = (
        "role",
        "state",
        "address",
        "kubernetes",
        *(["zone"] if any(node.zone for node in status.nodes) else []),
    )
    console.table(
        ("node", *columns),
        [(node.name, *(getattr(node, key) for key in columns)) for node in status.nodes],
    )
    for node in status.nodes:
        if node.cordoned:
            console.line(
                f"{node.name} takes no new pods; to change that: kubectl uncordon {node.name}"
            )
    if fault_journals.has_lab(status.name):
        console.line(
            f"a lab is open here, for you to repair: invoke course --check --name {status.name}"
        )
    else:
        for line in _list_next_steps(status):
            console.line(line)
    for claim in status.lost_claims:
        console.line("\n".join(claim.lines()))
    if status.plugin:
        console.line(
            f"network plugin: {status.plugin}; {status.plugin_problem or 'all its pods are ready'}"
        )
    elif status.plugin_problem:
        console.line(status.plugin_problem)
    if status.waits:
        console.line(status.waits)
    if status.hollow:
        console.line(status.of_hollow)
    if waiting:
        console.line(f"without an address: {', '.join(waiting)}")
        console.line(f"to give them one: invoke up --load-balancer --name {status.name}")


def _list_next_steps(found: ClusterStatus) -> list[str]:
    """Return what is wrong beyond the table of nodes, and the commands that help."""
    lines = [f"`kubeadm reset` ran on {name}" for name in found.reset]
    unknown = []
    if found.api == ANSWERS:
        running = [node for node in found.nodes if node.state == "running"]
        unknown = [node.name for node in running if node.kubernetes == "unknown"]
    lines += [f"{name} has no Node object" for name in unknown if name not in found.reset]
    for name in found.without_etcd:
        lines.append(f"etcd does not run on {name}; {outage.suggest_etcd_log(found.name, name)}")
    if found.left_faults:
        return [*lines, *fault_journals.describe_left(found.name, found.left_faults)]
    if "invoke " in found.kubernetes:  # an interrupted command must go on first
        return lines
    if found.reset or unknown:
        lines.append(f"repair the cluster: invoke up --name {found.name}")
    elif found.api != ANSWERS and "invoke " not in found.api:
        lines.append(f"if it is not starting just now, repair it: invoke up --name {found.name}")
    return lines

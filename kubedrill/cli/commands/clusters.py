"""The tasks that create, show and remove clusters.

Functions import the modules that `up` does not need, so that `up` starts fast.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Any

from kubedrill import shell, spec
from kubedrill.cli.commands.each import for_each
from kubedrill.clusters import cluster, fault_journals, publishing
from kubedrill.clusters import logs as collecting
from kubedrill.clusters.down import down as remove
from kubedrill.clusters.down import everything
from kubedrill.clusters.up import up as bring_up
from kubedrill.console import Console, fail, raw, several
from kubedrill.errors import InvalidSpec, KubedrillError, NotFound
from kubedrill.host import kubectl
from kubedrill.kube import kubeconfig as user_config
from kubedrill.kube import kubeconfig_files
from kubedrill.program_name import hinted
from kubedrill.providers.base import Node, Provider
from kubedrill.spec import ClusterSpec


def up(
    console: Console,
    config: str | None,
    flags: Mapping[str, Any],
    *,
    source: str,
    keep: bool,
    bare: bool = False,
    delete_data: bool = False,
) -> None:
    """Bring up a cluster, and print the commands to use and to remove it."""
    asked = spec.load(Path(config) if config else None, typed(flags), console.say)
    if asked.kind.elsewhere:
        from kubedrill.remote.login import Login

        Login.of(asked.host_cluster.context).begin()  # if there is no such context, names those that there are
    place = cluster.lab(console)
    if not config:
        asked = _as_recorded(place.provider, asked)
    fault_journals.require_no_lab(asked.name)
    there = bring_up(place, asked, console, source=source, keep=keep, bare=bare, delete_data=delete_data)
    nodes = several(len(there.nodes), "node")
    name = "" if asked.name == ClusterSpec().name else f" --name {asked.name}"
    if bare:
        console.say(f"{asked.name} has {nodes}, on which kubeadm has not run yet")
        console.line("invoke course by-hand        # each step, from kubeadm init on")
        console.line(f"invoke shell{name} control-plane-1")
        console.line(f"invoke course --check{name}")
        return
    console.say(f"{asked.name} is up: Kubernetes {there.spec.version()}, {nodes}, API at {there.server}")
    if there.spec.network == "none":
        from kubedrill.clusters.status import cluster_status

        if waits := cluster_status(there).waits:
            console.say(waits)
    kubectl.offer()
    if export := kubeconfig_files.export():
        console.line(f"{export}    # kubectl does not expand ~")
    console.line(f"kubectl get nodes            # the context {user_config.PREFIX}{asked.name} is current")
    console.line(f'invoke exec{name} {asked.name}-control-plane-1 "kubectl get pods -A"')
    console.line(f"invoke down{name}")


def _as_recorded(provider: Provider, asked: ClusterSpec) -> ClusterSpec:
    """Return the settings of the existing cluster of that name, but for those that the user gave.

    So a plain `invoke up --name NAME` repairs any cluster.
    """
    provider.check()
    there = provider.network(asked.name)
    if there is None or "spec" not in there.metadata:
        return asked
    known = ClusterSpec.of_metadata(there.metadata)
    given = {field: getattr(asked, field) for field in asked.model_fields_set}
    if "host_cluster" in given:
        host = {field: getattr(asked.host_cluster, field) for field in asked.host_cluster.model_fields_set}
        given["host_cluster"] = known.host_cluster.model_copy(update=host)
    return known.model_copy(update=given)


def status(console: Console, name: str | None, *, as_json: bool) -> int:
    """Print clusters and their nodes; return 0 if all are healthy, else 1."""
    from kubedrill.clusters import status as state
    from kubedrill.clusters.applications import without_address

    place = cluster.lab(console)
    place.provider.check()
    found, broken = [], False
    for each in [name] if name else place.provider.clusters():
        try:
            found.append(state.cluster_status(cluster.attach(place.provider, each)))
        except KubedrillError as error:
            if name:
                raise
            fail(error)
            broken = True
    if as_json:
        raw(hinted(json.dumps([asdict(one) for one in found], indent=1)) + "\n")
    elif not found and not broken:
        console.line("there is no cluster; create one with: invoke up")
    for one in found if not as_json else []:
        console.line(f"{one.name}: Kubernetes {one.kubernetes}, API {one.server}: {one.api}")
        rows = [(node.name, node.role, node.state, node.address, node.kubernetes) for node in one.nodes]
        console.table(("node", "role", "computer", "address", "kubernetes"), rows)
        for node in one.nodes:
            if node.cordoned:
                console.line(f"{node.name} takes no new pods; to change that: kubectl uncordon {node.name}")
        if fault_journals.has_lab(one.name):
            console.line(f"a lab is open here, for you to repair: invoke course --check --name {one.name}")
        for claim in one.lost_claims:
            console.line("\n".join(claim.lines()))
        if one.waits:
            console.line(one.waits)
        if one.hollow:
            console.line(one.of_hollow)
        if one.api == state.ANSWERS and (waiting := without_address(cluster.attach(place.provider, one.name))):
            console.line(f"without an address: {', '.join(waiting)}")
            console.line(f"to give them one: invoke up --load-balancer --name {one.name}")
    return 0 if not broken and all(one.healthy for one in found) else 1


def execute(console: Console, name: str, node: str, command: str) -> int:
    """Run a command line in a node as a part of this computer's pipe, and return its exit status.

    The command gets a terminal only if this process has nothing but a terminal: a terminal changes the bytes that pass.
    """
    place = cluster.lab(console)
    terminal = all(shell.on_terminal(stream) for stream in (sys.stdin, sys.stdout, sys.stderr))
    return _running(place, name, node).attach(["bash", "-c", command], terminal=terminal)


def open_shell(console: Console, name: str, node: str) -> int:
    """Open a shell in a node, and return the shell's exit status. Without a terminal, it reads commands from a pipe."""
    place = cluster.lab(console)
    return _running(place, name, node).attach(["bash", "--login"], terminal=shell.on_terminal(sys.stdin))


def _running(place: cluster.Platform, name: str, node: str) -> Node:
    from kubedrill.clusters import lifecycle

    there = cluster.attach(place.provider, name)
    found = there.node(node)
    lifecycle.require_running(there, [found])
    return found


def kubeconfig(console: Console, name: str, *, merge: bool) -> None:
    """Print the cluster's kubeconfig, or merge it into the user's."""
    place = cluster.lab(console)
    there = cluster.attach(place.provider, name)
    if merge:
        path = publishing.add(name, there.admin_conf(), there.server, there.proxy)
        console.say(f"{path}: {user_config.PREFIX}{name} is the current context")
        if export := kubeconfig_files.export():
            console.line(f"{export}    # kubectl does not expand ~")
    else:
        raw(there.admin_conf())


def logs(console: Console, name: str, out: str | None) -> None:
    """Collect the logs of all nodes in a folder."""
    place = cluster.lab(console)
    folder = Path(out) if out else cluster.log_folder(name)
    problems = collecting.collect(cluster.attach(place.provider, name).nodes, folder)
    for problem in problems:
        console.say(f"missing: {problem}")
    console.say(f"the logs are in {folder}")


def down(console: Console, name: str | None) -> None:
    """Remove a cluster. Without a name, remove all clusters and whatever killed runs left."""
    place = cluster.lab(console)
    place.provider.check()
    if name is None:
        # Remove builders first. One that copied disks for a killed run still uses them, and the engine would refuse to
        # remove these disks.
        place.engine.remove_builders()
        _all_down(console, place)
        console.say("all clusters are removed")
    elif remove(place.provider, name, console):
        console.say(f"{name} is gone")
    else:
        others = ", ".join(place.provider.clusters()) or "none"
        raise NotFound(f"there is no cluster '{name}'", evidence=[f"clusters: {others}"], todo=["see: invoke status"])


def _all_down(console: Console, place: cluster.Platform) -> None:
    for_each(
        everything(place.provider),
        lambda name: remove(place.provider, name, console),
        "some clusters could not be removed completely",
        lambda _: "when no other process uses them, run: invoke down --all",
    )


def typed(flags: Mapping[str, Any]) -> dict[str, Any]:
    """Convert flags to the types of the spec: counts become numbers.

    Raises:
        InvalidSpec: a count is not a number.
    """
    typed: dict[str, Any] = {}
    problems = []
    for key, value in flags.items():
        typed[key] = value
        if value is not None and key in ("control_planes", "workers", "hollow"):
            try:
                typed[key] = int(value)
            except ValueError:
                problems.append(f"--{key.replace('_', '-')}: '{value}' is not a number")
    if problems:
        raise InvalidSpec(
            "invalid cluster configuration (the flags)", evidence=problems, todo=["see the flags: invoke up --help"]
        )
    return typed

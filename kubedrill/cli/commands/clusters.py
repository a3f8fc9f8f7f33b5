"""The commands that create clusters and reach into them.

Modules that `up` does not need are imported inside functions, so that `up` starts fast.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kubedrill.application import objects, omissions
from kubedrill.clusters import cluster, fault_journals, publishing
from kubedrill.clusters.health import logs as collecting
from kubedrill.clusters.up import up as bring_up
from kubedrill.config import spec
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec
from kubedrill.host import kubectl
from kubedrill.kube.access import kubeconfig as user_config
from kubedrill.kube.access import kubeconfig_files
from kubedrill.providers.base import Node, Provider
from kubedrill.system import live_line, shell
from kubedrill.terminal import program_name
from kubedrill.terminal.console import Console, raw, several
from kubedrill.terminal.terminal_text import printable


def up(
    console: Console,
    config: str | None,
    flags: Mapping[str, Any],
    *,
    source: str,
    keep: bool,
    bare: bool = False,
    delete_data: bool = False,
    apply: Sequence[str] = (),
) -> None:
    """Bring up a cluster, and print the commands to use and to remove it."""
    if apply and bare:
        raise InvalidSpec("--bare creates no API that could take manifests", todo=["leave out --apply or --bare"])
    if [config, *apply].count("-") > 1:
        raise InvalidSpec("standard input can be read only once", todo=["write '-' for one flag alone"])
    installation = objects.read(apply)
    manifests = objects.as_manifests(installation.objects)
    for line in omissions.describe(installation.omissions):
        console.say(printable(line))
    asked = spec.load(Path(config) if config else None, typed(flags), console.say)
    if "name" not in asked.model_fields_set and (named := os.environ.get(program_name.CLUSTER_VARIABLE)):
        valid = spec.load_mapping({"name": named}, source=f"${program_name.CLUSTER_VARIABLE}").name
        asked = asked.model_copy(update={"name": valid})
    program_name.about(asked.name)
    if asked.kind.elsewhere:
        from kubedrill.remote.login import Login

        Login.of(asked.host_cluster.context).begin()  # fails early if the context is unknown
    platform = cluster.local_platform(console)
    if not config:
        asked = _as_recorded(platform.provider, asked)
    fault_journals.require_no_lab(asked.name)
    there = bring_up(
        platform, asked, console, source=source, keep=keep, bare=bare, delete_data=delete_data, manifests=manifests
    )
    nodes = several(len(there.nodes), "node")
    if bare:
        from kubedrill.course import node_ssh

        node_ssh.provide(there, console)
        console.say(f"{asked.name} has {nodes}, on which kubeadm has not run yet")
        console.line("invoke course by-hand        # each step, from kubeadm init on")
        console.line("invoke shell control-plane-1")
        console.line("invoke course --check")
        return
    console.say(f"{asked.name} is up: Kubernetes {there.spec.version()}, {nodes}, API at {there.server}")
    if there.spec.network == "none":
        from kubedrill.clusters.health.status import cluster_status

        if waits := cluster_status(there).waits:
            console.say(waits)
    kubectl.offer()
    if export := kubeconfig_files.export():
        console.line(f"{export}    # kubectl does not expand ~")
    console.line()
    console.next_commands(
        ("kubectl get nodes", f"the context {user_config.PREFIX}{asked.name} is current"),
        ("invoke shell control-plane-1", "open a shell in a node"),
        ("invoke scenario --list", "break it, and measure the downtime"),
        ("invoke course", "lessons, and broken clusters to repair"),
        ("invoke down", "delete it"),
    )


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


def execute(console: Console, name: str, node: str, command: str) -> int:
    """Run a command line in a node as a part of this host's pipe, and return its exit status.

    The command gets a terminal only if this process has nothing but a terminal: a terminal changes the bytes that pass.
    """
    platform = cluster.local_platform(console)
    terminal = all(shell.on_terminal(stream) for stream in (sys.stdin, sys.stdout, sys.stderr))
    with live_line.suspended():
        return _running(platform, name, node).attach(["bash", "-c", command], terminal=terminal)


def open_shell(console: Console, name: str, node: str) -> int:
    """Open a shell in a node, and return the shell's exit status. Without a terminal, it reads commands from a pipe."""
    platform = cluster.local_platform(console)
    with live_line.suspended():
        login = ["env", "--chdir=/root", "bash", "--login"]
        return _running(platform, name, node).attach(login, terminal=shell.on_terminal(sys.stdin))


def _running(platform: cluster.Platform, name: str, node: str) -> Node:
    from kubedrill.clusters import lifecycle

    there = cluster.attach(platform.provider, name)
    found = there.node(node)
    lifecycle.require_running(there, [found])
    return found


def kubeconfig(console: Console, name: str, *, merge: bool) -> None:
    """Print the cluster's kubeconfig, or merge it into the user's."""
    platform = cluster.local_platform(console)
    there = cluster.attach(platform.provider, name)
    if merge:
        path = publishing.add(name, there.admin_conf(), there.server, there.proxy)
        console.say(f"{path}: {user_config.PREFIX}{name} is the current context")
        if export := kubeconfig_files.export():
            console.line(f"{export}    # kubectl does not expand ~")
    else:
        raw(there.admin_conf())


def logs(console: Console, name: str, out: str | None) -> None:
    """Collect the logs of all nodes in a directory."""
    platform = cluster.local_platform(console)
    directory = Path(out) if out else cluster.log_folder(name)
    problems = collecting.collect(cluster.attach(platform.provider, name).nodes, directory)
    for problem in problems:
        console.say(f"missing: {problem}")
    console.say(f"the logs are in {directory}")


def typed(flags: Mapping[str, Any]) -> dict[str, Any]:
    """Convert flags to the types of the spec: counts become numbers.

    Raises:
        InvalidSpec: a count is not a number.
    """
    typed: dict[str, Any] = {}
    problems = []
    for key, value in flags.items():
        typed[key] = value
        field = ClusterSpec.model_fields.get(key)
        if value is not None and field is not None and field.annotation is int:
            try:
                typed[key] = int(value)
            except ValueError:
                problems.append(f"--{key.replace('_', '-')}: '{value}' is not a number")
    if problems:
        raise InvalidSpec(
            "invalid cluster configuration (the flags)", evidence=problems, todo=["see the flags: invoke up --help"]
        )
    return typed

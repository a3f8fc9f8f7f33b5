"""The tasks that change an existing cluster."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from functools import partial

from kubedrill.clusters import checkpoints, cluster, fault_journals, lifecycle, surroundings
from kubedrill.clusters.add_ons import addon_manager
from kubedrill.clusters.add_ons.upstream import binary as upstream_binary
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.clusters.container_images import load as loading
from kubedrill.clusters.container_images import loaded_images, spare_images
from kubedrill.clusters.container_images import registry as registries
from kubedrill.clusters.data import volatile
from kubedrill.clusters.membership import scaling
from kubedrill.clusters.upgrades import upgrade as upgrades
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.faults.model import ShrinkBack
from kubedrill.faults.undo.journal import Journal
from kubedrill.providers import record
from kubedrill.system import dry_run, locks
from kubedrill.terminal.console import Console, several


def stop(console: Console, name: str) -> None:
    """Stop all nodes of a cluster in order."""
    with alone(console, name) as (_, there):
        volatile.tell_losses(there, console.say)
        did = lifecycle.stop(there, console)
    console.say(
        f"{name} is {'' if did else 'already '}stopped; start it with: invoke start --name {name}"
    )


def start(console: Console, name: str) -> None:
    """Start a stopped cluster, and wait until it is healthy."""
    with alone(console, name) as (platform, there):
        surroundings.require_usable_docker(platform.docker, there.spec)
        left = fault_journals.announce_left(name, console.say)
        did = lifecycle.start_and_wait(there, console, left=left)
        addon_manager.renew(there, console.say)
    console.say(f"{name} {'is up again' if did else 'is already running'}: {_access(there)}")


def pause(console: Console, name: str) -> None:
    """Freeze all nodes of a cluster."""
    with alone(console, name) as (_, there):
        did = lifecycle.pause(there, console)
        if not did and "paused" not in lifecycle.states(there).values():
            lifecycle.require_running(there)
    console.say(
        f"{name} is {'' if did else 'already '}paused; resume it with: invoke resume --name {name}"
    )


def resume(console: Console, name: str) -> None:
    """Resume a paused cluster, and wait until it is healthy."""
    with alone(console, name) as (_, there):
        did = lifecycle.whole_after_pause(there, console)
    console.say(f"{name} {'goes on' if did else 'was not paused'}: {_access(there)}")


def _access(there: Cluster) -> str:
    """Say where the API is, or that a learner still installs it."""
    return (
        record.describe(there.spec.name, "install", there.installing)
        if there.installing
        else f"API at {there.server}"
    )


def checkpoint(
    console: Console, checkpoint: str | None, name: str, *, listing: bool, remove: str
) -> None:
    """Create a checkpoint of a cluster, list its checkpoints, or remove one."""
    if [bool(checkpoint), listing, bool(remove)].count(True) != 1:
        raise InvalidSpec(
            "name a new checkpoint, or use one of --list and --remove",
            todo=[
                f"create one: invoke checkpoint NAME --name {name}",
                f"list them: invoke checkpoint --list --name {name}",
                f"remove one: invoke checkpoint --remove NAME --name {name}",
            ],
        )
    if listing:
        _list(console, name)
    elif remove:
        with alone(console, name) as (platform, there):
            require_healed(name)  # `invoke heal` may need this checkpoint to undo a drill
            checkpoints.remove(platform.provider, there, remove)
        console.say(f"removed checkpoint {remove} of {name}")
    elif checkpoint:
        with alone(console, name) as (platform, there):
            require_healed(name)
            kept = checkpoints.create(platform.provider, there, checkpoint, console)
        console.say(
            f"checkpoint {kept.name}: {several(len(kept.nodes), 'node')}, {kept.mebibytes} MiB"
        )
        console.line(
            f"invoke restore {kept.name} --name {name}    # undoes all changes from now on"
        )


def restore(console: Console, checkpoint: str, name: str) -> None:
    """Restore a cluster to a checkpoint."""
    provider = cluster.local_platform(console).provider
    provider.check()
    if name in provider.clusters():
        with locks.only_one(name):
            checkpoints.restore_network(provider, name, checkpoint)
    with alone(console, name) as (platform, _):
        there = checkpoints.restore(platform.provider, name, checkpoint, console)
    nodes = several(len(there.nodes), "node")
    console.say(f"{name} is restored to checkpoint {checkpoint}: {nodes}, API at {there.server}")


def require_checkpoint(console: Console, checkpoint: str, name: str) -> None:
    """Raise if drills cannot begin from a checkpoint. Called before the first drill begins."""
    platform = cluster.local_platform(console)
    platform.provider.check()
    checkpoints.need(platform.provider, name, checkpoint)


def add_node(console: Console, name: str, *, control_plane: bool) -> None:
    """Add a worker or a control plane to a cluster."""
    with alone(console, name) as (platform, there):
        require_healed(name)
        more = scaling.add(platform, there, console, control_plane=control_plane)
    new = ", ".join(
        sorted({node.name for node in more.nodes} - {node.name for node in there.nodes})
    )
    size = f"{more.spec.control_planes} control planes, {more.spec.workers} workers"
    console.say(f"{name} now has {new or 'all its nodes'}: {size}")
    if more.server != there.server:
        console.say(f"the API is now behind the load balancer: {more.server}")


def remove_node(console: Console, node: str, name: str, *, delete_data: bool = False) -> None:
    """Remove a node from a cluster."""
    with alone(console, name) as (platform, there):
        # `invoke heal` stops at a node that a drill added, if users have data on it. Only this
        # command can go on.
        faults, unread = Journal.of(name).read()
        if unread or not faults or not all(isinstance(fault.whole, ShrinkBack) for fault in faults):
            require_healed(name)
        left = scaling.remove(platform.provider, there, node, console, delete_data=delete_data)
        if left.server != there.server:
            addon_manager.renew(left, console.say)  # it reached the API through the load balancer
    console.say(
        f"removed {node}: {name} has {left.spec.control_planes} control planes and "
        f"{left.spec.workers} workers"
    )
    if left.server != there.server:
        console.say(f"the API no longer has a load balancer: {left.server}")


def upgrade(console: Console, to: str, name: str, *, delete_data: bool = False) -> None:
    """Upgrade a cluster to another Kubernetes version."""
    with alone(console, name) as (platform, there):
        require_healed(name)
        now = upgrades.upgrade(platform, there, to, console, delete_data=delete_data)
    if now is not there:
        nodes = several(len(now.spec.node_keys()), "node")
        etcd = f", {len(now.spec.etcd_keys())} etcd nodes" if now.spec.etcd_keys() else ""
        console.say(
            f"{name} now has Kubernetes {now.spec.version()}: {nodes}{etcd}, API at {now.server}"
        )


def load(console: Console, name: str, image: str, *, registry: bool, new_name: str = "") -> None:
    """Load an image into every node, or push it to the lab's registry,
    from which nodes pull it when they need it.
    """
    with alone(console, name) as (platform, there), dry_run.preparing():
        lifecycle.require_running(there)
        file: contextlib.AbstractContextManager[object] = contextlib.nullcontext(image)
        if spare := spare_images.named(image, there.spec.kubernetes, platform.docker):
            file = spare_images.built(spare, there.spec.kubernetes, console.say)
        into = partial(registries.bring, say=console.say, proxy=there.proxy) if registry else None
        where = (
            f"the registry of {name}, which its nodes try first"
            if registry
            else f"every node of {name}"
        )
        with file as source, loading.found(platform.docker, str(source), new_name) as archive:
            if registry:
                loading.require_one_name(archive)
            plan = f"{', '.join(archive.names)} would go into {where}"
            dry_run.stop_before_change(details=[plan])
            with console.step(f"loaded {', '.join(archive.names)} into {where}"):
                fallback = loading.distribute(archive, there.nodes, into)
            if fallback:
                console.line(fallback)
            for unproven in archive.unproven_names():
                console.line(
                    f"{image} does not have the digest of {unproven}; "
                    "pods get it under that name anyway"
                )
            if not registry:
                loaded_images.remove_replaced(platform.provider, there, console)
            if not registry and any(name.endswith(":latest") for name in archive.names):
                console.line(
                    "pods need imagePullPolicy: "
                    "IfNotPresent, since Kubernetes pulls :latest each time"
                )


def run_registry(console: Console, name: str, source: str, upstream: str) -> None:
    """Run a registry in the lab: one for loaded images,
    or a pull-through cache of another registry.
    """
    # Lock the cluster: two runs at once would choose the same port.
    with alone(console, name) as (_, there), dry_run.preparing():
        lifecycle.require_running(there)
        if source:
            registries.require_valid_mirror(source, upstream)
        binary = upstream_binary(there, "registry", console.say)
        if source:
            with console.step(
                f"the cache of {source} is running, and the nodes of {name} try it first"
            ):
                found = registries.mirror(there.nodes, source, upstream, console.say, binary)
            console.say(
                f"the cache is at {found.url}, and pulls missing images from {found.upstream}"
            )
        else:
            with console.step(f"the registry of {name} is running"):
                found = registries.lab_registry(there.nodes, console.say, binary)
            console.say(
                f"the registry is at {found.url}; push images to it with: "
                f"invoke load IMAGE --registry --name {name}"
            )


def require_healed(name: str) -> None:
    """Raise if a cluster still has faults of a drill, or is broken for a lab."""
    fault_journals.require_no_lab(name)
    if not Journal.of(name).is_empty():
        raise KubedrillError(
            f"{name} still has faults of a drill", todo=[f"undo them: invoke heal --name {name}"]
        )


def _list(console: Console, name: str) -> None:
    platform = cluster.local_platform(console)
    platform.provider.check()
    cluster.attach(platform.provider, name)
    rows = [
        (
            checkpoint.name,
            time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(checkpoint.taken)),
            str(len(checkpoint.nodes)),
            f"{checkpoint.mebibytes} MiB",
        )
        for checkpoint in checkpoints.listed(platform.provider, name)
    ]
    if rows:
        console.table(("checkpoint", "taken", "nodes", "size"), rows)
    else:
        console.line(
            f"{name} has no checkpoint; create one with: invoke checkpoint NAME --name {name}"
        )


@contextlib.contextmanager
def alone(console: Console, name: str) -> Iterator[tuple[Platform, Cluster]]:
    """Lock a cluster, so that no other process changes it or runs drills on it meanwhile.

    Raises:
        NotFound: the cluster does not exist.
        Busy: another process is working on the cluster.
    """
    platform = cluster.local_platform(console)
    platform.provider.check()
    cluster.attach(platform.provider, name)
    with locks.only_one(name):
        Journal.of(name).claim()
        # Read the cluster again: another process may have changed it just before the lock was
        # taken.
        yield platform, cluster.attach(platform.provider, name)


# Name of earlier releases.
need_checkpoint = require_checkpoint

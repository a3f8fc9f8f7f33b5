"""The commands that change an existing cluster. Each locks the cluster while it works."""

import contextlib
import shlex
import time
from collections.abc import Iterable, Iterator
from functools import partial

from kubedrill.cli import json_output
from kubedrill.cluster.nodes import record
from kubedrill.cluster.operate import checkpoints, cluster, fault_journals, lifecycle, surroundings
from kubedrill.cluster.operate.add_ons import addon_manager
from kubedrill.cluster.operate.add_ons.upstream import fetch_binary as upstream_binary
from kubedrill.cluster.operate.cluster import Cluster, Platform
from kubedrill.cluster.operate.container_images import load as loading
from kubedrill.cluster.operate.container_images import loaded_images, spare_images
from kubedrill.cluster.operate.container_images import registry as registries
from kubedrill.cluster.operate.data import node_data, volatile
from kubedrill.cluster.operate.membership import scaling
from kubedrill.cluster.operate.upgrades import upgrade as upgrades
from kubedrill.drill.faults.model import ShrinkBack
from kubedrill.drill.faults.undo.journal import Journal
from kubedrill.system import dry_run, locks
from kubedrill.system.errors import InvalidSpec, KubedrillError
from kubedrill.system.terminal.console import Console, several
from kubedrill.system.terminal.hints import name_flag


def stop(console: Console, name: str, *, delete_data: bool = False) -> None:
    with lock_cluster(console, name) as (_, target):
        if "paused" in lifecycle.states(target).values():
            advice = f"to have its memory examined, resume it: kubedrill resume{name_flag(name)}"
        else:
            advice = f"to keep its memory, pause it instead: kubedrill pause{name_flag(name)}"
        node_data.require_allowed(
            volatile.list_losses(target),
            "stopping the nodes",
            f"kubedrill stop --name {name}",
            console,
            allowed=delete_data,
            todo=[advice],
        )
        has_changed = lifecycle.stop(target, console)
    state = "stopped" if has_changed else "already stopped"
    console.say(f"{name} is {state}; start it with: kubedrill start{name_flag(name)}")


def start(console: Console, name: str) -> None:
    """Start a stopped cluster, and wait until it is healthy."""
    with lock_cluster(console, name) as (platform, target):
        surroundings.require_usable_docker(platform.docker, target.spec)
        leftover_faults = fault_journals.announce_leftover_faults(name, console.say)
        has_changed = lifecycle.start_and_wait(target, console, leftover_error=leftover_faults)
        # The add-on manager's credentials may have expired while the cluster was stopped.
        addon_manager.renew(target, console.say)
    state = "is up again" if has_changed else "is already running"
    console.say(f"{name} {state}: {_describe_access(target)}")


def pause(console: Console, name: str) -> None:
    with lock_cluster(console, name) as (_, target):
        has_changed = lifecycle.pause(target, console)
        # If no node was paused, either now or before, the cluster is stopped: raise that error.
        if not has_changed and "paused" not in lifecycle.states(target).values():
            lifecycle.require_running(target)
    state = "paused" if has_changed else "already paused"
    console.say(f"{name} is {state}; resume it with: kubedrill resume{name_flag(name)}")


def resume(console: Console, name: str) -> None:
    """Resume a paused cluster, and wait until it is healthy."""
    with lock_cluster(console, name) as (_, target):
        has_changed = lifecycle.resume_and_wait(target, console)
    state = "goes on" if has_changed else "was not paused"
    console.say(f"{name} {state}: {_describe_access(target)}")


def _describe_access(target: Cluster) -> str:
    """Return the API's address, or say that a learner is still installing Kubernetes by hand."""
    if target.installing:
        return record.describe(target.spec.name, "install", target.installing)
    return f"API at {target.server}"


def checkpoint(
    console: Console,
    checkpoint: str | None,
    name: str,
    *,
    listing: bool,
    remove: str,
    delete_data: bool = False,
    as_json: bool = False,
) -> None:
    """Create a checkpoint of a cluster, list its checkpoints, or remove one."""
    json_output.require_result("--list", as_json=as_json, has_result=listing)
    mode_count = sum([bool(checkpoint), listing, bool(remove)])
    if mode_count != 1:
        raise InvalidSpec(
            "name a new checkpoint, or use one of --list and --remove",
            todo=[
                f"create one: kubedrill checkpoint NAME --name {shlex.quote(name)}",
                f"list them: kubedrill checkpoint --list --name {shlex.quote(name)}",
                f"remove one: kubedrill checkpoint --remove NAME --name {shlex.quote(name)}",
            ],
        )
    if listing:
        with json_output.reporting(as_json=as_json) as document:
            document["checkpoints"] = _list_checkpoints(console, name)
    elif remove:
        _remove_checkpoint(console, remove, name)
    elif checkpoint:
        _create_checkpoint(console, checkpoint, name, delete_data=delete_data)


def _create_checkpoint(console: Console, checkpoint: str, name: str, *, delete_data: bool) -> None:
    with lock_cluster(console, name) as (platform, target):
        require_healed(name)
        created = checkpoints.create(
            platform.provider, target, checkpoint, console, delete_data=delete_data
        )
    nodes = several(len(created.nodes), "node")
    console.say(f"checkpoint {created.name}: {nodes}, {created.mebibytes} MiB")
    console.line(
        f"kubedrill restore {created.name} --name {name}    # undoes all changes from now on"
    )


def _remove_checkpoint(console: Console, checkpoint: str, name: str) -> None:
    with lock_cluster(console, name) as (platform, target):
        require_healed(name)  # `kubedrill heal` may need this checkpoint to undo a drill
        checkpoints.remove(platform.provider, target, checkpoint)
    console.say(f"removed checkpoint {checkpoint} of {name}")


def restore(console: Console, checkpoint: str, name: str) -> None:
    provider = cluster.local_platform(console).provider
    provider.check()
    # `docker system prune` removes the network of a stopped cluster. Create it again first, since
    # `lock_cluster` needs it to find the cluster.
    if name in provider.clusters():
        with locks.lock_cluster(name):
            checkpoints.restore_network(provider, name, checkpoint)
    with lock_cluster(console, name) as (platform, _):
        restored = checkpoints.restore(
            platform.provider, name, checkpoint, console, environment=platform.environment
        )
    nodes = several(len(restored.nodes), "node")
    console.say(f"{name} is restored to checkpoint {checkpoint}: {nodes}, API at {restored.server}")


def require_checkpoint(console: Console, checkpoint: str, name: str) -> None:
    """Raise if drills cannot begin from a checkpoint. Called before the first drill begins."""
    platform = cluster.local_platform(console)
    platform.provider.check()
    checkpoints.require_checkpoint(platform.provider, name, checkpoint)


def add_node(console: Console, name: str, *, control_plane: bool) -> None:
    with lock_cluster(console, name) as (platform, before):
        require_healed(name)
        after = scaling.add(platform, before, console, control_plane=control_plane)
    old_names = {node.name for node in before.nodes}
    new_names = {node.name for node in after.nodes} - old_names
    # No node is new if the command only completed an interrupted addition.
    added = ", ".join(sorted(new_names)) or "all its nodes"
    size = f"{after.spec.control_planes} control planes, {after.spec.workers} workers"
    console.say(f"{name} now has {added}: {size}")
    if after.server != before.server:
        console.say(f"the API is now behind the load balancer: {after.server}")


def remove_node(console: Console, node: str, name: str, *, delete_data: bool = False) -> None:
    with lock_cluster(console, name) as (platform, before):
        # `kubedrill heal` refuses to remove a node that a drill added if it holds user data, so
        # this command is the only way to get rid of such a node.
        if not _are_all_faults_added_nodes(name):
            require_healed(name)
        after = scaling.remove(platform.provider, before, node, console, delete_data=delete_data)
        if after.server != before.server:
            # The add-on manager reached the API through the load balancer, which is gone.
            addon_manager.renew(after, console.say)
    console.say(
        f"removed {node}: {name} has {after.spec.control_planes} control planes and "
        f"{after.spec.workers} workers"
    )
    if after.server != before.server:
        console.say(f"the API no longer has a load balancer: {after.server}")


def _are_all_faults_added_nodes(name: str) -> bool:
    """Return whether a cluster has faults, and each is only a node that a drill has added."""
    faults, unreadable = Journal.of(name).read()
    if unreadable or not faults:
        return False
    return all(isinstance(fault.whole, ShrinkBack) for fault in faults)


def upgrade(console: Console, to: str, name: str, *, delete_data: bool = False) -> None:
    with lock_cluster(console, name) as (platform, before):
        require_healed(name)
        after = upgrades.upgrade(platform, before, to, console, delete_data=delete_data)
    if after is not before:  # the same object means that there was nothing to upgrade
        nodes = several(len(after.spec.node_keys()), "node")
        if after.spec.etcd_keys():
            nodes += f", {len(after.spec.etcd_keys())} etcd nodes"
        version = after.spec.version()
        console.say(f"{name} now has Kubernetes {version}: {nodes}, API at {after.server}")


def load(console: Console, name: str, image: str, *, registry: bool, new_name: str = "") -> None:
    """Load an image into every node, or push it to the cluster's registry for nodes to pull.

    Args:
        image: the name or ID of an image in Docker, or the path of an image archive.
        new_name: the image's name in the cluster; '' to keep its name.
    """
    with lock_cluster(console, name) as (platform, target), dry_run.preparing():
        lifecycle.require_running(target)
        if registry:
            push = partial(registries.push_image, say=console.say, proxy=target.proxy)
            destination = f"the registry of {name}, which its nodes try first"
        else:
            push = None
            destination = f"every node of {name}"
        with (
            _provide_source(console, platform, target, image) as source,
            loading.open_archive(platform.docker, str(source), new_name) as archive,
        ):
            if registry:
                loading.require_one_name(archive)
            image_names = ", ".join(archive.names)
            dry_run.stop_before_change(details=[f"{image_names} would go into {destination}"])
            with console.step(f"loaded {image_names} into {destination}"):
                fallback_note = loading.distribute(archive, target.nodes, push)
            if fallback_note:
                console.line(fallback_note)
            _warn_of_wrong_digests(console, image, archive.unproven_names())
            if not registry:
                loaded_images.remove_replaced(platform.provider, target, console)
                _warn_of_latest_tag(console, archive.names)
                _warn_of_podmans_prefix(console, image, archive.names)


def _warn_of_wrong_digests(console: Console, image: str, names: Iterable[str]) -> None:
    """Warn about names of the form NAME@DIGEST whose digest the image does not match."""
    for name in names:
        console.line(
            f"{image} does not have the digest of {name}; pods get it under that name anyway"
        )


def _provide_source(
    console: Console, platform: Platform, target: Cluster, image: str
) -> contextlib.AbstractContextManager[object]:
    """Return a context that yields `image`, or a built archive if kubedrill builds that image."""
    spare_image = spare_images.match_name(image, target.spec.kubernetes, platform.docker)
    if spare_image:
        return spare_images.build_archive(spare_image, target.spec.kubernetes, console.say)
    return contextlib.nullcontext(image)


def _warn_of_podmans_prefix(console: Console, image: str, image_names: Iterable[str]) -> None:
    for name in image_names:
        short_name = name.removeprefix("localhost/")
        if name not in (short_name, image):
            console.line(
                f"pods must say {name}; or load it again with --as {shlex.quote(short_name)}"
            )


def _warn_of_latest_tag(console: Console, image_names: Iterable[str]) -> None:
    if any(name.endswith(":latest") for name in image_names):
        console.line(
            "pods need imagePullPolicy: IfNotPresent, since Kubernetes pulls :latest each time"
        )


def run_registry(console: Console, name: str, source: str, upstream: str) -> None:
    """Run a registry in the cluster: for loaded images, or as a pull-through cache.

    Args:
        source: the registry to cache, such as docker.io; '' to run a registry for loaded images.
        upstream: the URL of the cached registry, if it is not https://SOURCE.
    """
    # Lock the cluster: two runs at once would choose the same port.
    with lock_cluster(console, name) as (_, target), dry_run.preparing():
        lifecycle.require_running(target)
        if source:
            registries.require_valid_mirror(source, upstream)
        binary = upstream_binary(target, "registry", console.say)
        if source:
            step = f"the cache of {source} is running, and the nodes of {name} try it first"
            with console.step(step):
                cache = registries.mirror(target.nodes, source, upstream, console.say, binary)
            console.say(
                f"the cache is at {cache.url}, and pulls missing images from {cache.upstream}"
            )
        else:
            with console.step(f"the registry of {name} is running"):
                registry = registries.lab_registry(target.nodes, console.say, binary)
            console.say(
                f"the registry is at {registry.url}; push images to it with: "
                f"kubedrill load IMAGE --registry{name_flag(name)}"
            )


def require_healed(name: str) -> None:
    """Raise if a cluster still has faults of a drill, or is broken for a lab."""
    fault_journals.require_no_lab(name)
    if not Journal.of(name).is_empty():
        raise KubedrillError(
            f"{name} still has faults of a drill", todo=[f"undo them: kubedrill heal --name {name}"]
        )


def _list_checkpoints(console: Console, name: str) -> list[dict[str, object]]:
    """Print the checkpoints of a cluster, and return them for JSON."""
    platform = cluster.local_platform(console)
    platform.provider.check()
    platform.attach(name)  # raises if the cluster does not exist
    listed = checkpoints.listed(platform.provider, name)
    rows = []
    for saved in listed:
        created = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(saved.taken))
        rows.append((saved.name, created, str(len(saved.nodes)), f"{saved.mebibytes} MiB"))
    if rows:
        console.table(("checkpoint", "taken", "nodes", "size"), rows)
    else:
        console.line(
            f"{name} has no checkpoint; "
            f"create one with: kubedrill checkpoint NAME --name {shlex.quote(name)}"
        )
    return [
        {"name": saved.name, "taken": saved.taken, "mebibytes": saved.mebibytes} for saved in listed
    ]


@contextlib.contextmanager
def lock_cluster(console: Console, name: str) -> Iterator[tuple[Platform, Cluster]]:
    """Lock a cluster, so that no other process changes it or runs drills on it meanwhile.

    Raises:
        NotFound: the cluster does not exist.
        Busy: another process is working on the cluster.
    """
    platform = cluster.local_platform(console)
    platform.provider.check()
    platform.attach(name)  # raises if the cluster does not exist
    with locks.lock_cluster(name):
        Journal.of(name).read_unless_busy()  # raises if a running process has injected faults
        # Read the cluster again: another process may have changed it just before the lock was
        # taken.
        yield platform, platform.attach(name)

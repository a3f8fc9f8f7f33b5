"""Save a whole cluster, and restore it: `invoke checkpoint`, `invoke restore`."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kubedrill.clusters import cluster as clusters
from kubedrill.clusters import fault_journals, lifecycle, publishing
from kubedrill.clusters.cluster import Cluster
from kubedrill.clusters.data import volatile
from kubedrill.clusters.health import status
from kubedrill.config.spec import MAX_NAME
from kubedrill.errors import OF_CONTAINERS, InvalidSpec, KubedrillError, NotFound
from kubedrill.providers.base import Checkpoint, CheckpointStore, Provider
from kubedrill.providers.metadata import require_no_unfinished_restore
from kubedrill.system import dry_run
from kubedrill.terminal.console import Reporter

_NAME = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?")


def valid_name(name: str) -> str:
    """Return a checkpoint's name if it is valid.

    The name becomes part of the names of volumes and images.
    """
    if not _NAME.fullmatch(name) or len(name) > MAX_NAME:
        raise InvalidSpec(
            f"{name!r} is not a valid name for a checkpoint",
            todo=[
                f"use up to {MAX_NAME} lower-case letters, digits and '-', "
                "with a letter or digit at both ends"
            ],
        )
    return name


def create(provider: Provider, cluster: Cluster, name: str, console: Reporter) -> Checkpoint:
    """Save a cluster as a checkpoint. A running cluster is stopped for that, and started again.

    Args:
        cluster: must be healthy or stopped.

    Raises:
        InvalidSpec: the name is not valid, or another checkpoint has it.
        KubedrillError: the nodes are pods, or the cluster is not healthy, or could not be saved. If
            it was running, it is running again.
    """
    _require_checkpoints(cluster)
    keeper, whose = keeper_of(provider), cluster.spec.name
    if valid_name(name) in [checkpoint.name for checkpoint in keeper.saved(whose)]:
        raise InvalidSpec(
            f"{whose} already has a checkpoint '{name}'; nothing was changed",
            todo=[
                "use another name",
                f"or remove the old one first: invoke checkpoint --remove {name} --name {whose}",
            ],
        )
    found = set(lifecycle.states(cluster).values())
    require_no_unfinished_restore(whose, cluster.restoring)
    if found != {"stopped"}:
        cluster.require_finished()
        lifecycle.require_running(cluster)
        seen = status.cluster_status(cluster)
        if not seen.healthy:
            raise KubedrillError(
                f"{whose} is not healthy, so its checkpoint would not be healthy either: "
                f"{seen.summary}",
                evidence=[f"{node.name}: {node.kubernetes}" for node in seen.nodes],
                todo=[
                    f"see: invoke status --name {whose}",
                    f"or save it as it is, but stop it first: invoke stop --name {whose}",
                ],
            )
    volatile.tell_losses(cluster, console.say)
    for mount in volatile.outside(cluster.spec):
        console.say(f"not in the checkpoint: {mount}")
    restart = [] if found == {"stopped"} else ["it would stop the cluster, and start it again"]
    dry_run.stop_before_change(f"save {whose} as the checkpoint '{name}'", restart)
    try:
        if found != {"stopped"}:
            lifecycle.stop(cluster, console)
        with console.step(f"checkpoint {name} of {whose} saved"):
            saved = keeper.save(whose, name)
    finally:
        if found != {"stopped"}:
            _start(cluster, console)
    return saved


def restore(
    provider: Provider, whose: str, name: str, console: Reporter, *, forget: bool = True
) -> Cluster:
    """Restore a cluster to a checkpoint, whatever the cluster's state, and start it.

    Everything that happened after the checkpoint is lost.

    Args:
        forget: whether to remove the fault journal. Callers that restore in order to undo a fault
            set False, and update the journal themselves.

    Raises:
        NotFound: no such cluster or checkpoint exists. Nothing was changed.
        KubedrillError: the nodes are pods, or the restore failed, or the cluster did not start.
            Another call begins the restore again.
    """
    before = need(provider, whose, name)
    keeper = keeper_of(provider)
    saved = next(checkpoint for checkpoint in keeper.saved(whose) if checkpoint.name == name)
    later = [node.name for node in before.nodes if node.name not in saved.nodes]
    dry_run.stop_before_change(details=[f"it would remove {node} with its disk" for node in later])
    if later:
        console.say(
            "removing nodes that were added after the checkpoint, with their disks: "
            f"{', '.join(later)}"
        )
    with console.step(f"{whose} restored to checkpoint {name}"):
        keeper.put_back(whose, name)
    # Faults that were injected after the checkpoint do not exist in the restored cluster.
    if forget:
        fault_journals.forget(whose)
    restored = clusters.attach(provider, whose)
    for mount in volatile.outside(restored.spec):
        console.say(f"not restored, and left as it is: {mount}")
    problem: KubedrillError | None = None
    try:
        publishing.republish(restored)
    except KubedrillError as error:
        # No reason to leave the cluster stopped, or to call a drill's fault not undone.
        problem = publishing.not_updated(whose, error)
    _start(restored, console)
    if problem is not None:
        console.say(str(problem))
    return restored


def remove(provider: Provider, cluster: Cluster, name: str) -> None:
    """Remove a checkpoint, or what an interrupted run left of one.

    Raises:
        NotFound: the cluster has no such checkpoint.
    """
    _require_checkpoints(cluster)
    keeper = keeper_of(provider)
    whose = cluster.spec.name
    if name == cluster.restoring:
        require_no_unfinished_restore(whose, name)
    known = [checkpoint.name for checkpoint in keeper.saved(whose)]
    if valid_name(name) in known:
        dry_run.stop_before_change()
    if dry_run.is_on() or not keeper.forget(whose, name):
        raise NotFound(
            f"there is no checkpoint '{name}' of {whose}",
            evidence=[f"checkpoints: {', '.join(known) or 'none'}"],
            todo=[f"invoke checkpoint --list --name {whose}"],
        )


def _start(cluster: Cluster, console: Reporter) -> None:
    """Start a cluster. If that is interrupted, say how to finish: VMs boot for minutes."""
    try:
        lifecycle.start_and_wait(cluster, console)
    except KeyboardInterrupt:
        name = cluster.spec.name
        console.say(f"interrupted while {name} was starting; to finish: invoke start --name {name}")
        raise


def restore_network(provider: Provider, whose: str, name: str) -> None:
    """Create a cluster's network as it was at a checkpoint, if the network is missing.

    `docker system prune` removes the network of a stopped cluster, but not its checkpoints.

    Args:
        name: the checkpoint's name. If no such checkpoint exists, nothing happens.
    """
    if (
        isinstance(provider, CheckpointStore)
        and whose in provider.clusters()
        and provider.network(whose) is None
    ):
        for saved in provider.saved(whose):
            if saved.name == name and saved.network is not None:
                dry_run.stop_before_change(details=["first it would create its network again"])
                provider.create_network(whose, saved.network)


def need(provider: Provider, whose: str, name: str) -> Cluster:
    """Raise if a cluster cannot be restored to a checkpoint. Nothing is changed."""
    valid_name(name)
    if not whose:
        raise InvalidSpec(
            f"checkpoint '{name}' needs the name of its cluster",
            todo=["add the name of the cluster: --name lab"],
        )
    found = clusters.attach(provider, whose)
    _require_checkpoints(found)
    known = [checkpoint.name for checkpoint in keeper_of(provider).saved(whose)]
    if name not in known:
        raise NotFound(
            f"there is no checkpoint '{name}' of {whose}",
            evidence=[f"checkpoints: {', '.join(known) or 'none'}"],
            todo=[f"create one with: invoke checkpoint {name} --name {whose}"],
        )
    return found


def _require_checkpoints(cluster: Cluster) -> None:
    """Raise if the nodes can have no checkpoints, before anything is stopped."""
    if not cluster.spec.kind.checkpoints:
        what = (
            f"the nodes of {cluster.spec.name} are {cluster.spec.kind.plural}, "
            "which have no checkpoints"
        )
        raise KubedrillError(what, todo=[OF_CONTAINERS])


def keeper_of(provider: Provider) -> CheckpointStore:
    """Return the provider as a store of checkpoints."""
    if not isinstance(provider, CheckpointStore):
        raise KubedrillError(
            "nodes of this provider cannot be saved as checkpoints",
            todo=[OF_CONTAINERS],
        )
    return provider


def listed(provider: Provider, whose: str) -> Sequence[Checkpoint]:
    """Return the checkpoints of a cluster; none if its provider does not support them."""
    return provider.saved(whose) if isinstance(provider, CheckpointStore) else ()


# Name of earlier releases.
take = create

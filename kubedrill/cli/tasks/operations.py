"""Commands that change an existing cluster."""

from __future__ import annotations

from invoke.context import Context

from kubedrill.cli.invoke import (
    NAME,
    NO_GUESS,
    UNNAMED,
    MayNameCheckpoint,
    MayNameCluster,
    MustName,
    console,
    friendly,
    task,
)


@task(
    help={
        "image": "name or ID of an image in Docker, an image archive, or the directory of an OCI layout",
        "as_": "the image's name in the cluster (default: the one that it has)",
        "name": NAME,
        "registry": "push it to the cluster's registry instead; nodes pull it when they need it",
    },
    klass=MustName,
)
@friendly
def load(c: Context, image: str, name: str = UNNAMED, registry: bool = False, as_: str = "") -> None:
    """Load an image into every node.

    Examples:
        invoke load shop:1
        invoke load shop.tar --as shop:2
    """
    from kubedrill.cli.commands import operations

    operations.load(console(), name, image, registry=registry, new_name=as_)


@task(
    help={
        "name": NAME,
        "of": "run a pull-through cache of this registry, named as in images: docker.io",
        "upstream": "URL of the cached registry (default: https:// and its name)",
    }
)
@friendly
def registry(c: Context, name: str = UNNAMED, of: str = "", upstream: str = "") -> None:
    """Run a registry, or a pull-through cache, in the cluster.

    Nodes try it before any other.

    Examples:
        invoke registry
        invoke registry --of docker.io
    """
    from kubedrill.cli.commands import operations

    operations.run_registry(console(), name, of, upstream)


@task(help={"name": NAME}, klass=MayNameCluster)
@friendly
def stop(c: Context, name: str = UNNAMED) -> None:
    """Stop a cluster, and keep its disks and addresses.

    Examples:
        invoke stop shop
    """
    from kubedrill.cli.commands import operations

    operations.stop(console(), name)


@task(help={"name": NAME}, klass=MayNameCluster)
@friendly
def start(c: Context, name: str = UNNAMED) -> None:
    """Start a stopped cluster.

    To create one, use `invoke up`.

    Examples:
        invoke start shop
    """
    from kubedrill.cli.commands import operations

    operations.start(console(), name)


@task(help={"name": NAME}, klass=MayNameCluster)
@friendly
def pause(c: Context, name: str = UNNAMED) -> None:
    """Pause a cluster: it keeps its memory and uses no CPU.

    Examples:
        invoke pause shop
    """
    from kubedrill.cli.commands import operations

    operations.pause(console(), name)


@task(help={"name": NAME}, klass=MayNameCluster)
@friendly
def resume(c: Context, name: str = UNNAMED) -> None:
    """Resume a paused cluster.

    Examples:
        invoke resume shop
    """
    from kubedrill.cli.commands import operations

    operations.resume(console(), name)


@task(
    klass=MayNameCheckpoint,
    help={
        "checkpoint": "name of the new checkpoint",
        "list": "list the cluster's checkpoints",
        "remove": "delete this checkpoint; the cluster is never guessed",
        "name": NAME,
    },
)
@friendly
def checkpoint(
    c: Context, checkpoint: str | None = None, list: bool = False, remove: str = "", name: str = UNNAMED
) -> None:
    """Save a whole cluster as a checkpoint.

    A running cluster stops for that, and starts again.

    Examples:
        invoke checkpoint before-upgrade
        invoke checkpoint --remove before-upgrade
    """
    from kubedrill.cli.commands import operations

    operations.checkpoint(console(), checkpoint, name, listing=list, remove=remove)


@task(
    help={"checkpoint": "name of a checkpoint, as `invoke checkpoint --list` shows it", "name": NO_GUESS},
    klass=MustName,
)
@friendly
def restore(c: Context, checkpoint: str, name: str = UNNAMED) -> None:
    """Restore a checkpoint, and lose all later changes.

    Examples:
        invoke restore before-upgrade
    """
    from kubedrill.cli.commands import operations

    operations.restore(console(), checkpoint, name)


@task(
    help={
        "control_plane": "add a control plane instead of a worker; the second one also adds a load balancer",
        "name": NAME,
    }
)
@friendly
def add_node(c: Context, control_plane: bool = False, name: str = UNNAMED) -> None:
    """Add a node, and wait until it is Ready.

    Examples:
        invoke add-node
        invoke add-node --control-plane
    """
    from kubedrill.cli.commands import operations

    operations.add_node(console(), name, control_plane=control_plane)


@task(
    help={
        "node": "the last node of its role: lab-worker-2, or worker-2",
        "name": NO_GUESS,
        "delete_data": "remove it even if pods have data on its disk: PersistentVolumes, hostPath, emptyDir",
    },
    klass=MustName,
)
@friendly
def remove_node(c: Context, node: str, name: str = UNNAMED, delete_data: bool = False) -> None:
    """Drain a node, and delete it with its disk.

    It also leaves etcd and the load balancer.

    Examples:
        invoke remove-node worker-2
    """
    from kubedrill.cli.commands import operations

    operations.remove_node(console(), node, name, delete_data=delete_data)


@task(
    help={
        "to": "the next minor version of Kubernetes, such as 1.37, or a newer patch version",
        "name": NAME,
        "show_commands": "print every command run in a node, as a person would type it there",
        "delete_data": "drain nodes even if pods have files in emptyDir volumes",
    },
    klass=MustName,
)
@friendly
def upgrade(c: Context, to: str, name: str = UNNAMED, show_commands: bool = False, delete_data: bool = False) -> None:
    """Upgrade a cluster to the next Kubernetes version.

    It goes node by node. If it is interrupted, run it again.

    Examples:
        invoke upgrade 1.35
    """
    from kubedrill.cli.commands import operations

    operations.upgrade(console(show_commands), to, name, delete_data=delete_data)


@task(help={"name": NAME, "remove": "remove the add-on manager"})
@friendly
def addons(c: Context, name: str = UNNAMED, remove: bool = False) -> None:
    """Put CoreDNS, kube-proxy and metrics-server under an add-on manager.

    Examples:
        invoke addons
    """
    from kubedrill.cli.commands import inspect

    inspect.addons(console(), name, remove=remove)

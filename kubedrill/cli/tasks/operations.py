"""Tasks that change an existing cluster."""

from __future__ import annotations

from invoke.context import Context

from kubedrill.cli.invoke import NAME, MayNameCheckpoint, MustName, console, friendly, task


@task(
    help={
        "image": "name or ID of an image in the local engine, an image archive, or the folder of an OCI layout",
        "as_": "the image's name in the cluster (default: the one that it has)",
        "name": NAME,
        "registry": "push it to the cluster's registry instead; nodes pull it when they need it",
    },
    klass=MustName,
)
@friendly
def load(c: Context, image: str, name: str = "lab", registry: bool = False, as_: str = "") -> None:
    """Load an image into every node."""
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
def registry(c: Context, name: str = "lab", of: str = "", upstream: str = "") -> None:
    """Run a registry in the cluster, which all nodes ask first: for your images, or as a cache of another registry."""
    from kubedrill.cli.commands import operations

    operations.run_registry(console(), name, of, upstream)


@task(help={"name": NAME})
@friendly
def stop(c: Context, name: str = "lab") -> None:
    """Stop a cluster: workers first, then control planes and load balancer. Disks and addresses stay."""
    from kubedrill.cli.commands import operations

    operations.stop(console(), name)


@task(help={"name": NAME})
@friendly
def start(c: Context, name: str = "lab") -> None:
    """Start a stopped cluster, with everything that was in it."""
    from kubedrill.cli.commands import operations

    operations.start(console(), name)


@task(help={"name": NAME})
@friendly
def pause(c: Context, name: str = "lab") -> None:
    """Pause a cluster: it keeps its memory and uses no CPU."""
    from kubedrill.cli.commands import operations

    operations.pause(console(), name)


@task(help={"name": NAME})
@friendly
def resume(c: Context, name: str = "lab") -> None:
    """Resume a paused cluster."""
    from kubedrill.cli.commands import operations

    operations.resume(console(), name)


@task(
    klass=MayNameCheckpoint,
    help={
        "checkpoint": "name of the new checkpoint",
        "list": "list the cluster's checkpoints",
        "remove": "remove this checkpoint",
        "name": NAME,
    },
)
@friendly
def checkpoint(
    c: Context, checkpoint: str | None = None, list: bool = False, remove: str = "", name: str = "lab"
) -> None:
    """Save a whole cluster as a checkpoint. A running cluster stops for that, and starts again."""
    from kubedrill.cli.commands import operations

    operations.checkpoint(console(), checkpoint, name, listing=list, remove=remove)


@task(help={"checkpoint": "name of a checkpoint, as `invoke checkpoint --list` shows it", "name": NAME}, klass=MustName)
@friendly
def restore(c: Context, checkpoint: str, name: str = "lab") -> None:
    """Restore a whole cluster to a checkpoint. All later changes are lost."""
    from kubedrill.cli.commands import operations

    operations.restore(console(), checkpoint, name)


@task(
    help={
        "control_plane": "add a control plane instead of a worker; the second one also adds a load balancer",
        "name": NAME,
    }
)
@friendly
def add_node(c: Context, control_plane: bool = False, name: str = "lab") -> None:
    """Add a node to a running cluster, and wait until it is Ready."""
    from kubedrill.cli.commands import operations

    operations.add_node(console(), name, control_plane=control_plane)


@task(
    help={
        "node": "the last node of its role: lab-worker-2, or worker-2",
        "name": NAME,
        "delete_data": "remove it even if pods have data on its disk: PersistentVolumes, hostPath, emptyDir",
    },
    klass=MustName,
)
@friendly
def remove_node(c: Context, node: str, name: str = "lab", delete_data: bool = False) -> None:
    """Drain a node, remove it from the cluster, etcd and the load balancer, and delete its disk."""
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
def upgrade(c: Context, to: str, name: str = "lab", show_commands: bool = False, delete_data: bool = False) -> None:
    """Upgrade a running cluster to the next Kubernetes version, node by node. If interrupted, run it again."""
    from kubedrill.cli.commands import operations

    operations.upgrade(console(show_commands), to, name, delete_data=delete_data)


@task(help={"name": NAME, "remove": "remove the add-on manager"})
@friendly
def addons(c: Context, name: str = "lab", remove: bool = False) -> None:
    """Install an add-on manager on all control planes, for CoreDNS, kube-proxy and metrics-server."""
    from kubedrill.cli.commands import inspect

    inspect.addons(console(), name, remove=remove)

"""Declare the commands that change an existing cluster."""

from invoke.context import Context

from kubedrill.cli.declaration import READS_ONLY, ByFlag, DefaultCluster, HelpGroup
from kubedrill.cli.task import (
    JSON_HELP,
    NAME_HELP,
    STRICT_NAME_HELP,
    UNNAMED,
    console,
    task,
)

_LOSE_MEMORY_HELP = (
    "stop the nodes even if that loses files in memory; the cluster is never guessed"
)


@task(
    group=HelpGroup.DAILY,
    rank=3,
    cluster=DefaultCluster.ONLY_ONE,
    effect="load the image {image} into {cluster}",
    help={
        "image": (
            "name or ID of an image in Docker or Podman, an image archive, "
            "or the directory of an OCI layout"
        ),
        "as_": "the image's name in the cluster (default: the one that it has)",
        "name": NAME_HELP,
        "registry": "push it to the cluster's registry instead; nodes pull it when they need it",
    },
    values={"as_": "NAME"},
)
def load(
    _: Context, image: str, name: str = UNNAMED, registry: bool = False, as_: str = ""
) -> None:
    """Load an image into every node.

    Examples:
        kubedrill load shop:1
        kubedrill load shop.tar --as shop:2
    """
    from kubedrill.cli.commands import operations

    operations.load(console(), name, image, registry=registry, new_name=as_)


@task(
    group=HelpGroup.APPLICATIONS,
    rank=2,
    cluster=DefaultCluster.ONLY_ONE,
    effect="run a registry in {cluster}",
    help={
        "name": NAME_HELP,
        "of": "run a pull-through cache of this registry, named as in images: docker.io",
        "upstream": "URL of the cached registry (default: https:// and its name)",
    },
    values={"of": "REGISTRY", "upstream": "URL"},
)
def registry(_: Context, name: str = UNNAMED, of: str = "", upstream: str = "") -> None:
    """Run a registry, or a pull-through cache, in the cluster.

    Nodes try it before any other.

    Examples:
        kubedrill registry
        kubedrill registry --of docker.io
    """
    from kubedrill.cli.commands import operations

    operations.run_registry(console(), name, of, upstream)


@task(
    group=HelpGroup.CLUSTERS,
    rank=1,
    cluster=DefaultCluster.ONLY_ONE,
    effect="stop {cluster}",
    word="name",
    help={"name": NAME_HELP, "delete_data": _LOSE_MEMORY_HELP},
)
def stop(_: Context, name: str = UNNAMED, delete_data: bool = False) -> None:
    """Stop a cluster, and keep its disks and addresses.

    Examples:
        kubedrill stop shop
    """
    from kubedrill.cli.commands import operations

    operations.stop(console(), name, delete_data=delete_data)


@task(
    group=HelpGroup.CLUSTERS,
    rank=2,
    cluster=DefaultCluster.ONLY_ONE,
    effect="start {cluster}",
    word="name",
    help={"name": NAME_HELP},
)
def start(_: Context, name: str = UNNAMED) -> None:
    """Start a stopped cluster.

    To create one, use `kubedrill up`.

    Examples:
        kubedrill start shop
    """
    from kubedrill.cli.commands import operations

    operations.start(console(), name)


@task(
    group=HelpGroup.CLUSTERS,
    rank=3,
    cluster=DefaultCluster.ONLY_ONE,
    effect="pause {cluster}",
    word="name",
    help={"name": NAME_HELP},
)
def pause(_: Context, name: str = UNNAMED) -> None:
    """Pause a cluster: it keeps its memory and uses no CPU.

    Examples:
        kubedrill pause shop
    """
    from kubedrill.cli.commands import operations

    operations.pause(console(), name)


@task(
    group=HelpGroup.CLUSTERS,
    rank=4,
    cluster=DefaultCluster.ONLY_ONE,
    effect="resume {cluster}",
    word="name",
    help={"name": NAME_HELP},
)
def resume(_: Context, name: str = UNNAMED) -> None:
    """Resume a paused cluster.

    Examples:
        kubedrill resume shop
    """
    from kubedrill.cli.commands import operations

    operations.resume(console(), name)


@task(
    group=HelpGroup.CLUSTERS,
    rank=5,
    cluster=ByFlag(DefaultCluster.ONLY_ONE, remove=DefaultCluster.NAMED),
    effect=ByFlag(
        "stop {cluster}, save it as a checkpoint, and start it again",
        remove="remove the checkpoint '{remove}' of {cluster}",
        list=READS_ONLY,
    ),
    word="checkpoint",
    help={
        "checkpoint": "name of the new checkpoint",
        "list": "list the cluster's checkpoints",
        "json": f"with --list: {JSON_HELP}",
        "remove": "delete this checkpoint; the cluster is never guessed",
        "name": NAME_HELP,
        "delete_data": _LOSE_MEMORY_HELP,
    },
    values={"remove": "CHECKPOINT"},
)
def checkpoint(
    _: Context,
    checkpoint: str | None = None,
    list: bool = False,
    remove: str = "",
    name: str = UNNAMED,
    delete_data: bool = False,
    json: bool = False,
) -> None:
    """Save a whole cluster as a checkpoint.

    A running cluster stops for that, and starts again.

    Examples:
        kubedrill checkpoint before-upgrade
        kubedrill checkpoint --remove before-upgrade
    """
    from kubedrill.cli.commands import operations

    operations.checkpoint(
        console(),
        checkpoint,
        name,
        listing=list,
        remove=remove,
        delete_data=delete_data,
        as_json=json,
    )


@task(
    group=HelpGroup.CLUSTERS,
    rank=6,
    cluster=DefaultCluster.NAMED,
    effect="restore {cluster} to the checkpoint '{checkpoint}', and lose all later changes",
    help={
        "checkpoint": "name of a checkpoint, as `kubedrill checkpoint --list` shows it",
        "name": STRICT_NAME_HELP,
    },
)
def restore(_: Context, checkpoint: str, name: str = UNNAMED) -> None:
    """Restore a checkpoint, and lose all later changes.

    Examples:
        kubedrill restore before-upgrade
    """
    from kubedrill.cli.commands import operations

    operations.restore(console(), checkpoint, name)


@task(
    group=HelpGroup.NODES,
    rank=2,
    cluster=DefaultCluster.ONLY_ONE,
    effect="add a node to {cluster}",
    help={
        "control_plane": (
            "add a control plane instead of a worker; the second one also adds a load balancer"
        ),
        "name": NAME_HELP,
    },
)
def add_node(_: Context, control_plane: bool = False, name: str = UNNAMED) -> None:
    """Add a node, and wait until it is Ready.

    Examples:
        kubedrill add-node
        kubedrill add-node --control-plane
    """
    from kubedrill.cli.commands import operations

    operations.add_node(console(), name, control_plane=control_plane)


@task(
    group=HelpGroup.NODES,
    rank=3,
    cluster=DefaultCluster.NAMED,
    effect="drain node {node} of {cluster}, and remove it with its disk",
    help={
        "node": "the last node of its role: lab-worker-2, or worker-2",
        "name": STRICT_NAME_HELP,
        "delete_data": (
            "remove it even if pods have data on its disk: PersistentVolumes, hostPath, emptyDir"
        ),
    },
)
def remove_node(_: Context, node: str, name: str = UNNAMED, delete_data: bool = False) -> None:
    """Drain a node, and delete it with its disk.

    It also leaves etcd and the load balancer.

    Examples:
        kubedrill remove-node worker-2
    """
    from kubedrill.cli.commands import operations

    operations.remove_node(console(), node, name, delete_data=delete_data)


@task(
    group=HelpGroup.CLUSTERS,
    rank=7,
    cluster=DefaultCluster.ONLY_ONE,
    effect="upgrade {cluster} to Kubernetes {to}, draining each node",
    help={
        "to": "the next minor version of Kubernetes, such as 1.37, or a newer patch version",
        "name": NAME_HELP,
        "show_commands": "print every command run in a node, as a person would type it there",
        "delete_data": (
            "drain nodes even if pods have files in emptyDir volumes; the cluster is never guessed"
        ),
    },
    values={"to": "VERSION"},
)
def upgrade(
    _: Context, to: str, name: str = UNNAMED, show_commands: bool = False, delete_data: bool = False
) -> None:
    """Upgrade a cluster to the next Kubernetes version.

    It goes node by node. If it is interrupted, run it again.

    Examples:
        kubedrill upgrade 1.35
    """
    from kubedrill.cli.commands import operations

    operations.upgrade(console(show_commands), to, name, delete_data=delete_data)


@task(
    group=HelpGroup.APPLICATIONS,
    rank=3,
    cluster=DefaultCluster.ONLY_ONE,
    effect=ByFlag(
        "install the add-on manager in {cluster}",
        remove="remove the add-on manager of {cluster}",
    ),
    help={"name": NAME_HELP, "remove": "remove the add-on manager"},
)
def addons(_: Context, name: str = UNNAMED, remove: bool = False) -> None:
    """Put CoreDNS, kube-proxy and metrics-server under an add-on manager.

    Examples:
        kubedrill addons
    """
    from kubedrill.cli.commands import inspect

    inspect.addons(console(), name, remove=remove)

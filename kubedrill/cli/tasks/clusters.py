"""Declare the commands that create, show, access and remove clusters."""

from collections.abc import Sequence
from typing import Any

from invoke.context import Context

from kubedrill.cli.declaration import (
    NEW_CLUSTER_SECTION,
    READS_ONLY,
    ByFlag,
    DefaultCluster,
    HelpGroup,
)
from kubedrill.cli.task import (
    CONFIG_HELP,
    JSON_HELP,
    NAME_HELP,
    STRICT_NAME_HELP,
    UNNAMED,
    console,
    task,
)
from kubedrill.cluster.loading import cluster_flags
from kubedrill.system.errors import InvalidSpec

# What `down` deletes, for the text of `--dry`.
_REMOVED = "nodes, disks with all volumes, checkpoints, network and kubeconfig entry"


@task(
    group=HelpGroup.DAILY,
    rank=1,
    cluster=DefaultCluster.OWN_CHOICE,
    effect="create or repair {cluster}, and make it the current context of your kubeconfig",
    word="name",
    command_may_follow=True,
    creates_cluster=True,
    iterable=["apply"],
    help={
        "name": "name of the cluster (default: that in --config, else $KUBEDRILL_NAME, else lab)",
        "context": "with --provider kubernetes: the context of the cluster that runs the nodes",
        "image": (
            "with --provider kubernetes: the image of nodes, if it is in a registry of your own"
        ),
        "config": CONFIG_HELP,
        "save": "with --like: only write the twin into this directory, for --config",
        "source": (
            "packages (official), conda-forge (prebuilt) or modules (compiled); default: auto"
        ),
        "keep": "keep the nodes if the bring-up fails",
        "bare": "only create nodes, on which you run kubeadm yourself: kubedrill course by-hand",
        "show_commands": "print every command run in a node, as a person would type it there",
        "verbose": "also print each setting that a twin leaves out",
        "delete_data": (
            "replace a node that has not finished joining, even if that deletes its volumes"
        ),
        "apply": "apply this manifest, directory or - as soon as the API serves; repeatable",
    },
    values={"config": "FILE", "save": "DIRECTORY", "apply": "PATH"},
    sections={
        "Flags": ["name", "apply", "save", "bare", "keep", "delete_data"],
        NEW_CLUSTER_SECTION: [*cluster_flags.FLAGS, "config", "source", "context", "image"],
        "Output": ["verbose", "show_commands"],
    },
)
def up(
    _: Context,
    name: str | None = None,
    config: str | None = None,
    source: str = "auto",
    keep: bool = False,
    show_commands: bool = False,
    verbose: bool = False,
    context: str | None = None,
    image: str | None = None,
    bare: bool = False,
    delete_data: bool = False,
    apply: Sequence[str] | None = None,
    save: str | None = None,
    **cluster: Any,
) -> None:
    """Create or repair a cluster, and add it to your kubeconfig.

    Without flags, it has one control plane and two workers. The first run builds the node image,
    which takes some minutes. On an existing cluster, it replaces what is missing, and keeps the
    settings that you leave out. Flags override --config and --like.

    Examples:
        kubedrill up
        kubedrill up --name ha --control-planes 3
        kubedrill up --workers 3 --zones 3 --apply k8s/
        kubedrill up --like production
        kubedrill up --config kubeadm-config.yaml --control-planes 3
    """
    from kubedrill.cli.commands import up as command

    output = console(show_commands, verbose=verbose)
    settings = command.collect_settings(name, cluster, host_context=context, host_image=image)
    if save is not None:
        other_flags = (settings, config, apply, bare, keep, delete_data, source != "auto")
        command.save_twin(output, cluster["like"], save, has_other_flags=any(other_flags))
        return
    command.up(
        output,
        config,
        settings,
        source=source,
        keep=keep,
        bare=bare,
        delete_data=delete_data,
        apply=apply or (),
        like=cluster["like"],
    )


@task(
    group=HelpGroup.DAILY,
    rank=2,
    cluster=DefaultCluster.OWN_CHOICE,
    effect=READS_ONLY,
    word="name",
    help={"name": "which cluster (default: all)", "json": JSON_HELP},
)
def status(_: Context, name: str | None = None, json: bool = False) -> int:
    """Show clusters and their nodes.

    If anything is unhealthy, it says what repairs that, and the exit status is 1.

    Examples:
        kubedrill status
        kubedrill status shop --json
    """
    from kubedrill.cli.commands import status as command

    return command.status(console(), name, as_json=json)


@task(
    name="exec",
    group=HelpGroup.NODES,
    rank=1,
    cluster=DefaultCluster.ONLY_ONE,
    effect="run in node {node} of {cluster}: {command}",
    help={
        "node": "lab-worker-1, or worker-1",
        "command": "a command with its flags; in quotes, a command line for bash",
        "name": f"{NAME_HELP}; before the command",
    },
)
def exec_(_: Context, node: str, command: str, name: str = UNNAMED) -> int:
    """Run a command in a node.

    Input, output and exit status pass unchanged.

    Examples:
        kubedrill exec worker-1 crictl ps -a
        kubedrill exec --name shop worker-1 "crictl ps | wc -l"
    """
    from kubedrill.cli.commands import access

    return access.execute(console(), name, node, command)


@task(
    group=HelpGroup.DAILY,
    rank=4,
    cluster=DefaultCluster.ONLY_ONE,
    effect="open a shell in node {node} of {cluster}",
    help={"node": "lab-worker-1, or worker-1", "name": NAME_HELP},
)
def shell(_: Context, node: str, name: str = UNNAMED) -> int:
    """Open a shell in a node.

    Examples:
        kubedrill shell control-plane-1
    """
    from kubedrill.cli.commands import access

    return access.open_shell(console(), name, node)


@task(
    group=HelpGroup.APPLICATIONS,
    rank=1,
    cluster=DefaultCluster.ONLY_ONE,
    effect=ByFlag(READS_ONLY, merge="add {cluster} to your kubeconfig, as the current context"),
    word="name",
    command_may_follow=True,
    help={
        "name": NAME_HELP,
        "merge": "merge it into your kubeconfig instead, and make it the current context",
    },
)
def kubeconfig(_: Context, name: str = UNNAMED, merge: bool = False) -> None:
    """Print a kubeconfig that contains only this cluster.

    Examples:
        kubedrill kubeconfig >lab.yaml
        kubedrill kubeconfig shop --merge
    """
    from kubedrill.cli.commands import access

    access.kubeconfig(console(), name, merge=merge)


@task(
    group=HelpGroup.NODES,
    rank=4,
    cluster=DefaultCluster.ONLY_ONE,
    effect="write the logs of {cluster} to a directory",
    word="name",
    help={
        "name": NAME_HELP,
        "out": "where to write (default: ~/.local/state/kubedrill/logs/NAME-TIME)",
    },
    values={"out": "DIRECTORY"},
)
def logs(_: Context, name: str = UNNAMED, out: str | None = None) -> None:
    """Collect the logs of all nodes in a directory.

    It takes journals, pod logs, manifests and kubeadm's output, even of a dead node.

    Examples:
        kubedrill logs --out logs
    """
    from kubedrill.cli.commands import access

    access.logs(console(), name, out)


@task(
    group=HelpGroup.DAILY,
    rank=8,
    cluster=ByFlag(DefaultCluster.NAMED, all=DefaultCluster.OWN_CHOICE),
    effect=ByFlag(
        f"remove {{cluster}} with its {_REMOVED}",
        all=f"remove all clusters with their {_REMOVED}",
    ),
    help={
        "name": STRICT_NAME_HELP,
        "all": "delete all clusters, and everything that interrupted runs left",
        "ignore_not_found": "exit with status 0 if the cluster does not exist",
    },
)
def down(
    _: Context,
    name: str | None = None,
    all: bool = False,
    ignore_not_found: bool = False,
) -> None:
    """Delete a cluster with all its data.

    Nodes, disks, checkpoints, network and kubeconfig entry are removed.

    Examples:
        kubedrill down
        kubedrill down --name shop --ignore-not-found
    """
    from kubedrill.cli.commands import down as command

    if all and name is not None:
        raise InvalidSpec(
            "give either --name or --all; nothing was removed",
            todo=[
                "remove one cluster: kubedrill down --name NAME",
                "or all of them: kubedrill down --all",
            ],
        )
    command.down(console(), None if all else name, ignore_not_found=ignore_not_found)

"""Handle of an existing cluster, and functions that find a cluster by its name."""

from __future__ import annotations

import contextlib
import difflib
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from kubedrill._renamed import OldName, moved_names, old_parameters
from kubedrill.clusters.health import logs
from kubedrill.config.parts import KUBERNETES, OFFICIAL, Parts, fingerprint, origin
from kubedrill.config.spec import ClusterSpec, valid_name
from kubedrill.errors import KubedrillError, NotFound
from kubedrill.host.docker.capabilities import missing_docker_capabilities
from kubedrill.kube import network
from kubedrill.kube.access import kubeconfig, kubeconfig_files
from kubedrill.providers import speed
from kubedrill.providers.base import Node, Provider
from kubedrill.providers.combined import AllProviders
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.provider import DockerProvider
from kubedrill.providers.kubernetes.provider import KubernetesProvider
from kubedrill.providers.record import Task, describe, read, require_finished, resume_command
from kubedrill.providers.vagrant.provider import VagrantProvider
from kubedrill.system import paths
from kubedrill.terminal.console import Reporter
from kubedrill.terminal.program_name import CLUSTER_VARIABLE


@old_parameters(engine="docker")
@dataclass(frozen=True)
class Platform:
    """Where this machine runs clusters: Docker, and the providers of nodes.

    Args:
        missing: the Linux capabilities that Docker lacks.
    """

    docker: Docker
    provider: Provider
    missing: frozenset[str]

    # Name of earlier releases.
    engine = OldName("docker")


@dataclass(frozen=True)
class Cluster:
    """An existing cluster, in any state.

    Args:
        api_host: 127.0.0.1, or the address of the API endpoint if nodes are not containers.
        slow: how many times slower than real hardware the nodes are.
        upgrading: the Kubernetes minor version that an unfinished upgrade goes to; '' if there is
            none.
        restoring: the checkpoint of an unfinished restore; '' if there is none.
        source: 'modules' or 'packages', from which the first nodes were built; '' if that was not
            recorded.
        proxy: URL of the HTTP proxy through which this machine reaches the nodes; '' for none.
        adding: the node whose addition was interrupted, such as worker-3; '' for none.
        removing: the control plane whose removal was interrupted, and with it that of the load
            balancer; '' for none.
        installing: 'by hand' until a learner has installed Kubernetes on the nodes of `up --bare`;
            '' otherwise.
        parts: what the nodes are made of. Empty if an older release made the cluster.
    """

    spec: ClusterSpec
    nodes: tuple[Node, ...]
    api_port: int
    api_host: str = "127.0.0.1"
    slow: float = 1.0
    upgrading: str = ""
    restoring: str = ""
    source: str = ""
    proxy: str = ""
    adding: str = ""
    removing: str = ""
    installing: str = ""
    parts: Parts = ()

    @property
    def pulls(self) -> bool:
        """Whether Kubernetes is the official build.

        If so, nodes can be expected to reach upstream's registries.
        """
        if not self.parts:
            return self.source == "packages"
        return origin(self.parts, KUBERNETES) == OFFICIAL

    @property
    def made(self) -> tuple[str, ...]:
        """Tags for the history of measurements: emulated VMs, and the parts of nodes.

        These properties influence measurements, but are not in the spec.
        """
        from kubedrill.results import history

        tags = []
        if self.slow > 1 or speed.clock_slowdown():
            tags.append(history.EMULATED)
        if self.pulls:
            tags.append(history.PACKAGES)
        if self.parts:
            tags.append(f"parts={fingerprint(self.parts)}")
        return tuple(tags)

    @property
    def server(self) -> str:
        """URL of the API, as this machine reaches it."""
        return f"https://{self.api_host}:{self.api_port}"

    @property
    def shares_kernel(self) -> bool:
        """Whether the nodes have this host's kernel, and so its clock and processors."""
        return self.spec.kind.shares_kernel and not self.proxy

    @property
    def unfinished(self) -> dict[Task, str]:
        """Interrupted tasks, each with its checkpoint, version or node."""
        tasks: dict[Task, str] = {
            "install": self.installing,
            "restore": self.restoring,
            "upgrade": self.upgrading,
            "remove-node": self.removing,
            "add-node": self.adding,
        }
        return {task: subject for task, subject in tasks.items() if subject}

    @property
    def interrupted(self) -> str:
        """Interrupted tasks in words, with the commands that continue them; '' for none."""
        return " and an ".join(
            describe(self.spec.name, task, subject) for task, subject in self.unfinished.items()
        )

    def limit(self, seconds: float) -> float:
        """Scale a time limit that is meant for real hardware to the speed of these nodes."""
        return speed.limit(seconds, self.slow)

    def require_finished(self, *but: Task, ignore: Collection[Task] = ()) -> None:
        """Raise if a command was interrupted, other than those in `ignore`.

        Older programs name them in `but`.
        """
        require_finished(self.spec.name, self.unfinished, (*but, *ignore))

    def node(self, name: str) -> Node:
        """Return a node by its host name, with or without the cluster's name in front."""
        for node in self.nodes:
            if name in (node.name, node.name.removeprefix(f"{self.spec.name}-")):
                return node
        raise NotFound(
            f"the cluster {self.spec.name} has no node '{name}'",
            evidence=[f"nodes: {', '.join(node.name for node in self.nodes)}"],
            todo=[f"see: invoke status --name {self.spec.name}"],
        )

    def running(self) -> tuple[Node, ...]:
        """Return the nodes that are running."""
        return tuple(node for node in self.nodes if node.state() == "running")

    def admin_conf(self) -> str:
        """Return an administrator's kubeconfig that works on this machine."""
        for node in self.nodes:
            if node.role == "control-plane":
                with contextlib.suppress(NotFound):
                    text = logs.text_of(node.read_tree("/etc/kubernetes/admin.conf"))
                    return kubeconfig.standalone(self.spec.name, text, self.server, self.proxy)
        # `up` does not touch nodes on which a learner installs Kubernetes.
        if self.installing:
            command = resume_command(self.spec.name, "install", "")
        else:
            command = f"invoke up --name {self.spec.name}"
        raise NotFound(
            f"no control plane of {self.spec.name} has a kubeconfig", todo=[f"run: {command}"]
        )


def local_platform(console: Reporter) -> Platform:
    """Return the platform of this machine: Docker and the providers of nodes."""
    missing = frozenset(missing_docker_capabilities() or ())
    docker = Docker()
    providers = AllProviders(
        DockerProvider(docker, missing, console.command),
        VagrantProvider(console.command),
        KubernetesProvider(console.command, files=kubeconfig_files.listed),
    )
    return Platform(docker, providers, missing)


def attach(provider: Provider, name: str) -> Cluster:
    """Return the handle of an existing cluster.

    Raises:
        NotFound: no cluster has that name, or its network is missing.
        KubedrillError: the cluster was not created by `up`.
    """
    node_network = provider.network(name)
    if node_network is None:
        cluster_names = provider.clusters()
        if name in cluster_names:
            from kubedrill.bootstrap.repair import losses

            raise losses.without_network(provider, name)
        raise no_such_cluster(name, cluster_names)
    stored = read(node_network.metadata, name)
    return Cluster(
        spec=stored.spec,
        nodes=tuple(provider.nodes(name)),
        api_port=stored.api.port,
        api_host=stored.api.host,
        slow=provider.slowness(name),
        upgrading=stored.unfinished.get("upgrade", ""),
        restoring=stored.unfinished.get("restore", ""),
        source=stored.source,
        proxy=stored.api.proxy,
        adding=stored.unfinished.get("add-node", ""),
        removing=stored.unfinished.get("remove-node", ""),
        installing=stored.unfinished.get("install", ""),
        parts=stored.parts,
    )


def no_such_cluster(name: str, others: Sequence[str], *, create: bool = True) -> NotFound:
    """Return the error for a name that no cluster has.

    With `create`, it offers to create the cluster.
    """
    bare_name = name.removeprefix(kubeconfig.PREFIX)  # the user may have named kubectl's context
    guesses = difflib.get_close_matches(bare_name, others, n=1)
    todo = [f"did you mean: --name {guess}" for guess in guesses]
    if others and not todo:
        todo.append(
            f"name one of them with --name, or for all commands: export {CLUSTER_VARIABLE}=NAME"
        )
    if create:
        with contextlib.suppress(ValueError):  # no cluster can have that name
            advice = f"create it: invoke up --name {valid_name(name)}"
            todo.append(f"or {advice}" if todo else advice)
    return NotFound(
        f"there is no cluster '{name}'",
        evidence=[f"clusters: {', '.join(others) or 'none'}"],
        todo=todo,
    )


def require_no_unfinished_upgrade(cluster: Cluster) -> None:
    """Raise if an upgrade was interrupted. A node that joins then could match neither version."""
    cluster.require_finished(ignore=["restore", "remove-node", "add-node"])


def addresses(provider: Provider, name: str) -> network.Addresses:
    """Return the addresses in a cluster's network."""
    node_network = provider.network(name)
    if node_network is None:
        raise KubedrillError(
            f"the network of {name} is missing",
            todo=[f"remove the rest: invoke down --name {name}"],
        )
    return network.Addresses(IPv4Network(node_network.subnet))


def log_folder(name: str) -> Path:
    """Create a directory for the logs of a cluster, and return its path."""
    return paths.new_folder(paths.state() / "logs", f"{name}-")


# Names of earlier releases.
Lab = Platform
lab = local_platform
need_one_version = require_no_unfinished_upgrade

# A released name that has moved to another module.
_MOVED = {"require_no_unfinished_removal": "kubedrill._compat.clusters"}
if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__, _MOVED)

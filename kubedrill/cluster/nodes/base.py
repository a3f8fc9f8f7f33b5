"""Define the interfaces of nodes and providers, and the data types that they exchange.

The protocols marked `runtime_checkable` are optional features of a provider.
"""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol, runtime_checkable

from kubedrill.cluster.nodes.time_limit import has_timed_out, with_timeout
from kubedrill.system.errors import CommandFailed, KubedrillError, NotFound
from kubedrill.system.shell import Result
from kubedrill.system.terminal import command_log

if TYPE_CHECKING:
    from kubedrill.cluster.config.spec import ClusterSpec

Role = Literal["control-plane", "worker", "etcd", "load-balancer"]
# Roles of the nodes that run a kubelet and have a Node object in Kubernetes.
KUBERNETES_ROLES: tuple[Role, ...] = ("control-plane", "worker")
# Order in which nodes are listed. The first node of a cluster serves its API endpoint.
ROLES: tuple[Role, ...] = ("load-balancer", "control-plane", "etcd", "worker")
State = Literal["running", "paused", "stopped"]
# Callback that logs commands for --show-commands. Its arguments are the name of a node, the command
# that runs in that node, and the command's standard input.
Observer = Callable[[str, Sequence[str], str | None], None]


class DisksInUse(KubedrillError):
    """Removal of a cluster that left volumes, because containers of the user mount them.

    Args:
        removed: descriptions of the parts that were removed, so that callers can still list them.
        used: the names of these containers, by volume.
    """

    def __init__(
        self, cluster: str, removed: Sequence[str], used: Mapping[str, Sequence[str]]
    ) -> None:
        evidence = [f"{volume}: mounted by {', '.join(users)}" for volume, users in used.items()]
        super().__init__(
            f"{cluster} is removed, except for volumes that your own containers mount",
            evidence=evidence,
            todo=[f"when you have removed these containers: kubedrill down --name {cluster}"],
        )
        self.removed = removed


@dataclass(frozen=True)
class NodeSpec:
    """Description of a node to create.

    Args:
        address: the IPv4 address in the cluster's subnet. A node keeps its address for life.
        image: the container image. For a VM, the path of the Vagrant box.
        stores: the image stores that the node mounts, by Kubernetes version. Each is a volume name
            or, for a VM, the path of a disk. The node starts with the first store.
        publish: ports to publish on Docker's host, as {(node port, protocol): host port}.
        mounts: files and directories of the host, as (host path, node path, read-only).
        memory: in MiB. With 0, a VM gets the default of its role, and a container has no limit.
        cpus: number of cores; 0 has the same meaning as for `memory`.
        ipv6: whether the node also gets an IPv6 address, which is derived from `address`.
    """

    name: str
    role: Role
    address: str
    image: str
    stores: Mapping[str, str] = field(default_factory=dict)
    publish: Mapping[tuple[int, str], int] = field(default_factory=dict)
    mounts: Sequence[tuple[str, str, bool]] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    memory: int = 0
    cpus: float = 0
    ipv6: bool = False

    @property
    def first_store_version(self) -> str:
        """Kubernetes version of the image store with which the node starts; '' without stores."""
        return next(iter(self.stores), "")


@dataclass(frozen=True)
class NetworkSpec:
    """Network of a cluster, and the metadata by which the cluster is found again."""

    subnet: str
    metadata: Mapping[str, str]


@dataclass(frozen=True)
class File:
    """File to write into a node.

    Args:
        is_needed: decides what happens if the path is inside a host directory that the user has
            mounted into the node. If True, the write fails. If False, the file is skipped.
    """

    path: str
    content: str
    mode: int = 0o644
    is_needed: bool = True


class Node(Protocol):
    """One machine of a cluster."""

    @property
    def name(self) -> str:
        """Host name of the node."""
        ...

    @property
    def role(self) -> Role: ...

    @property
    def address(self) -> str:
        """IPv4 address in the cluster's network."""
        ...

    def state(self) -> State:
        """Return whether the node is running, paused or stopped.

        Raises:
            NotFound: the node is missing.
        """
        ...

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
        show: bool = True,
    ) -> Result:
        """Run a command in the node and wait until it ends.

        Args:
            timeout: seconds until the command is stopped.
            show: whether --show-commands prints the command. Pass False for polling commands.

        Raises:
            CommandFailed: the exit status was not 0 (with `check`), or the command ran out of time.
            NotFound: the node is missing or not running.
        """
        ...

    def write(self, files: Sequence[File]) -> None:
        """Write files that root owns, and create missing directories.

        Files are never written into a host directory that the user has mounted (see `File`).
        """
        ...

    def send(self, source: Path, path: str) -> None:
        """Copy a file of any size from this machine into the node."""
        ...

    def journal(self) -> str:
        """Return the node's systemd journal as text. Works on a stopped node too."""
        ...

    def console(self) -> str:
        """Return the node's console output, which covers the boot before journald starts."""
        ...

    def read_tree(self, path: str) -> bytes:
        """Return a tar of a file or directory in the node. Works on a stopped node too.

        Raises:
            NotFound: the path is missing.
        """
        ...

    def stream_tree(self, path: str) -> Iterator[bytes]:
        """Yield the tar of `read_tree` in pieces, for a tree that may not fit in memory."""
        ...

    def stop(self) -> None:
        """Shut the node down cleanly."""
        ...

    def start(self) -> None:
        """Start the node again after `stop` or `kill`."""
        ...

    def kill(self) -> None:
        """Stop the node immediately, as a power cut would.

        The node sends no more packets, not even to close a connection.
        """
        ...

    def pause(self) -> None:
        """Freeze every process in the node."""
        ...

    def resume(self) -> None:
        """Let the processes of a paused node continue."""
        ...

    def remove(self) -> None:
        """Remove the node and its disk, whatever the node's state. A missing node is no error."""
        ...

    def shell_argv(self, command: Sequence[str]) -> Sequence[str]:
        """Return the local command that runs `command` in the node, with a terminal."""
        ...

    def attach(self, command: Sequence[str], *, terminal: bool) -> int:
        """Run a command in the node on this process's standard streams, and return its exit status.

        Args:
            terminal: allocate a pseudo-terminal. Requires that this process's stdin is a terminal.
        """
        ...


def names(nodes: Sequence[Node]) -> list[str]:
    return [node.name for node in nodes]


class NamedNode:
    """Base class of the node implementations, which holds a node's name, role and address."""

    def __init__(self, name: str, role: Role, address: str, observer: Observer) -> None:
        self._name = name
        self._role = role
        self._address = address
        self._observer = observer

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._name})"

    @property
    def name(self) -> str:
        return self._name

    @property
    def role(self) -> Role:
        return self._role

    @property
    def address(self) -> str:
        return self._address

    def run(
        self,
        argv: Sequence[str],
        *,
        stdin: str | None = None,
        check: bool = True,
        timeout: float | None = None,
        show: bool = True,
    ) -> Result:
        def describe() -> str:
            # A command that is not shown may have a key among its arguments, or in its input.
            return command_log.format_command(argv, stdin) if show else f"{argv[0]} ..."

        if show:
            self._observer(self._name, argv, stdin)
        began_at = time.monotonic()
        execute = partial(self._execute, with_timeout(argv, timeout), stdin, timeout)
        result = command_log.record(self._name, describe, execute)
        if has_timed_out(result.status, timeout, began_at):
            # An exit status of None means "timed out".
            raise CommandFailed(self._pasteable(argv), None, result.output, self._name)
        if check and result.status != 0:
            raise CommandFailed(self._pasteable(argv), result.status, result.output, self._name)
        return result

    def _execute(self, command: Sequence[str], stdin: str | None, timeout: float | None) -> Result:
        """Run a command that ends itself after `timeout`. Raise if the node does not run."""
        raise NotImplementedError

    def _pasteable(self, argv: Sequence[str]) -> str:
        """Return a command line for the host that runs a command in this node."""
        raise NotImplementedError

    def _build_state_error(self, state: str) -> KubedrillError:
        """Return the error for a node whose state does not allow what was requested."""
        if state == "stopped":
            return NotFound(f"the node {self._name} is not running", todo=["see: kubedrill status"])
        return KubedrillError(f"the node {self._name} is {state}", todo=["see: kubedrill status"])


class Provider(Protocol):
    """Source of nodes: containers, VMs or pods."""

    def check(self) -> None:
        """Raise if this provider cannot be used.

        Raises:
            DaemonUnavailable: Docker does not answer. The error suggests what to do.
        """
        ...

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters, including partly created and partly removed ones."""
        ...

    def create_network(self, cluster: str, network: NetworkSpec) -> None: ...

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing."""
        ...

    def slowness(self, cluster: str) -> float:
        """Return the slowdown of the cluster's nodes.

        The factor is 1 if nodes are as fast as real hardware, or if there are none yet.
        """
        ...

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets that a new network must not overlap, besides this machine's routes."""
        ...

    def kept_open(self) -> AbstractContextManager[None]:
        """Return a context in which connections to nodes are reused between commands.

        This speeds up code that runs many commands in nodes. Do not pause a node inside the
        context.
        """
        ...

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a node and start it.

        Raises:
            KubedrillError: the node could not be created. Its unfinished parts were removed.
        """
        ...

    def nodes(self, cluster: str) -> Sequence[Node]:
        """Return the cluster's nodes, running or not, in the order of their roles and numbers."""
        ...

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove a cluster's nodes, disks and network. Return a description of each of them."""
        ...


@runtime_checkable
class ProviderHooks(Protocol):
    """Optional methods of a provider that has its own prerequisites and its own metadata."""

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if this machine lacks something that the nodes of a cluster need besides Docker."""
        ...

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the provider-specific metadata that `create_network` needs for a new cluster.

        Args:
            image: the image of the cluster's nodes.
        """
        ...

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the image stores of existing nodes, as `NodeSpec.stores`.

        A node that is added later must mount these same stores. The stores that a newer version
        of kubedrill builds may lack images that the cluster uses.
        """
        ...


@runtime_checkable
class Resizable(Protocol):
    """Provider that can update a cluster's metadata, which adding or removing nodes requires."""

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        """Replace all metadata of a cluster. A restore brings back the metadata of the checkpoint.

        Raises:
            NotFound: the cluster is missing.
        """
        ...


@dataclass(frozen=True)
class Checkpoint:
    """Saved state of a whole cluster, taken while the cluster was stopped.

    Args:
        taken: when the checkpoint was taken, as a Unix timestamp.
        nodes: the names of the saved nodes.
        mebibytes: the size of the saved disks.
        network: the cluster's subnet and metadata at that time.
    """

    name: str
    taken: float
    nodes: tuple[str, ...]
    mebibytes: int
    network: NetworkSpec | None = None


@runtime_checkable
class CheckpointStore(Protocol):
    """Provider that can save and restore checkpoints. `remove_cluster` removes them too."""

    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        """Save the disks of all nodes of a cluster, and how the nodes were created.

        Raises:
            NotFound: the cluster has no nodes.
            KubedrillError: a node is not stopped, or the checkpoint exists already. Nothing is
                saved then.
        """
        ...

    def put_back(self, cluster: str, checkpoint: str) -> None:
        """Restore a checkpoint: replace all nodes, in any state, by its stopped nodes.

        To finish an interrupted restore, call this method again; it never modifies the checkpoint.
        Until the restore has finished, the cluster's metadata hold the name of the checkpoint
        under the key `record.RESTORING`.

        Raises:
            NotFound: the checkpoint is missing. Nothing was changed.
            KubedrillError: the restore failed.
        """
        ...

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        """Return the complete checkpoints of a cluster, oldest first."""
        ...

    def forget(self, cluster: str, checkpoint: str) -> bool:
        """Remove a checkpoint, or what is left of an incomplete one. The cluster stays as it is.

        Returns:
            Whether there was anything to remove.
        """
        ...


@runtime_checkable
class DiskKeeper(Protocol):
    """Provider that keeps the disk of a lost node.

    For example, the volume of a container still exists after the container was removed.
    """

    def lost_disks(self, cluster: str) -> Mapping[str, str]:
        """Return the location of each lost node's disk, by host name.

        Nodes that never joined the Kubernetes cluster are left out.
        """
        ...

    def set_aside(self, cluster: str, node: str) -> str:
        """Rename the disk of a lost node, so that a new node of that name gets an empty disk.

        Returns:
            The new location of the disk, in words for the user. `remove_cluster` removes the disk.

        Raises:
            KubedrillError: the disk could not be copied. It stays where it was.
        """
        ...


class ClusterNodes(Protocol):
    """Nodes of a cluster, as `Cluster` in cluster/operate/cluster.py offers them."""

    @property
    def nodes(self) -> Sequence[Node]:
        """Nodes of the cluster, running or not."""
        ...

    @property
    def slow(self) -> float:
        """The nodes' slowdown."""
        ...

    def node(self, name: str) -> Node:
        """Return the node with this name.

        Raises:
            NotFound: the node is missing.
        """
        ...


def role_of(key: str) -> Role:
    """Return the role of a node by its key: load-balancer, control-plane-N, etcd-N or worker-N."""
    return next(role for role in ROLES if key == role or key.rpartition("-")[0] == role)

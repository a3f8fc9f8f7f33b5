"""Protocols of a node and a provider, and what nodes of all providers share."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol, runtime_checkable

from kubedrill.errors import KubedrillError, NotFound
from kubedrill.system.shell import Result

if TYPE_CHECKING:
    from kubedrill.config.spec import ClusterSpec

Role = Literal["control-plane", "worker", "etcd", "load-balancer"]
# Roles of the nodes that Kubernetes knows. It does not know the other nodes.
KUBERNETES: tuple[Role, ...] = ("control-plane", "worker")
# Order in which machines are listed. The first one has the API endpoint.
ROLES: tuple[Role, ...] = ("load-balancer", "control-plane", "etcd", "worker")
State = Literal["running", "paused", "stopped"]
# Called with the name of a node, a command that runs in it, and the command's standard input.
Observer = Callable[[str, Sequence[str], str | None], None]


@dataclass(frozen=True)
class NodeSpec:
    """Description of a node to create.

    Args:
        address: the IPv4 address in the cluster's subnet. A node keeps its address for life.
        image: the container image, or the path of the box for a VM.
        stores: the image stores that the node mounts, by Kubernetes version: a volume, or the path
            of a disk for a VM. The node uses the first one.
        publish: ports of the node that are published on Docker's host: {(node port, protocol): host
            port}.
        mounts: files and directories of the host: (host path, node path, read-only).
        memory: MiB; 0 for a VM of the role's default size, or a container without a limit.
        cpus: cores; 0 has the same meaning as for `memory`.
        ipv6: whether the node also gets the address that `kubedrill.config.ipv6.address` returns.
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


@dataclass(frozen=True)
class NetworkSpec:
    """Network of a cluster, and the metadata by which the cluster is found again."""

    subnet: str
    metadata: Mapping[str, str]


@dataclass(frozen=True)
class File:
    """File to write into a node.

    Args:
        is_needed: decides what happens if the path is inside a mount of the user. A needed file
            is then an error. Any other file, such as a log, is skipped.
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
    def role(self) -> Role:
        """Role of the node in the cluster."""
        ...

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
            show: whether --show-commands prints the command. Repeated reads need not be printed.

        Raises:
            CommandFailed: the exit status was not 0 (with `check`), or the command ran out of time.
            NotFound: the node is missing or not running.
        """
        ...

    def write(self, files: Sequence[File]) -> None:
        """Write files that root owns, and create missing directories.

        Never write into a mount of the user's.
        """
        ...

    def send(self, source: Path, path: str) -> None:
        """Copy a file of any size from this machine into the node."""
        ...

    def journal(self) -> str:
        """Return the journal of the node's services as text. Works on a stopped node too."""
        ...

    def console(self) -> str:
        """Return what the node printed before its journal began."""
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
        """Shut the node down in order."""
        ...

    def start(self) -> None:
        """Start the node again after `stop` or `kill`."""
        ...

    def kill(self) -> None:
        """Stop the node at once, as a power cut would.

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
            terminal: give the command a terminal of its own. This process's standard input is one.
        """
        ...


def names(nodes: Sequence[Node]) -> list[str]:
    """Return the names of nodes."""
    return [node.name for node in nodes]


class NamedNode:
    """Base class of all kinds of nodes: name, role and address."""

    def __init__(self, name: str, role: Role, address: str, observer: Observer) -> None:
        self._name = name
        self._role = role
        self._address = address
        self._observer = observer

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._name})"

    @property
    def name(self) -> str:
        """Host name of the node."""
        return self._name

    @property
    def role(self) -> Role:
        """Role of the node in the cluster."""
        return self._role

    @property
    def address(self) -> str:
        """IPv4 address in the cluster's network."""
        return self._address

    def _build_state_error(self, state: str) -> KubedrillError:
        """Return the error for a node whose state does not allow what was requested."""
        if state == "stopped":
            return NotFound(f"the node {self._name} is not running", todo=["see: invoke status"])
        return KubedrillError(f"the node {self._name} is {state}", todo=["see: invoke status"])


class Provider(Protocol):
    """Source of nodes: containers, VMs or pods."""

    def check(self) -> None:
        """Raise if this provider cannot be used.

        Raises:
            DaemonUnavailable: Docker does not answer. The error suggests what to do.
        """
        ...

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters of which any part exists."""
        ...

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's network."""
        ...

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing."""
        ...

    def slowness(self, cluster: str) -> float:
        """Return how many times slower than real hardware the cluster's nodes are.

        The factor is 1 if nodes are as fast as real hardware, or if there are none yet.
        """
        ...

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets that a new network must not overlap, besides this machine's routes."""
        ...

    def kept_open(self) -> AbstractContextManager[None]:
        """Keep connections to nodes open during this context, if a new connection takes time.

        This helps code that runs many commands in nodes. No node may be paused meanwhile.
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
        """Remove nodes, disks and network. Return what was removed."""
        ...


@runtime_checkable
class ProviderHooks(Protocol):
    """Provider with prerequisites of its own, and with settings to store with a cluster."""

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if this machine lacks something that the nodes of a cluster need besides Docker."""
        ...

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the metadata that `create_network` needs besides the cluster's record.

        Args:
            image: the image of the cluster's nodes.
        """
        ...

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the image stores of existing nodes, as `NodeSpec.stores`.

        A later node must use the same stores, since those of a newer kubedrill lack images.
        """
        ...


@runtime_checkable
class Resizable(Protocol):
    """Provider that can change a cluster's metadata, and so its number of nodes."""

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
        taken: seconds since 1970.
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

        An interrupted restore is finished by running it again, because the checkpoint is only read.
        Until the restore has finished, the metadata of the cluster's network contain the name of
        the checkpoint as `record.RESTORING`.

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
    """Provider whose nodes can be lost without their disks.

    A removed container leaves its volume, for example.
    """

    def lost_disks(self, cluster: str) -> Mapping[str, str]:
        """Return where the disks of lost nodes are, by host name.

        Only nodes that had joined count.
        """
        ...

    def set_aside(self, cluster: str, node: str) -> str:
        """Rename the disk of a lost node, so that a new node of that name gets an empty disk.

        Returns:
            Where the disk is now. `remove_cluster` removes it.

        Raises:
            KubedrillError: the disk could not be copied. It stays where it was.
        """
        ...


class ClusterNodes(Protocol):
    """Nodes of a cluster, for code that works on them.

    `Cluster` in clusters/cluster.py implements this protocol.
    """

    @property
    def nodes(self) -> Sequence[Node]:
        """Nodes of the cluster, running or not."""
        ...

    @property
    def slow(self) -> float:
        """How many times slower than real hardware the nodes are."""
        ...

    def node(self, name: str) -> Node:
        """Return the node with this name.

        Raises:
            NotFound: the node is missing.
        """
        ...


# Names of earlier releases.
Changeable = Resizable
Computers = ClusterNodes
Keeper = CheckpointStore
Particular = ProviderHooks
Saved = Checkpoint

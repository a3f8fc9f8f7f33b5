"""Offer containers, VMs and pods as one provider."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence

from kubedrill.config.node_kinds import CONTAINERS, KINDS, PODS, VMS
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import OF_CONTAINERS, KubedrillError, NotFound
from kubedrill.providers.base import (
    Checkpoint,
    CheckpointStore,
    DiskKeeper,
    NetworkSpec,
    Node,
    NodeSpec,
    Provider,
    ProviderHooks,
    Resizable,
)
from kubedrill.system import dry_run

# Metadata key of a network: the provider of the cluster's nodes.
KIND = "provider"


class AllProviders:
    """Provider of containers, VMs and pods."""

    def __init__(
        self, containers: Provider, machines: Provider, pods: Provider | None = None
    ) -> None:
        self._containers = containers
        self._others = {VMS: machines, **({PODS: pods} if pods else {})}

    def check(self) -> None:
        """Raise if containers cannot be used. VMs need containers too, which build their parts."""
        self._containers.check()

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if this machine lacks something that the nodes of a cluster need."""
        if isinstance(provider := self._others.get(spec.provider, self._containers), ProviderHooks):
            provider.check_for(spec)

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return what the provider of a new cluster needs, and its name.

        Containers are those without a name.
        """
        provider = self._others.get(spec.provider, self._containers)
        own = provider.settings(spec, image) if isinstance(provider, ProviderHooks) else {}
        return own if provider is self._containers else {KIND: spec.provider, **own}

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the image stores of a cluster's nodes."""
        of = self._of(cluster)
        return of.stores(cluster) if isinstance(of, ProviderHooks) else {}

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters of which any part exists.

        Pods come before clusters that may host them.
        """
        pods = self._others[PODS].clusters() if PODS in self._others else ()
        return [
            *pods,
            *sorted({*self._others[VMS].clusters(), *self._containers.clusters()} - {*pods}),
        ]

    @dry_run.forbidden
    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's network with the provider that the metadata name."""
        kind = network.metadata.get(KIND, CONTAINERS)
        self._others.get(kind, self._containers).create_network(cluster, network)

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing."""
        return self._of(cluster).network(cluster)

    def slowness(self, cluster: str) -> float:
        """Return how many times slower than real hardware the cluster's nodes are."""
        return self._of(cluster).slowness(cluster)

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets of all networks."""
        others = (subnet for other in self._others.values() for subnet in other.used_subnets())
        return [*self._containers.used_subnets(), *others]

    @contextlib.contextmanager
    def kept_open(self) -> Iterator[None]:
        """Keep connections to nodes open during this context."""
        with contextlib.ExitStack() as kept:
            for each in (self._containers, *self._others.values()):
                kept.enter_context(each.kept_open())
            yield

    @dry_run.forbidden
    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a node with the cluster's provider, and start it."""
        return self._of(cluster).create_node(cluster, spec)

    def nodes(self, cluster: str) -> Sequence[Node]:
        """Return the cluster's nodes, running or not."""
        return self._of(cluster).nodes(cluster)

    @dry_run.forbidden
    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove everything that belongs to a cluster."""
        return self._of(cluster).remove_cluster(cluster)

    @dry_run.forbidden
    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        """Replace all metadata of a cluster."""
        of = self._of(cluster)
        if not isinstance(of, Resizable):
            raise KubedrillError(
                f"{cluster} is made of {self._kind(cluster)}, and cannot change its size",
                todo=[OF_CONTAINERS],
            )
        of.change(cluster, metadata)

    @dry_run.forbidden
    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        """Save a cluster as a checkpoint."""
        return self._keeper(cluster).save(cluster, checkpoint)

    @dry_run.forbidden
    def put_back(self, cluster: str, checkpoint: str) -> None:
        """Replace the nodes of a cluster by those of a checkpoint."""
        self._keeper(cluster).put_back(cluster, checkpoint)

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        """Return the checkpoints of a cluster; none if its provider has no checkpoints."""
        of = self._of(cluster)
        return of.saved(cluster) if isinstance(of, CheckpointStore) else ()

    @dry_run.forbidden
    def forget(self, cluster: str, checkpoint: str) -> bool:
        """Remove a checkpoint."""
        return self._keeper(cluster).forget(cluster, checkpoint)

    def lost_disks(self, cluster: str) -> Mapping[str, str]:
        """Return the disks of lost nodes, by host name;
        none if the provider keeps no such disks.
        """
        of = self._of(cluster)
        return of.lost_disks(cluster) if isinstance(of, DiskKeeper) else {}

    @dry_run.forbidden
    def set_aside(self, cluster: str, node: str) -> str:
        """Rename the disk of a lost node."""
        of = self._of(cluster)
        if not isinstance(of, DiskKeeper):
            raise NotFound(f"{node} has left no disk")
        return of.set_aside(cluster, node)

    def _keeper(self, cluster: str) -> CheckpointStore:
        of = self._of(cluster)
        if not isinstance(of, CheckpointStore):
            raise KubedrillError(
                f"{cluster} is made of {self._kind(cluster)}, and has no checkpoints",
                todo=[OF_CONTAINERS],
            )
        return of

    def _of(self, cluster: str) -> Provider:
        return self._others.get(self._provider(cluster), self._containers)

    def _kind(self, cluster: str) -> str:
        return KINDS[self._provider(cluster)].plural

    def _provider(self, cluster: str) -> str:
        return next(
            (kind for kind, other in self._others.items() if cluster in other.clusters()),
            CONTAINERS,
        )


# Name of earlier releases.
Places = AllProviders

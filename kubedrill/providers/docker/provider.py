"""Create and remove nodes that are containers."""

from __future__ import annotations

import contextlib
import functools
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, cast

from kubedrill._renamed import old_parameters
from kubedrill.config import ipv6, node_paths
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import DaemonUnavailable, KubedrillError, MissingPrerequisite
from kubedrill.host.docker import ssh_ports
from kubedrill.providers import speed
from kubedrill.providers.base import (
    KUBERNETES,
    Checkpoint,
    NetworkSpec,
    Node,
    NodeSpec,
    Observer,
    Role,
)
from kubedrill.providers.docker import bridges, daemon_host, entrance, guests, ports, refusals
from kubedrill.providers.docker import labels as docker_labels
from kubedrill.providers.docker.commands.shells import SHELL, Shells
from kubedrill.providers.docker.docker_client import Docker
from kubedrill.providers.docker.labels import ADDRESS, ADDRESS6, CLUSTER, META, ROLE
from kubedrill.providers.docker.limits import Limits
from kubedrill.providers.docker.node import DockerNode
from kubedrill.providers.docker.storage import mounts
from kubedrill.providers.docker.storage.checkpoints import DockerCheckpoints, images_of
from kubedrill.providers.docker.storage.disks import DockerDisks
from kubedrill.providers.errors import DisksInUse
from kubedrill.providers.nodes import in_order
from kubedrill.providers.record import PROXY
from kubedrill.system.wait import until

STORES = "/opt/kubedrill/stores"
# Metadata key of clusters that were created on a slow host: how many times slower than real
# hardware it is.
SLOWNESS = "slowness"
# Metadata key of clusters whose network has IPv6, too.
IPV6 = "ipv6"
# A new network namespace takes the host's default, which may switch IPv6 off.
_IPV6_SYSCTLS = {
    "net.ipv6.conf.all.disable_ipv6": "0",
    "net.ipv6.conf.default.disable_ipv6": "0",
    "net.ipv6.conf.all.forwarding": "1",
}
_REMOVE_SECONDS = 60


class DockerProvider:
    """Provider of clusters of containers."""

    @old_parameters(engine="docker")
    def __init__(
        self, docker: Docker, missing: frozenset[str], observer: Observer = lambda *_: None
    ) -> None:
        self._docker = docker
        self._missing = missing
        self._observer = observer
        self._checkpoints = DockerCheckpoints(docker, missing)
        self._disks = DockerDisks(docker, self._checkpoints.copy)
        self._shells = Shells(
            lambda name, environment: docker.open_stream(name, SHELL, environment)
        )
        self._slowness: dict[str, float] = {}
        self._turn = threading.Lock()

    def check(self) -> None:
        """Raise if Docker does not answer, or is rootless.

        A kubelet may not set the limits that it needs there.
        """
        if any(
            "rootless" in str(option) for option in self._docker.info().get("SecurityOptions") or ()
        ):
            raise DaemonUnavailable(
                "nodes need a Docker daemon that runs as root, and this one is rootless",
                evidence=[f"DOCKER_HOST={os.environ.get('DOCKER_HOST') or 'not set'}"],
                todo=["unset DOCKER_HOST, then run: invoke setup"],
            )

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if a mount of a node that has yet to be created cannot be used."""
        wanted = {
            f"{spec.name}-{key}": [
                (mount.host_path, mount.node_path, mount.read_only)
                for mount in spec.settings(key).mounts
            ]
            for key in spec.node_keys()
        }
        if any(wanted.values()):
            there = {node.name for node in self.nodes(spec.name)}
            new = {name: its for name, its in wanted.items() if name not in there}
            mounts.require_usable(self._docker, new, "nothing was created")

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return whether the network has IPv6,
        and the URL of a proxy if this machine needs one to reach nodes.
        """
        place, family = (
            daemon_host.locate(self._docker),
            {} if spec.ip_family == "ipv4" else {IPV6: "yes"},
        )
        return (
            {PROXY: entrance.url(place), **ports.settings(spec, place), **family}
            if place.why
            else family
        )

    def stores(self, cluster: str) -> Mapping[str, str]:
        """Return the volumes with image stores that a cluster's nodes mount."""
        names = docker_labels.nodes(self._docker, cluster)
        return {
            version: volume
            for name in names
            for version, volume in stores_of(self._docker, name).items()
        }

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters of which any part exists."""
        labelled = [
            *(network["Labels"] for network in self._docker.networks(CLUSTER)),
            *(
                container["Labels"]
                for container in self._docker.containers(CLUSTER)
                if docker_labels.is_node(container)
            ),
            *(volume["Labels"] for volume in self._docker.volumes(CLUSTER)),
        ]
        return sorted({labels[CLUSTER] for labels in labelled})

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's network.

        Its labels hold the cluster's metadata, and how slow this host is.
        """
        host = daemon_host.of(self._docker)
        slow = self._slowness[cluster] = speed.of(host)
        metadata = {**network.metadata, **({SLOWNESS: str(slow)} if slow > 1 else {})}
        labels = {CLUSTER: cluster, **{META + key: value for key, value in metadata.items()}}
        gateway = network.subnet.rpartition(".")[0] + ".1"
        options = bridges.options(self._docker.bridges(), host.mtu())
        subnet6 = str(ipv6.subnet(network.subnet)) if IPV6 in metadata else ""
        try:
            self._docker.create_network(
                docker_labels.network(cluster), network.subnet, gateway, labels, options, subnet6
            )
        except KubedrillError as error:
            if not subnet6 or isinstance(error, DaemonUnavailable):
                raise
            raise MissingPrerequisite(
                "Docker could not create a network with IPv6",
                evidence=error.evidence,
                todo=[
                    "use ipFamily: ipv4",
                    "or switch IPv6 on for Docker's host: sysctl net.ipv6.conf.all.disable_ipv6=0",
                ],
            ) from error

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing.

        If there is an entrance, it is open.
        """
        found = docker_labels.read(self._docker, cluster)
        if found and PROXY in found.metadata:
            entrance.reopen(self._docker, cluster)
            ports.forward(daemon_host.locate(self._docker), cluster, found.metadata)
        if found:
            self._slowness[cluster] = float(found.metadata.get(SLOWNESS, 1))
        return found

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        """Replace all metadata of a cluster."""
        docker_labels.change(self._docker, cluster, metadata)

    def slowness(self, cluster: str) -> float:
        """Return how many times slower than real hardware this host was when it
        created the cluster.
        """
        if cluster not in self._slowness:
            self.network(cluster)
        return self._slowness.get(cluster, 1.0)

    def used_subnets(self) -> Sequence[str]:
        """Return the subnets of all Docker's networks."""
        return self._docker.all_subnets()

    def kept_open(self) -> contextlib.AbstractContextManager[None]:
        """Keep shells in nodes open during this context."""
        return self._shells.kept()

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        """Create a container and start it."""
        labels = {CLUSTER: cluster, ROLE: spec.role, ADDRESS: spec.address}
        labels |= {ADDRESS6: ipv6.address(spec.address)} if spec.ipv6 else {}
        limits = (
            Limits(spec.memory, spec.cpus).on(self._docker.info())
            if spec.memory or spec.cpus
            else Limits()
        )
        self._shells.forget(spec.name)  # shells of an earlier node with this name
        mounts.require_usable(self._docker, {spec.name: spec.mounts}, "the node was not created")
        metadata = self._open(cluster, spec.image)
        disk = docker_labels.disk(spec.name)
        # An existing disk may hold data that somebody needs. If the node cannot be created, only a
        # new disk is removed.
        new = disk not in {
            volume["Name"] for volume in self._docker.volumes(f"{CLUSTER}={cluster}")
        }
        self._docker.create_volume(disk, {CLUSTER: cluster})
        host = self._host(spec, metadata) | limits.host()
        if spec.role in KUBERNETES and spec.stores:
            shared = docker_labels.loaded_images(cluster)
            self._docker.create_volume(shared, {CLUSTER: cluster, docker_labels.IMAGES: "yes"})
            host["binds"].append(f"{shared}:{node_paths.LOADED_IMAGES}")
        made = False
        try:
            self._docker.create_container(
                spec.name,
                spec.image,
                host=host,
                network=docker_labels.network(cluster),
                address=spec.address,
                address6=labels.get(ADDRESS6, ""),
                labels=labels,
                environment={
                    **spec.environment,
                    **limits.environment(),
                    "KUBEDRILL_ROLE": spec.role,
                    "KUBEDRILL_STORE": next(iter(spec.stores), ""),
                },
                ports=[(port, protocol) for port, protocol in spec.publish],
            )
            made = True
            self._docker.act("start", spec.name)
        except KubedrillError as error:
            # A container that existed before belongs to somebody else, and so does its disk, which
            # is then in use.
            if made:
                self._docker.remove_container(spec.name)
            with contextlib.suppress(KubedrillError):
                if new:
                    self._docker.remove_volume(disk)
            what = f"the node {spec.name} could not be created"
            raise refusals.explained(self._docker, cluster, spec.address, what, error) from error
        return DockerNode(
            self._docker, self._shells, spec.name, spec.role, spec.address, self._observer
        )

    def _open(self, cluster: str, image: str) -> Mapping[str, str]:
        """Start the cluster's proxy if it needs one that is missing.

        Return the metadata of a cluster with a proxy.
        """
        with self._turn:  # nodes are created at the same time
            network = self.network(cluster) if daemon_host.is_away(self._docker) else None
            if network and PROXY in network.metadata:
                place = ports.locate_cluster(daemon_host.locate(self._docker), network.metadata)
                entrance.ensure(
                    self._docker, cluster, network.subnet, network.metadata[PROXY], image, place
                )
            return network.metadata if network else {}

    def nodes(self, cluster: str) -> Sequence[Node]:
        """Return the cluster's nodes, running or not, in the order of their roles and numbers."""
        found = []
        for name, container in docker_labels.nodes(self._docker, cluster).items():
            labels = container["Labels"]
            role = cast(Role, labels[ROLE])
            found.append(
                DockerNode(self._docker, self._shells, name, role, labels[ADDRESS], self._observer)
            )
        return in_order(found)

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove everything with the cluster's label: containers, volumes, checkpoints and network.

        The user's own containers stay. They are disconnected from the network.

        Raises:
            DisksInUse: all is removed but the volumes that containers of the user mount.
            TimedOut: something could not be removed. The evidence says what, and why.
        """
        removed: list[str] = []
        # Docker may still be working on requests of a killed run. A container that it creates now
        # keeps its volume and its network in use until the next round removes the container.
        until(
            lambda: self._remove_all(cluster, removed),
            lambda left: (not left, "; ".join(left)),
            within=_REMOVE_SECONDS,
            every=0.3,
            what=f"the removal of {cluster}",
        )
        if ssh := daemon_host.locate(self._docker).ssh:
            ssh_ports.end(ssh, cluster)
        volumes = [volume["Name"] for volume in self._docker.volumes(f"{CLUSTER}={cluster}")]
        if used := {
            name: users
            for name in volumes
            if (users := guests.users_of(self._docker, cluster, name))
        }:
            raise DisksInUse(cluster, removed, used)
        return removed

    def lost_disks(self, cluster: str) -> Mapping[str, str]:
        """Return the volumes of nodes that had joined and whose containers are missing,
        by host name.
        """
        return self._disks.lost(cluster)

    def set_aside(self, cluster: str, node: str) -> str:
        """Rename the volume of a lost node."""
        return self._disks.set_aside(cluster, node)

    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        """Save the disks of a stopped cluster, as volumes and images."""
        return self._checkpoints.save(cluster, checkpoint)

    def put_back(self, cluster: str, checkpoint: str) -> None:
        """Replace all nodes of a cluster by those of a checkpoint."""
        self._checkpoints.put_back(cluster, checkpoint)

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        """Return the checkpoints of a cluster, oldest first."""
        return self._checkpoints.saved(cluster)

    def forget(self, cluster: str, checkpoint: str) -> bool:
        """Remove a checkpoint."""
        return self._checkpoints.forget(cluster, checkpoint)

    def _remove_all(self, cluster: str, removed: list[str]) -> list[str]:
        """Try once to remove everything with a cluster's label,
        and return what could not be removed.
        """
        docker, left = self._docker, list[str]()
        label = f"{CLUSTER}={cluster}"
        self._checkpoints.drop_helpers(cluster)
        entrance.remove(docker, cluster)

        def remove(kind: str, name: str, work: Callable[[], None]) -> None:
            try:
                work()
            except KubedrillError as error:
                left.append(f"{kind} {name}: {' '.join(error.evidence) or error.what}")
            else:
                removed.append(f"{kind} {name}")

        with ThreadPoolExecutor(max_workers=8) as pool:
            names = docker_labels.nodes(docker, cluster)
            list(
                pool.map(
                    lambda name: remove("node", name, lambda: docker.remove_container(name)), names
                )
            )
            disks = [
                volume["Name"]
                for volume in docker.volumes(label)
                if not guests.users_of(docker, cluster, volume["Name"])
            ]
            list(
                pool.map(
                    lambda name: remove("volume", name, lambda: docker.remove_volume(name)), disks
                )
            )
        # After the nodes: a restored node uses such an image.
        for image in images_of(docker, cluster):
            # By its name: Docker then keeps the layers if an image of the user is based on them.
            for name in [tag for tag in image["RepoTags"] or () if "<none>" not in tag] or [
                image["Id"]
            ]:
                remove("checkpoint", name, functools.partial(docker.remove_image, name))
        for found in docker.networks(label):
            # The network's removal then says what is in the way.
            with contextlib.suppress(KubedrillError):
                removed += guests.disconnect(docker, cluster)
            remove("network", found["Name"], functools.partial(docker.remove_network, found["Id"]))
        return left

    def _host(self, spec: NodeSpec, metadata: Mapping[str, str]) -> dict[str, Any]:
        binds = [f"{docker_labels.disk(spec.name)}:/var"]
        binds += [f"{volume}:{STORES}/{version}:ro" for version, volume in spec.stores.items()]
        docker_host = daemon_host.of(self._docker)
        taken = {node_paths.normal(node) for _, node, _ in spec.mounts}
        binds += [
            f"{path}:{path}:ro"
            for path in mounts.OF_EVERY_NODE
            if docker_host.has(path) and path not in taken
        ]
        place = daemon_host.locate(self._docker)
        return {
            **daemon_host.rights(self._docker, self._missing),
            # If Docker's settings ask for an init of its own, systemd would not be the first
            # process.
            "init": False,
            **({"sysctls": _IPV6_SYSCTLS} if spec.ipv6 else {}),
            "binds": binds,
            "Mounts": mounts.for_docker(spec.mounts),
            # /tmp is on the container's own disk, and so in a checkpoint: pods store data there.
            "tmpfs": {"/run": ""},
            # The kubelet needs a kernel log. If the host has none, the entrypoint provides a
            # substitute.
            "devices": ["/dev/kmsg"] if docker_host.has("/dev/kmsg") else [],
            "port_bindings": {
                f"{port}/{protocol}": (ports.address(place, metadata, host, protocol), host)
                for (port, protocol), host in spec.publish.items()
            },
            # Docker starts containers again after a restart of Docker or the host, but not after
            # `stop` or `kill`.
            "restart_policy": {"Name": "unless-stopped"},
        }


@old_parameters(engine="docker")
def stores_of(docker: Docker, node: str) -> dict[str, str]:
    """Return the volumes with image stores that a node mounts, by Kubernetes version."""
    mounts = docker.inspect_container(node)["Mounts"]
    return {
        mount["Destination"].removeprefix(f"{STORES}/"): mount["Name"]
        for mount in mounts
        if mount["Destination"].startswith(f"{STORES}/")
    }

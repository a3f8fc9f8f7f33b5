"""Implement the `Provider` protocol with Docker containers as nodes."""

import contextlib
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from kubedrill.cluster.config import ipv6, node_paths
from kubedrill.cluster.config.spec import ClusterSpec
from kubedrill.cluster.host.docker import docker_check, engine, ssh_ports, tls_tunnel
from kubedrill.cluster.host.docker.docker_host import DockerHost
from kubedrill.cluster.nodes import speed
from kubedrill.cluster.nodes.base import (
    KUBERNETES_ROLES,
    Checkpoint,
    DisksInUse,
    NetworkSpec,
    Node,
    NodeSpec,
    Observer,
    Role,
)
from kubedrill.cluster.nodes.docker import (
    bridges,
    daemon_host,
    guests,
    host_bridges,
    ports,
    proxy,
    refusals,
)
from kubedrill.cluster.nodes.docker import labels as docker_labels
from kubedrill.cluster.nodes.docker.commands.shells import SHELL, Shells
from kubedrill.cluster.nodes.docker.docker_client import Docker
from kubedrill.cluster.nodes.docker.labels import ADDRESS, ADDRESS6, CLUSTER, META, ROLE
from kubedrill.cluster.nodes.docker.limits import Limits
from kubedrill.cluster.nodes.docker.node import DockerNode
from kubedrill.cluster.nodes.docker.storage import mounts
from kubedrill.cluster.nodes.docker.storage.checkpoints import (
    DockerCheckpoints,
    list_checkpoint_images,
)
from kubedrill.cluster.nodes.docker.storage.disks import DockerDisks
from kubedrill.cluster.nodes.nodes import sort_by_role_and_number
from kubedrill.cluster.nodes.record import PROXY
from kubedrill.system import parallel
from kubedrill.system.errors import DaemonUnavailable, KubedrillError, MissingPrerequisite
from kubedrill.system.wait import until

# Directory in a node under which the image stores are mounted.
STORES = "/opt/kubedrill/stores"
# Metadata key of the host's slowness. It is set only on an emulated host.
SLOWNESS = "slowness"
# Metadata key of clusters whose network has IPv6, too.
IPV6 = "ipv6"
# A new network namespace takes the host's default, which may switch IPv6 off.
_IPV6_SYSCTLS = {
    "net.ipv6.conf.all.disable_ipv6": "0",
    "net.ipv6.conf.default.disable_ipv6": "0",
    "net.ipv6.conf.all.forwarding": "1",
}
# How long `remove_cluster` keeps retrying.
_REMOVE_SECONDS = 60


class DockerProvider:
    """Provider of containers. `missing` names the capabilities that the Docker daemon lacks."""

    def __init__(
        self, docker: Docker, missing: frozenset[str], observer: Observer = lambda *_: None
    ) -> None:
        self._docker = docker
        self._missing_capabilities = missing
        self._observer = observer
        self._checkpoints = DockerCheckpoints(docker, missing)
        self._disks = DockerDisks(docker, self._checkpoints.copy)
        self._shells = Shells(
            lambda name, environment: docker.open_stream(name, SHELL, environment)
        )
        self._slowness: dict[str, float] = {}
        self._proxy_lock = threading.Lock()

    def check(self) -> None:
        """Raise if Docker does not respond, or is rootless.

        In rootless Docker, a kubelet may not set the limits that it needs.
        """
        info = self._docker.info()
        if docker_check.is_rootless(info):
            raise DaemonUnavailable(
                f"this {engine.name()} is rootless, but nodes need one that runs as root",
                evidence=[f"DOCKER_HOST={os.environ.get('DOCKER_HOST') or 'not set'}"],
                todo=docker_check.suggest_rootful_engine(info),
            )

    def check_for(self, spec: ClusterSpec) -> None:
        """Raise if a mount of a node that has yet to be created cannot be used."""
        mounts_by_node = {}
        for key in spec.node_keys():
            mounts_by_node[f"{spec.name}-{key}"] = [
                (mount.host_path, mount.node_path, mount.read_only)
                for mount in spec.settings(key).mounts
            ]
        if not any(mounts_by_node.values()):
            return
        for existing_node in self.nodes(spec.name):
            mounts_by_node.pop(existing_node.name, None)
        mounts.require_usable(self._docker, mounts_by_node, "nothing was created")

    def settings(self, spec: ClusterSpec, image: str) -> Mapping[str, str]:
        """Return the metadata of a new cluster: IPv6, and a proxy if this machine needs one."""
        metadata: dict[str, str] = {}
        location = daemon_host.locate(self._docker)
        if location.is_remote:
            metadata |= ports.build_metadata(spec, location)
        if spec.ip_family != "ipv4":
            metadata[IPV6] = "yes"
        return metadata

    def stores(self, cluster: str) -> Mapping[str, str]:
        stores: dict[str, str] = {}
        for name in docker_labels.nodes(self._docker, cluster):
            stores |= stores_of(self._docker, name)
        return stores

    def clusters(self) -> Sequence[str]:
        """Return the names of all clusters that have a network, a node or a volume."""
        docker_objects = list(self._docker.networks(CLUSTER))
        docker_objects += filter(docker_labels.is_node, self._docker.containers(CLUSTER))
        docker_objects += self._docker.volumes(CLUSTER)
        return sorted({item["Labels"][CLUSTER] for item in docker_objects})

    def create_network(self, cluster: str, network: NetworkSpec) -> None:
        """Create the cluster's network.

        The network's labels store the cluster's metadata, including the host's measured slowdown.
        """
        host = daemon_host.inspect_host(self._docker)
        slowdown = speed.measure_docker_host(host)
        self._slowness[cluster] = slowdown
        metadata = dict(network.metadata)
        if slowdown > 1:
            metadata[SLOWNESS] = str(slowdown)
        labels = {CLUSTER: cluster} | {META + key: value for key, value in metadata.items()}
        first_three_octets, _, _ = network.subnet.rpartition(".")
        gateway = f"{first_three_octets}.1"
        options = bridges.options(self._docker.bridges(), host.mtu())
        has_ipv6 = IPV6 in metadata
        subnet6 = str(ipv6.subnet(network.subnet)) if has_ipv6 else ""
        try:
            self._docker.create_network(
                docker_labels.network(cluster), network.subnet, gateway, labels, options, subnet6
            )
        except KubedrillError as error:
            # Without IPv6, or if Docker is down, the original error is the best explanation.
            if not has_ipv6 or isinstance(error, DaemonUnavailable):
                raise
            raise MissingPrerequisite(
                f"{engine.name()} could not create a network with IPv6",
                evidence=error.evidence,
                todo=[
                    "use ipFamily: ipv4",
                    f"or switch IPv6 on for {engine.name()}'s host: "
                    "sysctl net.ipv6.conf.all.disable_ipv6=0",
                ],
            ) from error

    def network(self, cluster: str) -> NetworkSpec | None:
        """Return the cluster's network, or None if it is missing.

        If the cluster has a proxy, this also starts the proxy and forwards its port.
        """
        network = docker_labels.read(self._docker, cluster)
        if network is None:
            return None
        if PROXY in network.metadata:
            proxy.reopen(self._docker, cluster, network.metadata)
            ports.forward(daemon_host.locate(self._docker), cluster, network.metadata)
        self._slowness[cluster] = float(network.metadata.get(SLOWNESS, 1))
        return network

    def change(self, cluster: str, metadata: Mapping[str, str]) -> None:
        docker_labels.change(self._docker, cluster, metadata)

    def slowness(self, cluster: str) -> float:
        """Return the slowness that was measured when the cluster was created."""
        if cluster not in self._slowness:
            self.network(cluster)  # fills the cache from the cluster's metadata
        return self._slowness.get(cluster, 1.0)

    def used_subnets(self) -> Sequence[str]:
        return self._docker.all_subnets()

    def kept_open(self) -> contextlib.AbstractContextManager[None]:
        return self._shells.keeping_open()

    def create_node(self, cluster: str, spec: NodeSpec) -> Node:
        limits = Limits()
        if spec.memory or spec.cpus:
            limits = Limits(spec.memory, spec.cpus).capped_to_host(self._docker.info())
        self._shells.close_shells_of(spec.name)  # an earlier node may have had this name
        mounts.require_usable(self._docker, {spec.name: spec.mounts}, "the node was not created")
        metadata = self._ensure_proxy(cluster, spec.image)

        # An existing disk may hold data that somebody needs. If the node cannot be created, only a
        # new disk is removed.
        disk = docker_labels.disk(spec.name)
        is_new_disk = disk not in docker_labels.volume_names(self._docker, cluster)
        self._docker.create_volume(disk, {CLUSTER: cluster})

        host_config = self._host_config(spec, metadata) | limits.host_config()
        has_kubelet = spec.role in KUBERNETES_ROLES
        if has_kubelet and spec.stores:
            shared_volume = self._create_loaded_images_volume(cluster)
            host_config["binds"].append(f"{shared_volume}:{node_paths.LOADED_IMAGES}")

        is_created = False
        try:
            self._create_container(cluster, spec, host_config, limits)
            is_created = True
            host_bridges.protect(self._docker, spec.name, spec.image)
            self._docker.act("start", spec.name)
        except KubedrillError as error:
            # Remove only what this call created. If the name was already taken, that container
            # belongs to somebody else; Docker then refuses to remove the disk that it uses.
            if is_created:
                self._docker.remove_container(spec.name)
            if is_new_disk:
                with contextlib.suppress(KubedrillError):
                    self._docker.remove_volume(disk)
            headline = f"the node {spec.name} could not be created"
            raise refusals.explain(self._docker, cluster, spec.address, headline, error) from error
        return self._node(spec.name, spec.role, spec.address)

    def _create_loaded_images_volume(self, cluster: str) -> str:
        """Create the volume in which all nodes share images that are loaded. Return its name."""
        volume = docker_labels.loaded_images(cluster)
        self._docker.create_volume(volume, {CLUSTER: cluster, docker_labels.IMAGES: "yes"})
        return volume

    def _create_container(
        self, cluster: str, spec: NodeSpec, host_config: Mapping[str, Any], limits: Limits
    ) -> None:
        labels = {CLUSTER: cluster, ROLE: spec.role, ADDRESS: spec.address}
        if spec.ipv6:
            labels[ADDRESS6] = ipv6.address(spec.address)
        environment = {
            **spec.environment,
            **limits.environment(),
            "KUBEDRILL_ROLE": spec.role,
            "KUBEDRILL_STORE": spec.first_store_version,
        }
        self._docker.create_container(
            spec.name,
            spec.image,
            host=host_config,
            network=docker_labels.network(cluster),
            address=spec.address,
            address6=labels.get(ADDRESS6, ""),
            labels=labels,
            environment=environment,
            ports=list(spec.publish),
        )

    def _node(self, name: str, role: Role, address: str) -> DockerNode:
        return DockerNode(self._docker, self._shells, name, role, address, self._observer)

    def _ensure_proxy(self, cluster: str, image: str) -> Mapping[str, str]:
        """Start the cluster's proxy if it needs one.

        Returns:
            The cluster's metadata. Empty if Docker is local, in which case no proxy is needed.
        """
        with self._proxy_lock:  # nodes are created at the same time
            network = self.network(cluster) if daemon_host.is_remote(self._docker) else None
            if network is None:
                return {}
            if PROXY in network.metadata:
                location = ports.locate_cluster(daemon_host.locate(self._docker), network.metadata)
                proxy.ensure(
                    self._docker, cluster, network.subnet, network.metadata, image, location
                )
            return network.metadata

    def nodes(self, cluster: str) -> Sequence[Node]:
        nodes = []
        for name, container in docker_labels.nodes(self._docker, cluster).items():
            labels = container["Labels"]
            nodes.append(self._node(name, cast(Role, labels[ROLE]), labels[ADDRESS]))
        return sort_by_role_and_number(nodes)

    def remove_cluster(self, cluster: str) -> Sequence[str]:
        """Remove everything with the cluster's label: containers, volumes, checkpoints and network.

        The user's own containers stay. They are disconnected from the network.

        Raises:
            DisksInUse: containers of the user mount some volumes. Everything else was removed.
            TimedOut: something could not be removed. The evidence says what, and why.
        """
        removed: list[str] = []
        # Retry until everything is gone. Docker may still be working on requests of a killed
        # kubedrill process, and a container that appears late blocks its volume and network until
        # the next attempt removes it.
        until(
            lambda: self._remove_all(cluster, removed),
            lambda failures: (not failures, "; ".join(failures)),
            within=_REMOVE_SECONDS,
            every=0.3,
            what=f"the removal of {cluster}",
        )
        location = daemon_host.locate(self._docker)
        if location.uses_ssh_tunnel:
            ssh_ports.stop_tunnel(location.ssh, cluster)
        if location.needs_tls:
            tls_tunnel.stop(cluster, location.host)
        users_by_volume = {}
        for volume in docker_labels.volume_names(self._docker, cluster):
            users = guests.find_volume_users(self._docker, cluster, volume)
            if users:
                users_by_volume[volume] = users
        if users_by_volume:
            raise DisksInUse(cluster, removed, users_by_volume)
        return removed

    def lost_disks(self, cluster: str) -> Mapping[str, str]:
        return self._disks.lost(cluster)

    def set_aside(self, cluster: str, node: str) -> str:
        return self._disks.set_aside(cluster, node)

    def save(self, cluster: str, checkpoint: str) -> Checkpoint:
        return self._checkpoints.save(cluster, checkpoint)

    def put_back(self, cluster: str, checkpoint: str) -> None:
        self._checkpoints.put_back(cluster, checkpoint)

    def saved(self, cluster: str) -> Sequence[Checkpoint]:
        return self._checkpoints.saved(cluster)

    def forget(self, cluster: str, checkpoint: str) -> bool:
        return self._checkpoints.forget(cluster, checkpoint)

    def _remove_all(self, cluster: str, removed: list[str]) -> list[str]:
        """Try once to remove everything with a cluster's label, and return the failures.

        Args:
            removed: receives a description of each removed part.
        """
        # Temporary containers of a killed checkpoint operation would keep volumes in use.
        self._checkpoints.drop_helpers(cluster)
        proxy.remove(self._docker, cluster)
        attempt = _RemovalAttempt(self._docker, cluster, removed)
        attempt.remove_nodes_and_volumes()
        # Remove checkpoint images after the nodes, because a restored node runs from such an image.
        attempt.remove_checkpoint_images()
        attempt.remove_networks()
        return attempt.failures

    def _host_config(self, spec: NodeSpec, metadata: Mapping[str, str]) -> dict[str, Any]:
        """Return the arguments of Docker's HostConfig for a node."""
        docker_host = daemon_host.inspect_host(self._docker)
        binds = _list_binds(spec, docker_host)

        location = daemon_host.locate(self._docker)
        port_bindings = {}
        for (node_port, protocol), host_port in spec.publish.items():
            host_address = ports.choose_listen_address(location, metadata, host_port, protocol)
            port_bindings[f"{node_port}/{protocol}"] = (host_address, host_port)

        config = {
            **daemon_host.node_privileges(self._docker, self._missing_capabilities),
            # systemd must be PID 1, even if daemon.json enables Docker's own init process.
            "init": False,
            "binds": binds,
            "Mounts": mounts.to_docker_format(spec.mounts),
            # /tmp is deliberately no tmpfs: pods store data there, which checkpoints must include.
            "tmpfs": {"/run": ""},
            # The kubelet needs a kernel log. If the host has none, the entrypoint provides a
            # substitute.
            "devices": ["/dev/kmsg"] if docker_host.has("/dev/kmsg") else [],
            "port_bindings": port_bindings,
            # Docker starts containers again after its restart, but not after `stop` or `kill`. For
            # a boot of the host, see host_bridges.py.
            "restart_policy": {"Name": "unless-stopped"},
        }
        if spec.ipv6:
            config["sysctls"] = _IPV6_SYSCTLS
        return config


class _RemovalAttempt:
    """One pass over a cluster's Docker objects, which goes on if an object cannot be removed.

    Args:
        removed: receives a description of each removed object.
    """

    def __init__(self, docker: Docker, cluster: str, removed: list[str]) -> None:
        self._docker = docker
        self._cluster = cluster
        self._removed = removed
        self.failures: list[str] = []

    def remove_nodes_and_volumes(self) -> None:
        """Remove the nodes, and then the volumes that no container of the user mounts."""
        nodes = docker_labels.nodes(self._docker, self._cluster)
        parallel.each(self._remove_node, nodes, limit=8)
        unused_volumes = [
            volume
            for volume in docker_labels.volume_names(self._docker, self._cluster)
            if not guests.find_volume_users(self._docker, self._cluster, volume)
        ]
        parallel.each(self._remove_volume, unused_volumes, limit=8)

    def remove_checkpoint_images(self) -> None:
        for image in list_checkpoint_images(self._docker, self._cluster):
            # Remove by tag, not by ID, so that Docker keeps layers on which a user's image is
            # based.
            tags = [tag for tag in image["RepoTags"] or () if "<none>" not in tag]
            names = tags or [image["Id"]]  # an untagged image has only its ID
            for name in names:
                self._try_to_remove(f"checkpoint {name}", self._docker.remove_image, name)

    def remove_networks(self) -> None:
        for network in self._docker.networks(f"{CLUSTER}={self._cluster}"):
            # Ignore errors here: removing the network then fails, and reports what blocks it.
            with contextlib.suppress(KubedrillError):
                self._removed += guests.disconnect(self._docker, self._cluster)
            description = f"network {network['Name']}"
            self._try_to_remove(description, self._docker.remove_network, network["Id"])

    def _remove_node(self, name: str) -> None:
        self._try_to_remove(f"node {name}", self._docker.remove_container, name)

    def _remove_volume(self, name: str) -> None:
        self._try_to_remove(f"volume {name}", self._docker.remove_volume, name)

    def _try_to_remove(self, description: str, remove: Callable[[str], None], name: str) -> None:
        try:
            remove(name)
        except KubedrillError as error:
            self.failures.append(f"{description}: {' '.join(error.evidence) or error.what}")
        else:
            self._removed.append(description)


def _list_binds(spec: NodeSpec, docker_host: DockerHost) -> list[str]:
    """Return what kubedrill itself mounts into a node, each as SOURCE:TARGET[:ro]."""
    binds = [f"{docker_labels.disk(spec.name)}:/var"]
    for version, volume in spec.stores.items():
        binds.append(f"{volume}:{STORES}/{version}:ro")
    mounted_by_user = {node_paths.normalize(node_path) for _, node_path, _ in spec.mounts}
    for path in mounts.STANDARD_HOST_PATHS:
        if docker_host.has(path) and path not in mounted_by_user:
            binds.append(f"{path}:{path}:ro")
    return binds


def stores_of(docker: Docker, node: str) -> dict[str, str]:
    """Return the volumes with image stores that a node mounts, by Kubernetes version."""
    node_mounts = docker.inspect_container(node)["Mounts"]
    return {
        mount["Destination"].removeprefix(f"{STORES}/"): mount["Name"]
        for mount in node_mounts
        if mount["Destination"].startswith(f"{STORES}/")
    }

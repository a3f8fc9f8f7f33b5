"""The load balancer in front of control planes, if a cluster gets it with its second one, and loses it again."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.existing import joined
from kubedrill.clusters import cluster as clusters
from kubedrill.clusters import up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.clusters.container_images import registry
from kubedrill.clusters.membership import endpoint
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec, KubedrillError
from kubedrill.host import facts
from kubedrill.kube.components import loadbalancer
from kubedrill.providers import record
from kubedrill.providers.base import File, Node, Provider
from kubedrill.providers.nodes import of_role
from kubedrill.providers.record import LOCALHOST, ClusterRecord
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

# Seconds until HAProxy has read its new configuration.
_RELOADED = 10


def create(platform: Platform, cluster: Cluster, grown: ClusterSpec, console: Reporter) -> None:
    """Create a load balancer in front of the only control plane, and move the API endpoint there."""
    provider, name = platform.provider, grown.name
    addresses = clusters.addresses(provider, name)
    before = record.load(provider, name)
    published = grown.kind.publishes_ports and not cluster.proxy
    host, port = (LOCALHOST, facts.free_port()) if published else (addresses.endpoint(grown), 0)
    known = replace(
        before,
        first_api=before.first_api or before.api,
        balancer_port=before.balancer_port or port or before.api.port,  # the port of an interrupted run wins
        unfinished={**before.unfinished, "add-node": "control-plane-2"},
    )
    record.save(provider, before, known)
    there = {node.name: node for node in of_role(cluster.nodes, "load-balancer")}
    ahead = Cluster(grown, cluster.nodes, known.balancer_port, host, proxy=cluster.proxy)
    balancer = up.bring_up(platform, ahead, up.ensure_node_images(platform, grown, console), console, there).balancer()
    # The second control plane does not exist yet.
    _configure(balancer, {kubeadm_config.node_name(grown, "control-plane-1"): addresses.node("control-plane-1")})
    planes, workers = of_role(cluster.nodes, "control-plane"), of_role(cluster.nodes, "worker")
    old, new = addresses.endpoint(cluster.spec), addresses.endpoint(grown)
    endpoint.move(planes, workers, old, new, console, flannel=grown.network == "flannel")
    record.save(provider, known, replace(known, api=replace(known.api, port=known.balancer_port, host=host)))


def without(known: ClusterRecord) -> ClusterRecord:
    """Return the record of a cluster as it is without its load balancer.

    Raises:
        InvalidSpec: the cluster has had a load balancer from the beginning.
    """
    if known.first_api is None:
        name = known.spec.name
        raise InvalidSpec(
            f"{name} was created with several control planes, and must keep two of them",
            todo=[
                f"if the second control plane is stopped, start it: invoke start --name {name}",
                f"if it is missing, restore a checkpoint: invoke restore NAME --name {name}",
                f"or remove the cluster: invoke down --name {name}",
            ],
        )
    return replace(known, api=known.first_api, first_api=None, balancer_port=0)


def require_no_registry(node: Node, name: str) -> None:
    """Raise if the lab's registry is on the load balancer, which is about to be removed with its disk."""
    if found := registry.registries_on(node):
        raise KubedrillError(
            f"the load balancer of {name} has registries with images, and would be removed; nothing was changed",
            evidence=[f"registry: {item.name}" for item in found],
            todo=[
                "keep two control planes",
                f"or delete these images: invoke remove-node control-plane-2 --name {name} --delete-data",
            ],
        )


def leave(provider: Provider, cluster: Cluster, others: Sequence[Node], console: Reporter) -> None:
    """Move the API endpoint to the control plane that stays. The load balancer serves until it is removed."""
    addresses = clusters.addresses(provider, cluster.spec.name)
    stays, workers = of_role(others, "control-plane"), of_role(others, "worker")
    alone = cluster.spec.model_copy(update={"control_planes": 1})
    old, new = addresses.endpoint(cluster.spec), addresses.endpoint(alone)
    endpoint.move(stays, workers, old, new, console, flannel=alone.network == "flannel")


def balance(cluster: Cluster, spec: ClusterSpec, provider: Provider) -> None:
    """Configure the load balancer for all control planes of a spec, including those that have not joined yet."""
    addresses = clusters.addresses(provider, spec.name)
    keys = [key for key in spec.node_keys() if key.startswith("control-plane")]
    planes = {kubeadm_config.node_name(spec, key): addresses.node(key) for key in keys}
    balancer, absent = cluster.node("load-balancer"), planes.keys() - joined(cluster.nodes).keys()
    before = loadbalancer.process(balancer.run(loadbalancer.ask()).stdout)
    _configure(balancer, planes, absent)
    for name in absent:
        _admit(balancer, name, before)
    if absent:  # for the next start of HAProxy
        balancer.write([File(loadbalancer.CONFIG_PATH, loadbalancer.haproxy_config(planes))])


def _admit(balancer: Node, name: str, before: str) -> None:
    """Let the load balancer use a control plane as soon as that is running.

    The command must reach the HAProxy process that the reload starts, because the process before it ends.
    """
    until(
        lambda: balancer.run(loadbalancer.admit(name)),
        lambda said: (not before or loadbalancer.process(said.stdout) not in ("", before), said.output[-200:]),
        within=_RELOADED,
        every=0.02,
        what=f"the reload of the load balancer, with {name}",
    )


def _configure(balancer: Node, planes: Mapping[str, str], closed: Collection[str] = ()) -> None:
    balancer.write([File(loadbalancer.CONFIG_PATH, loadbalancer.haproxy_config(planes, closed))])
    # Open connections stay with the old process until they end.
    balancer.run(["systemctl", "reload-or-restart", "haproxy"], timeout=60)

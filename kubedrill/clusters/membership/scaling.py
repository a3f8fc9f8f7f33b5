"""Add and remove nodes: `invoke add-node`, `invoke remove-node`.

Nodes are numbered without gaps, so only the last node of a role can be removed. Each step can be repeated after a
failure.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from kubedrill.bootstrap import kubeadm_config
from kubedrill.bootstrap.existing import joined
from kubedrill.clusters import cluster as clusters
from kubedrill.clusters import lifecycle, publishing, surroundings, up
from kubedrill.clusters.cluster import Cluster, Platform
from kubedrill.clusters.container_images import registry
from kubedrill.clusters.data import lost_volumes
from kubedrill.clusters.data.leaving_data import LeavingData
from kubedrill.clusters.health import outage
from kubedrill.clusters.membership import balancer, drain, endpoint
from kubedrill.config.spec import MAX_WORKERS, ClusterSpec
from kubedrill.errors import CommandFailed, InvalidSpec, KubedrillError, TimedOut
from kubedrill.kube.components import etcd
from kubedrill.providers import record, speed
from kubedrill.providers.base import Node, Provider, ProviderHooks
from kubedrill.providers.nodes import of_role, until_api_serves
from kubedrill.system.wait import until
from kubedrill.terminal.console import Reporter

__all__ = ["MAX_CONTROL_PLANES", "add", "remove"]

MAX_CONTROL_PLANES = 5
# Seconds.
_DRAIN = 120
_DRAIN_FLAGS = ["--ignore-daemonsets", "--delete-emptydir-data", "--force"]
_ENDS = 90
# An etcd that has just started, or has lost its leader, serves within a few seconds.
_ELECTED = 15
# An API server restarts once etcd is back.
_API = 180
# The field of ClusterSpec that counts the nodes of a role.
_COUNTS = {"control-plane": "control_planes", "worker": "workers"}


def add(platform: Platform, cluster: Cluster, console: Reporter, *, control_plane: bool = False) -> Cluster:
    """Add a worker or a control plane, and wait until it is Ready.

    The node joins with a token and a certificate key of its own. If nodes of an interrupted bring-up are missing, those
    are created instead.

    Args:
        control_plane: add a control plane instead of a worker. The second control plane of a cluster brings a load
            balancer, and the API endpoint inside the cluster moves there. Outside the cluster, the API gets another
            port of 127.0.0.1, or another address if nodes are VMs.

    Raises:
        InvalidSpec: the cluster has the maximum number of such nodes, or its settings leave no room for another one.
        KubedrillError: a step failed. Another call continues from there.
    """
    spec = cluster.spec
    cluster.require_finished(ignore=["add-node"])
    lifecycle.require_running(cluster)
    outage.require_api(cluster)
    if spec.name in publishing.published():
        publishing.require_writable(spec.name)
    if cluster.adding or len(joined(cluster.nodes)) < spec.count_nodes():
        console.say(f"completing nodes of {spec.name} that an interrupted command left, instead of adding one")
        if cluster.adding in ("", *spec.node_keys()):
            if of_role(cluster.nodes, "load-balancer"):
                balancer.balance(cluster, spec, platform.provider)
            return up.finish(platform, spec, console, source="auto", keep=True, merge=False)
        control_plane = True  # of the second control plane, only the load balancer was begun
    there, most = (spec.control_planes, MAX_CONTROL_PLANES) if control_plane else (spec.workers, MAX_WORKERS)
    if there >= most:
        whose = "control planes" if control_plane else "workers"
        raise InvalidSpec(
            f"{spec.name} has {there} {whose}, the maximum",
            todo=[f"remove some first: invoke remove-node NODE --name {spec.name}"],
        )
    grown = _grown(spec, "control-plane" if control_plane else "worker")
    surroundings.require_room(platform.docker, grown, built=True, beside=spec)
    if isinstance(platform.provider, ProviderHooks):
        platform.provider.check_for(grown)
    if control_plane and spec.control_planes == 1:
        balancer.create(platform, cluster, grown, console)
    known = record.load(platform.provider, spec.name)
    new = next(key for key in grown.node_keys() if key not in spec.node_keys())
    record.save(platform.provider, known, replace(known, spec=grown, unfinished={"add-node": new}))
    if grown.control_planes > 1:
        balancer.balance(clusters.attach(platform.provider, spec.name), grown, platform.provider)
    there_are = up.finish(platform, grown, console, source="auto", keep=True, merge=False)
    if control_plane and grown.control_planes == 2 and grown.etcd == "stacked":
        console.say("with two control planes, etcd tolerates no failure: add a third one")
    return there_are


def remove(
    provider: Provider,
    cluster: Cluster,
    name: str,
    console: Reporter,
    *,
    drained: bool = True,
    unbalanced: Callable[[], None] = lambda: None,
    delete_data: bool = False,
) -> Cluster:
    """Remove a node: drain it, take it out of the load balancer and of etcd, and delete it.

    Args:
        cluster: all nodes but the removed one must be running.
        name: the last node of its role. A dead node is not drained. After an interrupted removal, the node may be
            missing already. If it is the second of two control planes and dead, etcd has lost its majority: the
            remaining member then forms a new cluster with its data.
        unbalanced: called if the load balancer is removed too, when nobody needs it any more but it still exists.
        delete_data: remove the node even if volumes or registries are on its disk.

    Raises:
        DataInTheWay: users have data on the node, and nothing was deleted.
        NotFound: the cluster has no such node.
        InvalidSpec: the node is not the last of its role, or the cluster cannot do without it.
        KubedrillError: other control planes are missing, and nothing was changed; or a step failed, and another call
            continues from there.
    """
    spec = cluster.spec
    key = name.removeprefix(f"{spec.name}-")
    cluster.require_finished(ignore=["add-node", "remove-node" if key == cluster.removing else "add-node"])
    if key not in spec.node_keys():
        key = cluster.node(name).name.removeprefix(f"{spec.name}-")
    last = _removable(spec, key)
    name, plane = kubeadm_config.node_name(spec, key), key.startswith("control-plane")
    known = record.load(provider, spec.name)
    alone = balancer.without(known) if plane and last.control_planes == 1 else None
    load_balancer = next(iter(of_role(cluster.nodes, "load-balancer")), None)
    data = LeavingData(cluster, name, console, delete_data)
    if alone and load_balancer and not delete_data:
        balancer.require_no_registry(load_balancer, spec.name)
    elif alone and not load_balancer:  # an interrupted removal has removed it
        cluster = replace(cluster, api_port=alone.api.port, api_host=alone.api.host)
    record.save(provider, known, known)  # fails now if it cannot be changed
    if alone and spec.name in publishing.published():
        publishing.require_writable(spec.name)  # the API's address will change
    stacked = plane and spec.etcd == "stacked"
    if stacked:
        _need_planes(cluster, last)
    first = cluster.node("control-plane-1")
    others = [node for node in cluster.nodes if node.name != name]
    lifecycle.require_running(cluster, others)
    leaving = [node for node in cluster.nodes if node.name == name]
    alive = [node for node in leaving if node.state() == "running"]
    if stacked and not alive and last.control_planes == 1:
        data.without_api()
        _without_second_member(first, name, cluster.slow, console)
    if cluster.removing:  # etcd may have a single member by now, whose node has just started
        with console.step(f"the API of {first.name} responds"):
            until_api_serves(first, cluster.limit(_API))
    else:
        outage.require_api(cluster)
    going = data.find(provider)
    if alive and drained and _registered(first, name):
        with console.step(f"{name}: drained"):
            drain.drain(first, name, _DRAIN_FLAGS, within=_DRAIN, again=data.again)
    if plane:
        if alone:
            leaving_too = replace(known, unfinished={**known.unfinished, "remove-node": key})
            known = record.save(provider, known, leaving_too)
            balancer.leave(provider, cluster, others, console)
        if of_role(others, "load-balancer"):
            balancer.balance(cluster, last, provider)  # even if it is removed soon: users' kubeconfigs still name it
        for node in alive:
            _end_api_server(first, node, console)
        if stacked:
            with console.step(f"{name}: removed from etcd"):
                etcd.forget_member(first, clusters.addresses(provider, spec.name).node(key))
    with console.step(f"{name}: removed"):
        first.run(["kubectl", "delete", "node", name, "--ignore-not-found"], timeout=60)
        for node in leaving:
            node.remove()
        lost = lost_volumes.mark(first, spec, name, going, console)
        _delete_pods(first, name)
    if alone:
        endpoint.wait_until_left(first, console, flannel=spec.network == "flannel")
        unbalanced()
        if load_balancer:
            registry.forget(others, load_balancer.address)
            load_balancer.remove()
    smaller = replace(balancer.without(known) if alone else known, spec=last).ended("remove-node")
    if known.unfinished.get("add-node") == key:
        smaller = smaller.ended("add-node")
    if alone:
        publishing.republish(replace(cluster, nodes=(first,), api_port=alone.api.port, api_host=alone.api.host))
    # Last, because a repeated removal needs the old record.
    record.save(provider, known, smaller)
    left = clusters.attach(provider, spec.name)
    lifecycle.wait_until_whole(left, console, [], 0)
    if lost:
        lost_volumes.tell(left, console)
    return left


def _delete_pods(first: Node, name: str) -> None:
    """Delete the pods of a removed node. Its kubelet cannot report their end, and the cluster would wait a minute."""
    there = ["--all-namespaces", f"--field-selector=spec.nodeName={name}"]
    first.run(["kubectl", "delete", "pods", *there, "--force", "--grace-period=0"], timeout=60)


def _need_planes(cluster: Cluster, last: ClusterSpec) -> None:
    """Raise if a control plane that is to stay is missing. Without it, etcd may have no majority after the removal."""
    there = {node.name for node in cluster.nodes}
    names = [kubeadm_config.node_name(last, key) for key in last.node_keys() if key.startswith("control-plane")]
    gone = [name for name in names if name not in there]
    if gone:
        raise KubedrillError(
            f"other control planes of {last.name} are missing; nothing was changed",
            evidence=[f"missing: {', '.join(gone)}"],
            todo=[
                f"create them again first: invoke up --name {last.name}",
                f"or restore a checkpoint: invoke restore NAME --name {last.name}",
            ],
        )


def _without_second_member(first: Node, name: str, slow: float, console: Reporter) -> None:
    """Make etcd and the API serve again when the second of two control planes is dead.

    One of two members is no majority: etcd allows no read and no write, and no member can be removed. If the dead
    member was removed earlier, etcd serves, and this function does nothing.
    """
    try:
        etcd.wait_until_serving(first, speed.limit(_ELECTED, slow))
    except TimedOut:
        with console.step(f"{first.name}: etcd forms a new cluster without {name}, with all its data"):
            etcd.form_new_cluster(first, slow)
        with console.step(f"the API of {first.name} responds"):
            until_api_serves(first, speed.limit(_API, slow))


def _registered(first: Node, name: str) -> bool:
    """Return whether the API knows a node. A node whose join was interrupted has nothing to drain."""
    return bool(first.run(["kubectl", "get", "node", name, "--ignore-not-found", "-o", "name"]).stdout.strip())


def _end_api_server(first: Node, node: Node, console: Reporter) -> None:
    """Shut down a control plane's API server, and wait until pods no longer use it.

    An API server that shuts down first removes itself from the addresses of the Service `kubernetes`, which pods use.
    If it just dies, pods learn of that 15 s later. This function does not wait for the end of the process, which takes
    up to 30 s.
    """
    slices = [
        "kubectl",
        "--namespace",
        "default",
        "get",
        "endpointslice",
        "kubernetes",
        "-o",
        "jsonpath={.endpoints[*].addresses[*]}",
    ]
    with console.step(f"{node.name}: API server stopped"):
        node.run(["rm", "-f", "/etc/kubernetes/manifests/kube-apiserver.yaml"])
        until(
            lambda: first.run(slices).stdout.split(),
            lambda found: (node.address not in found, " ".join(found)),
            within=_ENDS,
            every=0.5,
            what=f"pods no longer sent to {node.name}",
            transient=(CommandFailed,),
        )


def _removable(spec: ClusterSpec, key: str) -> ClusterSpec:
    """Return the spec without a node and without that node's own settings.

    Raises:
        InvalidSpec: the node is not the last of its role, or the cluster cannot do without it.
    """
    role, _, number = key.rpartition("-")
    count = getattr(spec, _COUNTS[role]) if role in _COUNTS else 0
    if role == "control-plane" and count == 1:
        raise InvalidSpec(f"{key} is the only control plane", todo=[f"remove all: invoke down --name {spec.name}"])
    if role == "etcd":
        raise InvalidSpec(
            f"{key} belongs to the external etcd, which keeps its size",
            todo=[f"remove all: invoke down --name {spec.name}"],
        )
    if not count:
        raise InvalidSpec(
            f"{key} cannot be removed alone: it goes with the second control plane",
            todo=[f"see the nodes: invoke status --name {spec.name}"],
        )
    if role == "worker" and count == 1:
        raise InvalidSpec(
            f"{key} is the last worker: CoreDNS cannot run on control planes",
            todo=[f"add another first: invoke add-node --name {spec.name}"],
        )
    if number != str(count):
        raise InvalidSpec(
            f"{key} is not the last of its role: nodes are numbered consecutively",
            todo=[f"invoke remove-node {role}-{count} --name {spec.name}"],
        )
    nodes = {other: settings for other, settings in spec.nodes.items() if other != key}
    return _valid(spec.model_copy(update={_COUNTS[role]: count - 1, "nodes": nodes}))


def _grown(spec: ClusterSpec, role: str) -> ClusterSpec:
    """Return the spec with one more node of a role.

    Raises:
        InvalidSpec: the cluster's settings leave no room for another node. Nothing was changed.
    """
    try:
        return _valid(spec.model_copy(update={_COUNTS[role]: getattr(spec, _COUNTS[role]) + 1}))
    except InvalidSpec as error:
        raise InvalidSpec(
            f"the settings of {spec.name} leave no room for another {role}; nothing was changed",
            evidence=error.evidence,
            todo=["create a cluster with other settings: invoke up --config FILE --name OTHER"],
        ) from error


def _valid(spec: ClusterSpec) -> ClusterSpec:
    """Return a changed spec as later commands will read it from the cluster's metadata.

    This check comes before the spec is stored, because no command works on a cluster whose spec is refused.

    Raises:
        InvalidSpec: the changed spec is not valid.
    """
    return ClusterSpec.from_json(spec.to_json())

"""Find the nodes that have joined already, and remove what an interrupted bring-up left."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from kubedrill.bootstrap import kubeadm_config, losses, reset_nodes
from kubedrill.config import versions
from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec, NotFound
from kubedrill.kube.components.etcd import forget_member
from kubedrill.providers import record
from kubedrill.providers.base import Node, Provider
from kubedrill.providers.metadata import JOINED, has_file
from kubedrill.providers.record import Task, require_finished
from kubedrill.terminal.console import Reporter

Guard = Callable[[Sequence[Node]], None]


def find_existing(
    provider: Provider, spec: ClusterSpec, console: Reporter, guard: Guard = lambda _: None
) -> tuple[bool, dict[str, Node]]:
    """Return whether to start from scratch, and the nodes that have joined already, by host name.

    If an interrupted run left nodes that never became a cluster, they are removed. If a cluster has lost nodes, it is
    prepared for new ones: the disks of the lost nodes are set aside.
    Nodes that were reset are kept, and are not in the result.

    Args:
        guard: called with nodes before they are removed with their disks. It raises to keep them.

    Raises:
        InvalidSpec: a cluster of that name exists with other settings.
        KubedrillError: the cluster lost too much to be repaired, or another command must first continue its
            interrupted task. Nothing was changed.
    """
    there = provider.network(spec.name)
    if there is None:
        if spec.name in provider.clusters():
            losses.require_nothing_lost(provider, spec.name)
            _remove(provider, spec.name, console, guard)
        return True, {}
    known = record.read(there.metadata, spec.name)
    nodes, gone = _existing(provider.nodes(spec.name))
    ready = joined(nodes)
    reset = find_reset(nodes, ready)
    # A new node could match neither version. A load balancer that is only half built is no part of the settings yet.
    may: dict[Task, bool] = {
        "upgrade": len(ready) == known.spec.count_nodes(),
        "add-node": known.unfinished.get("add-node") in known.spec.node_keys(),
    }
    require_finished(spec.name, known.unfinished, [task for task, allowed in may.items() if allowed])
    differences = spec.differences(known.spec)
    if differences:
        raise InvalidSpec(
            f"a cluster '{spec.name}' already exists with other settings; nothing was changed",
            evidence=differences,
            todo=[
                *_ways(spec, known.spec),
                "as it is: leave those flags out",
                "or give another --name",
                f"or remove it first: invoke down --name {spec.name}",
            ],
        )
    unfinished = [node for node in nodes if node.name not in ready and node.name not in reset]
    reset_nodes.require_no_etcd(spec.name, reset.values())
    if reset or losses.was_cluster(provider, spec, nodes, ready):
        losses.require_majority(provider, spec, ready, reset)
        losses.mark_cluster(ready)
    # A control plane that joined halfway may hold half of etcd's votes. While there is nothing to lose, a new start is
    # safer.
    elif kubeadm_config.node_name(spec, "control-plane-1") not in ready or any(
        node.role in ("control-plane", "etcd") for node in unfinished
    ):
        _remove(provider, spec.name, console, guard)
        return True, {}
    guard(unfinished)
    running = [node for node in ready.values() if node.role == "control-plane" and node.state() == "running"]
    for node in unfinished:
        console.say(f"{node.name} had not joined yet: creating it again")
        if node.role == "control-plane" and spec.etcd == "stacked" and running:
            # Remove the member while its node still runs. Without the node, etcd may have no quorum.
            forget_member(running[0], node.address)
        node.remove()
    for node in gone:
        node.remove()  # removes what its provider still has on record
    losses.keep_disks(provider, spec.name, console)
    return False, ready


def _existing(nodes: Sequence[Node]) -> tuple[list[Node], list[Node]]:
    """Split nodes into those that exist, and those that only the provider still knows: somebody else removed the VM."""
    existing, gone = list[Node](), list[Node]()
    for node in nodes:
        try:
            node.state()
        except NotFound:
            gone.append(node)
        else:
            existing.append(node)
    return existing, gone


def _remove(provider: Provider, name: str, console: Reporter, guard: Guard) -> None:
    guard(_existing(provider.nodes(name))[0])
    console.say(f"removing what an interrupted run left of {name}")
    provider.remove_cluster(name)


def _ways(asked: ClusterSpec, there: ClusterSpec) -> list[str]:
    """Return the commands that turn the existing cluster into the requested one, if there are such commands."""
    ways = []
    for field, flag in (("workers", ""), ("control_planes", " --control-plane")):
        if getattr(asked, field) > getattr(there, field):
            ways.append(f"for one more, as often as needed: invoke add-node{flag} --name {there.name}")
    wanted = asked.wanted_kubernetes().removeprefix(versions.ABOUT)
    if wanted[0].isdigit() and versions.number(wanted) > versions.number(there.version()):
        following = versions.next_minor(versions.minor_of(there.version()))
        if versions.number(versions.minor_of(wanted)) > versions.number(following):
            ways.append(f"one minor version at a time: invoke upgrade --to {following} --name {there.name}")
        else:
            ways.append(f"for the newer version: invoke upgrade --to {wanted} --name {there.name}")
    return ways


def joined(nodes: Sequence[Node]) -> dict[str, Node]:
    """Return the nodes that are part of their cluster, by host name.

    A node whose join was interrupted is not, nor is a node that was reset since.
    """
    once = [node for node in nodes if node.role == "load-balancer" or has_file(node, JOINED)]
    return {node.name: node for node in once if not reset_nodes.was_reset(node)}


def find_reset(nodes: Sequence[Node], sound: Collection[str]) -> dict[str, Node]:
    """Return the nodes that were reset, by host name. Those named in `sound` are not asked."""
    others = [node for node in nodes if node.name not in sound]
    return {node.name: node for node in others if reset_nodes.was_reset(node)}

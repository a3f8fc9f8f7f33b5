"""Read what the firewall has blocked on a machine, and tell the runbook's from the nodes' own."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kubedrill.cluster.firewall import blocked
from kubedrill.cluster.firewall.blocked import BlockedConnection
from kubedrill.cluster.firewall.blocked_targets import format_target
from kubedrill.cluster.firewall.rules import DOCKER_RESOLVER, Purpose
from kubedrill.cluster.nodes.base import Node
from kubedrill.drill.results.doubts import Doubt
from kubedrill.production.runbook.preparation import HOME

# How messages name the jump host.
JUMP_HOST = "the runbook"
_READ_SCRIPT = f"cat {HOME}/lookout.log; sed 's/#.*//; s/^/host /' /etc/hosts"
_NODES_OWN = "-"
_REVERSE_ZONES = (".in-addr.arpa", ".ip6.arpa")
# kubeadm asks for the latest version, and takes its own if there is no response.
_LOOKUPS_OF_TOOLS = {("kubeadm", "dl.k8s.io")}


class BlockedTargets(NamedTuple):
    """Host names, and addresses with their ports."""

    of_runbook: set[str]
    of_node: set[str]


def read(node: Node, *, is_jump_host: bool) -> BlockedTargets:
    attempts = blocked.read(node, Purpose.RUNBOOK).attempts
    log = node.run(["sh", "-c", _READ_SCRIPT], check=False, show=False, timeout=30).stdout
    return attribute(attempts, log, node.address, is_jump_host=is_jump_host)


def attribute(
    attempts: Sequence[BlockedConnection], log: str, address: str, *, is_jump_host: bool
) -> BlockedTargets:
    """Sort what was blocked on the machine with an address by whose it was.

    Args:
        log: the output of _READ_SCRIPT. assets/lookout.py describes the lines of its log.
    """
    known_names = " ".join(re.findall(r"(?m)^host (.*)", log)).lower().split()
    targets = BlockedTargets(set(), set())
    for name, owner in re.findall(r"(?m)^name (\S+) (\S+)$", log):
        is_from_runbook = is_jump_host or owner != _NODES_OWN
        is_routine = _is_routine_lookup(name, owner, known_names)
        (targets.of_runbook if is_from_runbook and not is_routine else targets.of_node).add(name)
    for attempt in attempts:
        is_from_runbook = is_jump_host or _may_be_from_runbook(attempt, log, address)
        target = _name_target(attempt)
        (targets.of_runbook if is_from_runbook else targets.of_node).add(target)
    return BlockedTargets(targets.of_runbook, targets.of_node - targets.of_runbook)


def _may_be_from_runbook(attempt: BlockedConnection, log: str, node_address: str) -> bool:
    """Return whether a node has opened a connection, and not only for its own programs.

    A packet of UDP leaves no socket to look at, so it counts as the node's own.
    """
    target = re.escape(f"{attempt.address}:{attempt.port}")
    owners = set(re.findall(rf"(?m)^address {target} (\S+)$", log))
    is_from_node = attempt.source == node_address or bool(owners)
    return attempt.protocol == "tcp" and is_from_node and owners != {_NODES_OWN}


def list_connections(targets_by_source: Mapping[str, Collection[str]]) -> list[Doubt]:
    """Return one omission for each target of the runbook. A source is a node, or JUMP_HOST."""
    connections = []
    for target in sorted(set().union(*targets_by_source.values())):
        sources = [source for source, targets in targets_by_source.items() if target in targets]
        nodes = [source for source in sources if source != JUMP_HOST]
        place = f" on {', '.join(nodes)}" if nodes else ""
        text = f"the firewall kept the runbook{place} from {target}"
        connections.append(Doubt("connection", text, target))
    return connections


def _name_target(attempt: BlockedConnection) -> str:
    # A query by TCP needs a name that lasts, and the port of Docker's resolver is random.
    if attempt.address == DOCKER_RESOLVER:
        return DOCKER_RESOLVER
    return format_target(attempt.address, attempt.port)


def _is_routine_lookup(name: str, program: str, known_names: Collection[str]) -> bool:
    """Return whether tools such as sudo, ssh and Ansible look up a name, and do without it."""
    is_of_tool = (program, name) in _LOOKUPS_OF_TOOLS
    return is_of_tool or name in known_names or name.endswith(_REVERSE_ZONES)

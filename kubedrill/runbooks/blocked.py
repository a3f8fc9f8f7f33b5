"""Read what the guard has blocked on a machine, and tell the runbook's from the nodes' own."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import NamedTuple

from kubedrill.endpoints import guard
from kubedrill.providers.base import Node
from kubedrill.results.run import RunOmission
from kubedrill.runbooks.preparation import HOME

# How messages name the jump host.
JUMP_HOST = "the runbook"
# `blocked` has the elements that the set had before each reboot.
_READ_SCRIPT = f"""\
cat {HOME}/lookout.log {HOME}/blocked
sed 's/#.*//; s/^/host /' /etc/hosts
nft list set {guard.RUNBOOK_TABLE} blocked"""
_NODES_OWN = "-"
_REVERSE_ZONES = (".in-addr.arpa", ".ip6.arpa")
# kubeadm asks for the latest version, and takes its own if there is no response.
_LOOKUPS_OF_TOOLS = {("kubeadm", "dl.k8s.io")}


class BlockedTargets(NamedTuple):
    """Host names, and addresses with their ports."""

    of_runbook: set[str]
    of_node: set[str]


def read(node: Node, *, is_jump_host: bool) -> BlockedTargets:
    output = node.run(["sh", "-c", _READ_SCRIPT], check=False, show=False, timeout=30).stdout
    return parse(output, is_jump_host=is_jump_host)


def parse(output: str, *, is_jump_host: bool) -> BlockedTargets:
    """Parse the output of _READ_SCRIPT. assets/lookout.py describes the lines of its log."""
    known_names = " ".join(re.findall(r"(?m)^host (.*)", output)).lower().split()
    # nft prints each element of the set as "ADDRESS . PORT".
    elements = re.findall(r"([\d.]+) \. (\d+)", output)
    refused = {_name_target(f"{address}:{port}") for address, port in elements}
    of_runbook = set(refused) if is_jump_host else set()
    for logged_target, owner in re.findall(r"(?m)^(?:name|address) (\S+) (\S+)$", output):
        target = _name_target(logged_target)
        refused.add(target)
        is_runbooks = is_jump_host or owner != _NODES_OWN
        if is_runbooks and not _is_routine_lookup(target, owner, known_names):
            of_runbook.add(target)
    return BlockedTargets(of_runbook, refused - of_runbook)


def list_connections(targets_by_source: Mapping[str, Collection[str]]) -> list[RunOmission]:
    """Return one omission for each target of the runbook. A source is a node, or JUMP_HOST."""
    connections = []
    for target in sorted(set().union(*targets_by_source.values())):
        sources = [source for source, targets in targets_by_source.items() if target in targets]
        nodes = [source for source in sources if source != JUMP_HOST]
        place = f" on {', '.join(nodes)}" if nodes else ""
        text = f"the firewall kept the runbook{place} from {target}"
        connections.append(RunOmission("connection", target, text))
    return connections


def _name_target(target: str) -> str:
    """Give a query by TCP a name that lasts: the port of Docker's resolver is random."""
    return guard.DOCKER_RESOLVER if target.startswith(f"{guard.DOCKER_RESOLVER}:") else target


def _is_routine_lookup(name: str, program: str, known_names: Collection[str]) -> bool:
    """Return whether tools such as sudo, ssh and Ansible look up a name, and do without it."""
    is_of_tool = (program, name) in _LOOKUPS_OF_TOOLS
    return is_of_tool or name in known_names or name.endswith(_REVERSE_ZONES)

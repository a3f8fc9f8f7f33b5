"""Map the hosts and groups of a user's inventory to the nodes of a cluster. Pure.

Each node stands for one host of the user's, and gets that host's groups and variables. It keeps its
own name, by which Kubernetes knows it. The host's name becomes a group of this one node.
"""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubedrill.errors import InvalidSpec
from kubedrill.runbooks.runbook import USUAL_GROUPS, list_usual_groups

# These replace the user's connection settings. A host's variables win over those of any group.
_CONNECTION = {
    "ansible_connection": "ssh",
    **dict.fromkeys(("ansible_port", "ansible_ssh_port"), 22),
    **dict.fromkeys(("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"), ""),
    **dict.fromkeys(("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"), ""),
    **dict.fromkeys(("ansible_private_key_file", "ansible_ssh_private_key_file"), ""),
    **dict.fromkeys(("ansible_ssh_common_args", "ansible_ssh_extra_args"), ""),
    "ansible_ssh_args": "-o ControlMaster=auto -o ControlPersist=60s",
    "ansible_python_interpreter": "/usr/bin/python3",
}
_ADDRESSES = ("ansible_host", "ansible_ssh_host")
_ROLES = {"control-planes": "control-plane", "workers": "worker", "etcd": "etcd"}
# Names of groups that say what their hosts are, beyond the usual ones.
_GROUP_NAME_PATTERNS = {
    "control-planes": re.compile(r"master|control|(^|[_-])cps?($|[_-])", re.IGNORECASE),
    "workers": re.compile(r"worker", re.IGNORECASE),
}
# Hosts in such groups count as workers if no group is called so. They may be hypervisors, too.
_PERHAPS_WORKERS = re.compile(r"node|data.?plane|agent|compute", re.IGNORECASE)
_LOCAL = ("localhost", "127.0.0.1")
_IMPLICIT_GROUPS = ("all", "ungrouped")


@dataclass(frozen=True)
class InventoryNode:
    """A node as the inventory needs it. `key` is its name without the cluster's: worker-1."""

    name: str
    key: str
    role: str
    address: str


@dataclass(frozen=True)
class UserHost:
    """A host of the user's inventory. `error` is why Ansible could not read its host_vars."""

    groups: list[str]
    variables: dict[str, Any] = field(default_factory=dict)
    error: str = ""


@dataclass(frozen=True)
class UserGroup:
    """A group of the user's inventory, with the variables that the inventory's own file has."""

    variables: dict[str, Any] = field(default_factory=dict)
    children: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class UserInventory:
    """The user's inventory, as Ansible has read it. Some of its `sources` may not exist."""

    sources: list[str] = field(default_factory=list)
    groups: dict[str, UserGroup] = field(default_factory=dict)
    hosts: dict[str, UserHost] = field(default_factory=dict)


class InventoryMap:
    """The inventory that a playbook gets.

    Args:
        chosen: the values of `--group`, by the name of a group or a host.

    Attributes:
        hosts: by the key of a node, the user's host that it stands for.
    """

    def __init__(
        self, inventory: UserInventory, nodes: Sequence[InventoryNode], chosen: Mapping[str, str]
    ) -> None:
        self._inventory = inventory
        self._nodes = nodes
        # By the name of a group or a host: the nodes that `--group` gives it.
        self._chosen = {name: self._select_nodes(value) for name, value in chosen.items()}
        # By the name of a group: what it holds, as a value of `--group` such as 'workers'.
        self._kinds = list_usual_groups() | dict(chosen)
        self._roles = self._find_roles()
        self.hosts = self._assign_hosts()

    def build(self) -> dict[str, Any]:
        """Return the content of an inventory file."""
        content: dict[str, Any] = {}
        for name, members in self.list_groups().items():
            content[name] = {"hosts": dict.fromkeys(node.name for node in members)}
        for name, group in self._inventory.groups.items():
            entry = content.setdefault(name, {})
            entry["vars"] = group.variables
            # The depth of a group decides whose variables win.
            if name not in self._chosen and name not in _IMPLICIT_GROUPS:
                entry["children"] = dict.fromkeys(group.children)
        hosts = {node.name: self._list_variables(node) for node in self._nodes}
        content["all"] = {**content.pop("all", {}), "hosts": hosts}
        return {"all": content.pop("all"), **content}

    def list_groups(self) -> dict[str, list[InventoryNode]]:
        """Return the nodes of each group that is known. Some of these may have no node."""
        usual = {name: self._select_nodes(kind) for name, kind in list_usual_groups().items()}
        return usual | self._list_user_groups() | self._chosen

    def _list_user_groups(self) -> dict[str, list[InventoryNode]]:
        """Return the nodes of each group and each host in the user's inventory."""
        groups: dict[str, list[InventoryNode]] = {}
        for host_name, host in self._inventory.hosts.items():
            if self._roles[host_name]:
                for group in [host_name, *host.groups]:
                    groups.setdefault(group, [])
        for node in self._nodes:
            if host_name := self.hosts.get(node.key, ""):
                for group in self._inventory.hosts[host_name].groups:
                    groups[group].append(node)
        for host_name, node in self.list_aliases().items():
            if not groups[host_name]:
                groups[host_name] = [node]
        # The cluster may have its etcd elsewhere than the user's has.
        for group in ("etcd", *_IMPLICIT_GROUPS):
            groups.pop(group, None)
        return groups

    def list_aliases(self) -> dict[str, InventoryNode]:
        """Return the first node that stands for each host of the user's."""
        aliases: dict[str, InventoryNode] = {}
        for node in self._nodes:
            if node.key in self.hosts:
                aliases.setdefault(self.hosts[node.key], node)
        return aliases

    def list_replaced_settings(self, group_variables: Iterable[str]) -> list[str]:
        """Return the user's connection settings, given the names of the variables in group_vars."""
        names = set(group_variables)
        for host in self.hosts.values():
            names.update(self._inventory.hosts[host].variables)
        for group in self._inventory.groups.values():
            names.update(group.variables)
        return sorted(names & {*_CONNECTION, *_ADDRESSES})

    def list_unknown_groups(self, hosts: str, made_groups: Sequence[str] = ()) -> list[str]:
        """Return the parts of a play's hosts that name no known group and no node.

        Args:
            made_groups: patterns for the groups that `group_by` makes while the playbook runs.
        """
        node_names = [node.name for node in self._nodes]
        known_names = {*self.list_groups(), *node_names, "all", *_LOCAL}
        user_names = {*self._inventory.groups, *self._inventory.hosts}
        without_subscripts = re.sub(r"\[.*?\]", "", hosts)
        unknown = []
        for part in re.split("[:,]", without_subscripts):
            name = part.strip().removeprefix("&")
            # In Ansible's patterns, ! excludes hosts, and ~ begins a regular expression.
            if not name or name[0] in "!~" or "{{" in hosts or fnmatch.filter(known_names, name):
                continue
            is_made_later = any(fnmatch.fnmatch(name, pattern) for pattern in made_groups)
            if name in user_names or not is_made_later:
                unknown.append(name)
        return unknown

    def _select_nodes(self, value: str) -> list[InventoryNode]:
        """Return the nodes that a value of `--group` names."""
        if value == "all":
            return list(self._nodes)
        if value == "etcd":
            etcd_nodes = [node for node in self._nodes if node.role == "etcd"]
            return etcd_nodes or self._select_nodes("control-planes")
        if value in USUAL_GROUPS:
            return [node for node in self._nodes if node.role == _ROLES.get(value)]
        by_key = {node.key: node for node in self._nodes}
        for key in value.split(","):
            if key not in by_key:
                todo = [f"in --group, name one of these: {', '.join(by_key)}"]
                raise InvalidSpec(f"the cluster has no node {key}", todo=todo)
        return [by_key[key] for key in value.split(",")]

    def _find_roles(self) -> dict[str, str]:
        """Return the role of each host. If no host is clearly a worker, guess the workers."""
        roles = {name: self._find_role(name) for name in self._inventory.hosts}
        if "control-plane" in roles.values() and "worker" not in roles.values():
            for name, host in self._inventory.hosts.items():
                is_unassigned = not roles[name] and name not in (*self._chosen, *_LOCAL)
                unmapped = [group for group in host.groups if group not in self._chosen]
                if is_unassigned and any(map(_PERHAPS_WORKERS.search, unmapped)):
                    roles[name] = "worker"
        return roles

    def _find_role(self, name: str) -> str:
        """Return the role of a user's host, by its groups; '' if it is no node of Kubernetes."""
        if name in _LOCAL:
            return ""
        if name in self._chosen:
            return self._chosen[name][0].role if self._chosen[name] else ""
        groups = self._inventory.hosts[name].groups
        kinds = {self._kinds[group] for group in groups if group in self._kinds}
        if kinds.isdisjoint(_ROLES):
            unmapped = [group for group in groups if group not in self._kinds]
            for kind, pattern in _GROUP_NAME_PATTERNS.items():
                if any(map(pattern.search, unmapped)):
                    kinds.add(kind)
        return next((role for kind, role in _ROLES.items() if kind in kinds), "")

    def _assign_hosts(self) -> dict[str, str]:
        """Pair nodes and hosts of the same role, in order. Further nodes copy the last host."""
        hosts: dict[str, str] = {}
        for name in self._inventory.hosts:
            hosts |= {node.key: name for node in self._chosen.get(name, ())}
        for role in _ROLES.values():
            role_hosts = [name for name, host_role in self._roles.items() if host_role == role]
            free_hosts = [name for name in role_hosts if name not in self._chosen]
            if not free_hosts:
                continue
            free_nodes = [node for node in self._nodes if node.role == role]
            free_nodes = [node for node in free_nodes if node.key not in hosts]
            for index, node in enumerate(free_nodes):
                hosts[node.key] = free_hosts[min(index, len(free_hosts) - 1)]
        return {node.key: hosts[node.key] for node in self._nodes if node.key in hosts}

    def _list_variables(self, node: InventoryNode) -> dict[str, Any]:
        """Return the variables of a node. The name and address of its host become its own."""
        variables = {}
        if name := self.hosts.get(node.key, ""):
            variables = dict(self._inventory.hosts[name].variables)
            addresses = [variables[key] for key in _ADDRESSES if key in variables]
            for key, value in variables.items():
                if value == name and not re.fullmatch(r"[\d.]+", name):
                    variables[key] = node.name
                elif value in (name, *addresses):
                    variables[key] = node.address
        return variables | _CONNECTION | dict.fromkeys(_ADDRESSES, node.address)

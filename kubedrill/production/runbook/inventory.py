"""Map the hosts and groups of a user's Ansible inventory to the nodes of a test cluster.

This lets a production playbook run unchanged. Here, a "host" is always an entry of the user's
inventory. Each node stands in for one host of the same role, and gets that host's groups and
variables. The node keeps its own name, by which Kubernetes knows it. The host's name becomes a
group that contains only this node.

A host's role is guessed from its group names, unless `--group` gives it. A "kind" is a value of
that flag: control-planes, workers, etcd, all or none.
"""

import fnmatch
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from kubedrill.production.runbook.runbook import USUAL_GROUPS, list_usual_groups
from kubedrill.system.errors import InvalidSpec
from kubedrill.system.masking import masks, user_data

# These variables replace the user's connection settings. They are set for each node, since host
# variables take precedence over all group variables, and over ansible.cfg.
_CONNECTION_VARIABLES = {
    "ansible_connection": "ssh",
    **dict.fromkeys(("ansible_port", "ansible_ssh_port"), 22),
    **dict.fromkeys(("ansible_password", "ansible_ssh_pass", "ansible_ssh_password"), ""),
    **dict.fromkeys(("ansible_become_password", "ansible_become_pass", "ansible_sudo_pass"), ""),
    **dict.fromkeys(("ansible_private_key_file", "ansible_ssh_private_key_file"), ""),
    **dict.fromkeys(("ansible_ssh_common_args", "ansible_ssh_extra_args"), ""),
    **dict.fromkeys(("ansible_scp_extra_args", "ansible_sftp_extra_args"), ""),
    "ansible_ssh_executable": "ssh",
    "ansible_scp_executable": "scp",
    "ansible_sftp_executable": "sftp",
    # The user's directory for ssh's sockets does not exist in the runbook's container.
    "ansible_control_path_dir": "~/.ansible/cp",
    "ansible_control_path": "%(directory)s/%%C",
    "ansible_ssh_args": "-o ControlMaster=auto -o ControlPersist=60s",
    "ansible_python_interpreter": "/usr/bin/python3",
}
_ADDRESS_VARIABLES = ("ansible_host", "ansible_ssh_host")
_ROLE_BY_KIND = {"control-planes": "control-plane", "workers": "worker", "etcd": "etcd"}
# Patterns that reveal the kind of a group whose name is not in USUAL_GROUPS.
_GROUP_NAME_PATTERNS = {
    "control-planes": re.compile(r"master|control|(^|[_-])cps?($|[_-])", re.IGNORECASE),
    "workers": re.compile(r"worker", re.IGNORECASE),
}
# Hosts in such groups count as workers only if no host is clearly a worker. These names are
# ambiguous: they may also mean hypervisors.
_AMBIGUOUS_WORKER_GROUPS = re.compile(r"node|data.?plane|agent|compute", re.IGNORECASE)
_LOCALHOST_NAMES = ("localhost", "127.0.0.1")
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
    """The user's inventory, as Ansible has read it. Some of its `sources` may not exist.

    Args:
        within_limit: the hosts that `--limit` selects; None without that option.
    """

    sources: list[str] = field(default_factory=list)
    groups: dict[str, UserGroup] = field(default_factory=dict)
    hosts: dict[str, UserHost] = field(default_factory=dict)
    within_limit: list[str] | None = None


def _register(inventory: UserInventory) -> None:
    user_data.register([group.variables for group in inventory.groups.values()])
    for name, host in inventory.hosts.items():
        addresses = [str(host.variables.get(key, "")) for key in _ADDRESS_VARIABLES]
        masks.register_hosts([name, *addresses])
        user_data.register(host.variables)


class InventoryMap:
    """The mapping from hosts to nodes, from which the playbook's inventory is generated.

    Args:
        chosen: the values of `--group`, by the name of a group or a host.

    Attributes:
        hosts: by the key of a node, the user's host that it stands for.
    """

    def __init__(
        self, inventory: UserInventory, nodes: Sequence[InventoryNode], chosen: Mapping[str, str]
    ) -> None:
        _register(inventory)
        self._inventory = inventory
        self._nodes = nodes
        # By the name of a group or a host: the nodes that `--group` gives it.
        self._nodes_from_flag = {name: self._select_nodes(value) for name, value in chosen.items()}
        # By the name of a group: what it holds, as a value of `--group` such as 'workers'.
        self._kind_by_group = list_usual_groups() | dict(chosen)
        # A host that is no node of Kubernetes has the role ''.
        self._role_by_host = self._find_roles()
        self.hosts = self._assign_hosts()

    @property
    def has_hosts_of_user(self) -> bool:
        return bool(self._inventory.hosts)

    def build(self) -> dict[str, Any]:
        content: dict[str, Any] = {}
        for name, members in self.list_groups().items():
            content[name] = {"hosts": dict.fromkeys(node.name for node in members)}
        for name, group in self._inventory.groups.items():
            entry = content.setdefault(name, {})
            entry["vars"] = group.variables
            # Keep the nesting of groups, since the depth of a group decides whose variables win.
            if name not in self._nodes_from_flag and name not in _IMPLICIT_GROUPS:
                entry["children"] = dict.fromkeys(group.children)
        hosts = {node.name: self._list_variables(node) for node in self._nodes}
        group_all = {**content.pop("all", {}), "hosts": hosts}
        return {"all": group_all, **content}

    def list_groups(self) -> dict[str, list[InventoryNode]]:
        """Return the nodes of each known group. A group may be empty.

        `--group` takes precedence over the user's inventory, and that over the usual group names.
        """
        usual = {name: self._select_nodes(kind) for name, kind in list_usual_groups().items()}
        return usual | self._list_user_groups() | self._nodes_from_flag

    def _list_user_groups(self) -> dict[str, list[InventoryNode]]:
        """Return the nodes of each group and each host in the user's inventory."""
        groups: dict[str, list[InventoryNode]] = {}
        # Begin with an empty group for each host that has a role, and for each of its groups.
        for host_name, host in self._inventory.hosts.items():
            if self._role_by_host[host_name]:
                for group in [host_name, *host.groups]:
                    groups.setdefault(group, [])
        for node in self._nodes:
            host_name = self.hosts.get(node.key, "")
            if host_name:
                for group in self._inventory.hosts[host_name].groups:
                    groups[group].append(node)
        for host_name, node in self.list_aliases().items():
            if not groups[host_name]:
                groups[host_name] = [node]
        # Drop these groups: the test cluster may run etcd on other nodes than production does, and
        # Ansible fills the implicit groups itself.
        for group in ("etcd", *_IMPLICIT_GROUPS):
            groups.pop(group, None)
        return groups

    def list_aliases(self) -> dict[str, InventoryNode]:
        """Return, by host name, the first node that stands in for the host."""
        aliases: dict[str, InventoryNode] = {}
        for node in self._nodes:
            if node.key in self.hosts:
                aliases.setdefault(self.hosts[node.key], node)
        return aliases

    def list_replaced_settings(self, group_variables: Iterable[str]) -> list[str]:
        """Return the names of the user's connection variables that kubedrill overrides.

        Args:
            group_variables: the names of the variables in the user's group_vars.
        """
        names = set(group_variables)
        for host in self.hosts.values():
            names.update(self._inventory.hosts[host].variables)
        for group in self._inventory.groups.values():
            names.update(group.variables)
        return sorted(names & {*_CONNECTION_VARIABLES, *_ADDRESS_VARIABLES})

    def list_unknown_groups(self, hosts: str, made_groups: Sequence[str] = ()) -> list[str]:
        """Return the names in a play's host pattern that match no known group and no node.

        Args:
            hosts: the play's pattern, such as 'masters[0]:workers'.
            made_groups: patterns for the groups that `group_by` makes while the playbook runs.
        """
        node_names = [node.name for node in self._nodes]
        known_names = {*self.list_groups(), *node_names, "all", *_LOCALHOST_NAMES}
        user_names = {*self._inventory.groups, *self._inventory.hosts}
        without_subscripts = re.sub(r"\[.*?\]", "", hosts)
        unknown = []
        for part in re.split("[:,]", without_subscripts):
            name = part.strip().removeprefix("&")
            is_exclusion_or_regex = name.startswith(("!", "~"))
            is_template = "{{" in hosts
            if not name or is_exclusion_or_regex or is_template:
                continue
            if fnmatch.filter(known_names, name):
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
            return [node for node in self._nodes if node.role == _ROLE_BY_KIND.get(value)]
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
                is_exempt = name in self._nodes_from_flag or name in _LOCALHOST_NAMES
                is_unassigned = not roles[name] and not is_exempt
                unmapped = [group for group in host.groups if group not in self._nodes_from_flag]
                if is_unassigned and any(map(_AMBIGUOUS_WORKER_GROUPS.search, unmapped)):
                    roles[name] = "worker"
        return roles

    def _find_role(self, name: str) -> str:
        """Return the role of a user's host, by its groups; '' if it is no node of Kubernetes."""
        if name in _LOCALHOST_NAMES:
            return ""
        if name in self._nodes_from_flag:
            nodes = self._nodes_from_flag[name]
            return nodes[0].role if nodes else ""
        groups = self._inventory.hosts[name].groups
        kinds = {self._kind_by_group[group] for group in groups if group in self._kind_by_group}
        # If no group has a known kind, guess the kind from the group names.
        if kinds.isdisjoint(_ROLE_BY_KIND):
            unmapped = [group for group in groups if group not in self._kind_by_group]
            for kind, pattern in _GROUP_NAME_PATTERNS.items():
                if any(map(pattern.search, unmapped)):
                    kinds.add(kind)
        # If a host has several kinds, the first in _ROLE_BY_KIND wins.
        return next((role for kind, role in _ROLE_BY_KIND.items() if kind in kinds), "")

    def _assign_hosts(self) -> dict[str, str]:
        """Return the host that each node stands in for, by the node's key.

        `--group` is applied first. The remaining nodes and hosts of each role are paired in their
        order. If there are more nodes than hosts, the surplus nodes all stand in for the last host.
        """
        hosts: dict[str, str] = {}
        for name in self._inventory.hosts:
            hosts |= {node.key: name for node in self._nodes_from_flag.get(name, ())}
        for role in _ROLE_BY_KIND.values():
            role_hosts = [
                name for name, host_role in self._role_by_host.items() if host_role == role
            ]
            free_hosts = [name for name in role_hosts if name not in self._nodes_from_flag]
            free_hosts = self._apply_limit(free_hosts)
            if not free_hosts:
                continue
            free_nodes = [node for node in self._nodes if node.role == role]
            free_nodes = [node for node in free_nodes if node.key not in hosts]
            for index, node in enumerate(free_nodes):
                hosts[node.key] = free_hosts[min(index, len(free_hosts) - 1)]
        return {node.key: hosts[node.key] for node in self._nodes if node.key in hosts}

    def _apply_limit(self, names: list[str]) -> list[str]:
        """Return the hosts of one role that nodes may stand for, those within `--limit` first.

        An inventory may hold several clusters. A host outside the limit counts as part of the same
        cluster if the hosts within the limit have all of its groups.
        """
        within_limit = self._inventory.within_limit
        if not within_limit:
            return names
        hosts = self._inventory.hosts
        limit_groups = {group for name in within_limit for group in hosts[name].groups}
        selected = [name for name in names if name in within_limit]
        others = [name for name in names if name not in within_limit]
        if selected:
            return selected + [name for name in others if limit_groups >= set(hosts[name].groups)]
        shared = {name: len(limit_groups.intersection(hosts[name].groups)) for name in others}
        most_shared = max(shared.values(), default=0)
        return [name for name in others if shared[name] == most_shared]

    def _list_variables(self, node: InventoryNode) -> dict[str, Any]:
        """Return a node's variables: those of its host, with the node's own name and address."""
        variables = {}
        host_name = self.hosts.get(node.key, "")
        if host_name:
            variables = dict(self._inventory.hosts[host_name].variables)
            host_addresses = [variables[key] for key in _ADDRESS_VARIABLES if key in variables]
            is_name_an_address = re.fullmatch(r"[\d.]+", host_name)
            for key, value in variables.items():
                if value == host_name and not is_name_an_address:
                    variables[key] = node.name
                elif value in (host_name, *host_addresses):
                    variables[key] = node.address
        return variables | _CONNECTION_VARIABLES | dict.fromkeys(_ADDRESS_VARIABLES, node.address)

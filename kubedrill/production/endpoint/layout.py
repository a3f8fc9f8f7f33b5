"""Adapt the user's load balancer configuration to a test cluster, without side effects.

A set-up's files name the user's real machines. "Mapping" rewrites the addresses, ports and network
interfaces in the files to the cluster's.

Safety does not depend on this module: the firewall blocks any address that it misses.
"""

from __future__ import annotations

import contextlib
import functools
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from typing import NamedTuple

from kubedrill.cluster.kube.network import API_PORT, Addresses
from kubedrill.production.endpoint import proxies, syntax, vrrp
from kubedrill.production.endpoint.directory import SetUp
from kubedrill.production.endpoint.proxies import Proxy
from kubedrill.production.endpoint.syntax import KEEPALIVED, MAIN_FILES, ConfigSource, Files
from kubedrill.production.endpoint.vrrp import IPV4, Instance, TrackedScript
from kubedrill.system.errors import InvalidSpec

# Roles of nodes. A node's short name is its role and a number, such as 'worker-2'.
BALANCER = "load-balancer"
CONTROL_PLANE = "control-plane"
WORKER = "worker"
# The network interface of each node.
NODE_INTERFACE = "eth0"
# Placeholder addresses, for checking a set-up before a cluster exists.
EXAMPLE_ADDRESSES = Addresses(IPv4Network("172.28.0.0/24"))
# Host numbers in the subnet that no node has. The range is for additional floating addresses. The
# single number stands in for any machine that has no counterpart in the cluster.
_SPARE_HOST_NUMBERS = range(41, 61)
_UNUSED_HOST_NUMBER = 9
_MAX_NODES = 5
# Seconds for which a drill waits at most until keepalived has chosen the holder of its address.
_LONGEST_ELECTION = 60
# A directive `server` of HAProxy or nginx.
_SERVER = re.compile(r"(?m)((?:^|[;{])[ \t]*server[ \t]+[^;{\n]+)")
# Addresses that name no machine, and are never mapped: 0.0.0.0, loopback, multicast and netmasks.
_SPECIAL_ADDRESS = re.compile(r"(0|127|224|255)\.")
# `word` is a name, an address (its dots may be escaped) or a port. `prefix` is as in /24.
_WORD = re.compile(
    r"(?<![\w.])(?P<word>\w(?:[\w.-]|(?<=\d)\\\.(?=\d))*)(?P<prefix>/\d{1,2}\b(?!/))?"
)


class ChangedWord(NamedTuple):
    """An address, a host name, a port or an interface that the mapping replaced in a file."""

    path: str
    line: int
    old: str
    new: str


@dataclass(frozen=True)
class Host:
    """A cluster node that runs programs of the set-up.

    Args:
        node: the node's short name.
        files: its files. In a `Layout`, they are mapped to the cluster already.
        instance: its VRRP instance, with the user's original addresses; None without keepalived.
    """

    node: str
    files: Files
    instance: Instance | None
    changes: tuple[ChangedWord, ...] = ()

    @property
    def programs(self) -> list[str]:
        return [program for program, name in MAIN_FILES.items() if name in self.files]

    @property
    def scripts(self) -> tuple[TrackedScript, ...]:
        return self.instance.scripts if self.instance else ()

    def main_path(self, program: str) -> str:
        """Return the path of a program's main file in the user's directory."""
        return self.files[MAIN_FILES[program]].path


@dataclass(frozen=True)
class Layout:
    """A set-up as it runs in a cluster. Nodes are named without the cluster's name.

    Args:
        port: the port on which the proxy listens after the mapping.
        floating: the mapped floating addresses, the API's first.
        control_planes: the control planes to which the set-up can lead.
        mapping: lines for the user that say what was replaced, and what was assumed.
    """

    name: str
    addresses: Addresses
    hosts: tuple[Host, ...]
    proxy: Proxy | None
    port: int = API_PORT
    floating: tuple[str, ...] = ()
    control_planes: tuple[str, ...] = ()
    mapping: tuple[str, ...] = ()

    @property
    def is_local(self) -> bool:
        """Whether each worker has a proxy on its localhost."""
        return self.proxy is not None and self.proxy.is_local and not self.floating

    @property
    def instances(self) -> dict[str, Instance]:
        """keepalived's instance on each node that has one."""
        return {host.node: host.instance for host in self.hosts if host.instance}

    @property
    def check_intervals(self) -> tuple[float, ...]:
        """The seconds between health checks, and between VRRP advertisements."""
        intervals = []
        if self.proxy and self.proxy.check:
            intervals.append(self.proxy.check.interval)
        for instance in self.instances.values():
            intervals.append(instance.advert_seconds)
            intervals += [script.interval for script in instance.scripts]
        return tuple(intervals)

    @property
    def settle_seconds(self) -> float:
        """How long keepalived needs to choose the node for its floating address."""
        seconds_of_hosts = [0.0]
        for instance in self.instances.values():
            rise_seconds = max(
                (script.rise * script.interval for script in instance.scripts), default=0
            )
            # The health scripts must pass, a backup must miss up to four VRRP advertisements, and
            # the preemption delay must end.
            seconds_of_hosts.append(
                rise_seconds + 4 * instance.advert_seconds + instance.preempt_delay
            )
        return min(max(seconds_of_hosts) + 1, _LONGEST_ELECTION)

    @property
    def rise_seconds(self) -> float:
        """How long the proxy checks a recovered server before it uses that server again."""
        check = self.proxy.check if self.proxy else None
        return check.rise * check.interval if check else 0

    @property
    def redirect_target(self) -> str:
        """The ADDRESS:PORT to which requests for the cluster's own load balancer are redirected."""
        if self.is_local:
            return f"{self.addresses.node(self.hosts[0].node)}:{API_PORT}"
        address = self.floating[0] if self.floating else self.addresses.balancer
        return f"{address}:{self.port}"

    @property
    def needs(self) -> dict[str, int]:
        """The smallest cluster on which the set-up can run."""
        workers = sum(host.node.startswith(WORKER) for host in self.hosts)
        planes = len(self.control_planes)
        if not workers:  # the hosts are control planes or the load balancer's node
            planes = max(planes, len(self.hosts))
        # A cluster with a load balancer has 3 or 5 control planes.
        return {"controlPlanes": 3 if planes <= 3 else 5, "workers": workers}


@functools.lru_cache(maxsize=32)  # by content; each entry of a night checks its set-up twice
def arrange(setup: SetUp, addresses: Addresses = EXAMPLE_ADDRESSES, workers: int = 1) -> Layout:
    """Choose nodes for a set-up, and map its files to the cluster's addresses.

    `workers` is the number of workers. It matters only if each worker gets a proxy on localhost.
    """
    file_sets = [files for files in (*setup.files_of_nodes, setup.common) if files]
    # The first machine's files decide what kind of set-up this is.
    first_files = file_sets[0]
    proxy = proxies.find_api_proxy(first_files)
    instance = vrrp.find_api_instance(first_files, proxy.binds if proxy else ())
    # The cluster node for each of the user's keepalived machines.
    node_by_machine: dict[str, str] = {}
    if instance:
        hosts, node_by_machine = _place_keepalived(file_sets, instance, proxy, bool(setup.common))
    elif proxy and proxy.is_local:
        worker_nodes = [f"{WORKER}-{number + 1}" for number in range(workers)]
        hosts = [Host(node, first_files, instance=None) for node in worker_nodes]
    else:
        hosts = [Host(BALANCER, first_files, instance=None)]
    servers = proxy.servers if proxy else {}
    if len(servers) > _MAX_NODES or (instance and len(hosts) > _MAX_NODES):
        raise InvalidSpec(f"{setup.name} names more than {_MAX_NODES} API servers or peers")

    planes = {server: f"{CONTROL_PLANE}-{number}" for number, server in enumerate(servers, 1)}
    mapper = _AddressMapper(addresses, proxy, planes, node_by_machine)
    mapped_hosts = tuple(mapper.map_host(host) for host in hosts)
    port = mapper.ports.get(str(proxy.port), proxy.port) if proxy else API_PORT
    control_planes = tuple(planes.values())
    if not control_planes:  # without a proxy, keepalived runs on the control planes themselves
        control_planes = tuple(host.node for host in hosts)

    return Layout(
        setup.name,
        addresses,
        mapped_hosts,
        proxy,
        port=int(port),
        floating=tuple(mapper.floating.values()),
        control_planes=control_planes,
        mapping=_describe_mapping(setup, hosts, mapper, proxy, file_sets),
    )


def _describe_mapping(
    setup: SetUp,
    hosts: Sequence[Host],
    mapper: _AddressMapper,
    proxy: Proxy | None,
    file_sets: Sequence[Files],
) -> tuple[str, ...]:
    """Return lines for the user on where the files run, and what was replaced or assumed."""
    lines = [
        *_describe_hosts(hosts),
        *mapper.lines,
        *_describe_missing_scripts(hosts),
        *_describe_assumptions(hosts),
        *_describe_other_proxies(proxy, file_sets[1:]),
    ]
    if mapper.unmapped:
        lines.append(f"not mapped, so nothing is there: {', '.join(sorted(mapper.unmapped))}")
    if setup.unused:
        lines.append(f"not used, since no file names them: {', '.join(setup.unused)}")
    return tuple(lines)


def _place_keepalived(
    file_sets: Sequence[Files], first: Instance, proxy: Proxy | None, has_common: bool
) -> tuple[list[Host], dict[str, str]]:
    """Return the hosts that run keepalived, and the cluster node for each of the user's machines.

    A machine is identified by its IP address, or by a number if no file reveals the address.

    Args:
        first: the VRRP instance in the first set of files.
        has_common: whether the last set of files is meant for any node, rather than for one.
    """
    api_address = first.addresses[0]
    instances = [vrrp.find_api_instance(files, (api_address,)) or first for files in file_sets]
    _require_one_floating_address(first, instances, proxy)
    peers = _list_peers(instances)
    servers = list(proxy.servers) if proxy else []
    has_dedicated_machines = _runs_on_dedicated_machines(proxy, peers)

    hosts = _index_hosts_by_machine(file_sets, instances, peers, servers)

    # Add the machines that have no files of their own. They run the last set of files.
    without_files = [peer for peer in peers if peer not in hosts]
    # With multicast, no file lists the peers. Assume a pair of dedicated machines, or else one
    # machine for each API server (3 if unknown, and at least 2).
    uses_multicast = not first.peers
    do_machines_share_files = has_common or len(file_sets) == 1
    if uses_multicast and do_machines_share_files:
        server_count = len(servers) or 3
        machine_count = 2 if has_dedicated_machines else max(server_count, 2)
        without_files += [str(number) for number in range(len(hosts), machine_count)]
    last_host = list(hosts.values())[-1]
    hosts |= dict.fromkeys(without_files, last_host)

    # Workers stand in for dedicated load balancer machines.
    if has_dedicated_machines:
        node_by_machine = _assign_nodes(list(hosts), WORKER, servers=[])
    else:
        node_by_machine = _assign_nodes(list(hosts), CONTROL_PLANE, servers)
    placed_hosts = [replace(host, node=node_by_machine[machine]) for machine, host in hosts.items()]
    return sorted(placed_hosts, key=lambda host: host.node), node_by_machine


def _index_hosts_by_machine(
    file_sets: Sequence[Files],
    instances: Sequence[Instance],
    peers: Sequence[str],
    servers: Sequence[str],
) -> dict[str, Host]:
    """Return a host without a node for each set of files, by its machine's address or number."""
    hosts: dict[str, Host] = {}
    for index, (files, instance) in enumerate(zip(file_sets, instances, strict=True)):
        machine = instance.own_address or _guess_own_address(files, instance, peers, servers, hosts)
        if not machine:
            machine = str(index)
        host = Host(node="", files=files, instance=replace(instance, own_address=machine))
        if machine in hosts:
            paths = f"{hosts[machine].main_path(KEEPALIVED)} and {host.main_path(KEEPALIVED)}"
            raise InvalidSpec(f"{paths} are both for the node {machine}")
        hosts[machine] = host
    return hosts


def _require_one_floating_address(
    first: Instance, instances: Sequence[Instance], proxy: Proxy | None
) -> None:
    """Raise unless all instances have the same address for the API, and no server has it."""
    address = first.addresses[0]
    for other in instances:
        if other.addresses[0] != address:
            raise InvalidSpec(
                f"the floating addresses differ: {address} in {first.block.place}, "
                f"{other.addresses[0]} in {other.block.place}",
                todo=["keep only the files of one load balancer in the directory"],
            )
    place = proxy.servers.get(address) if proxy else None
    if place:
        todo = ["list each control plane by its own address"]
        raise InvalidSpec(f"{place}: this server has the floating address", todo=todo)


def _list_peers(instances: Sequence[Instance]) -> list[str]:
    """Return the address of each machine that keepalived's files name."""
    addresses = []
    for instance in instances:
        addresses += [instance.own_address, *instance.peers]
    return [address for address in dict.fromkeys(addresses) if address]


def _runs_on_dedicated_machines(proxy: Proxy | None, peers: Sequence[str]) -> bool:
    """Return whether the set-up runs on other machines than the control planes."""
    if proxy is None:
        return False
    if proxy.port == proxy.server_port:  # beside an API server, that port would be taken
        return True
    # keepalived names its peers by IP address, so servers with host names cannot be compared.
    are_comparable = bool(peers) and all(IPV4.fullmatch(server) for server in proxy.servers)
    return are_comparable and set(peers).isdisjoint(proxy.servers)


def _guess_own_address(
    files: Files,
    instance: Instance,
    peers: Sequence[str],
    servers: Sequence[str],
    taken: Collection[str],
) -> str:
    """Return the likely address of a machine whose keepalived does not name it; '' if none."""
    # A machine is usually the one known peer that its own unicast_peer list leaves out.
    free_peers = [peer for peer in peers if peer not in taken]
    candidates = [peer for peer in free_peers if peer not in instance.peers]
    if len(instance.peers) >= 3:  # a list this long probably includes the machine itself
        candidates += free_peers
    # Failing that, use an API server's address on which the machine's proxy listens.
    binds, _ = proxies.list_hosts(files)
    candidates += [bind for bind in binds if bind in servers and bind not in taken]
    return candidates[0] if candidates else ""


def _assign_nodes(machines: Sequence[str], role: str, servers: Sequence[str]) -> dict[str, str]:
    """Return a node of the given role for each machine in `machines`.

    The machine that is the Nth of the proxy's `servers` gets node N. The others get the lowest free
    numbers.
    """
    numbers = {machine: servers.index(machine) + 1 for machine in machines if machine in servers}
    for machine in machines:
        free_numbers = set(range(1, len(machines) + 2)) - set(numbers.values())
        numbers.setdefault(machine, min(free_numbers))
    return {machine: f"{role}-{number}" for machine, number in numbers.items()}


def _describe_other_proxies(proxy: Proxy | None, file_sets: Sequence[Files]) -> list[str]:
    """Return a line for each node whose proxy differs from that of the first node."""
    lines = []
    for files in file_sets:
        other = proxies.find_api_proxy(files)
        if not proxy or not other:
            continue
        if other.check != proxy.check or other.servers.keys() != proxy.servers.keys():
            lines.append(f"{other.place} has other servers or checks; advice is for {proxy.place}")
    return lines


def _describe_hosts(hosts: Sequence[Host]) -> list[str]:
    """Return a line for each main configuration file, with the nodes on which it runs."""
    nodes: dict[str, list[str]] = {}
    for host in hosts:
        for program in host.programs:
            nodes.setdefault(host.main_path(program), []).append(host.node)
    return [f"{path} runs on {', '.join(names)}" for path, names in nodes.items()]


def _describe_missing_scripts(hosts: Sequence[Host]) -> list[str]:
    """Return a line for each script that keepalived calls, but that the user has not supplied."""
    missing: set[str] = set()
    for host in hosts:
        missing |= set(vrrp.list_missing_scripts(syntax.parse(KEEPALIVED, host.files), host.files))
    return [f"missing from the directory: {path}" for path in sorted(missing)]


def _describe_assumptions(hosts: Sequence[Host]) -> list[str]:
    """Return what the drill takes for granted, and real servers may lack."""
    lines = []
    priorities = [host.instance.priority for host in hosts if host.instance]
    if len(set(priorities)) == 1:
        lines.append(f"all nodes have priority {priorities[0]}; if yours differ, add their files")
    instance = hosts[0].instance
    binds, _ = proxies.list_hosts(hosts[0].files)
    if instance and set(binds) & set(instance.addresses):
        lines.append("net.ipv4.ip_nonlocal_bind is 1; without it, a standby's proxy cannot start")
    return lines


def _subnet_contains_host(subnet: str, hosts: Iterable[str]) -> bool:
    """Return whether `subnet` is a CIDR, as in an access rule, that contains one of these hosts."""
    if "/" in subnet and not _SPECIAL_ADDRESS.match(subnet):
        with contextlib.suppress(ValueError):
            addresses = map(IPv4Address, filter(IPV4.fullmatch, hosts))
            return any(address in IPv4Network(subnet) for address in addresses)
    return False


class _Replacement(NamedTuple):
    """The address that replaces a host of the user's, and a few words on what is there."""

    address: str
    description: str


class _AddressMapper:
    """Rewrites the files of one node after the other, and keeps a line for each replacement.

    Args:
        planes: the control plane for each server of the proxy.
        node_by_machine: the node for each machine that runs keepalived.

    Attributes:
        floating: the replacement of each floating address.
        ports: the replacement of each port.
        unmapped: the addresses that stay as they are.
        lines: the replacements in words, as an ordered set.
    """

    def __init__(
        self,
        addresses: Addresses,
        proxy: Proxy | None,
        planes: Mapping[str, str],
        node_by_machine: Mapping[str, str],
    ) -> None:
        self._addresses = addresses
        self._plane_by_server = planes
        self._node_by_machine = node_by_machine
        self._api_replacement = _Replacement(addresses.floating, "the API's address")
        # Servers of the proxy that are no control planes.
        self._other_servers = proxy.other_servers if proxy else ()
        self.unmapped: set[str] = set()
        self.floating: dict[str, str] = {}
        self.lines: dict[str, None] = {}
        self.ports = {}
        # The cluster's API servers always listen on API_PORT. Swap the two ports rather than
        # replace one, because the user's proxy may itself listen on API_PORT.
        if proxy and proxy.server_port != API_PORT:
            users_port = str(proxy.server_port)
            api_port = str(API_PORT)
            self.ports = {users_port: api_port, api_port: users_port}
            self._record_line(f"the ports {users_port} and {api_port} change places")

    def map_host(self, host: Host) -> Host:
        """Return a node whose files have the cluster's addresses, ports and network interfaces."""
        binds, remote_hosts = proxies.list_hosts(host.files)
        nodes = {name: node for name, node in self._node_by_machine.items() if IPV4.fullmatch(name)}
        nodes |= self._plane_by_server
        targets = self._choose_targets(host, nodes, binds, remote_hosts)
        # Ports and network interfaces to replace. Host names and addresses are in `targets`.
        replaced_words = dict(self.ports)
        if host.instance:
            replaced_words |= {
                name: NODE_INTERFACE for name in host.instance.interfaces if name != NODE_INTERFACE
            }
        for word in replaced_words:
            if word not in self.ports:
                self._record_line(f"{word} -> {NODE_INTERFACE}")
        for name, target in targets.items():
            self._record_line(f"{name} -> {target.address} ({target.description})")

        addresses = {name: target.address for name, target in targets.items()}
        own_addresses = addresses | self._swap_own_address(host, nodes, binds)
        files = {}
        changes: list[ChangedWord] = []
        for name, source in host.files.items():
            text, changed = self._rewrite_file(source, addresses, own_addresses, replaced_words)
            files[name] = replace(source, text=text)
            changes += changed
        return replace(host, files=files, changes=tuple(changes))

    def _rewrite_file(
        self,
        source: ConfigSource,
        server_addresses: Mapping[str, str],
        own_addresses: Mapping[str, str],
        words: Mapping[str, str],
    ) -> tuple[str, list[ChangedWord]]:
        """Rewrite `server` directives with `server_addresses`, and the rest with `own_addresses`.

        The directives must name the same machines on every node. Elsewhere, an address may mean
        "this node".
        """
        directives = [range(*match.span()) for match in _SERVER.finditer(source.text)]
        changes = []

        def substitute(match: re.Match[str]) -> str:
            is_server = any(match.start() in directive for directive in directives)
            new = self._map_word(match, server_addresses if is_server else own_addresses, words)
            if new != match[0]:
                line = source.text.count("\n", 0, match.start()) + 1
                changes.append(ChangedWord(source.path, line, match[0], new))
            return new

        # A single pass over whole words, so that no replacement is replaced again.
        return _WORD.sub(substitute, source.text), changes

    def _choose_targets(
        self,
        host: Host,
        nodes: Mapping[str, str],
        binds: Sequence[str],
        remote_hosts: Sequence[str],
    ) -> dict[str, _Replacement]:
        """Return the replacement of each host name or address in a node's files.

        Each loop overrides the earlier ones.

        Args:
            nodes: the cluster node for each of the user's machines.
            binds: the hosts on which the node's proxy listens.
            remote_hosts: the hosts to which it connects.
        """
        targets = {}
        nowhere = str(self._addresses.subnet[_UNUSED_HOST_NUMBER])
        for name in remote_hosts:
            if not IPV4.match(name):  # a proxy does not start with a name that it cannot resolve
                targets[name] = _Replacement(nowhere, "nothing is there")
        for name in self._other_servers:
            targets[name] = _Replacement(nowhere, "no control plane, so it stays dead")
        for name in binds:
            # With keepalived, a proxy that listens on a DNS name listens on the floating address.
            is_floating = host.instance and not IPV4.fullmatch(name)
            targets[name] = self._api_replacement if is_floating else self._find_target(host.node)
        for name, node in nodes.items():
            targets[name] = self._find_target(node)
        if host.instance:
            targets |= self._map_floating(host.instance)
        return targets

    def _record_line(self, line: str) -> None:
        self.lines[line] = None

    def _swap_own_address(
        self, host: Host, nodes: Mapping[str, str], binds: Sequence[str]
    ) -> dict[str, str]:
        """Return the replacements that differ on this node because it runs another machine's files.

        In such files, the other machine's address means "this node", and this node's address means
        a peer. So the two are swapped. An address on which the proxy listens always becomes this
        node's own.
        """
        partners = {}
        if host.instance and host.instance.own_address in nodes:
            node_of_files = self._node_by_machine[host.instance.own_address]
            partners = {node_of_files: host.node, host.node: node_of_files}
        swapped_nodes = {name: partners[node] for name, node in nodes.items() if node in partners}
        swapped_nodes |= {name: host.node for name in binds if name in nodes}
        for name, node in swapped_nodes.items():
            if node == host.node and nodes[name] != host.node:
                self._record_line(f"{name} is each node's own address, except in lists of servers")
        return {name: self._find_target(node).address for name, node in swapped_nodes.items()}

    def _find_target(self, node: str) -> _Replacement:
        address = self._addresses.balancer if node == BALANCER else self._addresses.node(node)
        return _Replacement(address, node)

    def _map_floating(self, instance: Instance) -> dict[str, _Replacement]:
        """Give each floating address one of the cluster's. The first is that of the API."""
        spare_addresses = [str(self._addresses.subnet[number]) for number in _SPARE_HOST_NUMBERS]
        available = [self._addresses.floating, *spare_addresses]
        for address in instance.addresses:
            if len(self.floating) == len(available):
                raise InvalidSpec(
                    f"{instance.block.place}: over {len(_SPARE_HOST_NUMBERS)} floating addresses"
                )
            self.floating.setdefault(address, available[len(self.floating)])
        targets = {
            name: _Replacement(address, "not measured") for name, address in self.floating.items()
        }
        api_address = next(iter(self.floating))
        targets[api_address] = self._api_replacement
        return targets

    def _map_word(
        self, match: re.Match[str], hosts: Mapping[str, str], words: Mapping[str, str]
    ) -> str:
        """Return what stands in place of a match of _WORD: one of `hosts` or `words`, or itself."""
        word = match["word"].replace("\\", "")  # a pattern of grep may escape the dots
        prefix = match["prefix"] or ""
        # A subnet of the user's machines becomes the cluster's subnet.
        if word not in hosts and _subnet_contains_host(word + prefix, hosts):
            self._record_line(f"{word}{prefix} -> {self._addresses.subnet}")
            return str(self._addresses.subnet)
        if word not in hosts and IPV4.fullmatch(word) and not _SPECIAL_ADDRESS.match(word):
            self.unmapped.add(word + prefix)
        # Replace a host name without dots only if a port follows. Otherwise it may be just the
        # label of a server or a backend.
        has_port = re.match(r":[\d$]", match.string[match.end() : match.end() + 2])
        names_host = word in hosts and ("." in word or has_port)
        if not names_host:
            return words.get(word, match["word"]) + prefix
        # A floating address with the prefix length of the user's subnet gets the cluster's.
        if word in self.floating and prefix not in ("", "/32"):
            prefix = f"/{self._addresses.subnet.prefixlen}"
        return hosts[word] + prefix

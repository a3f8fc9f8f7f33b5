"""Decide on which nodes a set-up runs, and map its addresses, ports and cards to the cluster. Pure.

Safety does not rest on this module: guard.py stops the packets to any address that it has missed.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network

from kubedrill.endpoints import proxies, syntax, vrrp
from kubedrill.endpoints.directory import SetUp
from kubedrill.endpoints.proxies import Proxy
from kubedrill.endpoints.syntax import KEEPALIVED, MAIN_FILES, Files
from kubedrill.endpoints.vrrp import IPV4, Instance
from kubedrill.errors import InvalidSpec
from kubedrill.kube.network import API_PORT, Addresses

BALANCER, PLANE, WORKER = "load-balancer", "control-plane", "worker"
CARD = "eth0"
# For a layout without a cluster.
EXAMPLE = Addresses(IPv4Network("172.28.0.0/24"))
# Numbers in the subnet that no node has: for further floating addresses, and for other hosts.
_SPARE, _NOWHERE = range(41, 61), 9
_MOST_NODES = 5
_SERVER = re.compile(r"(?m)((?:^|[;{])[ \t]*server[ \t]+[^;{\n]+)")
# Any address, the loopback, multicast, and masks.
_SPECIAL = re.compile(r"(0|127|224|255)\.")
_WORD = re.compile(r"(?<![\w.])(\w(?:[\w.-]|(?<=\d)\\\.(?=\d))*)(/\d{1,2}\b(?!/))?")


@dataclass(frozen=True)
class Host:
    """A node that runs programs of the set-up. `files` are mapped; `instance` is as written."""

    node: str
    files: Files
    instance: Instance | None

    @property
    def programs(self) -> list[str]:
        """The programs that run on the node."""
        return [program for program, name in MAIN_FILES.items() if name in self.files]


@dataclass(frozen=True)
class Layout:
    """A set-up as it runs in a cluster. Nodes are named without the cluster's name.

    Args:
        port: the port on which the proxy listens after the mapping.
        floating: the mapped floating addresses, the API's first.
        planes: the control planes to which the set-up can lead.
        mapping: a line for each thing that was mapped.
    """

    name: str
    addresses: Addresses
    hosts: tuple[Host, ...]
    proxy: Proxy | None
    port: int = API_PORT
    floating: tuple[str, ...] = ()
    planes: tuple[str, ...] = ()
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
    def target(self) -> str:
        """The ADDRESS:PORT to which requests for the cluster's own load balancer are led."""
        if self.is_local:
            return f"{self.addresses.node(self.hosts[0].node)}:{API_PORT}"
        return f"{next(iter(self.floating), self.addresses.balancer)}:{self.port}"

    @property
    def needs(self) -> dict[str, int]:
        """The smallest cluster on which the set-up can run."""
        workers = sum(host.node.startswith(WORKER) for host in self.hosts)
        planes = len(self.planes) if workers else max(len(self.planes), len(self.hosts))
        return {"controlPlanes": 3 if planes <= 3 else 5, "workers": workers}


def arrange(setup: SetUp, addresses: Addresses = EXAMPLE, workers: int = 1) -> Layout:
    """Return the layout of a set-up in a cluster."""
    given = [files for files in (*setup.of_nodes, setup.common) if files]
    proxy = proxies.find(given[0])
    first = vrrp.find(given[0], proxy.binds if proxy else ())
    if first:
        hosts, owners = _place_keepalived(given, first, proxy, bool(setup.common))
    elif proxy and proxy.is_local:
        nodes = [f"{WORKER}-{number + 1}" for number in range(workers)]
        hosts, owners = [Host(node, given[0], None) for node in nodes], {}
    else:
        hosts, owners = [Host(BALANCER, given[0], None)], {}
    servers = proxy.servers if proxy else {}
    if len(servers) > _MOST_NODES or (first and len(hosts) > _MOST_NODES):
        raise InvalidSpec(f"{setup.name} names more than {_MOST_NODES} API servers or peers")
    planes = {server: f"{PLANE}-{number}" for number, server in enumerate(servers, 1)}
    mapper = _Mapper(addresses, proxy, planes, owners)
    mapped = tuple(mapper.map_host(host) for host in hosts)
    port = mapper.ports.get(str(proxy.port), proxy.port) if proxy else API_PORT
    lines = [*_describe_hosts(hosts), *mapper.lines]
    lines += _describe_missing(hosts) + _describe_assumptions(hosts)
    for other in filter(None, map(proxies.find, given[1:])):
        if proxy and (other.check, other.servers.keys()) != (proxy.check, servers.keys()):
            lines.append(f"{other.place} has other servers or checks; advice is for {proxy.place}")
    if mapper.unmapped:
        lines.append(f"not mapped, so nothing is there: {', '.join(sorted(mapper.unmapped))}")
    if setup.unused:
        lines.append(f"not used, since no file names them: {', '.join(setup.unused)}")
    served = tuple(planes.values()) or tuple(host.node for host in hosts)
    floating = tuple(mapper.floating.values())
    return Layout(setup.name, addresses, mapped, proxy, int(port), floating, served, tuple(lines))


def _place_keepalived(
    given: Sequence[Files], first: Instance, proxy: Proxy | None, has_common: bool
) -> tuple[list[Host], dict[str, str]]:
    """Return the nodes that run keepalived, and the node of each peer's address."""
    instances = [vrrp.find(files, first.addresses[:1]) or first for files in given]
    for instance in instances:
        if instance.addresses[0] != first.addresses[0]:
            found = [f"{both.addresses[0]} in {both.block.place}" for both in (first, instance)]
            todo = ["keep only the files of one load balancer in the directory"]
            raise InvalidSpec(f"the floating addresses differ: {', '.join(found)}", todo=todo)
    if proxy and (place := proxy.servers.get(first.addresses[0])):
        todo = ["list each control plane by its own address"]
        raise InvalidSpec(f"{place}: this server has the floating address", todo=todo)
    named = [address for instance in instances for address in (instance.source, *instance.peers)]
    peers = list(filter(None, dict.fromkeys(named)))
    servers = list(proxy.servers) if proxy else []
    # A proxy that listens on the API servers' port, or at other addresses, has machines of its own.
    is_elsewhere = peers and all(map(IPV4.fullmatch, servers)) and not set(peers) & set(servers)
    is_apart = proxy is not None and (proxy.port == proxy.server_port or bool(is_elsewhere))
    role = WORKER if is_apart else PLANE
    # A node is known by its address, or by its number if no file tells that.
    hosts: dict[str, Host] = {}
    for index, (files, instance) in enumerate(zip(given, instances, strict=True)):
        free = [peer for peer in peers if peer not in hosts]
        likely = [peer for peer in free if peer not in instance.peers]
        if len(instance.peers) >= 3:  # such a list has the node itself
            likely += free
        likely += [bind for bind in proxies.list_hosts(files)[0] if bind in set(servers) - {*hosts}]
        source = instance.source or next(iter(likely), str(index))
        if source in hosts:
            paths = [both[MAIN_FILES[KEEPALIVED]].path for both in (hosts[source].files, files)]
            raise InvalidSpec(f"{' and '.join(paths)} are both for the node {source}")
        hosts[source] = last = Host("", files, replace(instance, source=source))
    others = [peer for peer in peers if peer not in hosts]
    if not first.peers and (has_common or len(given) == 1):
        count = 2 if is_apart else max(len(servers) or 3, 2)
        others += map(str, range(len(hosts), count))
    hosts |= dict.fromkeys(others, last)
    numbers = {}
    if not is_apart:
        numbers = {source: servers.index(source) + 1 for source in hosts if source in servers}
    for source in hosts:
        numbers.setdefault(source, min(set(range(1, len(hosts) + 2)) - set(numbers.values())))
    owners = {source: f"{role}-{number}" for source, number in numbers.items()}
    placed = [replace(host, node=owners[source]) for source, host in hosts.items()]
    return sorted(placed, key=lambda host: host.node), owners


def _describe_hosts(hosts: Sequence[Host]) -> list[str]:
    nodes: dict[str, list[str]] = {}
    for host in hosts:
        for program in host.programs:
            nodes.setdefault(host.files[MAIN_FILES[program]].path, []).append(host.node)
    return [f"{path} runs on {', '.join(names)}" for path, names in nodes.items()]


def _describe_missing(hosts: Sequence[Host]) -> list[str]:
    missing: set[str] = set()
    for host in hosts:
        missing |= set(vrrp.list_missing(syntax.parse(KEEPALIVED, host.files), host.files))
    return [f"missing from the directory: {path}" for path in sorted(missing)]


def _describe_assumptions(hosts: Sequence[Host]) -> list[str]:
    """Return what the drill takes for granted, and real servers may lack."""
    lines = []
    priorities = [host.instance.priority for host in hosts if host.instance]
    if len(set(priorities)) == 1:
        lines.append(f"all nodes have priority {priorities[0]}; if yours differ, add their files")
    instance, (binds, _) = hosts[0].instance, proxies.list_hosts(hosts[0].files)
    if instance and set(binds) & set(instance.addresses):
        lines.append("net.ipv4.ip_nonlocal_bind is 1; without it, a standby's proxy cannot start")
    return lines


def _has_host(subnet: str, hosts: Iterable[str]) -> bool:
    """Return whether a word is a subnet, as in a rule of access, with one of these hosts."""
    if "/" in subnet and not _SPECIAL.match(subnet):
        with contextlib.suppress(ValueError):
            addresses = map(IPv4Address, filter(IPV4.fullmatch, hosts))
            return any(address in IPv4Network(subnet) for address in addresses)
    return False


class _Mapper:
    """Rewrites the files of one node after the other, and keeps a line for each replacement."""

    def __init__(
        self,
        addresses: Addresses,
        proxy: Proxy | None,
        planes: Mapping[str, str],
        owners: Mapping[str, str],
    ) -> None:
        self._addresses, self._planes, self._owners = addresses, planes, owners
        self._api = (addresses.floating, "the API's address")
        self._dead = proxy.dead if proxy else ()
        self.unmapped: set[str] = set()
        self.floating: dict[str, str] = {}
        self.lines: dict[str, None] = {}
        self.ports = {}
        if proxy and proxy.server_port != API_PORT:
            theirs, ours = str(proxy.server_port), str(API_PORT)
            self.ports = {theirs: ours, ours: theirs}
            self.lines[f"the ports {theirs} and {ours} change places"] = None

    def map_host(self, host: Host) -> Host:
        binds, remote = proxies.list_hosts(host.files)
        # A proxy does not start with a name that it cannot resolve.
        nowhere = str(self._addresses.subnet[_NOWHERE])
        targets = {name: (nowhere, "nothing is there") for name in remote if not IPV4.match(name)}
        targets |= dict.fromkeys(self._dead, (nowhere, "no control plane, so it stays dead"))
        for name in binds:
            is_floating = host.instance and not IPV4.fullmatch(name)
            targets[name] = self._api if is_floating else self._target(host.node)
        nodes = {name: node for name, node in self._owners.items() if IPV4.fullmatch(name)}
        nodes |= self._planes
        targets |= {name: self._target(node) for name, node in nodes.items()}
        words = dict(self.ports)
        if host.instance:
            targets |= self._map_floating(host.instance)
            words |= {card: CARD for card in host.instance.cards if card != CARD}
            self.lines |= {f"{card} -> {CARD}": None for card in words if card not in self.ports}
        for name, (address, what) in targets.items():
            self.lines[f"{name} -> {address} ({what})"] = None
        hosts = {name: address for name, (address, _) in targets.items()}
        own_view = hosts | self._trade_addresses(host, nodes, binds)
        files = {}
        for name, source in host.files.items():
            # A list of servers means the same machines on each node.
            pieces = _SERVER.split(source.text)
            pieces[::2] = [self._rewrite(piece, own_view, words) for piece in pieces[::2]]
            pieces[1::2] = [self._rewrite(piece, hosts, words) for piece in pieces[1::2]]
            files[name] = replace(source, text="".join(pieces))
        return replace(host, files=files)

    def _trade_addresses(
        self, host: Host, nodes: Mapping[str, str], binds: Sequence[str]
    ) -> dict[str, str]:
        """Return the addresses that differ because a node runs the files of another one."""
        home = self._owners[host.instance.source] if host.instance else host.node
        is_known = host.instance and host.instance.source in nodes
        trade = {home: host.node, host.node: home} if is_known else {}
        traded = {name: trade[node] for name, node in nodes.items() if node in trade}
        traded |= {name: host.node for name in binds if name in nodes}
        for name, node in traded.items():
            if node == host.node != nodes[name]:
                self.lines[f"{name} is each node's own address, except in lists of servers"] = None
        return {name: self._target(node)[0] for name, node in traded.items()}

    def _target(self, node: str) -> tuple[str, str]:
        return self._addresses.balancer if node == BALANCER else self._addresses.node(node), node

    def _map_floating(self, instance: Instance) -> dict[str, tuple[str, str]]:
        free = [self._addresses.floating, *(str(self._addresses.subnet[n]) for n in _SPARE)]
        for address in instance.addresses:
            if len(self.floating) == len(free):
                raise InvalidSpec(f"{instance.block.place}: over {len(_SPARE)} floating addresses")
            self.floating.setdefault(address, free[len(self.floating)])
        targets = {name: (address, "not measured") for name, address in self.floating.items()}
        return targets | {next(iter(targets)): self._api}

    def _rewrite(self, text: str, hosts: Mapping[str, str], words: Mapping[str, str]) -> str:
        """Replace whole words in one pass, so that no replacement is replaced again."""

        def substitute(match: re.Match[str]) -> str:
            # A pattern of grep may escape the dots.
            word, prefix = match[1].replace("\\", ""), match[2] or ""
            if word not in hosts and _has_host(word + prefix, hosts):
                self.lines[f"{word}{prefix} -> {self._addresses.subnet}"] = None
                return str(self._addresses.subnet)
            if word not in hosts and IPV4.fullmatch(word) and not _SPECIAL.match(word):
                self.unmapped.add(word + prefix)
            # A short host name may also be the name of a server or a backend.
            has_port = re.match(r":[\d$]", text[match.end() : match.end() + 2])
            if word not in hosts or not ("." in word or has_port):
                return words.get(word, match[1]) + prefix
            if word in self.floating and prefix not in ("", "/32"):
                prefix = f"/{self._addresses.subnet.prefixlen}"
            return hosts[word] + prefix

        return _WORD.sub(substitute, text)

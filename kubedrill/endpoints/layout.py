"""Decide on which nodes a set-up runs, and map its addresses, ports and cards to the cluster. Pure.

Safety does not rest on this module: guard.py stops the packets to any address that it has missed.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Network

from kubedrill.endpoints import proxies, vrrp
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
_SPARE, _NOWHERE = range(40, 60), 9
_MOST_NODES = 5
_WORD = re.compile(r"(?<![\w.])(\w[\w.-]*)(/\d{1,2}\b(?!/))?")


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
    def needs(self) -> dict[str, int]:
        """The smallest cluster on which the set-up can run."""
        workers = sum(host.node.startswith(WORKER) for host in self.hosts)
        planes = len(self.planes) if workers else max(len(self.planes), len(self.hosts))
        return {"controlPlanes": 3 if planes <= 3 else 5, "workers": workers}


def arrange(setup: SetUp, addresses: Addresses = EXAMPLE, workers: int = 1) -> Layout:
    """Return the layout of a set-up in a cluster.

    Raises:
        InvalidSpec: the files cannot be mapped.
    """
    given = list(setup.of_nodes)
    if not given or MAIN_FILES[KEEPALIVED] in setup.common:
        given.append(setup.common)
    proxy = proxies.find(given[0])
    first = vrrp.find(given[0], proxy.binds if proxy else ())
    if first:
        hosts, owners = _place_keepalived(given, first, proxy, len(given) > len(setup.of_nodes))
    elif proxy and proxy.is_local:
        nodes = [f"{WORKER}-{number + 1}" for number in range(workers)]
        hosts, owners = [Host(node, given[0], None) for node in nodes], {}
    else:
        hosts, owners = [Host(BALANCER, given[0], None)], {}
    servers = proxy.servers if proxy else ()
    if len(servers) > _MOST_NODES or (first and len(hosts) > _MOST_NODES):
        raise InvalidSpec(f"{setup.name} names more than {_MOST_NODES} API servers or peers")
    planes = {server: f"{PLANE}-{number}" for number, server in enumerate(servers, 1)}
    mapper = _Mapper(addresses, proxy, planes, owners)
    mapped = tuple(mapper.map_host(host) for host in hosts)
    port = mapper.ports.get(str(proxy.port), proxy.port) if proxy else API_PORT
    lines = [*_describe_hosts(hosts), *mapper.lines]
    lines += _describe_missing(hosts)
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
    missing = set()
    for host in hosts:
        names = {name.rpartition("/")[2] for name in host.files}
        called = vrrp.list_called(host.files)
        missing |= {path for path in called if path.rpartition("/")[2] not in names}
    return [f"missing from the directory: {path}" for path in sorted(missing)]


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
        nowhere = (str(self._addresses.subnet[_NOWHERE]), "nothing is there")
        targets = {name: nowhere for name in remote if not IPV4.fullmatch(name)}
        for name in binds:
            is_floating = host.instance and not IPV4.fullmatch(name)
            targets[name] = self._target(BALANCER if is_floating else host.node)
        peers = {name: node for name, node in self._owners.items() if IPV4.fullmatch(name)}
        targets |= {name: self._target(node) for name, node in {**peers, **self._planes}.items()}
        words = dict(self.ports)
        of_peers = {}
        if host.instance:
            targets |= self._map_floating(host.instance)
            words |= {card: CARD for card in host.instance.cards if card != CARD}
            self.lines |= {f"{card} -> {CARD}": None for card in words if card not in self.ports}
            # On another node than its own, a file trades the addresses of the two.
            home = self._owners[host.instance.source]
            for name, node in peers.items():
                traded = {home: host.node, host.node: home}.get(node, node)
                of_peers[name] = self._addresses.node(traded)
        for name, (address, what) in targets.items():
            self.lines[f"{name} -> {address} ({what})"] = None
        hosts = {name: address for name, (address, _) in targets.items()}
        files = {}
        for name, source in host.files.items():
            own = hosts | of_peers if name == MAIN_FILES[KEEPALIVED] else hosts
            files[name] = replace(source, text=self._rewrite(source.text, own, words))
        return replace(host, files=files)

    def _target(self, node: str) -> tuple[str, str]:
        if node == BALANCER:
            return self._addresses.balancer, "the API's address"
        return self._addresses.node(node), node

    def _map_floating(self, instance: Instance) -> dict[str, tuple[str, str]]:
        free = [self._addresses.balancer, *(str(self._addresses.subnet[n]) for n in _SPARE)]
        for address in instance.addresses:
            if len(self.floating) == len(free):
                raise InvalidSpec(f"{instance.place}: more than {len(_SPARE)} floating addresses")
            self.floating.setdefault(address, free[len(self.floating)])
        targets = {name: (address, "not measured") for name, address in self.floating.items()}
        return targets | {next(iter(targets)): self._target(BALANCER)}

    def _rewrite(self, text: str, hosts: Mapping[str, str], words: Mapping[str, str]) -> str:
        """Replace whole words in one pass, so that no replacement is replaced again."""

        def substitute(match: re.Match[str]) -> str:
            word, prefix = match[1], match[2] or ""
            # A short host name may also be the name of a server or a backend.
            has_port = re.match(r":[\d$]", text[match.end() : match.end() + 2])
            if word not in hosts or not ("." in word or has_port):
                return words.get(word, word) + prefix
            if word in self.floating and prefix not in ("", "/32"):
                prefix = f"/{self._addresses.subnet.prefixlen}"
            return hosts[word] + prefix

        return _WORD.sub(substitute, text)

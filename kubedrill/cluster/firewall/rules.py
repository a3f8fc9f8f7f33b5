"""Render the nftables rules of the firewall."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Network, IPv6Network

from kubedrill.cluster.config import ipv6
from kubedrill.cluster.config.reach import IpNetwork
from kubedrill.cluster.config.spec import ClusterSpec

# The kernel features that the rules need, by their names in drill/faults/needs.py.
KERNEL_NEEDS = ("nft_ct", "nft_rt")
# In a node: the scripts, and a directory for each firewall.
HOME = "/var/lib/kubedrill-firewall"
# The traffic class that pulling.sh gives to the packets of containerd.
_PULLING_CLASS = "6b64:0"
DOCKER_RESOLVER = "127.0.0.11"
# Docker's resolver listens on a random port, to which NAT leads. A query that keeps port 53 has
# skipped NAT, and reaches only production/runbook/assets/lookout.py, if that runs.
_LOOKOUT_QUERY = f"ip daddr {DOCKER_RESOLVER} udp dport 53"
# The first five bits after a DNS message's ID are 0 only in a query, and not in an update.
_DNS_QUERY = "udp dport 53 @th,80,8 & 0xf8 == 0"
# The usual lengths of a TCP header, in words of 32 bits: without options, and with timestamps.
_TCP_HEADER_WORDS = (5, 8)
_IS_FIRST_PACKET = "tcp flags & (syn | ack) == syn"
# IGMP, VRRP with the authentication AH, and plain VRRP.
_VRRP_PROTOCOLS = "2, 51, 112"
_NEIGHBOR_DISCOVERY = "nd-neighbor-solicit, nd-neighbor-advert, mld2-listener-report"


class Purpose(StrEnum):
    """What a firewall confines.

    A node may have one firewall for each purpose, and a packet must pass all of them. They see it
    in this order, and only the first that blocks it keeps a record.
    """

    RUNBOOK = "runbook"
    ENDPOINT = "endpoint"
    REHEARSAL = "rehearsal"
    CLUSTER = "cluster"

    @property
    def table(self) -> str:
        return f"inet kubedrill_{self}"


@dataclass(frozen=True)
class Firewall:
    """One firewall for the nodes of a cluster. `reach` is what the user has opened."""

    purpose: Purpose
    spec: ClusterSpec
    reach: Sequence[str]

    @property
    def is_sealed(self) -> bool:
        """Whether even lookups of names and pulls of images are blocked."""
        return self.purpose in (Purpose.RUNBOOK, Purpose.ENDPOINT) and not self.reach


@dataclass(frozen=True)
class _Family:
    """The addresses of a cluster in one IP family.

    Args:
        ip: nftables' word for the family.
        nodes: the part of `subnet` that belongs to the cluster, as elements of a set.
    """

    ip: str
    subnet: IpNetwork
    nodes: str
    pods: str
    services: str


def render(firewall: Firewall, subnet: IPv4Network, opened: Sequence[IpNetwork]) -> str:
    """Return the input for `nft -f`. Loading it again replaces the table.

    Args:
        subnet: the network of the nodes.
        opened: the addresses that `firewall.reach` stands for.
    """
    table = firewall.purpose.table
    order = list(Purpose).index(firewall.purpose) - len(Purpose)
    families = _list_families(firewall.spec, subnet)
    sorting = [
        *_list_resolver_rules(firewall),
        *_list_inside_rules(firewall.spec, families),
        *_list_exceptions(firewall, opened),
        # After the exceptions, which refuse updates of DNS: the host may be the name server.
        *map(_admit_late_responses, families),
        *_list_unrecorded(firewall, families),
        "goto recording",
    ]
    record = "daddr . meta l4proto . th dport"
    lines = [
        _render_set("blocked", "ipv4_addr"),
        _render_set("blocked6", "ipv6_addr"),
        "set held { type ipv4_addr . inet_service; flags dynamic, timeout; timeout 5s; }",
        _render_chain(
            "recording",
            "meta l4proto != { tcp, udp } return",
            "tcp flags & (syn | ack) != syn return",
            f"add @blocked {{ ip saddr . ip {record} }}",
            f"add @blocked6 {{ ip6 saddr . ip6 {record} }}",
        ),
        # It accepts a packet, or returns it to be refused.
        _render_chain("sorting", *sorting),
        _render_chain("refusing", "meta l4proto tcp reject with tcp reset", "reject"),
        _render_hook("forward", order, "jump sorting", "goto refusing"),
        *_list_output_chains(firewall, order),
    ]
    body = "\n".join(lines)
    return f"add table {table}\ndelete table {table}\ntable {table} {{\n{body}\n}}\n"


def _list_families(spec: ClusterSpec, subnet: IPv4Network) -> list[_Family]:
    # Not .1, which is the host, nor .64 to .95, which are the user's own containers.
    nodes = f"{subnet[2]}-{subnet[63]}, {subnet[96]}-{subnet[254]}"
    families = [_Family("ip", subnet, nodes, spec.pod_subnet, spec.service_subnet)]
    if spec.ip_family != "ipv4":
        nodes = str(IPv6Network((ipv6.address(str(subnet[0])), 112)))
        subnet_v6 = ipv6.subnet(str(subnet))
        families.append(
            _Family("ip6", subnet_v6, nodes, spec.pod_subnet_v6, spec.service_subnet_v6)
        )
    return families


def _list_resolver_rules(firewall: Firewall) -> list[str]:
    """Return the rules for Docker's resolver, which has a loopback address and asks the host's."""
    if not firewall.is_sealed:
        return []
    return [f"{_LOOKOUT_QUERY} accept", f"ip daddr {DOCKER_RESOLVER} goto recording"]


def _list_inside_rules(spec: ClusterSpec, families: Sequence[_Family]) -> list[str]:
    """Return the rules for the cluster's own traffic.

    Services need none, because the chains see packets after kube-proxy's DNAT.
    """
    rules = [
        "ct direction reply accept",
        "ip daddr 127.0.0.0/8 accept",
        "ip6 daddr ::1 accept",
        f"ip daddr 224.0.0.0/4 ip protocol {{ {_VRRP_PROTOCOLS} }} accept",
        f"icmpv6 type {{ {_NEIGHBOR_DISCOVERY} }} accept",
        # Another plugin may give its pods any address. They are behind its own devices, or behind
        # another node.
        'oifname "cni0" accept' if spec.has_flannel else 'oifname != "eth*" accept',
    ]
    for family in families:
        ip = family.ip
        rules += [
            f"{ip} daddr {{ {family.nodes} }} accept",
            # Production may use the addresses of pods, too. Its packets would go to the gateway.
            f"{ip} daddr {family.pods} rt {ip} nexthop {{ {family.pods}, {family.nodes} }} accept",
        ]
        if not spec.has_flannel:
            rules.append(f"rt {ip} nexthop {{ {family.nodes} }} accept")
    return rules


def _list_exceptions(firewall: Firewall, opened: Sequence[IpNetwork]) -> list[str]:
    """Return the rules for the traffic that may leave the cluster."""
    rules = [f"{'ip' if net.version == 4 else 'ip6'} daddr {net} accept" for net in opened]
    # A load balancer's files run in the node itself.
    if firewall.purpose is Purpose.ENDPOINT:
        rules.append(f"ip saddr {firewall.spec.pod_subnet} accept")
    if not firewall.is_sealed:
        rules += [f"meta priority {_PULLING_CLASS} accept", *_list_lookup_rules()]
    return rules


def _list_lookup_rules() -> list[str]:
    """Return the rules for DNS queries. Over TCP, they reach only the node's own name servers."""
    rules = [f"{_DNS_QUERY} accept"]
    for words in _TCP_HEADER_WORDS:
        # An update is refused here, too. Over TCP, a message's length comes before its ID.
        offset = words * 32 + 32
        rules.append(f"tcp dport 53 tcp doff {words} @th,{offset},8 & 0xf8 != 0 return")
    # name_servers.sh writes this file. With a pattern, it may be missing.
    rules.append(f'include "{HOME}/name-servers*.nft"')
    return rules


def _admit_late_responses(family: _Family) -> str:
    """Return the rule for responses to the host's probes, and resets after an address has moved."""
    return f"{family.ip} daddr {family.subnet} tcp flags & (ack | rst) != 0 accept"


def _list_unrecorded(firewall: Firewall, families: Sequence[_Family]) -> list[str]:
    """Return the rules for blocked packets that were not meant to leave the cluster."""
    # CoreDNS asks its upstream server without any file of the user's.
    rules = [f"ip saddr {firewall.spec.pod_subnet} udp dport 53 return"]
    for family in families:
        # A node that has just booted lacks its routes and Services. Without a firewall, the packet
        # for a pod would be lost, and its sender would try again.
        rules.append(f"{family.ip} daddr {family.pods} drop")
        rules.append(f"{family.ip} daddr {family.services} return")
    return rules


def _list_output_chains(firewall: Firewall, order: int) -> list[str]:
    """Return the chains for the packets of the node's own processes, and of `hostNetwork` pods."""
    chains = []
    rules = ["jump sorting"]
    if firewall.is_sealed:
        chains.append(
            _render_chain(
                "asking", "type filter hook output priority raw", f"{_LOOKOUT_QUERY} notrack"
            )
        )
    if firewall.purpose is Purpose.RUNBOOK:
        # The first SYN is dropped, and only its repetition a second later is refused. Meanwhile,
        # the lookout finds the process that owns the socket.
        attempt = "ip daddr . tcp sport"
        rules.append(f"{_IS_FIRST_PACKET} {attempt} != @held add @held {{ {attempt} }} drop")
    if not firewall.spec.has_flannel:
        # After DNAT, the hook `output` still sees the device of the old destination.
        rules.insert(0, "ct status dnat accept")
        chains.append(_render_hook("postrouting", order, "jump sorting"))
    return [*chains, _render_hook("output", order, *rules, "goto refusing")]


def _render_set(name: str, address: str) -> str:
    key = f"{address} . {address} . inet_proto . inet_service"
    return f"set {name} {{ type {key}; flags dynamic; size 4096; }}"


def _render_hook(hook: str, priority: int, *rules: str) -> str:
    return _render_chain(hook, f"type filter hook {hook} priority {priority}; policy drop", *rules)


def _render_chain(name: str, *rules: str) -> str:
    lines = "".join(f"  {rule};\n" for rule in rules)
    return f"chain {name} {{\n{lines}}}"

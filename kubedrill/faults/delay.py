"""Faults that make the network slow: between nodes, or towards a Service.

Rules of iptables put packets into a queue, in which kubedrill-delay holds them
(images/components/network-policies). Only one direction waits, so each round trip takes the delay
once. A packet that leaves a queue skips the other rules of its table. So the rules are in the table
`security`, which nothing else uses, and which sees packets after their DNAT.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from kubedrill.config import ipv6
from kubedrill.faults import targets
from kubedrill.faults.model import (
    ClusterView,
    Command,
    Described,
    NodeRef,
    OnNodes,
    Plan,
    StateIs,
    Together,
    node_name,
)
from kubedrill.providers.base import KUBERNETES, ClusterNodes

# Milliseconds. With more, TCP gives up, and a partition is the same.
MAX_DELAY = 10_000
_FAMILIES = {4: "iptables", 6: "ip6tables"}
# A kernel without IPv6 has no such rules, and no such packets.
EACH_FAMILY = "for ipt in iptables $([ ! -e /proc/net/if_inet6 ] || echo ip6tables); do"


@dataclass(frozen=True)
class SlowNetwork(OnNodes):
    """A slow link between some nodes and others, such as two zones.

    Packets of their pods wait, too.

    The path from this machine to the nodes stays fast.

    Args:
        others: the nodes at the far end; the load balancer may be one.
        milliseconds: how much longer each round trip takes.
        jitter: each packet waits up to this many milliseconds more or less, so packets may overtake
            each other.
    """

    name = "slow network"
    others: tuple[NodeRef, ...]
    milliseconds: float
    jitter: float = 0

    def __post_init__(self) -> None:
        _require_delay(self.milliseconds, self.jitter)
        if not self.nodes or not self.others:
            raise ValueError("a slow network needs nodes at both ends")

    def __str__(self) -> str:
        ends = (", ".join(map(str, side)) for side in (self.nodes, self.others))
        return f"delay packets from {' to '.join(ends)} by {_told(self.milliseconds, self.jitter)}"

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        near = list(dict.fromkeys(node_name(cluster, node) for node in self.nodes))
        far = [cluster.node(node_name(cluster, other)) for other in self.others]
        addresses = sorted({other.address for other in far if other.name not in near})
        if not addresses:
            raise ValueError(f"{self.subject} cannot be far from itself")
        rules = []
        for address in (*addresses, *map(ipv6.address, addresses)):
            # With flannel's host-gw, packets for pods keep their addresses, and have the node as
            # their next hop.
            version = ip_address(address).version
            routed = (
                f"$(ip -{version} route show via {address} 2>/dev/null | cut -d ' ' -f 1 | "
                "grep -v default)"
            )
            rules.append(
                f'for to in {address} {routed}; do delay {_FAMILIES[version]} -d "$to"; done'
            )
        return (_plan(near, rules, self.milliseconds, self.jitter, mark),)


@dataclass(frozen=True)
class SlowService(Described):
    """A Service whose clients wait longer for each round trip.

    A request over a new connection takes at least two.

    `SlowService.of` fills in the fields. The kubelet's probes are not delayed, so the pods stay
    ready.

    Args:
        service: NAMESPACE/NAME.
        nodes: all nodes on which clients run or arrive.
        addresses: its cluster IPs and those of its load balancer.
        node_ports: its ports on the nodes, as (port, 'tcp' or 'udp').
        pods: the addresses of its pods if it is headless. Pods that start later are not slow.
    """

    name = "slow Service"
    service: str
    milliseconds: float
    jitter: float = 0
    nodes: tuple[NodeRef, ...] = ()
    addresses: tuple[str, ...] = ()
    node_ports: tuple[tuple[int, str], ...] = ()
    pods: tuple[str, ...] = ()

    @classmethod
    def of(
        cls, cluster: ClusterNodes, service: str, milliseconds: float, jitter: float = 0
    ) -> SlowService:
        """Return the fault for the Service NAMESPACE/NAME, as the API has it now.

        Raises:
            NoTarget: there is no such Service, or it has no address.
        """
        found = targets.service(cluster, service)
        nodes = tuple(node.name for node in cluster.nodes if node.role in KUBERNETES)
        return cls(
            service, milliseconds, jitter, nodes, found.addresses, found.node_ports, found.pods
        )

    def __post_init__(self) -> None:
        _require_delay(self.milliseconds, self.jitter)
        if not self.nodes or not (self.addresses or self.pods):
            raise ValueError("a slow Service needs nodes and addresses: use SlowService.of")

    @property
    def subject(self) -> str:
        """Name of the Service."""
        return self.service

    def __str__(self) -> str:
        return (
            f"delay packets to the Service {self.service} by "
            f"{_told(self.milliseconds, self.jitter)}"
        )

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        rules = [
            f"delay {match}"
            for match in service_matches(self.addresses, self.node_ports, self.pods)
        ]
        nodes = [node_name(cluster, node) for node in self.nodes]
        return (_plan(nodes, rules, self.milliseconds, self.jitter, mark),)


def service_matches(
    addresses: Sequence[str], node_ports: Sequence[tuple[int, str]], pods: Sequence[str]
) -> list[str]:
    """Return 'iptables MATCH' or 'ip6tables MATCH' for each way on which packets of clients
    go to a Service.
    """
    # Only the first node of a connection knows its original address. A pod's address stays, so
    # there the rule is for packets from the node's own pods.
    wanted: Mapping[str, Sequence[str]] = {"": addresses, "-i cni0 ": pods}
    return [
        f"{_FAMILIES[to.version]} {source}-m conntrack --ctdir ORIGINAL --ctorigdst {to}"
        for source, listed in wanted.items()
        for to in map(ip_address, listed)
    ] + [
        f"{command} -p {'udp' if protocol == 'udp' else 'tcp'} "
        f"-m conntrack --ctdir ORIGINAL --ctstate DNAT --ctorigdstport {port:d}"
        for port, protocol in node_ports
        for command in _FAMILIES.values()
    ]


def _require_delay(milliseconds: float, jitter: float) -> None:
    if not 0 < milliseconds <= MAX_DELAY:
        raise ValueError(
            f"a delay must be more than 0 ms and at most {MAX_DELAY} ms, not {milliseconds}"
        )
    if not 0 <= jitter <= milliseconds:
        raise ValueError(f"jitter must be from 0 ms to the delay, not {jitter}")


def _told(milliseconds: float, jitter: float) -> str:
    return f"{milliseconds:g} ms" + (f" ± {jitter:g} ms" if jitter else "")


def _plan(
    nodes: Sequence[str], rules: Sequence[str], milliseconds: float, jitter: float, mark: str
) -> Plan:
    """Return the plan that delays packets on nodes.

    `rules` are lines of a script that call `delay COMMAND MATCH`.
    """
    unit, chain, queue = (
        f"kubedrill-delay-{mark}",
        f"KUBEDRILL-DELAY-{mark}",
        1000 + int(mark, 16) % 60_000,
    )
    table = "$ipt -w -t security"
    inject = [
        "set -e",
        # Without priority, busy cores would add to the delay.
        f"systemd-run --quiet --collect --unit {unit} -p Type=notify -p Nice=-20 -p "
        "CPUWeight=10000 "
        f"kubedrill-delay --queue {queue} --delay {milliseconds:.3f}ms --jitter {jitter:.3f}ms",
        (
            f"{EACH_FAMILY} {table} -N {chain}; {table} -A OUTPUT -j {chain}; "
            f"{table} -A FORWARD -j {chain}; done"
        ),
        'delay() { ipt=$1; shift; [ "$ipt" = iptables ] || [ -e /proc/net/if_inet6 ] || return 0',
        f'{table} -A {chain} "$@" -j NFQUEUE --queue-num {queue} --queue-bypass; }}',
        *rules,
    ]
    undo = [
        (
            f"{EACH_FAMILY} {table} -F {chain}; {table} -D OUTPUT -j {chain}; "
            f"{table} -D FORWARD -j {chain}"
        ),
        f"{table} -X {chain}; done 2>/dev/null",
        f"! systemctl --quiet is-active {unit} || systemctl stop {unit}",
    ]
    gone = f"{EACH_FAMILY} all=$({table} -S) || exit 1; case $all in *{chain}*) exit 1;; esac; done"
    return Plan(
        before=tuple(StateIs(node, "running") for node in nodes),
        inject=(Together(tuple(Command.shell(node, "\n".join(inject)) for node in nodes)),),
        undo=tuple(Command.shell(node, "\n".join(undo), until_boot=True) for node in nodes),
        healed=tuple(
            Command.shell(node, f"{gone}; ! systemctl --quiet is-active {unit}", until_boot=True)
            for node in nodes
        ),
        needs=tuple((node, "delay") for node in nodes),
        at_once=True,
    )

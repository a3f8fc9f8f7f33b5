"""Fault that takes a Service away from its clients, and leaves its pods and their data alone."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import ip_address

from kubedrill.faults import targets
from kubedrill.faults.delay import EACH_FAMILY, service_matches
from kubedrill.faults.model import (
    ClusterView,
    Command,
    Described,
    NodeRef,
    Plan,
    StateIs,
    Text,
    Together,
    node_name,
)
from kubedrill.faults.targets import ServiceAddresses
from kubedrill.providers.base import KUBERNETES, ClusterNodes

# In a script, $ipt is iptables or ip6tables.
_NAT = "$ipt -w -t nat"


@dataclass(frozen=True)
class ServiceDown(Described):
    """A Service whose server restarts: open connections are reset, and new ones refused.

    Its pods keep running and stay ready. `ServiceDown.of` fills in the fields.

    Args:
        service: NAMESPACE/NAME.
        nodes: all nodes on which clients run or arrive.
        at: the addresses and ports of the Service.
    """

    name = "Service down"
    subject = Text("{self.service}")
    sentence = Text("close and refuse connections to the Service {self.service}")
    service: str
    nodes: tuple[NodeRef, ...]
    at: ServiceAddresses

    @classmethod
    def of(cls, cluster: ClusterNodes, service: str) -> ServiceDown:
        """Return the fault for the Service NAMESPACE/NAME, as the API has it now.

        Raises:
            NoTarget: there is no such Service, or it has no address.
        """
        nodes = tuple(node.name for node in cluster.nodes if node.role in KUBERNETES)
        return cls(service, nodes, targets.service(cluster, service))

    def plans(self, cluster: ClusterView, mark: str) -> tuple[Plan, ...]:
        nodes = [node_name(cluster, node) for node in self.nodes]
        chain = f"KUBEDRILL-DOWN-{mark}"
        inject = [_on_all(nodes, _build_refuse_script(self.at, chain))]
        # Connections are closed only once no node admits a new one.
        if self.at.listeners:
            inject.append(_on_all(nodes, _build_close_script(self.at)))
        undo = (
            f"{EACH_FAMILY} $ipt -w -D OUTPUT -j {chain}; $ipt -w -D FORWARD -j {chain}; "
            f"{_NAT} -D OUTPUT -j {chain}; {_NAT} -D PREROUTING -j {chain}; "
            f"{_NAT} -F {chain}; {_NAT} -X {chain}; "
            f"for c in {chain} {chain}-NO; do $ipt -w -F $c; $ipt -w -X $c; done; "
            "done 2>/dev/null; true"
        )
        chains_are_gone = (
            f"{EACH_FAMILY} all=$($ipt -w -S && {_NAT} -S) || exit 1; "
            f"case $all in *{chain}*) exit 1;; esac; done"
        )
        plan = Plan(
            before=tuple(StateIs(node, "running") for node in nodes),
            inject=tuple(inject),
            needs=((nodes[0], "close_sockets"),),
            undo=tuple(Command.shell(node, undo, until_boot=True) for node in nodes),
            healed=tuple(Command.shell(node, chains_are_gone, until_boot=True) for node in nodes),
            at_once=True,
        )
        return (plan,)


def _on_all(nodes: Sequence[str], script: str) -> Together:
    return Together(tuple(Command.shell(node, script) for node in nodes))


def _build_refuse_script(service: ServiceAddresses, chain: str) -> str:
    """Return a script that adds a chain, which rejects all packets to a Service."""
    add_chains = (
        f"{EACH_FAMILY} $ipt -w -N {chain}; $ipt -w -N {chain}-NO\n"
        f"$ipt -w -A {chain}-NO -p tcp -j REJECT --reject-with tcp-reset; "
        f"$ipt -w -A {chain}-NO -j REJECT\n"
        f"$ipt -w -I OUTPUT -j {chain}; $ipt -w -I FORWARD -j {chain}\n"
        # New connections skip the DNAT. A reset goes straight out of the pods' bridge, with the
        # address of the packet that it refuses, and a client ignores one from a pod that it never
        # called.
        f"{_NAT} -N {chain}; {_NAT} -I OUTPUT -j {chain}; {_NAT} -I PREROUTING -j {chain}; done"
    )
    define_refuse = (
        'refuse() { ipt=$1; shift; [ "$ipt" = iptables ] || [ -e /proc/net/if_inet6 ] || return 0\n'
        f'$ipt -w -A {chain} "$@" -j {chain}-NO; {_NAT} -A {chain} "$@" -j ACCEPT; }}'
    )
    matches = service_matches(service.addresses, service.node_ports, service.pods)
    rules = [f"refuse {match}" for match in matches]
    return "\n".join(["set -e", add_chains, define_refuse, *rules])


def _build_close_script(service: ServiceAddresses) -> str:
    """Return a script that closes the server's end of each connection.

    The kernel then sends the client a reset.
    """
    sources = [f"src [{ip_address(address)}]:{port:d}" for address, port in service.listeners]
    socket_filter = " or ".join(sources)
    close = f"ss --kill --tcp state connected '{socket_filter}' >/dev/null"
    # A pod may end meanwhile, and its network namespace with it.
    in_pods = f'for pod in /run/netns/*; do nsenter --net="$pod" {close} || [ ! -e "$pod" ]; done'
    return "\n".join(["set -e", close, in_pods])

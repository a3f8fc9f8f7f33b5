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


@dataclass(frozen=True)
class ServiceDown(Described):
    """A Service whose server restarts: open connections are reset, and new ones refused.

    Its pods keep running and stay ready. `ServiceDown.of` fills in the fields.

    Args:
        service: NAMESPACE/NAME.
        nodes: all nodes on which clients run or arrive.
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
        nodes, chain = [node_name(cluster, node) for node in self.nodes], f"KUBEDRILL-DOWN-{mark}"
        nat = "$ipt -w -t nat"
        inject = [
            "set -e",
            f"{EACH_FAMILY} $ipt -w -N {chain}; $ipt -w -N {chain}-NO",
            (
                f"$ipt -w -A {chain}-NO -p tcp -j REJECT --reject-with tcp-reset; "
                f"$ipt -w -A {chain}-NO -j REJECT"
            ),
            f"$ipt -w -I OUTPUT -j {chain}; $ipt -w -I FORWARD -j {chain}",
            # New connections skip the DNAT. A reset goes straight out of the pods' bridge, with the
            # address of the packet that it refuses, and a client ignores one from a pod that it
            # never called.
            f"{nat} -N {chain}; {nat} -I OUTPUT -j {chain}; {nat} -I PREROUTING -j {chain}; done",
            (
                "refuse() { ipt=$1; shift; "
                '[ "$ipt" = iptables ] || [ -e /proc/net/if_inet6 ] || return 0'
            ),
            f'$ipt -w -A {chain} "$@" -j {chain}-NO; {nat} -A {chain} "$@" -j ACCEPT; }}',
            *(
                f"refuse {match}"
                for match in service_matches(self.at.addresses, self.at.node_ports, self.at.pods)
            ),
        ]
        undo = (
            f"{EACH_FAMILY} $ipt -w -D OUTPUT -j {chain}; $ipt -w -D FORWARD -j {chain}; "
            f"{nat} -D OUTPUT -j {chain}; {nat} -D PREROUTING -j {chain}; {nat} -F {chain}; "
            f"{nat} -X {chain}; "
            f"for c in {chain} {chain}-NO; do $ipt -w -F $c; $ipt -w -X $c; done; "
            "done 2>/dev/null; true"
        )
        gone = (
            f"{EACH_FAMILY} all=$($ipt -w -S && {nat} -S) || exit 1; "
            f"case $all in *{chain}*) exit 1;; esac; done"
        )
        return (
            Plan(
                before=tuple(StateIs(node, "running") for node in nodes),
                # Connections are closed only once no node admits a new one.
                inject=(
                    _on_all(nodes, inject),
                    *([_on_all(nodes, _closing(self.at))] if self.at.listeners else []),
                ),
                needs=((nodes[0], "close_sockets"),),
                undo=tuple(Command.shell(node, undo, until_boot=True) for node in nodes),
                healed=tuple(Command.shell(node, gone, until_boot=True) for node in nodes),
                at_once=True,
            ),
        )


def _on_all(nodes: Sequence[str], script: Sequence[str]) -> Together:
    return Together(tuple(Command.shell(node, "\n".join(script)) for node in nodes))


def _closing(service: ServiceAddresses) -> list[str]:
    """Return a script that closes the server's end of each connection.

    The kernel then sends the client a reset.
    """
    ends = " or ".join(
        f"src [{ip_address(address)}]:{port:d}" for address, port in service.listeners
    )
    close = f"ss --kill --tcp state connected '{ends}' >/dev/null"
    # A pod may end meanwhile, and its network namespace with it.
    in_pods = f'for pod in /run/netns/*; do nsenter --net="$pod" {close} || [ ! -e "$pod" ]; done'
    return ["set -e", close, in_pods]

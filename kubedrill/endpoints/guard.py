"""The firewall that keeps a set-up's programs and scripts, or a runbook, inside the cluster. Pure.

The rules know nothing of the user's files. They list what a node's own processes may reach, and
drop all else: the host, its networks, and Docker's resolver. Packets of pods are forwarded, so only
`lasting_rules` holds for them.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Network

TABLE = "inet kubedrill_guard"
LASTING_TABLE = "inet kubedrill_runbook"
NEEDS = ("nft_ct", "nft_rt")
DOCKER_RESOLVER = "127.0.0.11"
# IGMP, VRRP with the authentication AH, and plain VRRP.
_VRRP_PROTOCOLS = "2, 51, 112"


def rules(nodes: Sequence[str], subnet: str, pods: str) -> str:
    """Return the input of `nft -f`, which may be loaded twice.

    Args:
        nodes: the addresses of all nodes, and the floating ones.
    """
    return f"""\
add table {TABLE}
delete table {TABLE}
table {TABLE} {{
  chain leaving {{
    type filter hook output priority filter; policy drop;
    ip daddr {DOCKER_RESOLVER} drop
{_list_accepted(", ".join(dict.fromkeys(nodes)), subnet, pods)}
  }}
}}
"""


def lasting_rules(subnet: IPv4Network, pods: str, services: str) -> str:
    """Return `rules` for a runbook. These hold for pods, too, and list what they refuse."""
    # The gateway is the host, and the user's own containers have the numbers 64 to 95.
    inside = f"{subnet[2]}-{subnet[63]}, {subnet[96]}-{subnet[254]}"
    return f"""\
add table {LASTING_TABLE}
delete table {LASTING_TABLE}
table {LASTING_TABLE} {{
  set blocked {{ type ipv4_addr . inet_service; flags dynamic; size 1024; }}
  chain refusing {{
    meta l4proto {{ tcp, udp }} add @blocked {{ ip daddr . th dport }}
    reject
  }}
  chain inside {{
    ip daddr {DOCKER_RESOLVER} goto refusing
{_list_accepted(inside, str(subnet), pods)}
    ip daddr {subnet} tcp flags & ack == ack accept comment "a late response to a probe"
    ip saddr {pods} udp dport 53 reject comment "CoreDNS asks its upstream without any runbook"
    ip daddr {services} reject comment "kube-proxy does not know the Service yet"
    goto refusing
  }}
  chain leaving {{ type filter hook output priority filter; policy drop; goto inside; }}
  chain passing {{ type filter hook forward priority filter; policy drop; goto inside; }}
}}
"""


def _list_accepted(inside: str, subnet: str, pods: str) -> str:
    # The chain comes after kube-proxy's translation, so it sees where a Service leads. A node that
    # has just got the floating address must reset the connections that it does not know.
    return f"""\
    ip daddr {{ 127.0.0.0/8, {inside} }} accept
    ip6 daddr ::1 accept
    ip daddr {pods} rt ip nexthop {{ {pods}, {inside} }} accept
    ip daddr 224.0.0.0/4 ip protocol {{ {_VRRP_PROTOCOLS} }} accept
    ct direction reply accept
    ip daddr {subnet} tcp flags & rst == rst accept"""

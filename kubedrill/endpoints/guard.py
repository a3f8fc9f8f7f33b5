"""Render the nftables firewall that keeps a user's configuration or script inside the cluster.

A load balancer's configuration or a runbook may name real production addresses, which a test must
never contact.

The rules do not depend on those files. They allow the cluster's own addresses and block everything
else, including the host, its networks, and Docker's resolver.
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Network

# The nftables tables of the two firewalls.
ENDPOINT_TABLE = "inet kubedrill_guard"
RUNBOOK_TABLE = "inet kubedrill_runbook"
# The kernel capabilities that these rules need: conntrack and routing expressions.
KERNEL_NEEDS = ("nft_ct", "nft_rt")
DOCKER_RESOLVER = "127.0.0.11"
# Docker's resolver listens on a random port, to which NAT leads. A query that keeps port 53 has
# skipped NAT, and reaches only runbooks/assets/lookout.py.
_LOOKOUT_QUERY = f"ip daddr {DOCKER_RESOLVER} udp dport 53"
# The netlink group on which the lookout listens.
_LOOKOUT_GROUP = 127
# IGMP, VRRP with the authentication AH, and plain VRRP.
_VRRP_PROTOCOLS = "2, 51, 112"


def render_endpoint_rules(nodes: Sequence[str], subnet: str, pods: str) -> str:
    """Return the firewall for a load balancer configuration, as input for `nft -f`.

    It covers only the node's own processes. Loading it again replaces the table.

    Args:
        nodes: the IP addresses of all nodes, and the floating addresses.
        subnet: the CIDR of the nodes' network.
        pods: the CIDR of the pod network.
    """
    allowed_addresses = ", ".join(dict.fromkeys(nodes))
    return f"""\
add table {ENDPOINT_TABLE}
delete table {ENDPOINT_TABLE}
table {ENDPOINT_TABLE} {{
  chain leaving {{
    type filter hook output priority filter; policy drop;
    {_LOOKOUT_QUERY} accept
    ip daddr {DOCKER_RESOLVER} drop
{_render_accept_rules(allowed_addresses, subnet, pods)}
  }}
}}
"""


def render_runbook_rules(subnet: IPv4Network, pods: str, services: str) -> str:
    """Return the firewall for a runbook, as input for `nft -f`.

    It also filters pod traffic, and records each refused destination in the set `blocked`.
    `subnet`, `pods` and `services` are the networks of nodes, pods and Services.
    """
    # Allow the nodes' subnet, except .1 (the host) and .64 to .95 (the user's own containers).
    inside = f"{subnet[2]}-{subnet[63]}, {subnet[96]}-{subnet[254]}"
    # The first SYN is dropped, and only its repetition a second later is rejected. Meanwhile, the
    # lookout finds the process that owns the socket.
    attempt = "ip daddr . tcp sport"
    is_first_syn = f"tcp flags & (syn | ack) == syn {attempt} != @held"
    # `leaving` comes before the endpoint's firewall, which drops packets without a record.
    return f"""\
add table {RUNBOOK_TABLE}
delete table {RUNBOOK_TABLE}
table {RUNBOOK_TABLE} {{
  set blocked {{ type ipv4_addr . inet_service; flags dynamic; size 1024; }}
  set held {{ type ipv4_addr . inet_service; flags dynamic, timeout; timeout 5s; size 1024; }}
  chain refusing {{
    meta l4proto {{ tcp, udp }} add @blocked {{ ip daddr . th dport }}
    ip saddr {pods} reject
    ip daddr {pods} reject
    {is_first_syn} add @held {{ {attempt} }} log group {_LOOKOUT_GROUP} drop
    ip protocol udp log group {_LOOKOUT_GROUP}
    reject
  }}
  chain asking {{ type filter hook output priority raw; {_LOOKOUT_QUERY} notrack; }}
  chain inside {{
    {_LOOKOUT_QUERY} accept
    ip daddr {DOCKER_RESOLVER} goto refusing
{_render_accept_rules(inside, str(subnet), pods)}
    ip daddr {subnet} tcp flags & ack == ack accept comment "a late response to a probe"
    ip saddr {pods} udp dport 53 reject comment "CoreDNS asks its upstream without any runbook"
    ip daddr {services} reject comment "kube-proxy does not know the Service yet"
    goto refusing
  }}
  chain leaving {{ type filter hook output priority filter - 1; policy drop; goto inside; }}
  chain passing {{ type filter hook forward priority filter; policy drop; goto inside; }}
}}
"""


def _render_accept_rules(inside: str, subnet: str, pods: str) -> str:
    """Return the accept rules that both firewalls share. `inside` lists the allowed addresses."""
    # Service IPs need no rule, because these chains see packets after kube-proxy's DNAT. The last
    # rule lets a node that has just taken over the floating address reset unknown connections.
    return f"""\
    ip daddr {{ 127.0.0.0/8, {inside} }} accept
    ip6 daddr ::1 accept
    ip daddr {pods} rt ip nexthop {{ {pods}, {inside} }} accept
    ip daddr 224.0.0.0/4 ip protocol {{ {_VRRP_PROTOCOLS} }} accept
    ct direction reply accept
    ip daddr {subnet} tcp flags & rst == rst accept"""

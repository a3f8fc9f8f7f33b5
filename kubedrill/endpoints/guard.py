"""The firewall that keeps the programs and scripts of a set-up inside the cluster. Pure.

The rules know nothing of the user's files. They list what a node's own processes may reach, and
drop all else: the host, its networks, and Docker's resolver. Packets of pods are forwarded, so they
do not pass these rules.
"""

from __future__ import annotations

from collections.abc import Sequence

TABLE = "inet kubedrill_guard"
NEEDS = ("nft_ct", "nft_rt")
_DOCKER_RESOLVER = "127.0.0.11"
# IGMP, VRRP with the authentication AH, and plain VRRP.
_VRRP_PROTOCOLS = "2, 51, 112"


def rules(nodes: Sequence[str], subnet: str, pods: str) -> str:
    """Return the input of `nft -f`, which may be loaded twice.

    Args:
        nodes: the addresses of all nodes, and the floating ones.
    """
    inside = ", ".join(dict.fromkeys(nodes))
    # The chain comes after kube-proxy's translation, so it sees where a Service leads. A node that
    # has just got the floating address must reset the connections that it does not know.
    return f"""\
add table {TABLE}
delete table {TABLE}
table {TABLE} {{
  chain leaving {{
    type filter hook output priority filter; policy drop;
    ip daddr {_DOCKER_RESOLVER} drop
    ip daddr {{ 127.0.0.0/8, {inside} }} accept
    ip6 daddr ::1 accept
    ip daddr {pods} rt ip nexthop {{ {pods}, {inside} }} accept
    ip daddr 224.0.0.0/4 ip protocol {{ {_VRRP_PROTOCOLS} }} accept
    ct direction reply accept
    ip daddr {subnet} tcp flags & rst == rst accept
  }}
}}
"""

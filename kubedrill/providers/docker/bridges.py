"""Read the settings of Docker's bridge networks. Pure functions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import IPv4Network
from typing import Any

MTU = "com.docker.network.driver.mtu"
_DEFAULT = "com.docker.network.bridge.default_bridge"
# Docker's own default, and the largest packet of an Ethernet.
_USUAL = 1500


def gateways(bridges: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the addresses that Docker's machine has in its bridge networks."""
    pools = [pool for bridge in bridges for pool in bridge.get("IPAM", {}).get("Config") or []]
    pools = [pool for pool in pools if ":" not in pool.get("Subnet", ":")]
    # Older Docker daemons do not name the gateway of their default bridge. It is the first address.
    return [pool.get("Gateway") or str(IPv4Network(pool["Subnet"])[1]) for pool in pools]


def free_range(subnet: str) -> str:
    """Return the part of a cluster's /24 from which the user's own containers get addresses:
    .64 to .95.

    Nodes have addresses below .32 and from .101 (kube/network.py), and Services from .200
    (kube/components/metallb.py).
    """
    return f"{IPv4Network(subnet, strict=False)[64]}/27"


def options(bridges: Sequence[Mapping[str, Any]], mtu: int) -> dict[str, str]:
    """Return the options of a new network.

    Its packets must not be larger than those that leave this machine.

    Docker applies the `mtu` of its daemon.json to its default bridge alone.

    Args:
        mtu: the largest packet that leaves this machine, in bytes; 0 if it is unknown.
    """
    told = [(bridge.get("Options") or {}) for bridge in bridges]
    known = [int(entry.get(MTU, 0)) for entry in told if entry.get(_DEFAULT) == "true"]
    least = min([size for size in (mtu, *known) if size], default=_USUAL)
    return {MTU: str(least)} if least < _USUAL else {}

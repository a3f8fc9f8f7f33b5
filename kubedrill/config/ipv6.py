"""IPv6 addresses of a cluster.

Those of nodes follow from their IPv4 addresses, so that nothing more is stored.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address, IPv6Network

# The defaults of kind, which manifests may rely on.
PODS = "fd00:10:244::/56"
SERVICES = "fd00:10:96::/112"
# Unique local addresses (RFC 4193) that spell 'kdr'.
_PREFIX = 0xFD6B6472


def subnet(ipv4: str) -> IPv6Network:
    """Return the IPv6 subnet of nodes, given their /24 or an address in it."""
    ipv4_address = IPv4Address(ipv4.partition("/")[0])
    ipv4_network = int(ipv4_address) & ~0xFF
    # 32 bits of the prefix, then the 32 bits of the IPv4 network.
    return IPv6Network((_PREFIX << 96 | ipv4_network << 64, 64))


def address(ipv4: str) -> str:
    """Return the IPv6 address of a node: one that ends with ::1:101 for 172.28.0.101.

    Docker gives other containers the first addresses of the subnet.
    """
    network = int(subnet(ipv4).network_address)
    # Read as a hexadecimal number, the last part has the same digits in both addresses.
    host = int(ipv4.rpartition(".")[2], 16)
    return str(IPv6Address(network | 1 << 16 | host))


def valid_subnet(text: str, shortest: int, longest: int, example: str) -> str:
    """Return a subnet for pods or Services, or raise ValueError.

    Args:
        shortest, longest: the allowed lengths of the prefix.
    """
    try:
        network = IPv6Network(text.strip())
    except ValueError as error:
        raise ValueError(f"{text!r} is not an IPv6 subnet such as {example}: {error}") from None
    if not shortest <= network.prefixlen <= longest:
        raise ValueError(f"{text!r}: use a prefix from /{shortest} to /{longest}")
    return str(network)

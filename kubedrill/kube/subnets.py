"""Choose subnets for nodes, pods and Services that hide no address which this host uses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from kubedrill.config.spec import ClusterSpec
from kubedrill.errors import InvalidSpec, KubedrillError

# Private addresses (RFC 1918) that home routers, Docker itself (172.17 to 172.27 first) and VPNs
# (10.x) seldom use.
POOL = IPv4Network("172.28.0.0/14")
# Used if this host uses the usual ones: the other private addresses, and those for benchmarks (RFC
# 2544).
_RESERVES = tuple(
    map(IPv4Network, ("10.0.0.0/8", "198.18.0.0/15", "192.168.0.0/16", "172.16.0.0/12"))
)
# VPNs that take all traffic create routes to parts of the Internet that are larger than any private
# network.
_WIDEST = 8
_KINDS = {"podSubnet": "pods", "serviceSubnet": "Services"}


@dataclass(frozen=True)
class SubnetClash:
    """A subnet that this host uses, and what follows.

    Args:
        key: podSubnet or serviceSubnet.
        why: which route or name server is in it.
        instead: the subnet that replaces it; None if the user chose it, or if nothing is free.
        server: whether a name server is in it, which pods could not reach.
    """

    key: str
    subnet: IPv4Network
    why: str
    instead: IPv4Network | None
    server: bool

    def __str__(self) -> str:
        if self.instead:
            return (
                f"{_KINDS[self.key]} get {self.instead}, "
                f"since {self.subnet} is in use here: {self.why}"
            )
        return f"pods cannot reach all hosts in {self.subnet} ({self.key}): {self.why}"


def changes(
    spec: ClusterSpec, routes: Sequence[IPv4Network], servers: Iterable[str]
) -> list[SubnetClash]:
    """Return the subnets of pods and Services that overlap routes or name servers of this host.

    Args:
        routes: networks to which this host has routes, without default routes.
    """
    near = [route for route in routes if route.prefixlen >= _WIDEST]
    names = [IPv4Address(server) for server in servers]
    wanted = {
        "podSubnet": IPv4Network(spec.pod_subnet),
        "serviceSubnet": IPv4Network(spec.service_subnet),
    }
    found = []
    for key, subnet in wanted.items():
        inside = [f"the name server {name}" for name in names if name in subnet]
        crossing = [f"the route to {route}" for route in near if route.overlaps(subnet)]
        if not inside and not crossing:
            continue
        taken = [
            *near,
            POOL,
            *map(IPv4Network, names),
            *(other for each, other in wanted.items() if each != key),
        ]
        free = _last_free(subnet.prefixlen, taken) if key in spec.open_subnets() else None
        wanted[key] = free or subnet
        found.append(
            SubnetClash(key, subnet, ", ".join([*inside, *crossing][:3]), free, bool(inside))
        )
    return found


def settled(spec: ClusterSpec, found: Iterable[SubnetClash]) -> ClusterSpec:
    """Return the spec with other subnets in place of those that this host uses.

    Raises:
        InvalidSpec: the user chose a subnet that has a name server of this host.
    """
    found = list(found)
    if hidden := [change for change in found if change.server and not change.instead]:
        raise InvalidSpec(
            "the name server of this machine is among the addresses of the cluster; "
            "nothing was created",
            evidence=[f"{change.key} {change.subnet}: {change.why}" for change in hidden],
            todo=[f"leave out {change.key}: a free subnet is chosen then" for change in hidden],
        )
    instead = {change.key: str(change.instead) for change in found if change.instead}
    fields = {"podSubnet": "pod_subnet", "serviceSubnet": "service_subnet"}
    return spec.model_copy(update={fields[key]: subnet for key, subnet in instead.items()})


def docker_pools(info: Mapping[str, Any]) -> list[IPv4Network]:
    """Return the subnets from which Docker was told to take its networks (default-address-pools
    in daemon.json).
    """
    bases = [str(pool.get("Base", "")) for pool in info.get("DefaultAddressPools") or []]
    return [IPv4Network(base, strict=False) for base in bases if base and ":" not in base]


def free_subnet(
    taken: Iterable[IPv4Network],
    routes: Iterable[IPv4Network] = (),
    pools: Sequence[IPv4Network] = (),
) -> IPv4Network:
    """Return a /24 for nodes that overlaps no other network.

    Args:
        taken: Docker's networks, pod and service subnets, name servers.
        pools: the subnets from which Docker was told to take its networks. Empty: POOL, or other
            private addresses if a route leads to all of POOL.
    """
    taken = list(taken)
    near = [route for route in routes if route.prefixlen >= _WIDEST]
    if not pools and any(POOL.subnet_of(route) for route in near):
        if found := _last_free(24, [*taken, *near]):
            return found
        # The network of the nodes has priority over such a route, because it is narrower and
        # directly connected.
        near = [route for route in near if not POOL.subnet_of(route)]
    occupied = [*taken, *near]
    for pool in pools or [POOL]:
        if found := next(
            _free(pool.subnets(new_prefix=24) if pool.prefixlen <= 24 else (), occupied), None
        ):
            return found
    where = ", ".join(map(str, pools or [POOL]))
    todo = ["remove clusters (invoke down --all) or unused networks (docker network prune)"]
    if pools:
        todo.append("or give Docker more addresses: default-address-pools in daemon.json")
    raise KubedrillError(
        f"no /24 is free in {where} for the nodes",
        evidence=[f"taken: {', '.join(map(str, occupied))}"],
        todo=todo,
    )


def free_subnet_within(
    allowed: Sequence[IPv4Network], taken: Iterable[IPv4Network], routes: Iterable[IPv4Network]
) -> IPv4Network | None:
    """Return a free, private /24 for nodes in the ranges that a hypervisor allows.

    None if there is none.
    """
    occupied = [*taken, *(route for route in routes if route.prefixlen >= _WIDEST)]
    # Two subnets that overlap are one inside the other.
    shared = [
        max(private, network, key=lambda subnet: subnet.prefixlen)
        for private in (POOL, *_RESERVES)
        for network in allowed
        if private.overlaps(network)
    ]
    return _last_free(24, occupied, shared)


def _free(candidates: Iterable[IPv4Network], taken: Sequence[IPv4Network]) -> Iterator[IPv4Network]:
    return (
        candidate
        for candidate in candidates
        if not any(candidate.overlaps(other) for other in taken)
    )


def _last_free(
    prefix: int, taken: Sequence[IPv4Network], pools: Sequence[IPv4Network] = _RESERVES
) -> IPv4Network | None:
    """Return the last free subnet of a pool.

    People number their own networks from the beginning.
    """
    for pool in pools:
        if prefix >= pool.prefixlen:
            count = 2 ** (prefix - pool.prefixlen)
            size = 2 ** (32 - prefix)
            last = int(pool.network_address) + (count - 1) * size
            candidates = (IPv4Network((last - number * size, prefix)) for number in range(count))
            if found := next(_free(candidates, taken), None):
                return found
    return None


# Names of earlier releases.
Change = SubnetClash
engine_pools = docker_pools

"""Name the settings that explain a slow failover, each with the change that helps. Pure.

A setting is named only if the observed failover agrees with it.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from kubedrill.endpoints.layout import Layout
from kubedrill.endpoints.proxies import Proxy
from kubedrill.endpoints.syntax import NGINX
from kubedrill.endpoints.vrrp import Instance

UNKNOWN = "kubedrill knows no setting that explains this"
# A timer explains a delay if it takes at least this share of it.
_SHARE = 0.6
_HTTP_CHECK = "`option httpchk GET /readyz`, and `check check-ssl verify none` on each server"


class Harm(Enum):
    """What a fault does to its node."""

    POWER = auto()
    API_STOPS = auto()
    API_HANGS = auto()
    PROXY_DIES = auto()
    CUT_OFF = auto()


@dataclass(frozen=True)
class Observed:
    """A failover that took too long. Times are seconds from the fault.

    Args:
        failing: for how long requests failed.
        moved: when another node took the address; None if none did.
    """

    harm: Harm
    node: str
    failing: float
    was_holder: bool = False
    moved: float | None = None


def explain(layout: Layout, seen: Observed) -> list[str]:
    """Return the causes of a slow failover, or UNKNOWN."""
    causes = []
    # With a proxy, the holder of the address does not need its own API server.
    must_move = layout.proxy is None or seen.harm not in (Harm.API_STOPS, Harm.API_HANGS)
    if seen.was_holder and must_move:
        instances = {host.node: host.instance for host in layout.hosts if host.instance}
        own = instances.pop(seen.node)
        causes.append(_of_keepalived(own, list(instances.values()), seen))
    if layout.proxy and seen.harm is not Harm.PROXY_DIES and seen.node in layout.planes:
        causes.append(_of_proxy(layout.proxy, seen))
    return [cause for cause in causes if cause] or [UNKNOWN]


def explain_holders(layout: Layout) -> str:
    """Return why several nodes hold the address although the network is whole, or UNKNOWN."""
    first, *others = (host.instance for host in layout.hosts if host.instance)
    for other in others:
        places = f"{first.place} and {other.place}"
        for setting, value in first.shared.items():
            if other.shared[setting] != value:
                return f"{places} differ in {setting}, so they ignore each other; make it equal"
        if bool(first.peers) != bool(other.peers):
            return f"only one of {places} has unicast_peer; use it on all nodes, or on none"
    for instance in (first, *others):
        if instance.peers and len(set(instance.peers) - {instance.source}) < len(others):
            return f"{instance.place}: unicast_peer lacks a node; list all others"
    return UNKNOWN


def _of_keepalived(own: Instance, others: list[Instance], seen: Observed) -> str:
    if seen.moved is not None and seen.moved < _SHARE * seen.failing:
        return ""
    delay = seen.failing if seen.moved is None else seen.moved
    if 3 * own.advert >= _SHARE * delay:
        adverts = f"3 missed adverts, {own.advert:g} s apart, take {3 * own.advert:g} s"
        return f"{own.place}: {adverts}; lower advert_int"
    if seen.harm in (Harm.POWER, Harm.CUT_OFF) or own.tracks_more:
        return ""
    broken = "proxy" if seen.harm is Harm.PROXY_DIES else "API server"
    if not own.scripts:
        fix = f"add a track_script that requests /readyz from the node's {broken}"
        return f"{own.place}: nothing checks the {broken}, so the address stays; {fix}"
    script = min(own.scripts, key=lambda script: script.fall * script.interval)
    if seen.moved is None and all(script.weight for script in own.scripts):
        gap = own.priority - max(other.priority for other in others)
        if not any(other.preempts for other in others):
            return f"{script.place}: with nopreempt, a weight moves no address; remove the weight"
        if sum(abs(script.weight) for script in own.scripts) <= gap:
            enough = gap + 10 if script.weight > 0 else -gap - 10
            short = f"a weight of {script.weight} cannot close a gap of {gap} between priorities"
            return f"{script.place}: {short}; set `weight {enough}`"
    needed = script.fall * script.interval
    if needed >= _SHARE * (delay - 3 * own.advert) and needed > 2:
        checks = f"{script.fall} failed checks, {script.interval:g} s apart, take {needed:g} s"
        return f"{script.place}: {checks}; set `interval 1` and `fall 2`"
    return ""


def _of_proxy(proxy: Proxy, seen: Observed) -> str:
    check = proxy.check
    if len(proxy.servers) == 1:
        return f"{proxy.place}: this is the only server; list each control plane"
    if proxy.program == NGINX:
        if seen.harm is Harm.API_HANGS:
            fix = "only a proxy with checks avoids that, such as HAProxy"
            return f"{proxy.place}: nginx checks no server, and a hung one still connects; {fix}"
        if seen.harm is Harm.API_STOPS:
            return ""
        waits = "nginx checks no server, so clients wait for proxy_connect_timeout"
        return f"{proxy.place}: {waits}; set it to 500ms"
    if check is None:
        return f"{proxy.place}: the servers have no check; add {_HTTP_CHECK}"
    if check.depth == "tcp" and seen.harm is Harm.API_HANGS:
        return f"{proxy.place}: a hung API server passes a check of its port; use {_HTTP_CHECK}"
    checks = f"{check.fall} failed checks, {check.interval:g} s apart,"
    needed = check.interval + (check.fall - 1) * check.retry
    if seen.harm is not Harm.API_STOPS:
        checks += f" that wait {check.timeout:g} s each,"
        needed += check.fall * check.timeout
    if needed < _SHARE * seen.failing or (check.interval <= 1 and check.fall <= 2):
        return ""
    fix = "set `inter 1s fall 2 on-marked-down shutdown-sessions`"
    return f"{proxy.place}: {checks} take up to {needed:g} s; {fix}"

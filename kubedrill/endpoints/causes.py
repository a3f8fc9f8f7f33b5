"""Predict a failover from a set-up's timers, and name the settings that make it slow. Pure.

A slow etcd fails the health checks of all nodes at once. So advice that makes a check quicker or
deeper comes with a weight or a last resort.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from kubedrill.endpoints.layout import Layout
from kubedrill.endpoints.proxies import ASKS_ETCD, HealthCheck, Proxy
from kubedrill.endpoints.syntax import NGINX
from kubedrill.endpoints.vrrp import Instance, TrackedScript

UNKNOWN = "kubedrill knows no setting that explains this"
# A timer explains a delay if it takes at least this share of it.
_EXPLAINING_SHARE = 0.6
# Seconds after which the probes give a request up.
_PROBE_TIMEOUT = 1
# The priority of a node that owns the address. No weight lowers it.
_OWNER_PRIORITY = 255
_SENDS_REQUEST = re.compile(r"\b(curl|wget|kubectl)\b")


class Harm(Enum):
    """What a fault does to its node."""

    POWER = auto()
    API_STOPS = auto()
    API_HANGS = auto()
    PROXY_DIES = auto()
    CUT_OFF = auto()


# The values of `--fault`.
FAULTS = {
    "power": Harm.POWER,
    "api-stop": Harm.API_STOPS,
    "api-hang": Harm.API_HANGS,
    "proxy-down": Harm.PROXY_DIES,
    "cut-off": Harm.CUT_OFF,
}


@dataclass(frozen=True)
class SlowFailover:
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


@dataclass(frozen=True)
class FailoverTime:
    """The seconds that a program needs at most to get over a fault; None if a script decides.

    `cause` names the setting and its change, and is '' if the set-up is as quick as we advise.
    """

    seconds: float | None
    cause: str = ""


def list_faults(layout: Layout) -> dict[str, Harm]:
    """Return those of FAULTS that break a part which the set-up has."""
    needed_parts = {Harm.PROXY_DIES: layout.proxy, Harm.CUT_OFF: layout.floating}
    return {name: harm for name, harm in FAULTS.items() if needed_parts.get(harm, True)}


def list_causes(layout: Layout) -> list[str]:
    """Return all weaknesses that the files alone show."""
    causes = []
    for harm in list_faults(layout).values():
        causes += [time.cause for time in predict(layout, harm)]
    if layout.floating:
        causes.append(explain_holders(layout))
    causes += explain_reunion(layout) + explain_stall(layout)
    return [cause for cause in dict.fromkeys(causes) if cause not in ("", UNKNOWN)]


def predict(layout: Layout, harm: Harm) -> list[FailoverTime]:
    """Return the times of keepalived and of the proxy. They pass side by side."""
    instances = layout.instances
    times = []
    holder = max(instances, key=lambda node: instances[node].priority, default="")
    if holder and _must_move(layout, harm):
        times.append(_predict_move(layout, holder, harm))
    hits_server = holder in layout.planes if harm is Harm.CUT_OFF else harm is not Harm.PROXY_DIES
    if layout.proxy and hits_server:
        times.append(_predict_removal(layout.proxy, harm))
    return times or [FailoverTime(math.inf)]


def explain(layout: Layout, failover: SlowFailover) -> list[str]:
    """Return the causes whose predictions agree with a slow failover, or UNKNOWN."""
    times = []
    is_late = failover.moved is None or failover.moved >= _EXPLAINING_SHARE * failover.failing
    if failover.was_holder and _must_move(layout, failover.harm) and is_late:
        move = _predict_move(layout, failover.node, failover.harm)
        if failover.moved is None or move.seconds != math.inf:
            times.append(move)
    if layout.proxy and failover.harm is not Harm.PROXY_DIES and failover.node in layout.planes:
        times.append(_predict_removal(layout.proxy, failover.harm))
    causes = [
        time.cause for time in times if (time.seconds or 0) >= _EXPLAINING_SHARE * failover.failing
    ]
    return list(filter(None, causes)) or [UNKNOWN]


def explain_holders(layout: Layout) -> str:
    """Return why several nodes hold the address although the network is whole, or UNKNOWN."""
    first, *others = layout.instances.values()
    for other in others:
        for setting, value in first.shared.items():
            if other.shared[setting] != value:
                places = f"{first.block.locate(setting)} and {other.block.locate(setting)}"
                return f"{places} differ in {setting}, so they ignore each other; make it equal"
        if bool(first.peers) != bool(other.peers):
            return f"only one of {first.block.place} and {other.block.place} has unicast_peer"
    for instance in (first, *others):
        if instance.peers and len(set(instance.peers) - {instance.source}) < len(others):
            return f"{instance.block.locate('unicast_peer')}: unicast_peer lacks a node; list all"
    return UNKNOWN


def explain_reunion(layout: Layout) -> list[str]:
    """Return why clients may lose the address when two holders hear each other again."""
    for instance in layout.instances.values():
        if not instance.announces_again:
            reason = "if one of two holders steps back in silence, clients keep its MAC address"
            return [f"{instance.block.place}: {reason}; set `higher_prio_send_advert true`"]
    return []


def explain_stall(layout: Layout) -> list[str]:
    """Return the settings by which a slow etcd takes all servers or all holders away."""
    proxy = layout.proxy
    causes = []
    reason = "a slow etcd fails this check on all nodes"
    if proxy and proxy.check and proxy.check.asks_etcd and not proxy.has_last_resort:
        causes.append(f"{proxy.locate('httpchk')}: {reason}{_advise_last_resort(proxy)}")
    first_instance = next(iter(layout.instances.values()), None)
    scripts = first_instance.scripts if first_instance else ()
    for script in scripts:
        if ASKS_ETCD.search(script.text) and not script.weight and not script.is_opaque:
            fix = f"set {_advise_weight(layout, [])}"
            causes.append(f"{script.block.place}: {reason}, and none keeps the address; {fix}")
    return causes


def _must_move(layout: Layout, harm: Harm) -> bool:
    """Return whether a fault must move the address. With a proxy, any API server will do."""
    return layout.proxy is None or harm not in (Harm.API_STOPS, Harm.API_HANGS)


def _predict_move(layout: Layout, holder: str, harm: Harm) -> FailoverTime:
    """Return when another node takes the address."""
    instance = layout.instances[holder]
    if harm in (Harm.POWER, Harm.CUT_OFF):
        adverts = f"3 missed adverts, {instance.advert:g} s apart, take {3 * instance.advert:g} s"
        cause = f"{instance.block.locate('advert_int')}: {adverts}; set `advert_int 1`"
        return FailoverTime(instance.takeover, cause if instance.advert > 1 else "")
    if instance.tracks_more or any(script.is_opaque for script in instance.scripts):
        return FailoverTime(None)
    scripts = [script for script in instance.scripts if _notices(script, layout.proxy, harm)]
    if scripts:
        return _predict_checks(layout, holder, scripts, harm)
    return FailoverTime(math.inf, _explain_missing_check(layout, instance))


def _explain_missing_check(layout: Layout, instance: Instance) -> str:
    if proxy := layout.proxy:
        unchecked = f"the proxy on port {proxy.port}"
        command = f"/usr/bin/pgrep -x {proxy.program}"
    else:
        unchecked = "the API server with a request" if instance.scripts else "the API server"
        command = "/usr/bin/curl -skf -m 0.9 https://localhost:6443/readyz"
    place = instance.scripts[0].block.locate("script") if instance.scripts else instance.block.place
    settings = _advise_weight(layout, [f'script "{command}"', "interval 1", "timeout 2", "fall 3"])
    reason = f"nothing checks {unchecked}, so the address stays"
    return f"{place}: {reason}; track a new vrrp_script with {settings}"


def _notices(script: TrackedScript, proxy: Proxy | None, harm: Harm) -> bool:
    """Return whether a script fails after a fault, as far as its text shows."""
    if proxy is None:
        return harm is Harm.API_STOPS or bool(_SENDS_REQUEST.search(script.text))
    words = set(re.findall(r"\w+", script.text))
    return bool(words & {proxy.program, str(proxy.port)}) or str(proxy.server_port) not in words


def _predict_checks(
    layout: Layout, holder: str, scripts: Sequence[TrackedScript], harm: Harm
) -> FailoverTime:
    """Return when the holder's failing scripts make another node take the address."""
    instance = layout.instances[holder]
    script = min(scripts, key=lambda script: script.fall * script.interval)
    checks = f"{script.fall} failed checks, {script.interval:g} s apart,"
    seconds = script.fall * script.interval
    if harm is Harm.API_HANGS:
        checks += f" that wait {script.patience:g} s each,"
        seconds = seconds * math.ceil(script.patience / script.interval) + script.patience
    # A script's timeout defaults to its interval. Without a proxy, it must find a hung server.
    timeout = script.timeout if layout.proxy else 1
    quicker_settings = ["interval 1", f"timeout {timeout:g}", "fall 3"] if seconds > 4 else []
    fix = f"set {_advise_weight(layout, quicker_settings)}"
    others = [other for node, other in layout.instances.items() if node != holder]
    if reason := _explain_useless_weight(instance, others, scripts):
        return FailoverTime(math.inf, f"{reason}; {fix}")
    place = script.block.locate("fall" if script.fall > 3 else "interval")
    cause = f"{place}: {checks} take {seconds:g} s; {fix}" if quicker_settings else ""
    handover = instance.takeover if script.weight else instance.advert
    return FailoverTime(seconds + handover, cause)


def _explain_useless_weight(
    instance: Instance, others: Sequence[Instance], scripts: Sequence[TrackedScript]
) -> str:
    """Return why the weights of failing scripts do not move the address; '' if they do."""
    if not others or not all(script.weight for script in scripts):
        return ""
    if instance.priority == _OWNER_PRIORITY or instance.has_unweighted_group:
        condition = (
            "in a sync group"
            if instance.has_unweighted_group
            else f"with priority {_OWNER_PRIORITY}"
        )
        return f"{scripts[0].weight_place}: {condition}, keepalived ignores a script with a weight"
    if not any(other.preempts for other in others):
        return f"{others[0].block.locate('nopreempt')}: with nopreempt, a weight moves no address"
    gap = instance.priority - max(other.priority for other in others)
    if sum(abs(script.weight) for script in scripts) > gap:
        return ""
    reason = f"a weight of {scripts[0].weight} cannot close a gap of {gap} between priorities"
    return f"{scripts[0].weight_place}: {reason}"


def _advise_weight(layout: Layout, settings: Sequence[str]) -> str:
    """Return settings of a script, and a weight that moves the address to any healthy node."""
    instances = layout.instances.values()
    priorities = [instance.priority for instance in instances]
    weight = max(min(priorities) - max(priorities) - 10, -253)
    changes = [_quote([*settings, f"weight {weight}"])]
    if not all(instance.preempts for instance in instances):
        changes.append("remove `nopreempt`")
    if _OWNER_PRIORITY in priorities:
        changes.append(f"set `priority {_OWNER_PRIORITY - 1}` in place of {_OWNER_PRIORITY}")
    if any(instance.has_unweighted_group for instance in instances):
        changes.append("give the group `sync_group_tracking_weight`, and each member the script")
    return "; ".join(changes)


def _predict_removal(proxy: Proxy, harm: Harm) -> FailoverTime:
    """Return when a proxy stops losing requests to a broken API server."""
    hangs = harm is Harm.API_HANGS
    if len(proxy.servers) == 1:
        return FailoverTime(math.inf, f"{proxy.place}: this is the only API server; list all")
    fails_quickly = harm is Harm.API_STOPS or proxy.connect < _PROBE_TIMEOUT
    if proxy.tries_next and fails_quickly and not hangs:
        return FailoverTime(0)
    if proxy.program == NGINX:
        return FailoverTime(math.inf, _explain_nginx(proxy, hangs=hangs))
    check = proxy.check
    if check is None or (check.depth == "tcp" and hangs):
        reason = "a hung API server passes a check of its port" if check else "no server is checked"
        fix = "set `option httpchk GET /readyz` in place of any other check, and "
        fix += f"`check check-ssl verify none inter 1s fall 2`{_advise_last_resort(proxy)}"
        return FailoverTime(math.inf, f"{proxy.locate('check')}: {reason}; {fix}")
    return _predict_health_checks(proxy, check, harm)


def _explain_nginx(proxy: Proxy, *, hangs: bool) -> str:
    """Return why nginx keeps losing requests to a broken API server."""
    if not proxy.tries_next:
        return f"{proxy.locate('proxy_next_upstream')}: nginx never retries"
    if hangs:
        return f"{proxy.place}: nginx checks no server, and a hung one still connects"
    reason = "nginx checks no server, so clients wait for a dead one"
    return f"{proxy.locate('proxy_connect_timeout')}: {reason}; set `proxy_connect_timeout 500ms`"


def _predict_health_checks(proxy: Proxy, check: HealthCheck, harm: Harm) -> FailoverTime:
    """Return when HAProxy's checks take a broken API server out."""
    waits = {Harm.API_STOPS: 0, Harm.API_HANGS: check.hang_timeout}
    wait = waits.get(harm, check.timeout)
    seconds = check.interval + (check.fall - 1) * check.retry + check.fall * wait
    checks = f"{check.fall} failed checks, {check.interval:g} s apart,"
    if wait:
        checks += f" that wait {wait:g} s each,"
    place = proxy.locate("fall" if check.fall > 3 else "inter")
    settings = ["inter 1s fall 2"]
    if wait > 2 and wait != check.timeout:
        place = proxy.locate("timeout check")
        settings.append("timeout check 2s")
    fix = f"set {_quote(settings)}"
    if check.asks_etcd:
        fix += _advise_last_resort(proxy)
    cause = f"{place}: {checks} take up to {seconds:g} s; {fix}"
    return FailoverTime(seconds, cause if seconds > 6 else "")


def _advise_last_resort(proxy: Proxy) -> str:
    if proxy.has_last_resort:
        return ""
    fix = "; as a last resort, list each server again under a new name with `backup no-check`"
    # The user's own backups must stay ahead of the unchecked ones.
    return fix if proxy.has_backups else f"{fix}, and set `option allbackups`"


def _quote(settings: Sequence[str]) -> str:
    return ", ".join(f"`{setting}`" for setting in settings)

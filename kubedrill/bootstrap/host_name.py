"""The name by which pods and nodes reach the host: an entry in CoreDNS, and one in /etc/hosts of each node."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterable
from ipaddress import IPv4Address

from kubedrill.bootstrap.context import KUBEADM, BringUpContext
from kubedrill.config import ipv6
from kubedrill.errors import CommandFailed, TimedOut
from kubedrill.kube.client import ApiUnavailable, Kube
from kubedrill.providers.base import Node

NAME = "host.kubedrill.internal"
# If Docker runs in a VM, the nodes' gateway is that VM. Docker Desktop and its peers have this name for the real host.
_DESKTOP = ["timeout", "2", "getent", "ahostsv4", "host.docker.internal"]
_CONFIG_MAP = ("kube-system", "coredns")
# Seconds in which an existing cluster must accept the new Corefile.
_ACCEPTS = 60
# Docker writes /etc/hosts anew at each start of a container, so systemd appends the line at each boot.
_AT_BOOT = "/etc/tmpfiles.d/kubedrill-host.conf"


def address(node: Node, gateway: str, *, away: bool) -> str:
    """Return the address at which nodes reach the host.

    Args:
        away: whether Docker runs in a VM or on another host.
    """
    if not away:
        return gateway
    found = node.run(_DESKTOP, check=False, show=False).stdout.split()
    try:
        return str(IPv4Address(found[0])) if found else gateway
    except ValueError:
        return gateway


def with_name(corefile: str, host: str) -> str:
    """Return a Corefile with a server block for the name. All other text stays as it is.

    The block is separate, because CoreDNS allows the plugin `hosts` only once in each. A Corefile is returned unchanged
    if it has the name already, or if CoreDNS may not listen on port 53 of all addresses.
    """
    usual = re.search(r"^\s*\.(:53)?\s*\{", corefile, re.MULTILINE)
    if NAME in corefile or not usual or re.search(r"^\s*bind\s", corefile, re.MULTILINE):
        return corefile
    return f"{NAME}:53 {{\n    hosts {{\n        {host} {NAME}\n    }}\n}}\n{corefile}"


def add_to_coredns(api: Kube, host: str) -> bool:
    """Add the name to CoreDNS's ConfigMap, if there is one. Return whether it was changed.

    Raises:
        ApiUnavailable: the API does not respond, or somebody else has changed the ConfigMap meanwhile.
    """
    found = api.config_map(*_CONFIG_MAP)
    before = (found.get("data") or {}).get("Corefile", "")
    if (after := with_name(before, host)) == before:
        return False
    api.replace_config_map({**found, "data": {**found["data"], "Corefile": after}})
    return True


def add_to_node(node: Node, host: str, *, virtual: bool) -> None:
    """Add the name to /etc/hosts of a node, unless it is there. A VM keeps that file."""
    line = f"{host} {NAME}"
    at_boot = "" if virtual else f" && printf '%s\\n' 'w+ /etc/hosts - - - - {line}\\n' >{_AT_BOOT}"
    node.run(["sh", "-c", f"grep -qF {NAME} /etc/hosts || {{ echo '{line}' >>/etc/hosts{at_boot}; }}"], show=False)


class HostName:
    """Gives the name to a cluster during its bring-up. Nodes that are pods have no way to the host, and get no name."""

    def __init__(self, up: BringUpContext, node: Node, *, away: bool) -> None:
        self._up = up
        self._host = "" if up.spec.kind.elsewhere else address(node, up.addresses.gateway, away=away)
        # Pods that have IPv6 alone reach the host at the first address of the nodes' subnet.
        self._for_pods = up.spec.in_families(self._host, str(ipv6.subnet(up.addresses.gateway)[1]))[0]

    def early(self, api: Kube, over: Callable[[], bool]) -> None:
        """Add the name as soon as kubeadm has created the Corefile, so that the first pods of CoreDNS start with it.

        Args:
            over: returns whether kubeadm has ended.
        """

        def attempt() -> bool:
            last = over()
            with contextlib.suppress(ApiUnavailable):
                return not self._host or add_to_coredns(api, self._for_pods) or last
            return last

        self._up.wait(
            attempt,
            lambda done: (done, "there is no Corefile yet"),
            within=KUBEADM,
            every=0.1,
            what="the configuration of CoreDNS",
        )

    def to_nodes(self, nodes: Iterable[Node]) -> None:
        """Add the name to the nodes that lack it. A cluster works without the name, so a failure is only reported."""
        for node in nodes if self._host else ():
            try:
                add_to_node(node, self._host, virtual=self._up.spec.kind.virtual)
            except CommandFailed as error:
                self._up.console.say(f"{node.name}: could not add {NAME} to /etc/hosts: {error.what}")

    def to_coredns(self, api: Kube) -> None:
        """Add the name to a CoreDNS that lacks it. A cluster works without the name, so a failure is only reported."""
        try:
            added = self._up.wait(
                lambda: bool(self._host) and add_to_coredns(api, self._for_pods),
                lambda _: (True, ""),
                within=_ACCEPTS,
                every=0.5,
                what="the configuration of CoreDNS",
                transient=(ApiUnavailable,),
            )
        except TimedOut as error:
            self._up.console.say(f"could not add {NAME} to CoreDNS: {' '.join(error.evidence)}")
            return
        if added:
            self._up.console.say(f"added {NAME} to CoreDNS, which reloads its configuration within two minutes")

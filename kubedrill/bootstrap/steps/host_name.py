"""Let pods and nodes reach the host by name, with entries in CoreDNS and in /etc/hosts."""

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
# If Docker runs in a VM, the nodes' gateway is that VM. Docker Desktop and its peers have this name
# for the real host.
_RESOLVE_DESKTOP_HOST = ["timeout", "2", "getent", "ahostsv4", "host.docker.internal"]
_CONFIG_MAP = ("kube-system", "coredns")
# Seconds in which an existing cluster must accept the new Corefile.
_UPDATE_SECONDS = 60
# Docker writes /etc/hosts anew at each start of a container, so systemd appends the line at each
# boot.
_AT_BOOT = "/etc/tmpfiles.d/kubedrill-host.conf"


def find_address(node: Node, gateway: str, *, is_docker_remote: bool) -> str:
    """Return the address at which nodes reach the host.

    A remote Docker runs in a VM or on another host.
    """
    if not is_docker_remote:
        return gateway
    words = node.run(_RESOLVE_DESKTOP_HOST, check=False, show=False).stdout.split()
    try:
        return str(IPv4Address(words[0])) if words else gateway
    except ValueError:
        return gateway


def with_name(corefile: str, host: str) -> str:
    """Return a Corefile that resolves the host's name to an address. All other text stays as it is.

    The block is separate, because CoreDNS allows the plugin `hosts` only once in each. A Corefile
    is returned unchanged if it has the name already, or if CoreDNS may not listen on port 53 of all
    addresses.
    """
    has_root_zone = re.search(r"^\s*\.(:53)?\s*\{", corefile, re.MULTILINE)
    if NAME in corefile or not has_root_zone or re.search(r"^\s*bind\s", corefile, re.MULTILINE):
        return corefile
    return f"{NAME}:53 {{\n    hosts {{\n        {host} {NAME}\n    }}\n}}\n{corefile}"


def find_block(corefile: str) -> str:
    """Return the block that `with_name` has added to a Corefile; '' if it has none."""
    block = re.search(rf"^{re.escape(NAME)}:53 .*?^}}\n", corefile, re.MULTILINE | re.DOTALL)
    return block[0] if block else ""


def add_to_coredns(api: Kube, host: str) -> bool:
    """Add the host's name to CoreDNS's ConfigMap, if there is one. Return whether it was changed.

    Raises:
        ApiUnavailable: the API does not respond, or somebody else has changed the ConfigMap
            meanwhile.
    """
    config_map = api.config_map(*_CONFIG_MAP)
    old_corefile = (config_map.get("data") or {}).get("Corefile", "")
    if (new_corefile := with_name(old_corefile, host)) == old_corefile:
        return False
    api.replace_config_map({**config_map, "data": {**config_map["data"], "Corefile": new_corefile}})
    return True


def add_to_node(node: Node, host: str, *, virtual: bool) -> None:
    """Add the host's name to /etc/hosts of a node, unless it is there.

    A container gets it again at each boot.
    """
    line = f"{host} {NAME}"
    append = f"echo '{line}' >>/etc/hosts"
    if not virtual:
        append += f" && printf '%s\\n' 'w+ /etc/hosts - - - - {line}\\n' >{_AT_BOOT}"
    node.run(["sh", "-c", f"grep -qF {NAME} /etc/hosts || {{ {append}; }}"], show=False)


class HostName:
    """Lets a cluster's nodes and pods resolve the host's name.

    Nodes that are pods have no way to the host.
    """

    def __init__(self, context: BringUpContext, node: Node, *, is_docker_remote: bool) -> None:
        self._context = context
        gateway = context.addresses.gateway
        self._address = ""
        if not context.spec.kind.elsewhere:
            self._address = find_address(node, gateway, is_docker_remote=is_docker_remote)
        # Pods that have IPv6 alone reach the host at the first address of the nodes' subnet.
        ipv6_gateway = str(ipv6.subnet(gateway)[1])
        self._address_for_pods = context.spec.in_families(self._address, ipv6_gateway)[0]

    def add_to_new_coredns(self, api: Kube, has_kubeadm_ended: Callable[[], bool]) -> None:
        """Add the name as soon as the Corefile exists, so that CoreDNS starts with it."""

        def try_to_add() -> bool:
            is_last_try = has_kubeadm_ended()
            with contextlib.suppress(ApiUnavailable):
                if not self._address or add_to_coredns(api, self._address_for_pods):
                    return True
            return is_last_try

        self._context.wait(
            try_to_add,
            lambda is_done: (is_done, "there is no Corefile yet"),
            within=KUBEADM,
            every=0.1,
            what="the configuration of CoreDNS",
        )

    def add_to_nodes(self, nodes: Iterable[Node]) -> None:
        """Add the name to the nodes that lack it.

        A cluster works without the name, so a failure is only reported.
        """
        if not self._address:
            return
        for node in nodes:
            try:
                add_to_node(node, self._address, virtual=self._context.spec.kind.virtual)
            except CommandFailed as error:
                self._context.console.say(
                    f"{node.name}: could not add {NAME} to /etc/hosts: {error.what}"
                )

    def add_to_running_coredns(self, api: Kube) -> None:
        """Add the name to a CoreDNS that lacks it.

        A cluster works without the name, so a failure is only reported.
        """
        try:
            is_added = self._context.wait(
                lambda: bool(self._address) and add_to_coredns(api, self._address_for_pods),
                lambda _: (True, ""),
                within=_UPDATE_SECONDS,
                every=0.5,
                what="the configuration of CoreDNS",
                transient=(ApiUnavailable,),
            )
        except TimedOut as error:
            self._context.console.say(
                f"could not add {NAME} to CoreDNS: {' '.join(error.evidence)}"
            )
            return
        if is_added:
            self._context.console.say(
                f"added {NAME} to CoreDNS, which reloads its configuration within two minutes"
            )

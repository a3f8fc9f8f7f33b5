"""Check whether the kernel and the programs of a node can do what a fault needs.

`invoke doctor` checks the kernel of this computer (kubedrill/host/kernel.py). A fault depends on the node itself: on
its kernel and programs, which differ in a VM, and on what the node's rights allow.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from kubedrill.errors import CommandFailed, KubedrillError
from kubedrill.providers.base import Node

OWN_MACHINE = "own_machine"
_POSTROUTING = "add chain inet kd c { type filter hook postrouting priority raw; }"
_NFT = "nft 'add table inet kd; {chain}; add rule inet kd c {rule}'"
TRIALS = {
    "iptables": "iptables -w -I FORWARD -m comment --comment kd -j DROP",
    "nftables": _NFT.format(chain=_POSTROUTING, rule="ip daddr 192.0.2.1 drop"),
    "nft_numgen": _NFT.format(chain=_POSTROUTING, rule="numgen random mod 10000 < 5000 drop"),
    "nft_ct": _NFT.format(chain=_POSTROUTING, rule="ct mark != 1 drop"),
    "nft_rt": _NFT.format(chain=_POSTROUTING, rule="rt ip nexthop 192.0.2.1 drop"),
    "netem": "tc qdisc add dev lo root netem loss 1%",
    "delay": "command -v kubedrill-delay >/dev/null || { echo an older kubedrill created this node; exit 1; }; "
    "iptables -w -t security -A OUTPUT -m conntrack --ctdir ORIGINAL -j NFQUEUE --queue-bypass",
    # Without CONFIG_INET_DIAG_DESTROY, ss leaves the socket open, and does not fail.
    "close_sockets": "ip link set lo up; timeout 20 socat TCP-LISTEN:9 - </dev/null >/dev/null 2>&1 & "
    'while kill -0 $! && [ -z "$(ss -Hlt)" ]; do sleep 0.01; done; ss -Klt >/dev/null; left=$(ss -Hlt); kill $!; '
    '[ -z "$left" ] || { echo the kernel cannot close sockets: it lacks CONFIG_INET_DIAG_DESTROY; false; }',
    # Only a node with a size has this flag (bootstrap/kubeadm_config.py), and only a limit protects the host.
    "memory_size": "grep -q memory.available /var/lib/kubelet/kubeadm-flags.env && "
    "{ [ -e /run/kubedrill-meminfo ] || ! systemd-detect-virt --quiet --container; } || "
    "{ echo the node has no size: set its memory in the configuration; false; }",
    # A container shares clock, disk and kernel with this computer, and a fault must not break those.
    OWN_MACHINE: "! systemd-detect-virt --container || { echo is a container, and this fault needs a VM; false; }",
}


def lacking(find: Callable[[str], Node], needs: Sequence[tuple[str, str]]) -> list[str]:
    """Return what the nodes lack for a fault, each with the reason.

    Args:
        needs: pairs of a node's host name and a key of TRIALS.
    """
    return [why for node, need in needs if (why := _trial(find(node), need))]


def _trial(node: Node, need: str) -> str:
    try:
        result = node.run(["unshare", "--net", "--", "sh", "-c", TRIALS[need]], check=False, timeout=60, show=False)
    except CommandFailed:
        return f"{need} on {node.name}: '{TRIALS[need]}' did not end"
    except KubedrillError as error:
        return f"{need} on {node.name}: could not be tested: {error}"
    said = " ".join(result.output.split())[:160]
    return "" if result.status == 0 else f"{need} on {node.name}: {_shown(need)} says: {said}"


def _shown(need: str) -> str:
    """Return a trial's command for an error, unless the trial explains its failure itself."""
    return "the check" if need in ("close_sockets", "delay", "memory_size") else f"'{TRIALS[need]}'"

"""Install a firewall in a node as a systemd service, which outlasts a reboot and a flush."""

from collections.abc import Iterable
from importlib import resources
from ipaddress import IPv4Network, ip_network

from kubedrill.cluster.config import ipv6, reach
from kubedrill.cluster.config.reach import IpNetwork
from kubedrill.cluster.firewall import rules
from kubedrill.cluster.firewall.rules import HOME, Firewall, Purpose
from kubedrill.cluster.kube.network import DESKTOP_HOST_NAME, HOST_DNS_NAME, Addresses
from kubedrill.cluster.nodes.base import File, Node
from kubedrill.system.errors import CommandFailed, InvalidSpec, KubedrillError

_UNIT_FILE = "/etc/systemd/system/kubedrill-firewall@.service"
# No other service starts unless the rules are loaded.
_UNIT = f"""\
[Unit]
DefaultDependencies=no
Before=sysinit.target shutdown.target
Conflicts=shutdown.target
[Service]
ExecStartPre=-/bin/sh {HOME}/name_servers.sh
ExecStartPre=nft -f {HOME}/%i/rules.nft
ExecStartPre=-/bin/sh {HOME}/pulling.sh mark
ExecStart=/bin/bash {HOME}/keep.sh %i
ExecStop=-/bin/sh {HOME}/list.sh %i --save
[Install]
RequiredBy=sysinit.target
"""
_SECONDS = 120


def locate_rules(purpose: Purpose) -> str:
    return f"{HOME}/{purpose}/rules.nft"


def name_unit(purpose: Purpose) -> str:
    return f"kubedrill-firewall@{purpose}"


def install(node: Node, firewall: Firewall) -> None:
    """Confine a node from now on. An earlier firewall with the same purpose is replaced.

    Raises:
        InvalidSpec: the node cannot resolve a host of `--reach`.
        KubedrillError: the node does not take the rules.
    """
    _start(node, firewall.purpose, _render_for(node, firewall), may_pull=not firewall.is_sealed)


def require_known_hosts(node: Node, targets: Iterable[str]) -> None:
    """Raise InvalidSpec if a node cannot resolve a host of `--reach`."""
    subnet = IPv4Network(f"{node.address}/24", strict=False)
    for target in targets:
        _resolve(node, target, Addresses(subnet).gateway)


def load_once(container: Node, firewall: Firewall) -> None:
    """Confine a container that has no systemd, and never restarts."""
    path = locate_rules(firewall.purpose)
    container.write([*_list_scripts(), File(path, _render_for(container, firewall))])
    container.run(["sh", f"{HOME}/name_servers.sh"], timeout=_SECONDS)
    container.run(["nft", "-f", path], timeout=_SECONDS)


def copy(purpose: Purpose, source: Node, new_node: Node) -> None:
    """Give a new node the firewall that another node has for a purpose, if it has one."""
    found = source.run(["cat", locate_rules(purpose)], check=False, show=False)
    if found.status == 0 and found.stdout:
        _start(new_node, purpose, found.stdout, may_pull=True)


def build_removal_script(purpose: Purpose) -> str:
    """Return the script that removes a firewall from a node, if the node has it."""
    unit = name_unit(purpose)
    # To stop the unit while it is enabled would stop all others, too.
    return f"""\
if [ -d {HOME}/{purpose} ]; then
  systemctl --quiet disable {unit} && systemctl stop {unit} &&
    nft 'add table {purpose.table}; delete table {purpose.table}' && rm -r {HOME}/{purpose} || exit
  if ! ls {HOME}/*/rules.nft >/dev/null 2>&1; then
    sh {HOME}/pulling.sh unmark && rm -r {HOME} {_UNIT_FILE} && systemctl daemon-reload
  fi
fi"""


def build_reset_script(purpose: Purpose) -> str:
    """Return the script that empties a firewall's record."""
    return f"nft -f {locate_rules(purpose)} && : >{HOME}/{purpose}/blocked"


def _start(node: Node, purpose: Purpose, ruleset: str, *, may_pull: bool) -> None:
    new_rules = File(f"{HOME}/{purpose}/rules.new", ruleset)
    node.write([*_list_scripts(), File(_UNIT_FILE, _UNIT), new_rules])
    flags = ["--pulls"] if may_pull else []
    try:
        node.run(["sh", f"{HOME}/start.sh", purpose, *flags], timeout=_SECONDS)
    except CommandFailed as error:
        raise KubedrillError(
            f"cannot start the firewall of {node.name}, so your files could reach any server",
            evidence=error.output.splitlines()[:6],
            todo=[
                "load the kernel's modules "
                "nf_tables, nft_ct, nft_reject_inet, xt_owner and xt_CLASSIFY",
                f"or do without the firewall: --reach {reach.ALL}",
            ],
        ) from error


def _list_scripts() -> list[File]:
    files = []
    for name in ("start.sh", "keep.sh", "list.sh", "pulling.sh", "name_servers.sh"):
        script = resources.files(__package__).joinpath(name).read_text("utf-8")
        files.append(File(f"{HOME}/{name}", script))
    return files


def _render_for(node: Node, firewall: Firewall) -> str:
    subnet = IPv4Network(f"{node.address}/24", strict=False)
    opened = []
    for target in firewall.reach:
        opened += _resolve(node, target, Addresses(subnet).gateway)
    return rules.render(firewall, subnet, opened)


def _resolve(node: Node, target: str, gateway: str) -> list[IpNetwork]:
    """Return the addresses that a value of `--reach` stands for, as a node sees them."""
    if target == reach.ALL:
        return _parse_networks(["0.0.0.0/0", "::/0"])
    if network := reach.parse_network(target):
        return [network]
    # A new node does not know this name yet.
    if target == HOST_DNS_NAME:
        gateways = [gateway, str(ipv6.subnet(gateway)[1])]
        return _parse_networks([*gateways, *_look_up(node, DESKTOP_HOST_NAME)])
    addresses = _look_up(node, target)
    if not addresses:
        raise InvalidSpec(
            f"--reach {target}: {node.name} cannot resolve this name",
            todo=["correct it, or give the host's address"],
        )
    return _parse_networks(addresses)


def _look_up(node: Node, name: str) -> list[str]:
    command = ["getent", "--no-addrconfig", "ahosts", name]
    lines = node.run(command, check=False, show=False, timeout=_SECONDS).stdout.splitlines()
    return [line.split()[0] for line in lines]


def _parse_networks(texts: Iterable[str]) -> list[IpNetwork]:
    return [ip_network(text) for text in dict.fromkeys(texts)]

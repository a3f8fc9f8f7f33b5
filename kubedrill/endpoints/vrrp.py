"""Find the floating address, the peers and the checks in keepalived's files. Pure.

The defaults are those of keepalived.conf(5).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubedrill.endpoints import syntax
from kubedrill.endpoints.directory import GUIDE
from kubedrill.endpoints.syntax import KEEPALIVED, MAIN_FILES, Directive, Files, after, number
from kubedrill.errors import InvalidSpec

IPV4 = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}")


@dataclass(frozen=True)
class TrackedScript:
    """A check of a node. With a weight of 0, a node whose check fails gives the address up."""

    name: str
    place: str
    interval: float
    fall: int
    rise: int
    weight: int


@dataclass(frozen=True)
class Instance:
    """The VRRP instance of the API's address, on one node.

    Args:
        addresses: the floating addresses of all instances, the API's first.
        source: the node's own address; '' if the file does not name it.
        cards: the network cards that the file names.
        tracks_more: whether the instance also tracks a process or a file.
        shared: the settings that must be equal for peers to hear each other.
    """

    place: str
    addresses: tuple[str, ...]
    source: str
    peers: tuple[str, ...]
    cards: tuple[str, ...]
    priority: int
    advert: float
    preempts: bool
    preempt_delay: float
    scripts: tuple[TrackedScript, ...]
    tracks_more: bool
    is_strict: bool
    shared: dict[str, str] = field(repr=False)


def find(files: Files, preferred: Sequence[str] = ()) -> Instance | None:
    """Return the instance with a preferred address, or 'api' in its name; None without keepalived.

    Raises:
        InvalidSpec: no instance has an IPv4 address, or the file uses IPVS.
    """
    if MAIN_FILES[KEEPALIVED] not in files:
        return None
    root = syntax.parse(KEEPALIVED, files)
    for server in root.all("virtual_server"):
        raise InvalidSpec(
            f"{server.place}: virtual_server balances with IPVS, which kubedrill cannot test",
            todo=["to test only the floating address, remove that block"],
        )
    owners: dict[str, Directive] = {}
    for block in root.all("vrrp_instance"):
        for entry in block.entries("virtual_ipaddress", "virtual_ipaddress_excluded"):
            if IPV4.fullmatch(address := entry.name.partition("/")[0]):
                owners.setdefault(address, block)
    if not owners:
        path = files[MAIN_FILES[KEEPALIVED]].path
        what = f"{path} has no vrrp_instance with an IPv4 address in virtual_ipaddress"
        raise InvalidSpec(what, todo=[GUIDE])

    def rank(address: str) -> tuple[bool, bool]:
        return address not in preferred, "api" not in "".join(owners[address].words).lower()

    addresses = sorted(owners, key=rank)
    block = owners[addresses[0]]
    groups = root.all("vrrp_sync_group")
    tracking = Directive("", block=[line for part in (block, *groups) for line in part.block])
    login = Directive("", block=block.entries("authentication"))
    advert = number(block.value("advert_int"), 1)
    return Instance(
        place=block.place,
        addresses=tuple(addresses),
        source=block.value("unicast_src_ip") or block.value("mcast_src_ip"),
        peers=tuple(peer.name for peer in block.entries("unicast_peer")),
        cards=_list_cards(root),
        priority=int(number(block.value("priority"), 100)),
        advert=advert,
        preempts=not block.all("nopreempt") or block.value("state") == "MASTER",
        preempt_delay=number(block.value("preempt_delay"), 0),
        scripts=_list_scripts(root, tracking),
        tracks_more=bool(tracking.entries("track_process", "track_file")),
        is_strict=any(line.name == "vrrp_strict" for line in root.entries("global_defs")),
        shared={
            "virtual_router_id": block.value("virtual_router_id"),
            "auth_pass": login.value("auth_pass")[:8],
            "advert_int": str(advert),
        },
    )


def list_called(files: Files) -> list[str]:
    """Return the paths of the scripts that keepalived calls, without the system's own binaries."""
    paths = []
    for line in syntax.parse(KEEPALIVED, files).walk():
        if line.name == "script" or line.name.startswith("notify"):
            paths += re.findall(r"^(?!(?:/usr)?/s?bin/)/\S+", " ".join(line.words))
    return paths


def _list_cards(root: Directive) -> tuple[str, ...]:
    cards = []
    for directive in root.walk():
        if directive.name == "interface":
            cards += directive.words[:1]
        cards += [entry.name for entry in directive.entries("track_interface")]
        cards.append(after(directive.words, "dev"))
    return tuple(card for card in dict.fromkeys(cards) if card not in ("", "lo"))


def _list_scripts(root: Directive, tracking: Directive) -> tuple[TrackedScript, ...]:
    declared = {"".join(script.words): script for script in root.all("vrrp_script")}
    scripts = []
    for entry in tracking.entries("track_script"):
        if script := declared.get(entry.name):
            weight = int(number(after(entry.words, "weight", script.value("weight")), 0))
            fall, rise = (int(number(script.value(name), 1)) for name in ("fall", "rise"))
            interval = number(script.value("interval"), 1)
            scripts.append(TrackedScript(entry.name, script.place, interval, fall, rise, weight))
    return tuple(scripts)

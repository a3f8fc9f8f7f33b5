"""Extract the floating address, the peers and the check scripts from keepalived's files.

With `--endpoint`, kubedrill tests the user's own load balancer configuration, and uses these values
to predict failover times. The defaults are those of keepalived.conf(5). Nothing here has side
effects.

A `Directive` is one parsed line or block: `all(NAME)` returns its children with that keyword,
`entries(NAME)` the children of those, and `value(NAME)` the first argument of the last one. A
"place" is a position in the user's files, as FILE:LINE.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field

from kubedrill.endpoints import syntax
from kubedrill.endpoints.directory import GUIDE
from kubedrill.endpoints.syntax import (
    KEEPALIVED,
    MAIN_FILES,
    Directive,
    Files,
    parse_number,
    word_after,
)
from kubedrill.errors import InvalidSpec

IPV4 = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}")
_OFF_WORDS = {"0", "false", "off", "no"}
# Matches a script that sleeps, or starts or stops a program. Its timing cannot be predicted.
_OPAQUE_COMMAND = re.compile(
    r"\b(sleep|stop|start|restart|p?kill(all)?(?! -0))\b|bin/(nginx|haproxy)"
)


@dataclass(frozen=True)
class TrackedScript:
    """A vrrp_script that an instance tracks. Times are seconds.

    Args:
        block: the script's block in the configuration.
        text: its command, followed by the content of the files that the command names.
        is_opaque: whether its effect cannot be predicted, or its file is missing.
        patience: how long it waits for a hung server: its timeout, or curl's if that is shorter.
        fall: the number of failures in a row after which the check counts as failed.
        rise: the number of successes in a row after which it counts as passed again.
        weight: the change of the node's priority. With 0, a node whose check fails gives up the
            address instead.
        weight_place: the place where the weight is set.
    """

    name: str
    block: Directive = field(repr=False)
    text: str = field(repr=False)
    is_opaque: bool
    user: str
    interval: float
    timeout: float
    patience: float
    fall: int
    rise: int
    weight: int
    weight_place: str


@dataclass(frozen=True)
class Instance:
    """The VRRP instance that manages the API's address, on one node.

    Args:
        addresses: the floating addresses of all instances, the API's first.
        source: the node's own address; '' if the file does not name it.
        peers: the addresses in unicast_peer; empty with multicast.
        cards: the network interfaces that the file names.
        advert: the seconds between two VRRP advertisements.
        tracks_more: whether the instance also tracks a process or a file.
        is_strict: whether vrrp_strict is on.
        announces_again: whether the remaining master sends gratuitous ARP again after two nodes
            were master at the same time.
        has_unweighted_group: whether it is in a sync group that ignores scripts with a weight.
        shared: the settings that must be equal on all peers, or they ignore each other.
    """

    block: Directive = field(repr=False)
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
    announces_again: bool
    has_unweighted_group: bool
    shared: dict[str, str] = field(repr=False)

    @property
    def takeover(self) -> float:
        """The seconds without a better advert after which a peer takes over (RFC 5798, 6.1)."""
        return self.advert * (3 + (256 - self.priority) / 256)


def find(files: Files, preferred: Sequence[str] = ()) -> Instance | None:
    """Return the VRRP instance of the API's address; None if there is no keepalived.conf.

    Among several, an instance with one of the `preferred` addresses wins, and then one with 'api'
    in its name.
    """
    if MAIN_FILES[KEEPALIVED] not in files:
        return None
    root = syntax.parse(KEEPALIVED, files)
    if virtual_servers := root.all("virtual_server"):
        place = virtual_servers[0].place
        raise InvalidSpec(
            f"{place}: virtual_server balances with IPVS, which kubedrill cannot test",
            todo=["to test only the floating address, remove that block"],
        )
    blocks_by_address: dict[str, Directive] = {}
    for block in root.all("vrrp_instance"):
        for entry in block.entries("virtual_ipaddress", "virtual_ipaddress_excluded"):
            address = entry.name.partition("/")[0]
            if IPV4.fullmatch(address):
                blocks_by_address.setdefault(address, block)
    if not blocks_by_address:
        raise _explain_missing_address(root, files)

    def rank(address: str) -> tuple[bool, bool]:
        instance_name = "".join(blocks_by_address[address].words).lower()
        return address not in preferred, "api" not in instance_name

    addresses = sorted(blocks_by_address, key=rank)
    return _read_instance(root, blocks_by_address[addresses[0]], addresses, files)


def _explain_missing_address(root: Directive, files: Files) -> InvalidSpec:
    all_instances = Directive("", block=root.entries("vrrp_instance"))
    if entries := all_instances.entries("virtual_ipaddress"):
        problem = f"{entries[0].place}: '{entries[0].name}' is no IPv4 address"
    else:
        path = files[MAIN_FILES[KEEPALIVED]].path
        problem = f"{path} has no vrrp_instance with an IPv4 address in virtual_ipaddress"
    return InvalidSpec(problem, todo=[GUIDE])


def _read_instance(
    root: Directive, block: Directive, addresses: Sequence[str], files: Files
) -> Instance:
    groups = root.all("vrrp_sync_group")
    # An instance also tracks what its sync group tracks.
    tracking = Directive("", block=block.block + root.entries("vrrp_sync_group"))
    login = Directive("", block=block.entries("authentication"))
    advert = parse_number(block.value("advert_int"), 1)
    # The names of all global and instance settings that are not explicitly switched off.
    switches = [*root.entries("global_defs"), *block.block]
    enabled = [line.name for line in switches if _OFF_WORDS.isdisjoint(line.words)]
    announcing = ("higher_prio_send_advert", "garp_master_refresh")
    return Instance(
        block=block,
        addresses=tuple(addresses),
        source=block.value("unicast_src_ip") or block.value("mcast_src_ip"),
        peers=tuple(peer.name for peer in block.entries("unicast_peer")),
        cards=_list_cards(root),
        priority=int(parse_number(block.value("priority"), 100)),
        advert=advert,
        preempts=not block.all("nopreempt") or block.value("state") == "MASTER",
        preempt_delay=parse_number(block.value("preempt_delay"), 0),
        scripts=_list_scripts(root, tracking, files),
        tracks_more=bool(tracking.entries("track_process", "track_file")),
        is_strict="vrrp_strict" in enabled,
        announces_again=any(name.endswith(announcing) for name in enabled),
        has_unweighted_group=any(_ignores_weights(group, block) for group in groups),
        shared={
            "virtual_router_id": block.value("virtual_router_id"),
            "auth_pass": login.value("auth_pass")[:8],  # keepalived uses only 8 characters
            "advert_int": str(advert),
        },
    )


def _ignores_weights(group: Directive, instance: Directive) -> bool:
    """Return whether a sync group makes keepalived ignore this instance's weighted scripts."""
    members = [word for line in group.entries("group") for word in (line.name, *line.words)]
    allows_weights = group.all("sync_group_tracking_weight", "global_tracking")
    return len(members) > 1 and "".join(instance.words) in members and not allows_weights


def list_missing(block: Directive, files: Files) -> list[str]:
    """Return the paths of scripts that a block calls, but that the user has not supplied.

    Programs in /bin, /sbin, /usr/bin and /usr/sbin are assumed to exist.
    """
    paths = []
    for line in block.walk():
        if line.name == "script" or line.name.startswith("notify"):
            paths += re.findall(r"^(?!(?:/usr)?/s?bin/)/\S+", " ".join(line.words))
    return [path for path in paths if path.rpartition("/")[2] not in files]


def find_script_user(root: Directive) -> str:
    """Return the user as whom keepalived runs scripts that have no `user` of their own."""
    settings = Directive("", block=root.entries("global_defs"))
    default = "keepalived_script" if settings.all("enable_script_security") else "root"
    return settings.value("script_user", default)


def _list_cards(root: Directive) -> tuple[str, ...]:
    cards = []
    for directive in root.walk():
        if directive.name == "interface":
            cards += directive.words[:1]
        cards += [entry.name for entry in directive.entries("track_interface")]
        cards.append(word_after(directive.words, "dev"))
    return tuple(card for card in dict.fromkeys(cards) if card not in ("", "lo"))


def _list_scripts(root: Directive, tracking: Directive, files: Files) -> tuple[TrackedScript, ...]:
    declared = {"".join(script.words): script for script in root.all("vrrp_script")}
    entries = [entry for entry in tracking.entries("track_script") if entry.name in declared]
    user = find_script_user(root)
    return tuple(_read_script(entry, declared[entry.name], files, user) for entry in entries)


def _read_script(entry: Directive, block: Directive, files: Files, user: str) -> TrackedScript:
    """Combine an `entry` of track_script with the vrrp_script `block` that it names.

    The entry may override the weight. `user` is the default user of scripts.
    """
    text = block.value("script")
    for name in sorted(files.keys() & re.findall(r"[\w.+@-]+", text)):
        text += f"\n{syntax.drop_comments(files[name].text)}"
    interval = parse_number(block.value("interval"), 1) or 1
    timeout = parse_number(block.value("timeout"), interval)
    curl_timeouts = re.findall(r"curl.*?\s(?:--max-time|-[a-zA-Z]*m)\s*(\d*\.?\d+)", text)
    return TrackedScript(
        name=entry.name,
        block=block,
        text=text,
        is_opaque=bool(_OPAQUE_COMMAND.search(text) or list_missing(block, files)),
        user=block.value("user", user),
        interval=interval,
        timeout=timeout,
        patience=min([timeout, *map(float, curl_timeouts)]),
        fall=int(parse_number(block.value("fall"), 1)),
        rise=int(parse_number(block.value("rise"), 1)),
        weight=int(parse_number(word_after(entry.words, "weight", block.value("weight")), 0)),
        weight_place=entry.place if "weight" in entry.words else block.locate("weight"),
    )

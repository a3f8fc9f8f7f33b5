"""Log what the guard blocks on this machine, and for which program: lookout.py node|jump-host

A line is `name HOST OWNER` or `address ADDRESS:PORT OWNER`. The owner is the runbook's program,
`-` if the traffic is the node's own, or `?` if a connection had ended before its owner was found.

It forwards nothing, and the guard holds without it. It learns names as the machine's name server,
which refuses every query. It learns addresses from the guard's `log` statements.
"""

import contextlib
import os
import re
import select
import socket
import struct
import sys
from pathlib import Path

_HOME = Path("/var/lib/kubedrill-runbook")
_PROC = Path("/proc")
_RESOLV_CONF = Path("/etc/resolv.conf")
_NAME_SERVER = ("127.0.0.11", 53)
# The runbook's processes are in the unit of sshd, unless `systemd-run` or `su` has moved them.
_RUNBOOK_UNITS = re.compile(r"/(ssh\.service|run-[^/]+|session-[^/]+)$")
_NODE = "-"
_UNKNOWN = "?"
_DNS_HEADER = 12
# The group of `log` in endpoints/guard.py, and numbers of linux/netfilter/nfnetlink_log.h.
_LOG_GROUP = 127
_NETLINK_NETFILTER = 12
_MSG_CONFIG = 0x401
_CFG_CMD, _CFG_MODE, _CFG_QTHRESH = 1, 2, 5
_PAYLOAD = 9
_NETLINK_HEADERS = 20
_PROTOCOLS = {6: "tcp", 17: "udp"}
_TIME_WAIT = "06"


def read_question(query: bytes) -> tuple[str, int]:
    """Return the name in a DNS query, and where its question ends."""
    labels = []
    position = _DNS_HEADER
    while length := query[position]:
        labels.append(query[position + 1 : position + 1 + length].decode("latin-1"))
        position += 1 + length
    # The name ends with a zero, and is followed by its type and class.
    return ".".join(labels).lower(), position + 5


def build_refusal(query: bytes, question_end: int) -> bytes:
    """Return the response REFUSED. Programs report it as they report an unreachable server."""
    header = query[:2] + struct.pack("!5H", 0x8185, 1, 0, 0, 0)
    return header + query[_DNS_HEADER:question_end]


def shorten(name: str, resolv_conf: str) -> str:
    """Return the host that a program meant: without a search domain, or an SRV record's prefix."""
    name = re.sub(r"^_[\w-]+\._(tcp|udp)\.", "", name)
    for domains in re.findall(r"(?m)^search\s+(.*)", resolv_conf):
        for domain in domains.lower().split():
            name = name.removesuffix(f".{domain}")
    return re.sub(r"[^a-z0-9_.-]", "_", name) or "."


def become_name_server(resolv_conf: str) -> str:
    """Return the text with the lookout as name server. Docker has that address, Podman another."""
    return re.sub(r"(?m)^nameserver\s.*", f"nameserver {_NAME_SERVER[0]}", resolv_conf)


def open_packet_log() -> socket.socket:
    """Return a socket that gets the beginning of each packet that the guard logs, at once."""
    settings = {
        _CFG_CMD: b"\x01",  # bind
        _CFG_MODE: struct.pack("!IBx", 128, 2),  # copy 128 bytes of the packet
        _CFG_QTHRESH: struct.pack("!I", 1),
    }
    body = struct.pack("!xxH", _LOG_GROUP)
    for kind, value in settings.items():
        body += struct.pack("HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
    packet_log = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
    packet_log.send(struct.pack("IHHII", 16 + len(body), _MSG_CONFIG, 1, 0, 0) + body)
    return packet_log


def read_attempt(message: bytes) -> tuple[str, int, str]:
    """Return the protocol, the source port and ADDRESS:PORT of a logged packet."""
    position = _NETLINK_HEADERS
    length, kind = struct.unpack_from("HH", message, position)
    while kind != _PAYLOAD:
        position += max(4, length + -length % 4)
        length, kind = struct.unpack_from("HH", message, position)
    packet = message[position + 4 :]
    source_port, port = struct.unpack_from("!HH", packet, 4 * (packet[0] & 15))
    return _PROTOCOLS[packet[9]], source_port, f"{socket.inet_ntoa(packet[16:20])}:{port}"


def list_sockets(protocol: str, port: int) -> set[str]:
    """Return the sockets with a local port, as the links in /proc/PID/fd name them."""
    sockets = set()
    for table in (_PROC / "net" / protocol, _PROC / "net" / f"{protocol}6"):
        if not table.exists():  # a kernel without IPv6
            continue
        for row in map(str.split, table.read_text().splitlines()[1:]):
            if row[1].endswith(f":{port:04X}") and row[3] != _TIME_WAIT:
                sockets.add(f"socket:[{row[9]}]")
    return sockets


def is_of_runbook(cgroups: str) -> bool:
    """Return whether a process of a node is the runbook's, given its /proc/PID/cgroup."""
    # With cgroup v1, systemd has a hierarchy of its own. With v2, there is only one.
    paths = re.findall(r"name=systemd:(.*)", cgroups) or re.findall(r"(?m)^0::(.*)", cgroups)
    return any(_RUNBOOK_UNITS.search(path) for path in paths)


def find_owner(protocol: str, port: int, *, is_jump_host: bool) -> str:
    """Return the owner of the socket with a local port, as the log names it."""
    sockets = list_sockets(protocol, port)
    for process in _PROC.glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process has ended
            is_runbooks = is_jump_host or is_of_runbook((process / "cgroup").read_text())
            if is_runbooks and sockets & _list_open_files(process):
                return "_".join((process / "comm").read_text(errors="replace").split())
    # The guard lets a TCP socket wait for a second. If it is gone, it may have been the runbook's.
    # UDP has no such pause, and the pods of the host's network ask name servers with it.
    is_gone = not sockets & list_sockets(protocol, port)
    return _UNKNOWN if is_gone and protocol == "tcp" else _NODE


def _list_open_files(process: Path) -> set[str]:
    files = set()
    for link in (process / "fd").iterdir():
        with contextlib.suppress(OSError):  # the file was closed
            files.add(str(link.readlink()))
    return files


class Lookout:
    """Handles queries and blocked packets, and logs each line once."""

    def __init__(self, *, is_jump_host: bool) -> None:
        self._is_jump_host = is_jump_host

    def refuse_query(self, server: socket.socket) -> None:
        query, client = server.recvfrom(4096)
        name, question_end = read_question(query)
        # The client waits for the response, so its socket is still there.
        owner = find_owner("udp", client[1], is_jump_host=self._is_jump_host)
        self._log(f"name {shorten(name, _RESOLV_CONF.read_text())} {owner}")
        server.sendto(build_refusal(query, question_end), client)

    def log_attempt(self, packet_log: socket.socket) -> None:
        protocol, source_port, target = read_attempt(packet_log.recv(4096))
        owner = find_owner(protocol, source_port, is_jump_host=self._is_jump_host)
        self._log(f"address {target} {owner}")

    def _log(self, line: str) -> None:
        # Ask the log itself for repetitions, since it is emptied after a preparation.
        with (_HOME / "lookout.log").open("a+") as log:
            log.seek(0)
            if line not in log.read().splitlines():
                log.write(f"{line}\n")


def main(*, is_jump_host: bool) -> None:
    """Open the sockets, and return while a forked child serves them in the background."""
    lookout = Lookout(is_jump_host=is_jump_host)
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind(_NAME_SERVER)
    _RESOLV_CONF.write_text(become_name_server(_RESOLV_CONF.read_text()))
    handlers = {server: lookout.refuse_query, open_packet_log(): lookout.log_attempt}
    if os.fork() != 0:
        return
    os.setsid()
    while True:
        for ready in select.select(list(handlers), [], [])[0]:
            with contextlib.suppress(OSError, LookupError, struct.error):  # a malformed packet
                handlers[ready](ready)


if __name__ == "__main__":
    main(is_jump_host=sys.argv[1] == "jump-host")

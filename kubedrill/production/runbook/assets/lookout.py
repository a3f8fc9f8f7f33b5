"""Log for which program the firewall blocks traffic: lookout.py node|jump-host sealed|resolving

A line is `name HOST OWNER` or `address ADDRESS:PORT OWNER`. The owner is the runbook's program,
`-` if the traffic is the node's own, or `?` if a connection had ended before its owner was found.

It forwards nothing, and the firewall holds without it. If that is sealed, it learns names as the
machine's name server, which refuses every query. It learns addresses from the sockets that wait for
a connection, so it also logs those of nodes that are down.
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
# The firewall lets a blocked connection wait for a second.
_POLL_SECONDS = 0.2
# States in /proc/net/tcp.
_SYN_SENT = "02"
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


def read_sockets(protocol: str) -> list[list[str]]:
    """Return the rows of the kernel's tables of sockets."""
    rows = []
    for table in (_PROC / "net" / protocol, _PROC / "net" / f"{protocol}6"):
        if table.exists():  # the kernel may lack IPv6
            rows += [line.split() for line in table.read_text().splitlines()[1:]]
    return rows


def list_attempts(rows: list[list[str]]) -> set[tuple[int, str]]:
    """Return the local port and ADDRESS:PORT of each socket that waits for a connection."""
    attempts = set()
    for _, local, remote, state, *_ in rows:
        if state == _SYN_SENT:
            address, port = remote.split(":")
            # A socket of IPv6 has the address of IPv4 in its last word.
            ipv4 = socket.inet_ntoa(struct.pack("=I", int(address[-8:], 16)))
            attempts.add((int(local[-4:], 16), f"{ipv4}:{int(port, 16)}"))
    return attempts


def list_sockets(protocol: str, port: int) -> set[str]:
    """Return the sockets with a local port, as the links in /proc/PID/fd name them."""
    return {
        f"socket:[{row[9]}]"
        for row in read_sockets(protocol)
        if row[1].endswith(f":{port:04X}") and row[3] != _TIME_WAIT
    }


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
            is_from_runbook = is_jump_host or is_of_runbook((process / "cgroup").read_text())
            if is_from_runbook and sockets & _list_open_files(process):
                return "_".join((process / "comm").read_text(errors="replace").split())
    # If a connection is gone, it may have been the runbook's.
    is_gone = not sockets & list_sockets(protocol, port)
    return _UNKNOWN if is_gone and protocol == "tcp" else _NODE


def _list_open_files(process: Path) -> set[str]:
    files = set()
    for link in (process / "fd").iterdir():
        with contextlib.suppress(OSError):  # the file was closed
            files.add(str(link.readlink()))
    return files


class Lookout:
    """Handles queries and waiting connections, and logs each line once."""

    def __init__(self, *, is_jump_host: bool) -> None:
        self._is_jump_host = is_jump_host
        self._attempts: set[tuple[int, str]] = set()

    def refuse_query(self, server: socket.socket) -> None:
        query, client = server.recvfrom(4096)
        name, question_end = read_question(query)
        # The client waits for the response, so its socket is still there.
        owner = find_owner("udp", client[1], is_jump_host=self._is_jump_host)
        self._log(f"name {shorten(name, _RESOLV_CONF.read_text())} {owner}")
        server.sendto(build_refusal(query, question_end), client)

    def log_new_attempts(self) -> None:
        attempts = list_attempts(read_sockets("tcp"))
        for source_port, target in attempts - self._attempts:
            owner = find_owner("tcp", source_port, is_jump_host=self._is_jump_host)
            self._log(f"address {target} {owner}")
        self._attempts = attempts

    def _log(self, line: str) -> None:
        # Ask the log itself for repetitions, since it is emptied after a preparation.
        with (_HOME / "lookout.log").open("a+") as log:
            log.seek(0)
            if line not in log.read().splitlines():
                log.write(f"{line}\n")


def main(*, is_jump_host: bool, is_sealed: bool) -> None:
    """Open the name server's socket, and return while a forked child works in the background."""
    lookout = Lookout(is_jump_host=is_jump_host)
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    if is_sealed:
        server.bind(_NAME_SERVER)
        _RESOLV_CONF.write_text(become_name_server(_RESOLV_CONF.read_text()))
    if os.fork() != 0:
        return
    os.setsid()
    while True:
        with contextlib.suppress(OSError, LookupError, struct.error):  # a malformed packet
            if select.select([server], [], [], _POLL_SECONDS)[0]:
                lookout.refuse_query(server)
            if not is_jump_host:  # there, every connection is the runbook's
                lookout.log_new_attempts()


if __name__ == "__main__":
    main(is_jump_host=sys.argv[1] == "jump-host", is_sealed=sys.argv[2] == "sealed")
